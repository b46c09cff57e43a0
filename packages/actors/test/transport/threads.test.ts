import type { Worker } from 'node:worker_threads'
import { afterEach, describe, expect, it } from 'vitest'
import { ActorMemory } from '#actors/system/transport/actor-memory.js'
import { Ref } from '../workers/transport-refs.js'
import { addressOf, StubKernel, startPeer } from './fixture.js'

let peer: Worker | undefined
let kernel: StubKernel

async function open(): Promise<void> {
  const memory = ActorMemory.allocate(64 * 1024 * 1024)
  kernel = new StubKernel(memory)
  peer = await startPeer(memory, 1)
}

afterEach(async () => {
  await peer?.terminate()
  kernel.loop.close()
})

describe('two threads', () => {
  it('exchange a million tells, each once and in order', async () => {
    await open()
    const to = addressOf(1)
    for (let number = 0; number < 1_000_000; number++) {
      if (!kernel.transport.tell(to, 'add', [number], 0)) await kernel.tell(to, 'add', number)
    }
    expect(await kernel.ask(to, 'total')).toEqual({ count: 1_000_000, sum: 499_999_500_000 })
  })

  it('exchange small objects', async () => {
    await open()
    const to = addressOf(1)
    for (let id = 0; id < 200_000; id++) {
      for (;;) {
        if (kernel.transport.tell(to, 'record', [{ id, name: `name ${id}`, tags: ['a', 'b'] }], 0)) break
        await kernel.room(to)
      }
    }
    expect(await kernel.ask(to, 'total')).toMatchObject({ count: 200_000 })
  })

  it('exchange asks and replies with every supported type of value', async () => {
    await open()
    const to = addressOf(1)
    const value = {
      none: undefined,
      nothing: null,
      text: 'ä€𝄞',
      map: new Map<unknown, unknown>([[{ a: 1 }, new Set([1n, 2n ** 80n])]]),
      at: new Date(1234567890123),
      expression: /a+/gi,
      numbers: new Float64Array([0.5, -0]),
      bytes: new Uint8Array([1, 2, 3]),
      buffer: Buffer.from('buffer'),
      large: new Uint32Array(10_000).fill(7),
      ref: new Ref({ thread: 3, slot: 4, life: 5, mailboxBytes: 6, parentThread: 7 }),
      odd: JSON.parse('{"__proto__": {"x": 1}}'),
      zero: -0,
    }
    expect(await kernel.ask(to, 'echo', value, 1, 'two')).toStrictEqual([value, 1, 'two'])
    const text = 'long '.repeat(400_000)
    expect(await kernel.ask(to, 'echo', text)).toEqual([text])
    expect(await kernel.ask(to, 'echo')).toEqual([])
  })
})
