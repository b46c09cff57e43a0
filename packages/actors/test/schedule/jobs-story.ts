// Seeded stories of records with their own ids, and of recurring records.

import assert from 'node:assert/strict'
import { FollowedSchedule } from '#actors/log/schedule/pending-records.js'
import { type Repeat, type ScheduleItem, type ScheduleLog, scheduleId } from '#actors/log/schedule/protocol.js'
import { itemBytes } from '#actors/log/schedule/schedule-format.js'
import { ScheduleStore } from '#actors/log/schedule/schedule-store.js'
import type { TortureCounts } from '../../../core/test/simulation/run-seeds.js'
import { below, type Random } from '../../../core/test/support/random.js'
import {
  appendedOf,
  type Calls,
  cron,
  type Exchange,
  every,
  itemOf,
  JobsModel,
  jobClientOf,
  runsAsOne,
  TICK_MS,
  timeAfter,
} from './jobs-model.js'
import { ScheduleWorld, SLACK_BYTES, textOf } from './schedule-world.js'

const TOPICS = ['a', 'b']
/** Longer than the delay after which a damaged item is read again. */
const RETRIED_MS = 65_000
/** With the clock this far back, nothing is due. */
const STILL_MS = 500_000

/** The world's clock starts in 1970. It leaps by hours, into the present, or to the year 9000. Each is beyond some job's bound on catching up. */
const LEAPS_MS = [60 * 3_600_000, Date.UTC(2030, 0), Date.UTC(9000, 0)]

export const queryOf = (topic: string) => ({ topic, createdMs: 1, limit: 10_000, key: null })

const oneOf = <Item>(random: Random, items: readonly Item[]): Item => items[below(random, items.length)]

const tickOf = (world: ScheduleWorld): number => TICK_MS * Math.floor(world.dateMs() / TICK_MS)

/** Damages a few batches of the schedule's log for a while. */
function damage(world: ScheduleWorld): void {
  const { first, next } = world.copyLog()
  for (let count = 0; count < 6; count++) world.damaged.add(first + world.below(next - first))
  world.clock.after(world.below(500), () => world.damaged.clear())
}

/** Lets the scheduler append everything that is due, including postponed items, and then sets the clock back. */
async function catchUp(world: ScheduleWorld, topics: string[], aheadMs: number): Promise<number> {
  await world.pass(1000)
  world.jump(aheadMs - world.dateMs() + world.dateMaxMs)
  const untilMs = world.dateMs()
  for (const topic of topics) {
    const isDue = async (): Promise<boolean> =>
      (await world.settled(world.scheduler.list(queryOf(topic)))).items.some(({ dueMs }) => dueMs <= untilMs)
    for (let rounds = 0; await isDue(); await world.pass(500)) assert.ok(rounds++ < 100, 'due records are appended')
  }
  world.jump(-STILL_MS)
  await world.pass(1000)
  return untilMs
}

/** Clients create, keep, replace, cancel and run records under a few ids, and `JobsModel` checks the result. */
export class JobsStory {
  readonly #world: ScheduleWorld
  readonly #counts: TortureCounts
  readonly #hasDamage: boolean
  readonly #follower: FollowedSchedule
  readonly #exchanges = new Map<string, Exchange[]>(TOPICS.map((topic) => [topic, []]))
  /** The generated ids of each topic. */
  readonly #generated = new Map<string, string[]>(TOPICS.map((topic) => [topic, []]))
  /** The `dates` of the requests in flight. */
  readonly #inFlight = new Set<Exchange['dates']>()
  #texts = 0

  constructor(seed: number, counts: TortureCounts) {
    this.#world = new ScheduleWorld(seed, [undefined, 1, 3][seed % 3])
    this.#counts = counts
    this.#hasDamage = seed % 4 === 0
    this.#follower = new FollowedSchedule(this.#world.readOnlyLog)
  }

  async run(): Promise<void> {
    const world = this.#world
    for (const topic of TOPICS) world.addPartitions(topic, 1 + world.below(2))
    const faultRate = oneOf(world.random, [0, 0.005, 0.02, 0.06])
    for (let era = 0; era < 2; era++) {
      // No request is in flight during a leap, because the model tries every date at which a request may have been decided.
      if (era > 0 && world.below(3) > 0) world.jump(oneOf(world.random, LEAPS_MS))
      world.faultRate = faultRate
      const clients = ['a', 'a', 'a', 'b'].map((topic) => this.#runClient(topic))
      for (let step = 0; step < 15; step++) await this.#disturb()
      world.faultRate = 0
      await world.settled(Promise.all(clients))
    }
    await catchUp(world, TOPICS, this.#hasDamage ? RETRIED_MS : 0)
    for (const topic of TOPICS) await this.#checkListing(topic)
    await this.#checkBytes(faultRate === 0 && !this.#hasDamage)
    for (const topic of TOPICS) {
      const { items } = await world.settled(world.scheduler.list({ ...queryOf(topic), recurring: true }))
      await world.settled(this.#clientOf(topic)({ cancelNames: items.map(({ id }) => id) }))
    }
    world.jump(2 * STILL_MS)
    await world.pass(60_000)
    const { faults } = this.#counts
    for (const [topic, exchanges] of this.#exchanges) {
      const model = new JobsModel(world, topic, exchanges, (what) => faults.set(what, (faults.get(what) ?? 0) + 1))
      model.checkFinished()
      if (!this.#hasDamage) model.checkOrder()
    }
    await this.#checkBytes(true)
    assert.ok(world.logBytes < 4 * SLACK_BYTES, 'the log is trimmed')
    assert.equal(world.clock.pending, 0, 'an idle scheduler sleeps')
  }

  async #disturb(): Promise<void> {
    const world = this.#world
    await world.pass(world.below(200))
    const event = world.below(14)
    if (event < 2) world.takeOver(world.below(2) * world.below(1000))
    else if (event === 2) world.restart()
    else if (event < 5) {
      this.#noteDate()
      world.jump(world.below(4000) - 2000)
      this.#noteDate()
    } else if (event === 5) world.addPartitions('b', 1)
    else if (event < 9) await this.#follower.list(queryOf('a'), async () => world.history)
    else if (event < 12 && this.#hasDamage) damage(world)
  }

  #noteDate(): void {
    const dateMs = this.#world.dateMs()
    for (const dates of this.#inFlight) dates.splice(0, 2, Math.min(dates[0], dateMs), Math.max(dates[1], dateMs))
  }

  #clientOf(topic: string): (calls: Calls) => Promise<void> {
    const world = this.#world
    const send = jobClientOf(world, topic)
    return async (calls) => {
      const dates: Exchange['dates'] = [world.dateMs(), world.dateMs()]
      this.#inFlight.add(dates)
      const reply = await send(calls)
      this.#noteDate()
      this.#inFlight.delete(dates)
      const times = { dates, answeredMs: world.clock.nowMs(), dateMaxMs: world.dateMaxMs }
      this.#exchanges.get(topic)!.push({ ...calls, reply, ...times, hadDamage: this.#hasDamage })
      for (const [index, { name }] of (calls.items ?? []).entries())
        if (name === undefined) this.#generated.get(topic)!.push(scheduleId(reply.firstId + index, reply.epoch))
    }
  }

  async #runClient(topic: string): Promise<void> {
    const world = this.#world
    const send = this.#clientOf(topic)
    for (let round = 0; round < 10; round++) {
      const cancelNames = Array.from({ length: world.below(2) * world.below(3) }, () => this.#id(topic))
      const items = Array.from({ length: world.below(5) }, () => this.#item(topic))
      await send(world.below(8) === 0 ? { run: this.#id(topic) } : { items, cancelNames })
      await world.sleep(world.below(250))
    }
  }

  #id(topic: string): string {
    const { random } = this.#world
    const generated = this.#generated.get(topic)!.slice(-4)
    if (generated.length === 0 || random() < 0.7) return oneOf(random, ['job', 'other job', 'x', 'y', 'ü', '0', '7'])
    const id = oneOf(random, generated)
    // The bare offset is an id of the application's, and does not name the record at that offset.
    return random() < 0.7 ? id : id.split('-')[0]
  }

  #item(topic: string): ScheduleItem {
    const world = this.#world
    const { random } = world
    const name = random() < 0.2 ? undefined : this.#id(topic)
    const text = `item ${this.#texts++}`.padEnd(random() < 0.05 ? 9000 : world.below(300))
    const more = {
      name,
      replace: name !== undefined && random() < 0.5,
      key: random() < 0.3 ? Buffer.of(world.below(3)) : null,
    }
    const dueMs = tickOf(world) + TICK_MS * world.below(oneOf(random, [2, 6, 60]))
    if (random() > (name?.endsWith('job') ? 0.95 : 0.1)) return itemOf(text, dueMs, more)
    const missed = oneOf<Repeat['missed']>(random, ['one', 'each'])
    const atMs = tickOf(world) - (tickOf(world) % 2000)
    const repeat = oneOf(random, [
      every(200, missed),
      every(200, missed),
      every(350, missed, atMs),
      cron(1, missed),
      cron(2, missed),
    ])
    return itemOf(text, repeat.atMs ?? (repeat.cron !== null && random() < 0.7 ? 0 : dueMs), { ...more, repeat })
  }

  async #checkListing(topic: string): Promise<void> {
    const world = this.#world
    const reply = await world.settled(world.scheduler.list(queryOf(topic)))
    const { listed } = new JobsModel(world, topic, this.#exchanges.get(topic)!, () => {})
    assert.deepEqual(reply.items.map(({ value }) => textOf(value)).sort(), Object.keys(listed).sort())
    for (const { id, value, dueMs, lastMs } of reply.items) {
      const wanted = listed[textOf(value)]
      assert.deepEqual([id, lastMs], [wanted.id, wanted.lastMs])
      assert.ok(wanted.dueMs.includes(dueMs), `${id} is listed as due at ${dueMs} instead of ${wanted.dueMs}`)
    }
    for (const follower of [this.#follower, new FollowedSchedule(world.readOnlyLog)])
      assert.deepEqual(await follower.list(queryOf(topic), async () => world.history), reply)
  }

  /** An item that is removed while it cannot be read stays in the count, until its topic has no pending items. */
  async #checkBytes(isExact: boolean): Promise<void> {
    const openLog = this.#world.readOnlyLog as () => Promise<ScheduleLog>
    const store = await ScheduleStore.open({ openLog, onFailed: (what) => assert.fail(what) }, assert.fail)
    let bytes = 0
    for (const pending of store.state.targets.values())
      for (const id of pending.due.items().ids) bytes += itemBytes((await store.reader(pending)(id))!)
    const { pendingBytes } = store.state
    assert.ok(
      isExact ? pendingBytes === bytes : pendingBytes >= bytes,
      `${pendingBytes} bytes are counted for ${bytes}`,
    )
  }
}

/** Jobs are declared again and again with their schedules, while the log loses its tail. No occurrence may be repeated or skipped. */
export async function runLossStory(seed: number): Promise<void> {
  const world = new ScheduleWorld(seed, [undefined, 1, 3][seed % 3])
  world.addPartitions('a', 1 + world.below(3))
  const send = jobClientOf(world, 'a')
  const isKnown = seed % 4 > 0
  const hasDamage = seed % 5 === 0
  const repeats = [every(200, 'each'), every(350, 'one'), cron(1, 'each'), cron(1, 'one'), every(300, 'each')]
  const jobs = repeats.map((repeat, index) =>
    itemOf(`job ${index}`.padEnd(world.below(2) * 600), tickOf(world), {
      repeat,
      name: index < 4 ? String(index) : undefined,
      key: world.below(3) === 0 ? Buffer.of(index) : null,
    }),
  )
  const { outcomes } = await world.settled(send({ items: jobs }))
  const disturb = async (steps: number): Promise<void> => {
    for (let step = 0; step < steps; step++) {
      await world.pass(world.below(200))
      const event = world.below(12)
      if (event < 2) world.takeOver(world.below(2) * world.below(1000))
      else if (event < 4) world.jump(world.below(2500) - 1000)
      else if (event === 4 && isKnown) world.addPartitions('a', 1)
      else if (event === 5) await world.settled(send({ run: String(world.below(4)) }))
      else if (event < 9 && hasDamage) damage(world)
      else if (event < 9) {
        const reply = await world.settled(send({ items: [{ ...jobs[world.below(4)], replace: event > 6 }] }))
        assert.equal(reply.outcomes![0][1], event > 6 ? 'replaced' : 'kept')
      }
    }
  }
  world.faultRate = oneOf(world.random, [0, 0.02, 0.06])
  const once: string[] = []
  for (let round = 0; round < 4; round++) {
    // A damaged item cannot be matched by its contents.
    const names = hasDamage ? [] : [`once ${round}`, `once more ${round}`]
    await world.settled(send({ items: names.map((name) => itemOf(name, tickOf(world) + world.below(800), { name })) }))
    once.push(...names)
    await disturb(world.below(4))
    if (world.below(2) === 0) world.refusing.add('a')
    await world.pass(world.below(200))
    const copy = world.copyLog()
    await world.pass(world.below(30))
    world.refusing.clear()
    if (round === seed % 8) world.jump(oneOf(world.random, LEAPS_MS))
    await disturb(world.below(8))
    world.loseTail(copy, isKnown)
    await disturb(world.below(3))
  }
  world.faultRate = 0
  const untilMs = await catchUp(world, ['a'], hasDamage ? RETRIED_MS : 5000)
  const records = world.topics.get('a')!.flatMap((partition) => partition.records.map(appendedOf))
  assert.deepEqual(records.flatMap(({ job, text }) => (job === undefined ? [text] : [])).sort(), once.sort())
  for (const [index, repeat] of repeats.entries()) {
    const own = records.filter(({ text, isManual }) => text === `job ${index}` && !isManual)
    const startMs = outcomes![index][2]
    // A loss may hide how many missed occurrences a record stands for. The rest of them then run as another one.
    let [earliestMs, latestMs] = [startMs, startMs]
    for (const { nominalMs, latestMs: ownLatestMs = nominalMs, timestampMs } of own.sort(
      (one, other) => one.storedMs - other.storedMs,
    )) {
      const isNext = nominalMs >= earliestMs && nominalMs <= latestMs
      assert.ok(isNext, `job ${index} runs at ${nominalMs} instead of ${latestMs}`)
      assert.equal(nominalMs, timeAfter(repeat, startMs, nominalMs - 1))
      assert.ok(timestampMs >= nominalMs, `job ${index} runs before ${nominalMs}`)
      earliestMs = timeAfter(repeat, startMs, nominalMs)
      latestMs = runsAsOne(repeat, startMs, nominalMs, timestampMs)
        ? timeAfter(repeat, startMs, timestampMs)
        : earliestMs
      assert.equal(timeAfter(repeat, startMs, ownLatestMs), latestMs, `the latest time of job ${index}`)
    }
    assert.ok(latestMs > untilMs, `job ${index} has stopped before ${latestMs}`)
  }
}

/** A job is paused, resumed and declared again, despite faults. It runs each occurrence at most once, and skips some only for a pause. */
export async function runPauseStory(seed: number): Promise<void> {
  const world = new ScheduleWorld(seed, [undefined, 1, 3][seed % 3])
  world.addPartitions('a', 1 + world.below(2))
  const client = jobClientOf(world, 'a')
  const send = (calls: Calls) => world.settled(client(calls))
  const repeat = oneOf(world.random, [every(200, 'each'), cron(1, 'each')])
  const job = itemOf('job', tickOf(world), { repeat, name: 'job' })
  const startMs = (await send({ items: [job] })).outcomes![0][2]
  const pauses: { sinceMs: number; untilMs: number; resumedMs: number }[] = []
  let isPaused = false
  const setPaused = async (isWanted: boolean): Promise<void> => {
    const askedMs = world.dateMs()
    await send({ pause: { id: 'job', isPaused: isWanted } })
    if (isWanted && !isPaused) pauses.push({ sinceMs: world.dateMs(), untilMs: 0, resumedMs: 0 })
    if (!isWanted && isPaused) Object.assign(pauses.at(-1)!, { untilMs: askedMs, resumedMs: world.dateMs() })
    isPaused = isWanted
  }
  world.faultRate = oneOf(world.random, [0, 0.02, 0.06])
  for (let step = 0; step < 40; step++) {
    await world.pass(world.below(700))
    const event = world.below(10)
    if (event === 0) world.takeOver(world.below(2) * world.below(1000))
    else if (event === 1) world.restart()
    else if (event < 4) await send({ items: [{ ...job, replace: event === 3 }] })
    else if (event < 8) await setPaused(event < 6)
  }
  world.faultRate = 0
  await setPaused(false)
  const untilMs = await catchUp(world, ['a'], 5000)
  const records = world.topics.get('a')!.flatMap((partition) => partition.records.map(appendedOf))
  let nextMs = startMs
  for (const { nominalMs } of records.sort((one, other) => one.storedMs - other.storedMs)) {
    assert.ok(!pauses.some(({ sinceMs, untilMs }) => sinceMs < nominalMs && nominalMs <= untilMs), 'it runs in a pause')
    const isResumed = pauses.some(
      ({ untilMs, resumedMs }) => untilMs < nominalMs && nominalMs <= timeAfter(repeat, startMs, resumedMs),
    )
    assert.ok(nominalMs === nextMs || (nominalMs > nextMs && isResumed), `it runs at ${nominalMs} instead of ${nextMs}`)
    assert.equal(nominalMs, timeAfter(repeat, startMs, nominalMs - 1))
    nextMs = timeAfter(repeat, startMs, nominalMs)
  }
  assert.ok(nextMs > untilMs, `it has stopped before ${nextMs}`)
}
