// The scheduler of one host under faults that last. After the advised remedy, every healthy record must be appended once, in order and in time.

import { decodeRecords, Region, systemErrorCode } from '@walrus-log/core'
import { describe, expect, test } from 'vitest'
import { DUE_HEADER, NO_ID, scheduleId } from '#actors/log/schedule/protocol.js'
import { decodeEntry } from '#actors/log/schedule/schedule-format.js'
import { unpack } from '#actors/log/values/msgpack.js'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { every, itemOf, jobClientOf } from './jobs-model.js'
import { ScheduleWorld, SLACK_BYTES, type StoredBatch } from './schedule-world.js'

/** The manual's bounds: the scheduler retries within 5 s, and reads a damaged record again within a minute. A backlog here takes 2 s. */
const RETRY_MS = 5000
const REREAD_MS = 60_000
const BACKLOG_MS = 2000
const DUE_MS_MAX = 20_000
const TICK_MS = 1000
const TARGET = { topic: 'a', createdMs: 1 }

interface Known {
  text: string
  id: number
  /** The id that cancels it. */
  name: string
  dueMs: number
  isCancelled: boolean
}

class Story {
  readonly world: ScheduleWorld
  readonly known: Known[] = []
  /** The records that damage has hit, or whose scheduling or cancellation it has hit. */
  readonly hit = new Set<Known>()
  readonly send: ReturnType<typeof jobClientOf>
  /** Whether the damage was accepted, so that what it has hit may be lost. */
  isLossAccepted = false

  constructor(seed: number) {
    this.world = new ScheduleWorld(seed, undefined, true)
    this.world.addPartitions('a', 1 + this.world.below(3))
    const send = jobClientOf(this.world, 'a')
    this.send = (calls) => this.world.settled(send(calls))
  }

  /** What an application does at each start. */
  async declare(): Promise<void> {
    const job = { name: 'tick', replace: true, repeat: every(TICK_MS, 'each') }
    await this.send({ items: [itemOf('tick', this.world.dateMs(), job)] })
  }

  async schedule(count: number, afterMs: () => number, bytes = 0): Promise<void> {
    const { world, known } = this
    const added = Array.from({ length: count }, (_, at) => ({
      text: `<${known.length + at}>`,
      dueMs: world.dateMs() + afterMs(),
    }))
    const { firstId, epoch } = await this.send({
      items: added.map(({ text, dueMs }) => itemOf(text.padEnd(bytes), dueMs)),
    })
    for (const [at, each] of added.entries())
      known.push({ ...each, id: firstId + at, name: scheduleId(firstId + at, epoch), isCancelled: false })
  }

  async cancel(some: Known[]): Promise<void> {
    const { cancelled } = await this.send({ cancelNames: some.map(({ name }) => name) })
    for (const [at, each] of some.entries()) each.isCancelled ||= cancelled[at]
  }

  async work(rounds: number): Promise<void> {
    const { world } = this
    for (let round = 0; round < rounds; round++) {
      const spanMs = world.below(2) === 0 ? 500 : DUE_MS_MAX - 1000
      await this.schedule(1 + world.below(5), () => 1000 + world.below(spanMs), world.below(2) * 300)
      if (world.below(4) === 0) await this.cancel([this.known[world.below(this.known.length)]])
      if (world.below(4) === 0) await this.declare()
      await world.pass(world.below(400))
    }
  }

  /** Damages some single batches, or a run of them, as a missing segment does. */
  damage(): void {
    const { world } = this
    const { batches } = world
    const from = world.below(batches.length)
    const some = [[batches[from]], [batches[from], batches.at(-1)!], batches.slice(from, from + 2 + world.below(10))]
    for (const batch of some[world.below(some.length)]) this.#damage(batch)
  }

  #damage({ first, bytes }: StoredBatch): void {
    this.world.damaged.add(first)
    const region = Region.allocate(bytes.length)
    region.put(0, bytes)
    const entries = decodeRecords(region, 0).map(({ value }, at) => decodeEntry(value!, first + at))
    const cancels = entries.flatMap((entry) => (entry?.type === 'request' ? entry.cancels : []))
    for (const each of this.known)
      if (Buffer.from(bytes).includes(each.text) || cancels.includes(each.id)) this.hit.add(each)
  }

  /** Lets the fault last until all records are overdue. */
  last(): Promise<void> {
    return this.world.pass(DUE_MS_MAX + this.world.below(30_000))
  }

  async requireProgress(boundMs: number): Promise<void> {
    const { world, known, hit } = this
    await world.pass(Math.max(boundMs, ...known.map(({ dueMs }) => dueMs - world.dateMs())) + BACKLOG_MS)
    const texts = world.textsOf('a').filter((text) => text !== 'tick')
    expect(texts.length, 'no record is appended twice').toBe(new Set(texts).size)
    const byText = new Map(known.map((each) => [each.text, each]))
    const isCertain = (each: Known): boolean => !this.isLossAccepted || !hit.has(each)
    const wanted = known.filter((each) => isCertain(each) && !each.isCancelled).map(({ text }) => text)
    expect(texts.filter((text) => isCertain(byText.get(text)!)).sort()).toEqual(wanted.sort())
    if (known.some(({ text, isCancelled }) => !isCancelled && !texts.includes(text)))
      expect(world.failures).toContainEqual(expect.stringContaining('has lost'))
    for (const { records } of world.topics.get('a')!) {
      const healthy = records.flatMap(({ text }) => byText.get(text) ?? []).filter((each) => !hit.has(each))
      expect(healthy).toEqual(healthy.toSorted((one, other) => one.dueMs - other.dueMs || one.id - other.id))
    }
    await this.#requireTicks()
    await this.cancel([{ ...known[0], name: 'tick' }])
    await world.pass(30_000)
    expect(await world.settled(world.scheduler.count(TARGET))).toBe(0)
    expect(world.logBytes, 'the log is trimmed').toBeLessThan(5 * SLACK_BYTES)
    expect(world.clock.pending, 'an idle scheduler sleeps').toBe(0)
  }

  async #requireTicks(): Promise<void> {
    const { world } = this
    await this.declare()
    await world.pass(2 * TICK_MS)
    const ticks = world.topics.get('a')!.flatMap(({ records }) => records.filter(({ text }) => text === 'tick'))
    const dueMs = ticks.map(({ headers }) => (unpack(headers!) as Record<string, number>)[DUE_HEADER])
    expect(dueMs.length, 'no occurrence is appended twice').toBe(new Set(dueMs).size)
    expect(world.dateMs() - Math.max(...dueMs)).toBeLessThan(2 * TICK_MS)
  }
}

/** Each lets a fault last, applies its remedy, and resolves to the bound after that. */
const FAULTS: Record<string, (story: Story) => Promise<number>> = {
  async 'a damaged batch that is repaired'(story) {
    const { world } = story
    story.damage()
    world.restart()
    await world.pass(world.below(2) * world.below(30_000))
    world.repair()
    story.isLossAccepted = true
    // The recovery itself is interrupted too.
    for (let restarts = world.below(4); restarts > 0; restarts--) {
      await world.pass(world.below(150))
      world.restart()
    }
    return 0
  },

  async "damage with recovery: 'skip'"(story) {
    story.world.skipsDamage = true
    story.isLossAccepted = true
    story.damage()
    if (story.world.below(2) === 0) story.world.takeOver()
    await story.work(5)
    return 0
  },

  async 'damage that is undone'(story) {
    const { world } = story
    story.damage()
    if (world.below(2) === 0) world.restart()
    await story.last()
    if (story.known.some(({ text, isCancelled }) => !isCancelled && !world.textsOf('a').includes(text)))
      expect(world.failures).toContainEqual(expect.stringContaining('SEGMENT_CORRUPT'))
    world.damaged.clear()
    return REREAD_MS
  },

  async 'a disk that another program has filled'(story) {
    const { world } = story
    const freeBytes = world.below(500)
    world.diskBytes = world.logBytes + freeBytes
    if (world.below(2) === 0) world.restart()
    // A trim may be under way. The other program also takes the space that it frees.
    await world.pass(100)
    world.diskBytes = Math.min(world.diskBytes, world.logBytes + freeBytes)
    await story.last()
    expect(world.failures).toContainEqual(expect.stringContaining('DISK_FULL'))
    world.diskBytes = Number.POSITIVE_INFINITY
    return RETRY_MS
  },

  async 'a disk that scheduled records have filled'(story) {
    const { world } = story
    world.diskBytes = world.logBytes + 400_000
    const names: string[] = []
    const tryToAdd = async (bytes: number): Promise<string> => {
      const name = `filler ${names.length}`
      const items = [itemOf(name.padEnd(bytes), world.dateMs() + 1e9, { name })]
      const adding = world.scheduler.handle({ ...TARGET, client: 0, request: world.clock.nowMs(), items, cancels: [] })
      const outcome = await world.settled(adding.then(() => 'added', systemErrorCode))
      if (outcome === 'added') names.push(name)
      return outcome
    }
    for (const bytes of [4000, 0]) while ((await tryToAdd(bytes)) === 'added');
    if (world.below(2) === 0) world.restart()
    await story.last()
    expect(await tryToAdd(100_000)).toBe('DISK_FULL')
    // This client does not retry.
    const cancelNames = names.filter((_, at) => at % 3 > 0)
    const cancels = cancelNames.map(() => NO_ID)
    await world.settled(world.scheduler.handle({ ...TARGET, client: 1, request: 0, items: [], cancels, cancelNames }))
    await world.pass(RETRY_MS)
    expect(await tryToAdd(20_000)).toBe('added')
    await story.send({ cancelNames: names })
    return 0
  },

  async 'commits of 40 ms'(story) {
    story.world.commitMs = 40
    await story.work(10)
    await story.schedule(3000, () => 1000)
    return 0
  },

  async 'a blocked thread'(story) {
    const { world } = story
    for (let blocks = 0; blocks < 3; blocks++) {
      world.clock.moveTo(world.clock.nowMs() + 60_000)
      await world.pass(world.below(20))
    }
    return 0
  },

  async 'records that their topic keeps refusing, beside healthy ones'(story) {
    const { world } = story
    world.addPartitions('b', 1)
    world.refusing.add('b')
    await world.settled(jobClientOf(world, 'b')({ items: ['x', 'y', 'z'].map((text) => itemOf(text, 0)) }))
    await story.last()
    expect(world.textsOf('a').filter((text) => text !== 'tick')).toHaveLength(
      story.known.filter((each) => !each.isCancelled).length,
    )
    world.refusing.clear()
    await world.pass(RETRY_MS)
    expect(world.textsOf('b')).toEqual(['x', 'y', 'z'])
    return 0
  },

  async 'restarts in the middle of a backlog'(story) {
    const { world } = story
    await story.schedule(3000, () => 1000 + world.below(10))
    await world.pass(980)
    for (let restarts = 0; restarts < 5; restarts++) {
      await world.pass(world.below(100))
      world.restart()
    }
    return 0
  },
}

async function runStory(seed: number, fault: (story: Story) => Promise<number>): Promise<void> {
  const story = new Story(seed)
  await story.declare()
  await story.work(5 + story.world.below(40))
  await story.requireProgress(await fault(story))
}

test.each(Object.keys(FAULTS))('the scheduler makes progress after the remedy for: %s', async (name) => {
  const usual = { from: 1, seeds: name.includes('damage') ? 6 : 1, only: 'schedule/progress' }
  expect((await runSeeds(usual, (seed) => runStory(seed, FAULTS[name]))).failed).toEqual([])
})

test('a scheduler that ends between a copy and its trim leaves its successor room to copy', () =>
  runStory(931442464, FAULTS['a disk that scheduled records have filled']))

test.each([44119454, 44119464])(
  'the scheduler reports a disk that fills up during a trim, and recovers: seed %i',
  (seed) => runStory(seed, FAULTS['a disk that another program has filled']),
)

describe('after a repair', () => {
  function worldWith(): { world: ScheduleWorld; send: Story['send']; damage(text: string): void } {
    const world = new ScheduleWorld(1, undefined, true)
    world.addPartitions('a', 1)
    const send = jobClientOf(world, 'a')
    const damage = (text: string): void =>
      void world.damaged.add(world.batches.find(({ bytes }) => Buffer.from(bytes).includes(text))!.first)
    return { world, send: (calls) => world.settled(send(calls)), damage }
  }

  test('records whose entries are intact are not mistaken for identical ones that are pending', async () => {
    const { world, send, damage } = worldWith()
    // Each step appends two of these.
    const items = Array.from({ length: 16 }, () => itemOf('same'.padEnd(600_000), world.dateMs() + 1000))
    await send({ items })
    while (world.textsOf('a').length < 6) await world.pass(1)
    world.refusing.add('a')
    damage('digests')
    world.repair()
    world.refusing.clear()
    await world.pass(RETRY_MS)
    expect(world.textsOf('a')).toHaveLength(items.length)
  })

  test('an id has only its last record, although the replacement before that is lost', async () => {
    const { world, send, damage } = worldWith()
    for (const text of ['<first>', '<second>', '<third>'])
      await send({ items: [itemOf(text, world.dateMs() + 1000, { name: 'x', replace: true })] })
    damage('<second>')
    world.repair()
    await world.pass(RETRY_MS)
    expect(world.textsOf('a')).toEqual(['<third>'])
  })

  test('a damaged checkpoint loses nothing if the one before is trimmed, but still exists', async () => {
    const { world, send, damage } = worldWith()
    await send({ items: [itemOf('old', world.dateMs() + 60_000)] })
    for (let round = 0; round < 5; round++) await send({ items: [itemOf('now'.padEnd(20_000), 0)] })
    await world.pass(RETRY_MS)
    damage('progressSinceMs')
    world.repair()
    await world.pass(60_000)
    expect(world.textsOf('a')).toEqual([...Array(5).fill('now'), 'old'])
  })
})

test('a recurring record without a name recurs once if a repair loses its pause, but not its resumption', async () => {
  const { world, send } = new Story(1)
  const { firstId, epoch } = await send({
    items: [itemOf('tick', world.dateMs() + 5000, { repeat: every(TICK_MS, 'each') })],
  })
  const id = scheduleId(firstId, epoch)
  await send({ pause: { id, isPaused: true } })
  const pausedAt = world.batches.at(-1)!.first
  await send({ pause: { id, isPaused: false } })
  world.damaged.add(pausedAt)
  world.repair()
  await world.pass(10_000)
  expect(await world.settled(world.scheduler.count(TARGET))).toBe(1)
  expect(await send({ cancelNames: [id] })).toMatchObject({ cancelled: [true] })
  expect(world.textsOf('a').length).toBeGreaterThan(3)
  expect(await world.settled(world.scheduler.count(TARGET))).toBe(0)
})
