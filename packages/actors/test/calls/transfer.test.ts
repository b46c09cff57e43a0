import { MessagePort } from 'node:worker_threads'
import { Region } from '@walrus-log/core'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { transfer, wrapRemote } from '#actors/index.js'
import { actorUrl, codeOf, startSystem } from '../system/fixture.js'
import { bytesOf } from '../workers/actor-calls.js'
import type { Darkroom } from '../workers/actor-darkroom.js'
import { type CallsRef, fill, PATIENT, range, suiteWorlds, type World } from './worlds.js'

const { onBoth, onThreads } = suiteWorlds()

const MIB = 2 ** 20
const SMALL = { mailbox: { bytesMax: 2048 } }
const NEAR_AND_FAR = ['this thread', 'another thread'] as const

const BINARIES: (() => ArrayBuffer | ArrayBufferView)[] = [
  () => Buffer.alloc(100, 'walrus'),
  () => Uint8Array.of(1, 2, 3),
  () => Float64Array.of(1.5, -2.5),
  () => BigInt64Array.of(-7n),
  () => new DataView(Uint8Array.of(4, 5).buffer),
  () => Uint8Array.of(6, 7).buffer,
]

/** The length and the distinct values of each byte array. Comparing large arrays with `toEqual` takes seconds. */
const summaryOf = (arrays: unknown): string[] =>
  (arrays as Uint8Array[]).map((bytes) => `${bytes.length} of ${[...new Set(bytes)]}`)

/** A marked view on memory that Node cannot transfer. */
function wasmPageOf(value: number): Uint8Array {
  const { Memory } = Reflect.get(globalThis, 'WebAssembly')
  return transfer(new Uint8Array(new Memory({ initial: 1 }).buffer).fill(value))
}

async function expectMovedBothWays(actor: CallsRef): Promise<void> {
  for (const make of BINARIES) {
    const sent = make()
    const memory = ArrayBuffer.isView(sent) ? sent.buffer : sent
    const answer = actor.ask.giveBack(transfer(sent))
    expect(memory.byteLength).toBe(0)
    expect(await answer).toStrictEqual(make())
  }
  await actor.ask.giveBack(bytesOf(1))
  expect(await actor.ask.keptBytes()).toBe(0)
}

test.each([undefined, null, 7, 'text', [1], { byteLength: 1 }, new Blob([])])('transfer refuses %o', (value) => {
  expect(() => transfer(value as never)).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT', field: 'value' }))
})

test('transfer returns its argument, and empties nothing by itself', () => {
  const bytes = Uint8Array.of(1)
  expect(transfer(bytes)).toBe(bytes)
  expect([...bytes]).toEqual([1])
})

describe('a marked buffer', () => {
  for (const place of ['this thread', 'a new thread', 'a blocking thread'] as const) {
    onBoth(`moves to ${place} and back, and keeps its class`, async (world) => {
      await expectMovedBothWays(await world.spawn(place))
    })
  }

  for (const place of NEAR_AND_FAR) {
    onBoth(`moves from inside an argument and an answer, to and from ${place}`, async (world) => {
      const actor = await world.spawn(place)
      const images = [bytesOf(1), bytesOf(2, 3), new Uint8Array(50).fill(3)]
      const answer = actor.ask.giveBackNested({ images })
      expect(images.map(({ length }) => length)).toEqual([0, 0, 50])
      expect(await answer).toEqual(new Map([['images', [bytesOf(1), bytesOf(2, 3), bytesOf(3, 50)]]]))
      expect(await actor.ask.keptBytes()).toBe(0)
    })

    onBoth(`can appear twice in a message to ${place}, also beside a copied part of it`, async (world) => {
      const actor = await world.spawn(place)
      const bytes = bytesOf(4, 8192)
      await actor.ask.keep([bytes, bytes.subarray(1), bytes, bytes.subarray(0, 2)])
      expect(bytes.length).toBe(0)
      expect(summaryOf(await actor.ask.kept())).toEqual(['8192 of 4', '8191 of 4', '8192 of 4', '2 of 4'])
    })

    onBoth(`cannot be sent to ${place} a second time`, async (world) => {
      const actor = await world.spawn(place)
      const bytes = bytesOf(1)
      await actor.ask.note(1, bytes)
      await expect(actor.ask.note(1, bytes)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', field: 'args[1]' })
    })

    onBoth(`is no longer marked once it has arrived in ${place}`, async (world) => {
      const actor = await world.spawn(place)
      await actor.ask.keep(bytesOf(5))
      expect([await actor.ask.kept(), await actor.ask.kept()]).toEqual([bytesOf(5), bytesOf(5)])
    })

    onBoth(`stays with its sender if the message to ${place} is refused`, async (world) => {
      const actor = await world.spawn(place, SMALL)
      const bytes = bytesOf(200)
      expect(() => actor.tell.keep([bytes, () => {}])).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }))
      const release = await world.hold(actor)
      const accepted = fill(actor)
      expect(actor.tell.with({ onFull: 'drop' }).note(200, bytes)).toBe(false)
      expect(await codeOf(actor.ask.note(200, bytes))).toBe('MAILBOX_FULL')
      expect(bytes).toEqual(bytesOf(200))

      const waiting = actor.ask.with({ onFull: 'wait' }).note(200, bytes)
      expect(bytes.length).toBe(0)
      release()
      await waiting
      expect(await actor.ask.seen()).toEqual([...accepted, 200])
    })

    onBoth(`takes a 1,024th of its size in a mailbox in ${place}`, async (world) => {
      const actor = await world.spawn(place, { mailbox: { bytesMax: 8 * 1024 } })
      await world.hold(actor)
      let accepted = 0
      while (accepted < 100 && actor.tell.with({ onFull: 'drop' }).keep(transfer(new ArrayBuffer(MIB)))) accepted++
      // Each message also has a small overhead.
      expect([7, 8]).toContain(accepted)
    })

    onBoth(`is copied to ${place} if it is a partial view, or WebAssembly's memory`, async (world) => {
      const actor = await world.spawn(place)
      const part = transfer(new Uint8Array(10_000).fill(1).subarray(8))
      const pooled = transfer(Buffer.from([2, 2]))
      const wasm = wasmPageOf(3)
      const whole = bytesOf(4)
      await actor.ask.keep([part, pooled, wasm, whole])
      const copied = ['9992 of 1', '2 of 2', '65536 of 3']
      expect([...summaryOf([part, pooled, wasm]), whole.length]).toEqual([...copied, 0])
      wasm.fill(0)
      expect(summaryOf(await actor.ask.kept())).toEqual([...copied, '64 of 4'])
    })
  }

  onThreads('is copied in the first message to a thread, and goes through a port later', async (world) => {
    const actor = await world.spawn('a new thread')
    const posts = vi.spyOn(MessagePort.prototype, 'postMessage')
    onTestFinished(() => posts.mockRestore())
    const isMovedByPort = async (): Promise<boolean> => {
      const bytes = bytesOf(9)
      const { buffer } = bytes
      expect(await actor.ask.giveBack(bytes)).toEqual(bytesOf(9))
      expect(buffer.byteLength).toBe(0)
      return posts.mock.calls.some(([, moved]) => (moved as unknown[] | undefined)?.includes(buffer))
    }
    expect(await isMovedByPort()).toBe(false)
    await world.when(isMovedByPort)
    await expectMovedBothWays(actor)

    const wasm = wasmPageOf(3)
    const whole = bytesOf(4)
    await actor.ask.keep([wasm, whole])
    expect([wasm.length, whole.length]).toEqual([65_536, 0])
    expect(summaryOf(await actor.ask.kept())).toEqual(['65536 of 3', '64 of 4'])
  })

  onBoth("is copied in a spawn's args, so that a restart gets it again", async (world) => {
    const args = bytesOf(6)
    const actor = await world.spawn('another thread', { args, supervision: { pauseMs: 1 } })
    expect(args).toEqual(bytesOf(6))
    expect(await codeOf(actor.ask.fail())).toBe('ACTOR_FAILED')
    expect(await actor.ask.args()).toEqual(bytesOf(6))
  })

  onBoth('is moved on by a router', async (world) => {
    const passed: Uint8Array[] = []
    const key = (_method: string, [bytes]: readonly unknown[]): number => passed.push(bytes as Uint8Array)
    const router = world.route({ key }, await world.spawn('another thread'))
    expect(await router.ask.giveBack(bytesOf(1))).toEqual(bytesOf(1))
    expect(passed.map(({ length }) => length)).toEqual([0])
  })

  for (const place of ['this thread', 'a third thread'] as const) {
    onBoth(`moves both ways through a pool whose router is in ${place}`, async (world) => {
      await expectMovedBothWays(await world.pool(1, { bulkhead: 'second' }, place))
    })
  }

  for (const place of ['another thread', 'a third thread'] as const) {
    const where = place === 'another thread' ? 'within a thread' : 'across threads'
    onBoth(`is copied by a forward ${where}, unless the handler marks it again`, async (world) => {
      const to = await world.spawn('another thread')
      const bytesLeft = []
      for (const marksAgain of [false, true]) {
        const forwarder = await world.spawn(place, { args: { to, marksAgain } }, 'forwarder')
        expect(await forwarder.ask.giveBack(bytesOf(1, 50))).toEqual(bytesOf(1, 50))
        bytesLeft.push(await forwarder.ask.keptBytes())
      }
      expect(bytesLeft).toEqual([50, 0])
    })
  }

  test('moves to a remote object and back', async () => {
    const { system } = await startSystem()
    const { remote } = wrapRemote<Darkroom>(system, (await system.spawn(actorUrl('darkroom'))) as never)
    const pixels = bytesOf(5)
    expect(await remote.invert(pixels)).toEqual(bytesOf(250))
    expect([pixels.length, await remote.bytesLeft()]).toEqual([0, 0])
  })
})

describe('moved and ordinary messages between two workers', () => {
  const RESTARTING = { supervision: { pauseMs: 1 } }

  /** Messages from different threads have no order, so this waits for the last. */
  async function seenUpTo(world: World, actor: CallsRef, last: number): Promise<unknown[]> {
    await world.when(async () => `${(await actor.ask.seen()).at(-1)}`.split(' ')[0] === `${last}`)
    return actor.ask.seen()
  }

  onBoth('stay in order, from the first message on and through a small mailbox', async (world) => {
    const [from, to] = await Promise.all([world.spawn('a new thread'), world.spawn('another thread', SMALL)])
    await from.ask.with(PATIENT).feed(to, 0, 600)
    expect(await seenUpTo(world, to, 599)).toEqual(range(0, 600))
  })

  onBoth("stay in order if the sender's thread dies and is replaced", async (world) => {
    const [from, to] = await Promise.all([world.spawn('a new thread', RESTARTING), world.spawn('another thread')])
    await from.ask.feed(to, 0, 30)
    await seenUpTo(world, to, 29)
    expect(await codeOf(from.ask.feedAndExit(to, 30, 60))).toBe('ACTOR_FAILED')
    await world.when(() => world.count('restarted') === 1)
    await from.ask.feed(to, 60, 90)
    const seen = await seenUpTo(world, to, 89)
    // What the thread sent in its last turn may be lost from any point on.
    expect(seen).toEqual([...range(0, seen.length - 30), ...range(60, 90)])
  })

  onBoth("stay in order if the receiver's thread dies and is replaced", async (world) => {
    const [from, to] = await Promise.all([world.spawn('another thread'), world.spawn('a new thread', RESTARTING)])
    await from.ask.feed(to, 0, 30)
    expect(await seenUpTo(world, to, 29)).toEqual(range(0, 30))
    expect(await codeOf(to.ask.exit())).toBe('ACTOR_FAILED')
    await world.when(() => world.count('restarted') === 1)
    await from.ask.feed(to, 30, 60)
    expect(await seenUpTo(world, to, 59)).toEqual(range(30, 60))
  })

  onBoth("are each handled intact or counted, if they are sent while the receiver's thread restarts", async (world) => {
    const [from, to] = await Promise.all([world.spawn('another thread'), world.spawn('a new thread')])
    await from.ask.feed(to, 0, 3)
    await seenUpTo(world, to, 2)
    const undelivered = await world.countUndelivered()
    expect(await codeOf(to.ask.exit())).toBe('ACTOR_FAILED')
    let sent = 0
    const sendMore = async (): Promise<void> => {
      sent += 3
      await from.ask.feed(to, sent - 3, sent)
    }
    await world.when(async () => {
      await sendMore()
      return world.count('restarted') === 1
    })
    await sendMore()
    const seen = await seenUpTo(world, to, sent - 1)
    expect(seen).toEqual(range(0, sent).filter((number) => seen.includes(number)))
    await world.when(async () => (await undelivered()) >= sent - seen.length)
    expect(await undelivered()).toBe(sent - seen.length)
  })
})

describe('shared memory', () => {
  const TARGETS: Record<string, (world: World) => Promise<CallsRef>> = {
    'this thread': (world) => world.spawn('this thread'),
    'a new thread': (world) => world.spawn('a new thread'),
    'a pool': (world) => world.pool(1, { bulkhead: 'second' }, 'a third thread'),
  }

  for (const [name, spawn] of Object.entries(TARGETS)) {
    onBoth(`and all views on it are shared with ${name}`, async (world) => {
      const actor = await spawn(world)
      const memory = new SharedArrayBuffer(16)
      await actor.ask.raise(new Int32Array(memory, 4, 1))
      await actor.ask.raise(memory)
      await actor.ask.raise(transfer(Buffer.from(memory, 8, 1)))
      await actor.ask.raise(new Uint8Array(memory, 12, 1))
      expect([0, 4, 8, 12].map((at) => new Uint8Array(memory)[at])).toEqual([7, 7, 7, 7])
    })
  }

  onBoth("stays shared in a spawn's args, and in a view that is sent on without a new mark", async (world) => {
    const view = transfer(new Int32Array(new SharedArrayBuffer(8), 4))
    const actor = await world.spawn('another thread', { args: { view, memory: view.buffer } })
    const returned = (await actor.ask.args()) as { view: Int32Array; memory: SharedArrayBuffer }
    view[0] = 5
    expect([[...returned.view], [...new Int32Array(returned.memory)]]).toEqual([[5], [0, 5]])
  })

  for (const place of NEAR_AND_FAR)
    onBoth(`is not shared with ${place} if it is the log's own, even in a marked view`, async (world) => {
      const actor = await world.spawn(place)
      const region = Region.allocateHashed(16)
      region.u8.fill(1, 0, 16)
      actor.tell.keep([region.view(0, 4), transfer(region.view(4, 4))])
      region.u8.fill(2, 0, 16)
      expect(summaryOf(await actor.ask.kept())).toEqual(['4 of 1', '4 of 1'])
    })
})

describe.each(NEAR_AND_FAR)('a message to %s', (place) => {
  onBoth("counts a marked Buffer from Node's pool as it counts a moved one", async (world) => {
    const actor = await world.spawn(place, { mailbox: { bytesMax: 16 * 1024 } })
    const release = await world.hold(actor)
    const upload = Buffer.alloc(40_000, 5).subarray(20_000)
    for (let count = 0; count < 50; count++) actor.tell.keep([transfer(upload)])
    release()
    expect(summaryOf([upload, ...((await actor.ask.kept()) as Buffer[])])).toEqual(['20000 of 5', '20000 of 5'])
  })

  onBoth('carries a Float16Array', async (world) => {
    const actor = await world.spawn(place)
    const arrays = () => [Float16Array.of(1.5), new Float16Array(5000).fill(2), new Float16Array(0)]
    actor.tell.keep([arrays(), arrays().map(transfer), transfer(arrays()[1].subarray(1, 3))])
    expect(await actor.ask.kept()).toEqual([arrays(), arrays(), Float16Array.of(2, 2)])
  })

  onBoth('carries any string, wherever it is', async (world) => {
    const actor = await world.spawn(place)
    const half = 'tea 🍵'.slice(0, 5)
    for (const text of [half, `\udf75${half.repeat(100)}`, `\ufeff${'é'.repeat(100)}`]) {
      const nested = [{ [text]: 1 }, new Map([[text, text]]), new Set([text]), new RegExp(text)]
      for (const value of [text, { text }, { [text]: 1 }, [text], nested]) {
        actor.tell.keep(value)
        expect(await actor.ask.kept()).toEqual(value)
      }
      actor.tell.keep(new Error(text))
      expect(((await actor.ask.kept()) as Error).message).toBe(text)
    }
  })
})
