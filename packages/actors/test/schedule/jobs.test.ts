import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { NameIndex, SLOT_FLOATS } from '#actors/log/schedule/name-index.js'
import { type ItemOutcome, scheduleId } from '#actors/log/schedule/protocol.js'
import { ScheduleState } from '#actors/log/schedule/schedule-state.js'
import { ScheduleStore } from '#actors/log/schedule/schedule-store.js'
import { DueIndex } from '#actors/runtime/due-index.js'
import { seededRandom } from '#actors/testkit/random.js'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { type Appended, appendedOf, every, itemOf, jobClientOf } from './jobs-model.js'
import { JobsStory, queryOf, runLossStory, runPauseStory } from './jobs-story.js'
import { clientOf, ScheduleWorld, SLACK_BYTES } from './schedule-world.js'

const ONLY = 'schedule/jobs.test'
const TARGET = { topic: 'a', createdMs: 1 }
const REQUEST = { type: 'request', target: TARGET, client: 0, request: 0, dateMs: 0, bytes: 0 } as const

function worldWith(partitions = 1) {
  const world = new ScheduleWorld(1)
  world.addPartitions('a', partitions)
  const client = jobClientOf(world, 'a')
  const send: typeof client = (calls) => world.settled(client(calls))
  const appended = (): Appended[] => world.topics.get('a')!.flatMap(({ records }) => records.map(appendedOf))
  return { world, send, appended, startMs: world.dateMs() + 1000 }
}

/** What the steps after the intent of 'x' append. 'other' is a record that takes the intent's sequence. */
type LaterRecords = ['x'] | ['other'] | ['other', 'x']

/** Starts a scheduler whose log ends with the open intent of 'x', which is unreadable until that intent has been settled. */
async function inheritUnreadable(later: LaterRecords, loss: 'known' | 'unknown' | 'none') {
  const { world, send, startMs } = worldWith()
  world.refusing.add('a')
  // The size causes a checkpoint, so that a replay does not read the item.
  const { firstId } = await send({ items: [itemOf('x'.padEnd(SLACK_BYTES), startMs, { name: 'x' })] })
  while (world.failures.length === 0) await world.pass(1)
  const copy = world.copyLog()
  if (later.at(-1) !== 'x') await send({ cancelNames: ['x'] })
  if (later[0] === 'other') await send({ items: [itemOf('other', 0)] })
  await world.pass(1000)
  world.refusing.clear()
  while (world.textsOf('a').length < later.length) await world.pass(1)
  expect(world.textsOf('a')).toEqual(later)
  world.damaged.add(firstId)
  if (loss === 'none') world.takeOver()
  else world.loseTail(copy, loss === 'known')
  await world.pass(2000)
  world.damaged.clear()
  await world.pass(120_000)
  expect(await world.settled(world.scheduler.count(TARGET))).toBe(0)
  return { texts: world.textsOf('a'), warnings: world.failures.filter((text) => text.includes('appended again')) }
}

/** Makes the current test store its intents as earlier releases do. */
function omitDigests(): void {
  const { write } = ScheduleStore.prototype
  const spy = vi.spyOn(ScheduleStore.prototype, 'write').mockImplementation(function (
    this: ScheduleStore,
    change,
    items,
  ) {
    if (change.type === 'intent') for (const part of change.parts) delete part.digests
    return write.call(this, change, items)
  })
  onTestFinished(() => spy.mockRestore())
}

describe('records with their own ids, and recurring records', () => {
  test('follow the model despite faults, takeovers, clock jumps and damage', { tags: 'deep' }, async () => {
    const story = (...[seed, counts]: ConstructorParameters<typeof JobsStory>) => new JobsStory(seed, counts).run()
    expect((await runSeeds({ from: 1, seeds: 16, only: ONLY }, story)).failed).toEqual([])
  })

  test('neither repeat nor skip an occurrence after lost tails', { tags: 'deep' }, async () => {
    expect((await runSeeds({ from: 1, seeds: 16, only: ONLY }, runLossStory)).failed).toEqual([])
  })

  test('skip only the occurrences of a pause, despite faults and takeovers', async () => {
    expect((await runSeeds({ from: 1, seeds: 8, only: ONLY }, runPauseStory)).failed).toEqual([])
  })

  test('an open intent does not skip an occurrence if a lost step has appended it after the clock went back', () =>
    runLossStory(1142))

  test('an open intent of an unreadable job does not take a lost manual run for its occurrence', () =>
    runLossStory(580_239_420))

  describe.each(['known', 'unknown'] as const)(
    'an unreadable record in an open intent, after a loss that is %s,',
    (loss) => {
      test('is not dropped because another record has taken its sequence', async () => {
        expect(await inheritUnreadable(['other'], loss)).toEqual({ texts: ['other', 'x'], warnings: [] })
      })

      test('is not repeated if it was appended with its sequence', async () => {
        expect(await inheritUnreadable(['x'], loss)).toEqual({ texts: ['x'], warnings: [] })
      })

      test('is not repeated if it was appended with a later sequence', async () => {
        expect(await inheritUnreadable(['other', 'x'], loss)).toEqual({ texts: ['other', 'x'], warnings: [] })
      })
    },
  )

  test.each<[string, LaterRecords, 'known' | 'unknown' | 'none', string[], number]>([
    ['is settled by its sequence if nothing is lost', ['x'], 'none', ['x'], 0],
    ['stays pending after a loss, with a warning', ['other'], 'known', ['other', 'x'], 1],
    ['is repeated only with a warning', ['other', 'x'], 'unknown', ['other', 'x', 'x'], 1],
  ])("an unreadable record in an earlier release's open intent %s", async (_, later, loss, texts, warningCount) => {
    omitDigests()
    const warnings = Array(warningCount).fill(expect.stringMatching(/the ids 0-0,/))
    expect(await inheritUnreadable(later, loss)).toEqual({ texts, warnings })
  })

  test('a job keeps its generated id, and runs once per period, after its epoch has been merged', async () => {
    const { world, send, appended, startMs } = worldWith()
    await send({})
    world.restart()
    const { firstId, epoch } = await send({ items: [itemOf('job', startMs, { repeat: every(100, 'each') })] })
    await world.pass(950)
    for (let round = 0; round < 20; round++) {
      // Restart between an append and its outcome.
      while (appended().length === round) await world.pass(1)
      world.restart()
    }
    await world.pass(70)
    const id = scheduleId(firstId, epoch)
    expect(world.history.map((each) => each.id)).not.toContain(epoch)
    expect(appended().map(({ job, nominalMs }) => [job, nominalMs])).toEqual(
      Array.from({ length: 20 }, (_, round) => [id, startMs + 100 * round]),
    )
    expect((await send({ cancelNames: [id] })).cancelled).toEqual([true])
  })

  test('a job that was declared in 1970 runs its backlog once, and reports it, also if the log then loses that step', async () => {
    const { world, send, appended, startMs } = worldWith()
    await send({ items: [itemOf('job', startMs, { name: 'job', repeat: every(60_000, 'each') })] })
    const copy = world.copyLog()
    const latestMs = startMs + Date.UTC(2030, 0)
    world.jump(latestMs - world.dateMs())
    await world.pass(2000)
    world.loseTail(copy)
    await world.pass(60_000)
    expect(appended().map((each) => [each.nominalMs, each.latestMs])).toEqual([
      [startMs, latestMs],
      [latestMs + 60_000, undefined],
    ])
    expect(world.failures).toEqual([expect.stringMatching(/"job" was more .* from 1970-.* to 2030-.* ran as one/)])
  })

  test('a manual run that the log has lost does not count as an occurrence', async () => {
    const { world, send, appended, startMs } = worldWith()
    await send({ items: [itemOf('job', startMs, { name: 'job', repeat: every(1000, 'each') })] })
    const copy = world.copyLog()
    await send({ run: 'job' })
    await world.pass(200)
    world.loseTail(copy)
    await world.pass(200)
    const [{ dueMs, lastMs }] = (await world.settled(world.scheduler.list(queryOf('a')))).items
    expect([appended().length, dueMs, lastMs]).toEqual([1, startMs, undefined])
  })

  test('a record that was run early is not appended again if the log loses that run', async () => {
    const { world, send, appended, startMs } = worldWith()
    await send({ items: ['early', 'other'].map((name) => itemOf('equal', startMs, { name })) })
    const copy = world.copyLog()
    await send({ run: 'early' })
    await world.pass(200)
    world.loseTail(copy)
    await world.pass(2000)
    expect(appended().map(({ job }) => job)).toEqual(['early', undefined])
  })

  test('a job without a key stays in its partition when it is replaced', async () => {
    const { world, send, startMs } = worldWith(8)
    for (let round = 0; round < 8; round++) {
      await send({ items: [itemOf('job', startMs, { name: 'job', replace: true, repeat: every(1000, 'each') })] })
      await world.pass(1000)
    }
    expect(world.topics.get('a')!.flatMap(({ records }) => records.length || [])).toEqual([8])
  })

  test('damaged records keep their due times through a checkpoint and a restart', async () => {
    const { world, send, appended, startMs } = worldWith()
    const items = [itemOf('job', startMs, { name: 'job', repeat: every(20_000, 'each') }), itemOf('once', startMs + 1)]
    const { firstId } = await send({ items })
    world.damaged.add(firstId)
    await world.pass(2000)
    await send({ items: [itemOf('large'.padEnd(20_000), startMs + 30_000)] })
    await world.pass(1000)
    world.damaged.clear()
    const listed = await world.settled(world.scheduler.list(queryOf('a')))
    expect(listed.items.map(({ dueMs }) => dueMs - startMs)).toEqual([0, 1, 30_000])
    world.restart()
    await world.pass(25_000)
    expect(appended().map(({ text, nominalMs }) => nominalMs ?? text)).toEqual([startMs, 'once', startMs + 20_000])
  })

  test('an item that is postponed during a checkpoint keeps its due time, and is never early', () => {
    const [state, restored] = [new ScheduleState(), new ScheduleState()]
    state.apply({ ...REQUEST, dueMs: [100], cancels: [] }, 1)
    const pending = state.targets.get('a 1')!
    for (const part of state.checkpoint()) {
      restored.restore(part)
      if (part.type === 'target') pending.postpone(0, 500)
    }
    expect(restored.targets.get('a 1')!.dueMsOf(0)).toBe(100)
    pending.postpone(0, 50)
    expect(pending.firstDue(99, 1)).toEqual([])
  })

  test('a record keeps its own id when it is run by the id that a report of damage shows', async () => {
    const { world, send, startMs } = worldWith()
    world.refusing.add('a')
    const { firstId, epoch } = await send({ items: [itemOf('x', startMs, { name: 'x' })] })
    await send({ run: scheduleId(firstId, epoch) })
    expect((await send({ cancelNames: ['x'] })).cancelled).toEqual([true])
  })

  test('a number names the record at that offset only if an earlier release has scheduled it', async () => {
    const { world, send, startMs } = worldWith()
    const old = await world.settled(clientOf(world, 'a')([['old', startMs]]))
    const recent = await send({ items: [itemOf('new', startMs)] })
    const cancelNames = [old, recent].map(({ firstId }) => String(firstId))
    expect((await send({ cancelNames })).cancelled).toEqual([true, false])
  })

  test('an id from an earlier release cancels its record only if the record predates the first restore', async () => {
    const { world, send, startMs } = worldWith()
    const bare = async (text: string) => String((await world.settled(clientOf(world, 'a')([[text, startMs]]))).firstId)
    const kept = await bare('kept')
    const copy = world.copyLog()
    const lost = await bare('lost')
    world.loseTail(copy)
    expect(await bare('new')).toBe(lost)
    expect((await send({ cancelNames: [lost, kept] })).cancelled).toEqual([false, true])
  })

  test('the oldest outcomes are dropped once their limit is reached', () => {
    const state = new ScheduleState()
    const request = (client: number, count: number): void => {
      const outcomes = Array<ItemOutcome>(count).fill([0, 'kept', 0])
      const jobs = { names: [], recurring: [], replaced: [], outcomes }
      state.apply({ ...REQUEST, client, dueMs: [], cancels: [], jobs }, client)
    }
    for (let client = 0; client < 100; client++) request(client, 1)
    for (let client = 100; client < 164; client++) request(client, 4096)
    expect(state.outcomes.size).toBe(64)
  })
})

test('the index of ids agrees with a map, through collisions, removals and checkpoints', async () => {
  const { failed } = await runSeeds({ from: 1, seeds: 10, only: ONLY }, (seed) => {
    const random = seededRandom(seed)
    const below = (count: number): number => Math.floor(random() * count)
    const due = new DueIndex()
    const model = new Map<number, number>()
    const names = [5, 60, 600][seed % 3]
    // Many hashes share one of their halves.
    const hashOf = (name: number): [number, number] => [(name % 23) * 2 ** 43, Math.floor(name / 23)]
    let index = new NameIndex(due)
    for (let id = 0; id < 2000; id++) {
      const name = below(names)
      const old = model.get(name)
      if (index.get(hashOf(name)) !== old) throw new Error(`name ${name} does not map to ${old}`)
      if (old !== undefined) due.delete(old)
      model.delete(name)
      if (below(3) > 0) {
        due.set(id, 0)
        index.set(...hashOf(name), id)
        model.set(name, id)
      }
      if (below(200) > 0) continue
      expect(index.sizeMax).toBe(model.size)
      const { buffer, byteOffset, byteLength, length } = index.rebuild()
      expect(length).toBe(SLOT_FLOATS * model.size)
      if (below(2) === 0) continue
      index = new NameIndex(due)
      index.rebuild(below(2) * model.size)
      index.load(new DataView(buffer, byteOffset, byteLength))
    }
  })
  expect(failed).toEqual([])
})
