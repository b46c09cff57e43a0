import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { ThreadEvent } from '#actors/system/threads/thread-events.js'
import { ThreadHost } from '#actors/system/threads/thread-host.js'
import { ActorMemory } from '#actors/system/transport/actor-memory.js'
import { shutGate } from '../support/gate.js'
import { addressOf, StubKernel } from './fixture.js'

const ENTRY = new URL('../workers/transport-thread.js', import.meta.url)
const PINNED = { placement: 'pinned', loop: 'evented', name: 'pinned' } as const
const BLOCKING = { placement: 'pinned', loop: 'blocking', name: 'blocking' } as const
const SHARED = { placement: 'shared', loop: 'evented', name: 'shared' } as const

let memory: ActorMemory
let kernel: StubKernel
let host: ThreadHost
let events: ThreadEvent[]

beforeEach(() => {
  memory = ActorMemory.allocate(64 * 1024 * 1024)
  kernel = new StubKernel(memory)
  events = []
  host = new ThreadHost(memory, kernel.transport, {
    entry: ENTRY,
    sharedThreadsMax: 2,
    blockedMs: 100,
    resourceLimits: { maxOldGenerationSizeMb: 48 },
    onEvent: (event) => events.push(event),
  })
})

afterEach(async () => {
  await host.close(5_000)
  kernel.loop.close()
})

/** Resolves with the notice that this thread's kernel receives when `thread` ends. */
async function endOf(thread: number) {
  kernel.loop.ref()
  while (!kernel.ended.some((end) => end.thread === thread)) await new Promise((resolve) => setImmediate(resolve))
  kernel.loop.unref()
  return kernel.ended.find((end) => end.thread === thread)!
}

describe('the threads of a system', () => {
  it.each([PINNED, BLOCKING, SHARED])('start and answer asks: $name', async (options) => {
    const thread = await host.place(options)
    expect(await kernel.ask(addressOf(thread), 'thread')).toBe(thread)
    expect(await kernel.ask(addressOf(thread), 'echo', { a: [1, undefined] })).toEqual([{ a: [1, undefined] }])
  })

  it('receive a message intact even if its getters send other messages', async () => {
    const thread = await host.place(PINNED)
    const to = addressOf(thread)
    for (const others of [[], [1, 2], [new Uint8Array(10)]]) {
      const sending = {
        get a() {
          kernel.transport.tell(to, 'add', others, 0)
          return 5
        },
      }
      expect(await kernel.ask(to, 'echo', sending)).toEqual([{ a: 5 }])
      expect(await kernel.ask(to, 'echo', [sending, new Date(0)])).toEqual([[{ a: 5 }, new Date(0)]])
    }
    const packing = {
      get a() {
        return kernel.transport.tell(to, 'add', [{ b: 1 }], 0)
      },
    }
    await expect(async () => kernel.ask(to, 'echo', packing)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    expect(await kernel.ask(to, 'echo', { c: 1 })).toEqual([{ c: 1 }])
  })

  it('are assigned to actors round-robin once sharedThreadsMax is reached', async () => {
    const threads = []
    for (let index = 0; index < 6; index++) threads.push(await host.place(SHARED))
    expect(new Set(threads).size).toBe(2)
    expect(threads.slice(2)).toEqual([threads[0], threads[1], threads[0], threads[1]])
  })

  it('can be started from any thread, through thread 0', async () => {
    const first = await host.place(PINNED)
    const second = (await kernel.ask(addressOf(first), 'place', PINNED)) as number
    expect(second).not.toBe(first)
    expect(await kernel.ask(addressOf(second), 'thread')).toBe(second)
    await kernel.ask(addressOf(first), 'tell', addressOf(second), 'add')
    while ((await kernel.ask(addressOf(second), 'total')) !== 1);
  })

  it('report why they ended', async () => {
    const ends: Record<string, unknown> = {}
    for (const [method, argument] of [
      ['exit', 3],
      ['throw', 'thrown'],
      ['reject', 'rejected'],
      ['exhaust', 0],
    ] as const) {
      const thread = await host.place(PINNED)
      await kernel.tell(addressOf(thread), method, argument)
      ends[method] = (await endOf(thread)).end
      kernel.ended.length = 0
    }
    expect(ends).toMatchObject({
      exit: { reason: 'exited', error: { message: 'the thread exited with code 3' } },
      throw: { reason: 'failed', error: { message: 'thrown' } },
      reject: { reason: 'failed', error: { message: 'rejected' } },
      exhaust: { reason: 'out-of-memory', error: { code: 'ERR_WORKER_OUT_OF_MEMORY' } },
    })
  })

  it('end when released, and can be killed while blocked', async () => {
    const stopped = await host.place(BLOCKING)
    host.release(stopped, false)
    expect(await endOf(stopped)).toMatchObject({ end: { reason: 'stopped' }, deadLetters: 0 })
    kernel.ended.length = 0
    const killed = await host.place(PINNED)
    await kernel.tell(addressOf(killed), 'block', 60_000)
    for (let count = 0; count < 10; count++) await kernel.tell(addressOf(killed), 'add')
    host.release(killed, true)
    // Whether the thread had begun the first message depends on OS scheduling.
    const { end, deadLetters } = await endOf(killed)
    expect(end).toEqual({ reason: 'killed' })
    expect([10, 11]).toContain(deadLetters)
  })

  it('are reported to kernels as stopped if they were released, regardless of how they end', async () => {
    const thread = await host.place(PINNED)
    await kernel.tell(addressOf(thread), 'exit', 3)
    host.release(thread, false)
    expect((await endOf(thread)).end).toEqual({ reason: 'stopped' })
    expect(events.at(-1)).toMatchObject({ type: 'thread-ended', end: { reason: 'exited' } })
  })

  it('are notified when another thread ends', async () => {
    const [witness, dying] = [await host.place(PINNED), await host.place(PINNED)]
    await kernel.tell(addressOf(dying), 'exit', 0)
    await endOf(dying)
    expect(await kernel.ask(addressOf(witness), 'ended')).toEqual([{ thread: dying, reason: 'exited', deadLetters: 0 }])
  })

  it('are replaced under the same number, and accept messages again', async () => {
    const [other, thread] = [await host.place(PINNED), await host.place(PINNED)]
    for (let round = 0; round < 3; round++) {
      await kernel.ask(addressOf(thread), 'add')
      await kernel.ask(addressOf(other), 'tell', addressOf(thread), 'add')
      kernel.ended.length = 0
      await kernel.tell(addressOf(thread), 'exit', 0)
      await endOf(thread)
      expect(kernel.transport.isGone(thread)).toBe(true)
      await Promise.all([host.replace(thread), host.replace(thread)])
      expect(kernel.transport.isGone(thread)).toBe(false)
      expect(await kernel.ask(addressOf(thread), 'total')).toBe(0)
      await kernel.ask(addressOf(other), 'tell', addressOf(thread), 'add')
      while ((await kernel.ask(addressOf(thread), 'total')) !== 1);
    }
  })

  it('leak nothing: their numbers and memory are reused', async () => {
    const other = await host.place(PINNED)
    let free = 0
    for (let round = 0; round < 5; round++) {
      const thread = await host.place(PINNED)
      expect(await kernel.ask(addressOf(thread), 'echo', round)).toEqual([round])
      await kernel.ask(addressOf(other), 'tell', addressOf(thread), 'add')
      await kernel.ask(addressOf(thread), 'tell', addressOf(other), 'add')
      kernel.ended.length = 0
      host.release(thread, false)
      await endOf(thread)
      while (memory.isUp(thread) || host.threads.length > 1) await new Promise((resolve) => setImmediate(resolve))
      await kernel.ask(addressOf(other), 'total')
      if (round === 2) free = memory.chunks.free()
    }
    expect(memory.chunks.free()).toBe(free)
  })

  it("include the user's own workers once they attach", async () => {
    const own = new Worker(new URL('../workers/transport-attached.js', import.meta.url), {
      workerData: { buffers: memory.buffers },
    })
    const [thread] = (await once(own, 'message')) as [number]
    expect(await kernel.ask(addressOf(thread), 'thread')).toBe(thread)
    const exit = once(own, 'exit')
    own.postMessage('end')
    expect(await endOf(thread)).toMatchObject({ end: { reason: 'exited' } })
    await exit
  })

  it('are reported as blocked once each time an actor blocks them, and resume afterwards', async () => {
    const open = shutGate()
    const thread = await host.place(PINNED)
    const answer = kernel.ask(addressOf(thread), 'blockAtGate')
    while (!events.some(({ type }) => type === 'thread-blocked')) await pause(5)
    // Wait long enough for any duplicate report to appear.
    await pause(400)
    open()
    expect(await answer).toBeUndefined()
    // On a busy machine, the thread may also have been stalled earlier. Blocked and unblocked events must then alternate.
    const reported = events.filter(({ type }) => type === 'thread-blocked' || type === 'thread-unblocked')
    const each = [
      { type: 'thread-blocked', thread, name: 'pinned', ms: 100 },
      { type: 'thread-unblocked', thread, name: 'pinned' },
    ]
    expect(reported).toEqual(reported.map((_event, index) => each[index % 2]))
    expect(await kernel.ask(addressOf(thread), 'total')).toBe(0)
  })

  it('do not keep the process alive while nothing is pending', async () => {
    const timers = (): number => process.getActiveResourcesInfo().filter((name) => name === 'Timeout').length
    const before = timers()
    const thread = await host.place(PINNED)
    await kernel.ask(addressOf(thread), 'add')
    while (timers() > before) await new Promise((resolve) => setImmediate(resolve))
  })

  it('cause place() to reject if they cannot start', async () => {
    const broken = new ThreadHost(memory, kernel.transport, {
      entry: new URL('../workers/nowhere.js', import.meta.url),
    })
    await expect(broken.place(PINNED)).rejects.toMatchObject({
      code: 'SPAWN_FAILED',
      cause: { code: 'MODULE_NOT_FOUND' },
    })
    await broken.close(1_000)
  })
})
