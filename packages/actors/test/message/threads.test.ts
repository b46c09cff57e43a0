import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { WalrusError } from '@walrus-log/core'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { EventedDoorbell, ring } from '#actors/runtime/lanes/doorbell.js'
import {
  CLIENT_DOORBELL_AT,
  CLIENT_RING_BYTES_AT,
  CLIENT_RINGS_AT,
  clientAt,
  HEADER_STATE_AT,
  STATE_CLOSED,
} from '#actors/runtime/memory/layout.js'
import { SharedMemory } from '#actors/runtime/memory/shared-memory.js'
import { CONTROL_RING_BYTES, type ControlConnection, callHost } from '#actors/runtime/messages/control-channel.js'
import { countHeldTimers } from '../support/held-timers.js'

/** The calls that `workers/message-peer.js` serves. */
interface Peer {
  echo<Value>(value: Value): Promise<Value>
  sum(...numbers: number[]): Promise<number>
  bytes(bytes: number): Promise<Uint8Array>
  fail(): Promise<never>
  never(): Promise<never>
}

const CLIENT = 1
const closed = (): Error => new Error('the other end is closed')

describe('calls over two lanes to another thread', () => {
  const memory = SharedMemory.allocate(2 * 1024 * 1024)
  const doorbellAt = clientAt(CLIENT) + CLIENT_DOORBELL_AT
  const doorbell = new EventedDoorbell(memory.words, doorbellAt)
  const timers = countHeldTimers(afterAll)
  let peer: Worker
  let connection: ControlConnection<Peer>
  let calls: ControlConnection<Peer>['calls']

  beforeAll(async () => {
    memory.words[clientAt(CLIENT) + CLIENT_RINGS_AT] = memory.chunks.take(2 * CONTROL_RING_BYTES)
    memory.words[clientAt(CLIENT) + CLIENT_RING_BYTES_AT] = CONTROL_RING_BYTES
    peer = new Worker(new URL('../workers/message-peer.js', import.meta.url), {
      workerData: { buffers: memory.buffers, client: CLIENT },
    })
    await once(peer, 'message')
    connection = callHost<Peer>(memory, CLIENT, () => doorbell, closed)
    calls = connection.calls
  })

  afterAll(async () => {
    doorbell.close()
    await peer.terminate()
  })

  it("resolve to the other thread's return value", async () => {
    expect(await calls.sum(1, 2, 3)).toBe(6)
    const value = {
      map: new Map([['a', new Set([1n])]]),
      at: new Date(5),
      none: undefined,
      numbers: new Float64Array([0.5]),
    }
    expect(await calls.echo(value)).toStrictEqual(value)
    expect(await calls.echo(undefined)).toBe(undefined)
  })

  it("reject with the other thread's error, including its code, fields and cause", async () => {
    const error = await calls.fail().catch((reason) => reason)
    expect(error).toBeInstanceOf(WalrusError)
    expect(error).toMatchObject({
      code: 'SEGMENT_POISONED',
      offset: 12,
      cause: { code: 'EIO', message: 'EIO: i/o error' },
    })
    const unknown = (calls as unknown as { nothing(): Promise<void> }).nothing()
    await expect(unknown).rejects.toThrow('not a function')
  })

  it('each get their own reply when thousands are in flight', async () => {
    const numbers = Array.from({ length: 3000 }, (_, number) => number)
    expect(await Promise.all(numbers.map((number) => calls.sum(number, 1)))).toEqual(
      numbers.map((number) => number + 1),
    )
  })

  it('carry arguments and replies much larger than the lanes, in both directions at once', async () => {
    const text = 'lane '.repeat(40_000)
    const [echoed, ...all] = await Promise.all([
      calls.echo(text),
      ...[700_000, 10, 200_000].map((bytes) => calls.bytes(bytes)),
    ])
    expect(echoed).toBe(text)
    expect(all.map((bytes) => bytes.length)).toEqual([700_000, 10, 200_000])
    expect(all[2].every((byte) => byte === (200_000 & 0xff))).toBe(true)
  })

  it('keep the event loop alive only while one is in flight', async () => {
    expect(timers()).toBe(0)
    // The reply is larger than the lane, so it cannot complete before this thread reads.
    const call = calls.bytes(700_000)
    expect(timers()).toBe(1)
    await call
    expect(timers()).toBe(0)
  })

  it('reject if the log is closed while they are in flight, so that closing can finish', async () => {
    const call = calls.never()
    const closings = [connection.close(), connection.close()]
    Atomics.store(memory.words, HEADER_STATE_AT, STATE_CLOSED)
    ring(memory.words, doorbellAt)
    await expect(call).rejects.toThrow('the other end is closed')
    await Promise.all(closings)
  })
})
