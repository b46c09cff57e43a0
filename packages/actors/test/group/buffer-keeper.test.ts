import { setImmediate } from 'node:timers/promises'
import { ConsumerGroup, type Cursors, CursorTable, type TopicConfig } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { BufferKeeper } from '#actors/log/buffer/keeper.js'

const KEY = { topic: 'rows', createdMs: 1 }
const END = 10

/** A partition whose only group has read everything. Trims and writes of cursors wait for their gates. */
function scene() {
  const gates = { trim: Promise.resolve(), write: Promise.resolve() }
  const partition = { first: 0, next: END }
  const table = new CursorTable()
  let version = 0
  const log: Cursors = {
    table,
    catchUp: async () => {},
    async write(cursors) {
      await gates.write
      for (const cursor of cursors) table.maybeTake({ ...cursor, version: ++version })
    },
  }
  table.maybeTake({ ...KEY, group: 'old', partition: 0, offset: END, generation: 1, version })
  const keeper = new BufferKeeper(log, {
    clock: { nowMs: () => 0, after: () => ({ cancel() {} }) },
    configOf: async () => ({ name: KEY.topic, createdMs: 1, partitions: 1, bufferBytes: END }) as TopicConfig,
    async free(_key, before) {
      if (before > 0) await gates.trim
      partition.first = Math.max(partition.first, before)
      return END - partition.first
    },
    onFailed: (_key, error) => expect.unreachable(error.message),
  })
  const key = { ...KEY, group: 'new' }
  const ignore = (): void => {}
  const group = new ConsumerGroup({
    log,
    key,
    partitions: 1,
    endsOf: () => ({ ...partition }),
    notify: ignore,
    onMoved: ignore,
    onIdle: ignore,
  })
  /** Starts `first`, lets it reach the closed gate, starts `second`, and opens the gate. */
  async function race(gate: keyof typeof gates, first: () => Promise<unknown>, second: () => Promise<unknown>) {
    let open = ignore
    gates[gate] = new Promise((resolve) => {
      open = resolve
    })
    const running = []
    for (const start of [first, second]) {
      running.push(start())
      await setImmediate()
    }
    open()
    await Promise.all(running)
    return { first: partition.first, cursor: table.get({ ...key, partition: 0 })!.offset }
  }
  return { race, check: () => keeper.check(KEY), join: () => group.join(1, { from: 'start' }) }
}

test('a group that joins during a trim begins after it', async () => {
  const { race, check, join } = scene()
  expect(await race('trim', check, join)).toEqual({ first: END, cursor: END })
})

test('a trim waits for a group that is being placed, and then leaves its records', async () => {
  const { race, check, join } = scene()
  expect(await race('write', join, check)).toEqual({ first: 0, cursor: 0 })
})

/** The seconds at which a buffer of 64,000 bytes is trimmed, if it gains these bytes before each second's check, and they are read at once. */
async function trimsOf(gains: number[]): Promise<number[]> {
  const table = new CursorTable()
  const trims: number[] = []
  let [second, first, next] = [0, 0, 0]
  const log: Cursors = { table, catchUp: async () => {}, write: async () => {} }
  const keeper = new BufferKeeper(log, {
    clock: { nowMs: () => 1000 * second, after: () => ({ cancel() {} }) },
    configOf: async () => ({ name: KEY.topic, createdMs: 1, partitions: 1, bufferBytes: 64_000 }) as TopicConfig,
    async free(_key, before) {
      if (before > first) trims.push(second)
      first = Math.max(first, before)
      return next - first
    },
    onFailed: (_key, error) => expect.unreachable(error.message),
  })
  for (; second < gains.length; second++) {
    next += gains[second]
    table.maybeTake({ ...KEY, group: 'g', partition: 0, offset: next, generation: 1, version: second })
    await keeper.check(KEY)
  }
  return trims
}

test('a trickle is trimmed every ten seconds, and as soon as it ends or reaches a 64th of the room', async () => {
  expect(await trimsOf(Array(25).fill(10))).toEqual([0, 10, 20])
  expect(await trimsOf([10, 10, 10, 0, 0])).toEqual([0, 3])
  expect(await trimsOf([10, 600, 600, 2000, 2000])).toEqual([0, 2, 3, 4])
})
