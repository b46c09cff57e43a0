import { SCHEDULE_CANCELS_MAX } from '@walrus-log/core'
import { describe, expect, test } from 'vitest'
import type { ItemOutcome } from '#actors/log/schedule/protocol.js'
import { encodeEntry } from '#actors/log/schedule/schedule-format.js'
import { ScheduleState } from '#actors/log/schedule/schedule-state.js'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { clientOf, ScheduleWorld, SLACK_BYTES } from './schedule-world.js'

const YEAR_MS = 365 * 24 * 3_600_000

interface Known {
  topic: string
  id: number
  dueMs: number
  /** The latest time that the clock had shown when the item was acknowledged. */
  acknowledgedMs: number
  cancellations: number
}

function worldWith(...topics: string[]): ScheduleWorld {
  const world = new ScheduleWorld(1)
  for (const topic of topics) world.addPartitions(topic, 1)
  return world
}

const numbered = (count: number, dueMs: number): [string, number][] =>
  Array.from({ length: count }, (_, number) => [String(number), dueMs])

async function runClient(world: ScheduleWorld, topic: string, name: string, known: Map<string, Known>): Promise<void> {
  const send = clientOf(world, topic)
  for (let round = 0; round < 25; round++) {
    const texts = Array.from({ length: world.below(6) }, (_, index): [string, number, number] => [
      `${name} ${round} ${index}`,
      world.dateMs() + 50 * world.below([2, 10, 200][world.below(3)]),
      world.below(10) === 0 ? 9000 : world.below(300),
    ])
    const recent = [...known.values()].filter((item) => item.topic === topic).slice(-12)
    const cancels = recent.filter(() => world.below(12) === 0)
    const { firstId, cancelled } = await send(
      texts,
      cancels.map(({ id }) => id),
    )
    const common = { topic, acknowledgedMs: world.dateMaxMs, cancellations: 0 }
    for (const [index, [text, dueMs]] of texts.entries()) known.set(text, { ...common, id: firstId + index, dueMs })
    for (const [index, item] of cancels.entries()) {
      if (cancelled[index]) item.cancellations++
    }
    await world.sleep(world.below(100))
  }
}

async function runStory(seed: number): Promise<void> {
  const world = new ScheduleWorld(seed, [undefined, 1, 3][seed % 3])
  const known = new Map<string, Known>()
  for (const topic of ['a', 'b']) world.addPartitions(topic, 1 + world.below(2))
  world.faultRate = [0.005, 0.02, 0.06][world.below(3)]
  const clients = ['a', 'a', 'b'].map((topic, index) => runClient(world, topic, `client ${index}`, known))
  for (let step = 0; step < 40; step++) {
    await world.pass(world.below(200))
    const event = world.below(12)
    if (event < 3) world.takeOver(world.below(2) * world.below(1000))
    else if (event < 5) world.jump(world.below(4000) - 2000)
    else if (event === 5) world.addPartitions('b', 1)
  }
  world.faultRate = 0
  await world.settled(Promise.all(clients))
  await world.pass(60_000)

  for (const [topic, partitions] of world.topics) {
    const wanted = [...known].filter(([, item]) => item.topic === topic && item.cancellations === 0)
    expect(world.textsOf(topic).sort()).toEqual(wanted.map(([text]) => text).sort())
    for (const { records } of partitions) {
      for (const [index, { text, dateMaxMs }] of records.entries()) {
        const item = known.get(text)!
        expect(dateMaxMs, `${text} is not early`).toBeGreaterThanOrEqual(item.dueMs)
        const before = known.get(records[index - 1]?.text)
        if (before === undefined || item.acknowledgedMs >= before.dueMs) continue
        expect(item.dueMs - before.dueMs || item.id - before.id, `${text} is in order`).toBeGreaterThan(0)
      }
    }
  }
  expect([...known.values()].filter(({ cancellations }) => cancellations > 1)).toEqual([])
  expect(world.logBytes, 'the log is trimmed').toBeLessThan(4 * SLACK_BYTES)
  expect(world.clock.pending, 'an idle scheduler sleeps').toBe(0)
}

describe('the scheduler', () => {
  test('appends each record once, in order and never early, despite faults, takeovers and clock jumps', async () => {
    const { failed } = await runSeeds({ from: 1, seeds: 12, only: 'schedule/scheduler' }, runStory)
    expect(failed).toEqual([])
  })

  test('appends a record less than a second late after the clock jumps forward, and waits if the clock jumps back', async () => {
    const world = worldWith('a')
    await world.settled(clientOf(world, 'a')([['x', world.dateMs() + 1000]]))
    world.jump(-YEAR_MS)
    await world.pass(5000)
    expect(world.textsOf('a')).toEqual([])
    world.jump(YEAR_MS)
    await world.pass(999)
    expect(world.textsOf('a')).toEqual(['x'])
  })

  test('keeps serving other topics while one topic refuses appends, and can cancel the refused records', async () => {
    const world = worldWith('a', 'b')
    world.refusing.add('a')
    const send = clientOf(world, 'a')
    const { firstId } = await world.settled(
      send([
        ['cancelled', 0],
        ['kept', 0],
      ]),
    )
    await world.settled(clientOf(world, 'b')([['other', 1]]))
    await world.pass(5000)
    expect(world.textsOf('b')).toEqual(['other'])
    expect((await world.settled(send([], [firstId]))).cancelled).toEqual([true])
    world.refusing.clear()
    await world.pass(1000)
    expect(world.textsOf('a')).toEqual(['kept'])
  })

  test('keeps few writers open, and none once it is idle', async () => {
    const world = new ScheduleWorld(1, 8)
    for (const topic of ['a', 'b', 'c']) {
      world.addPartitions(topic, 30)
      await world.settled(clientOf(world, topic)(numbered(100, world.dateMs() + 1000)))
    }
    await world.pass(5000)
    expect(['a', 'b', 'c'].map((topic) => world.textsOf(topic).length)).toEqual([100, 100, 100])
    // The limit may be exceeded by one writer for each additional topic.
    expect(world.writers.openMax).toBeLessThanOrEqual(8 + 2)
    await world.pass(20_000)
    expect(world.writers.open).toBe(0)
  })

  test('retries a record in its original partition, even after partitions were added and the scheduler was replaced', async () => {
    const world = worldWith('a')
    world.addPartitions('a', 1)
    const [refusing] = world.topics.get('a')!
    refusing.isRefusing = true
    await world.settled(clientOf(world, 'a')(numbered(40, 0)))
    await world.pass(1000)
    world.addPartitions('a', 3)
    world.takeOver()
    await world.pass(1000)
    refusing.isRefusing = false
    await world.pass(1000)
    expect(world.textsOf('a')).toHaveLength(40)
    for (const { records } of world.topics.get('a')!) {
      const numbers = records.map(({ text }) => Number(text))
      expect(numbers).toEqual(numbers.toSorted((one, other) => one - other))
    }
  })

  test('reports a corrupt record, appends the others, and appends that record once it is readable again', async () => {
    const world = worldWith('a')
    const send = clientOf(world, 'a')
    const { firstId } = await world.settled(send([['damaged', world.dateMs() + 100]]))
    world.damaged.add(firstId)
    for (let round = 0; round < 20; round++) await world.settled(send([['intact', world.dateMs() + 100, 2000]]))
    await world.pass(1000)
    expect(world.textsOf('a')).toEqual(Array(20).fill('intact'))
    expect(world.failures).toContainEqual(expect.stringContaining('cannot read the records with the ids'))
    world.damaged.clear()
    await world.pass(60_000)
    expect(world.textsOf('a').slice(20)).toEqual(['damaged'])
  })

  test('trims its log past a corrupt record once the record is cancelled, and then goes idle', async () => {
    const world = worldWith('a')
    const send = clientOf(world, 'a')
    const { firstId } = await world.settled(send([['damaged', world.dateMs() + YEAR_MS, 50_000]]))
    await world.pass(1000)
    world.damaged.add(firstId)
    expect((await world.settled(send([], [firstId]))).cancelled).toEqual([true])
    for (let round = 0; round < 100; round++) await world.settled(send([['now', 0, 2000]]))
    await world.pass(1000)
    expect(world.logBytes).toBeLessThan(3 * SLACK_BYTES)
    expect(world.clock.pending).toBe(0)
  })

  test('holds back and reports the records of a topic that entities have taken over', async () => {
    const world = worldWith('a')
    const send = clientOf(world, 'a')
    const { firstId } = await world.settled(send([['x', world.dateMs() + 1000]]))
    world.owned.add('a')
    await world.pass(5000)
    expect(world.textsOf('a')).toEqual([])
    expect(world.failures).toEqual([expect.stringContaining('holds the state of actors')])
    expect(world.clock.pending).toBe(0)
    expect((await world.settled(send([], [firstId]))).cancelled).toEqual([true])
  })

  test('keeps the receipts of all recent clients, and makes new clients wait once the limit is reached', () => {
    const state = new ScheduleState()
    const target = { topic: 'a', createdMs: 1 }
    const request = (client: number, dateMs: number): void =>
      state.apply({ type: 'request', target, client, request: 0, dateMs, dueMs: [], cancels: [], bytes: 0 }, client)
    for (let client = 0; client < 100_000; client++) request(client, client)
    expect(state.receipts.size).toBe(100_000)
    expect([state.hasRoomFor('a 1 0', 100_000), state.hasRoomFor('a 1 new', 100_000)]).toEqual([true, false])
    expect(state.hasRoomFor('other 1 new', 100_000)).toBe(true)
    expect(state.hasRoomFor('a 1 new', 3_600_000)).toBe(true)
    request(100_000, 3_600_000)
    expect([state.receipts.size, state.receiptCount]).toEqual([10_000, 10_000])
  })

  test.each([48, 200])(
    'admits no more of the largest receipts than fit into a checkpoint (names of %i characters)',
    (length) => {
      const state = new ScheduleState()
      const [client, dateMs] = [Number.MAX_SAFE_INTEGER, Date.UTC(2030, 0)]
      const target = { topic: 'a'.repeat(length), createdMs: dateMs }
      const outcomes = Array<ItemOutcome>(3).fill([4095, 'replaced', dateMs])
      const jobs = { names: [], recurring: [], replaced: [], outcomes }
      const request = { type: 'request', target, request: client, dateMs, bytes: 0, jobs } as const
      const cancels = Array(SCHEDULE_CANCELS_MAX).fill(0)
      for (let at = 0; at < 100; at++) state.apply({ ...request, client: client - at, dueMs: [], cancels }, client)
      const [begin] = state.checkpoint()
      const bytesEach = encodeEntry({ ...begin, at: 0, checkpoint: null }).length / state.receiptCount
      expect(110_000 * bytesEach).toBeLessThan(62 * 2 ** 20)
    },
  )

  test('counts its clients in a pool, also after a restart', async () => {
    const world = worldWith('a')
    for (let client = 0; client < 3; client++) await world.settled(clientOf(world, 'a')([['x', 0, 5000]]))
    world.restart()
    await world.pass(1000)
    expect(world.pools.usage()).toEqual([{ pool: 'schedule_clients', used: 3, max: 100_000 }])
  })

  test('stores a request again if its entry was written but its first item was lost', async () => {
    const world = worldWith('a')
    world.batchesToLose = 1
    const send = clientOf(world, 'a')
    await world.settled(
      send([
        ['lost at first', 0, 20_000],
        ['kept', 0],
      ]),
    )
    await world.pass(1000)
    expect(world.textsOf('a')).toEqual(['lost at first', 'kept'])
  })

  test("trims its log past a record that is not due for a year, and the record's id stays valid", async () => {
    const world = worldWith('a')
    const send = clientOf(world, 'a')
    const dueMs = world.dateMs() + YEAR_MS
    const { firstId } = await world.settled(
      send([
        ['cancelled', dueMs],
        ['kept', dueMs],
      ]),
    )
    for (let round = 0; round < 50; round++) await world.settled(send([['now', 0, 2000]]))
    await world.pass(1000)
    expect(world.logBytes).toBeLessThan(3 * SLACK_BYTES)
    world.takeOver()
    expect((await world.settled(send([], [firstId]))).cancelled).toEqual([true])
    world.jump(YEAR_MS)
    await world.pass(1000)
    expect(world.textsOf('a').slice(49)).toEqual(['now', 'kept'])
  })

  test('reads only a checkpoint and a short tail at a restart, however large the values are', async () => {
    const world = worldWith('a')
    const send = clientOf(world, 'a')
    for (let round = 0; round < 100; round++) await world.settled(send([['x', world.dateMs() + YEAR_MS, 10_000]]))
    await world.pass(1000)
    world.readBytes = 0
    world.takeOver()
    expect(await world.settled(world.scheduler.count({ topic: 'a', createdMs: 1 }))).toBe(100)
    expect(world.readBytes).toBeLessThan(world.logBytes / 20)
  })

  test.each(['at once', 'after a restart'])("frees a deleted topic's records %s", async (when) => {
    const world = worldWith('a')
    await world.settled(clientOf(world, 'a')([['x', world.dateMs() + YEAR_MS, 100_000]]))
    world.topics.delete('a')
    if (when === 'at once') world.scheduler.dropDeleted()
    else world.takeOver()
    await world.pass(1000)
    expect(world.logBytes).toBeLessThan(SLACK_BYTES)
    expect(world.clock.pending).toBe(0)
  })
})
