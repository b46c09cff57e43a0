import { describe, expect, test } from 'vitest'
import { ScheduleState } from '#actors/log/schedule/schedule-state.js'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { every, itemOf, jobClientOf } from './jobs-model.js'
import { clientOf, ScheduleWorld } from './schedule-world.js'

const TARGET = { topic: 'a', createdMs: 1 }

function worldWith(partitions = 1): { world: ScheduleWorld; send: ReturnType<typeof clientOf> } {
  const world = new ScheduleWorld(1)
  world.addPartitions('a', partitions)
  return { world, send: clientOf(world, 'a') }
}

/** Each round schedules records, copies the log at a random moment, and later rolls back to that copy. */
async function runStory(seed: number): Promise<void> {
  const world = new ScheduleWorld(seed, [undefined, 1, 3][seed % 3])
  world.addPartitions('a', 1 + world.below(3))
  const faultRate = [0, 0.02, 0.1][world.below(3)]
  const send = clientOf(world, 'a')
  const isKnown = seed % 4 > 0
  const wanted: string[] = []
  const optional = new Set<string>()
  const disturb = async (steps: number, ms: number): Promise<void> => {
    for (let step = 0; step < steps; step++) {
      await world.pass(world.below(ms))
      const event = world.below(12)
      if (event < 2) world.takeOver(world.below(2) * world.below(1000))
      else if (event < 4) world.jump(world.below(600) - 300)
      else if (event === 4 && isKnown) world.addPartitions('a', 1)
    }
  }
  for (let round = 0; round < 5; round++) {
    world.faultRate = faultRate
    const texts = Array.from({ length: 5 + world.below(25) }, (_, index): [string, number, number] => [
      world.below(3) === 0 ? `equal ${round}` : `${round} ${index}`,
      world.dateMs() + 20 * world.below([1, 10, 100][world.below(3)]),
      world.below(2) * 300,
    ])
    const { firstId } = await world.settled(send(texts))
    wanted.push(...texts.map(([text]) => text))
    await disturb(world.below(4), 40)
    // Sometimes refuse appends, so that the copy ends with an unfinished append. Other records later reuse its sequence numbers.
    if (world.below(2) === 0) world.refusing.add('a')
    await world.pass(world.below(60))
    const copy = world.copyLog()
    await world.pass(world.below(30))
    optional.add(`lost ${round}`)
    await world.settled(send([[`lost ${round}`, 0]]))
    world.refusing.clear()
    await disturb(world.below(8), 200)
    world.loseTail(copy, isKnown)
    const index = texts.findIndex(([text]) => !text.startsWith('equal'))
    if (isKnown && index >= 0 && world.below(2) === 0) {
      const { cancelled } = await world.settled(send([], [firstId + index]))
      if (cancelled[0]) wanted.splice(wanted.indexOf(texts[index][0]), 1)
    }
    await disturb(world.below(3), 40)
  }
  world.faultRate = 0
  await world.pass(60_000)
  const texts = world.textsOf('a').filter((text) => !optional.delete(text))
  expect(texts.sort()).toEqual(wanted.sort())
  expect(await world.settled(world.scheduler.count(TARGET))).toBe(0)
  expect(world.clock.pending, 'an idle scheduler sleeps').toBe(0)
}

describe('a scheduler whose log has lost its tail', () => {
  test('appends each record once despite lost tails, faults, takeovers and clock jumps', async () => {
    const { failed } = await runSeeds({ from: 1, seeds: 16, only: 'schedule/lost-tail' }, runStory)
    expect(failed).toEqual([])
  })

  test.each([57, 75, 89])(
    'appends each of several identical records once after partitions were added to the topic (seed %i)',
    runStory,
  )

  test('finishes an interrupted comparison before it appends, even if the loss is missing from the history', () =>
    runStory(520))

  test.each([
    ['is known', true],
    ['is missing from the history', false],
  ])('appends each of several identical records exactly once after a loss that %s', async (_, isKnown) => {
    const { world, send } = worldWith()
    await world.settled(send([['tick', 0]]))
    await world.pass(1000)
    world.refusing.add('a')
    const dueMs = [0, 0, world.dateMs() + 10_000, world.dateMs() + 20_000]
    await world.settled(send(dueMs.map((ms) => ['tick', ms])))
    const copy = world.copyLog()
    world.refusing.clear()
    // This record must not be mistaken for an identical one that is due later.
    await world.settled(send([['tick', 0]]))
    await world.pass(2000)
    world.loseTail(copy, isKnown)
    await world.settled(send([['tick', 0]]))
    await world.pass(2000)
    expect(world.textsOf('a')).toHaveLength(5)
    await world.pass(20_000)
    expect(world.textsOf('a')).toHaveLength(7)
  })

  test.each([
    ['a record', undefined],
    ['an occurrence', every(60_000, 'each')],
  ])('appends %s whose sequence number a lost step has given to another record', async (_, repeat) => {
    const { world } = worldWith()
    const send = jobClientOf(world, 'a')
    world.refusing.add('a')
    await world.settled(send({ items: [itemOf('x', world.dateMs() + 100, { name: 'x', repeat })] }))
    // The copy ends with the intent of the append that has just failed.
    while (world.failures.length === 0) await world.pass(1)
    const copy = world.copyLog()
    await world.settled(send({ cancelNames: ['x'] }))
    await world.pass(1000)
    world.refusing.clear()
    await world.settled(send({ items: [itemOf('other', 0)] }))
    await world.pass(1000)
    world.loseTail(copy)
    await world.pass(1000)
    expect(world.textsOf('a')).toEqual(['other', 'x'])
  })

  test('refuses to cancel a record that was already appended', async () => {
    const { world, send } = worldWith(2)
    const { firstId } = await world.settled(send([['x', world.dateMs() + 1000]]))
    const copy = world.copyLog()
    await world.pass(2000)
    world.refusing.add('a')
    world.loseTail(copy)
    expect((await world.settled(send([], [firstId]))).cancelled).toEqual([false])
  })

  test('reports the records that it cannot check for duplicates because the target topic was trimmed', async () => {
    const { world, send } = worldWith()
    await world.settled(send([['earlier', 0]]))
    await world.settled(send([['trimmed', world.dateMs() + 1000]]))
    await world.settled(send([['kept', world.dateMs() + 1500]]))
    await world.pass(500)
    const copy = world.copyLog()
    await world.pass(2000)
    world.topics.get('a')![0].batches.splice(0, 4)
    world.loseTail(copy)
    await world.pass(2000)
    expect(world.textsOf('a')).toEqual(['earlier', 'trimmed', 'kept', 'trimmed'])
    expect(world.failures).toEqual([expect.stringContaining('has lost track of 1 records')])
  })

  test('reads only the tail of the target topic, once, and only after a loss', async () => {
    const { world, send } = worldWith()
    for (let round = 0; round < 300; round++) await world.settled(send([['earlier', 0]]))
    await world.settled(send([['x', world.dateMs() + 1000]]))
    await world.settled(send([['y', world.dateMs() + 60_000]]))
    await world.pass(500)
    world.takeOver()
    const copy = world.copyLog()
    await world.pass(2000)
    expect(world.targetReads).toBe(0)
    world.loseTail(copy)
    await world.pass(2000)
    expect(world.textsOf('a').slice(300)).toEqual(['x'])
    expect(world.targetReads).toBeLessThan(10)
    const [{ epoch }] = world.topics.get('a')!
    world.takeOver()
    await world.pass(2000)
    expect(world.topics.get('a')![0].epoch).toBe(epoch)
  })

  test('knows the sequence numbers from before a trim only if it was restored from a checkpoint', () => {
    const [restored, replayed] = [new ScheduleState(), new ScheduleState()]
    for (const part of new ScheduleState().checkpoint()) restored.restore(part)
    for (const state of [restored, replayed]) state.dropLost(10, new Set())
    expect(restored.progressSinceMs).toBe(Number.NEGATIVE_INFINITY)
    expect(replayed.progressSinceMs).toBe(Number.POSITIVE_INFINITY)
  })

  test("after restoring an earlier release's checkpoint, tracks sequence numbers from the first request until the topic is deleted", () => {
    const state = new ScheduleState()
    state.restore({ type: 'begin', logBytes: 0, cleanedTo: 0, receipts: [] })
    expect(state.progressSinceMs).toBe(Number.POSITIVE_INFINITY)
    const request = { target: TARGET, client: 1, request: 0, dateMs: 7, dueMs: [0], cancels: [], bytes: 0 }
    state.apply({ type: 'request', ...request }, 1)
    expect(state.progressSinceMs).toBe(7)
    state.apply({ type: 'intent', target: TARGET, parts: [{ partition: 0, sequence: 5, ids: [0], bytes: [0] }] }, 2)
    state.apply({ type: 'appended', target: TARGET, counts: [1] }, 3)
    expect([...state.progress.get('a 1')!.sequences]).toEqual([[0, 6]])
    state.apply({ type: 'dropped', target: TARGET }, 4)
    expect(state.progress.size).toBe(0)
  })
})
