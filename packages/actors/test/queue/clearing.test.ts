// Clearing only the jobs that a preview has counted, and the limit on a queue's jobs.

import { describe, expect, test } from 'vitest'
import { type JobState, REQUEST_JOBS_MAX } from '#actors/log/queue/protocol/messages.js'
import { EAGER, jobsOf, Script } from './script.js'

const ERROR: [string, null] = ['error', null]

/** Returns a function that confirms the preview. */
async function preview(world: Script, state: JobState): Promise<() => Promise<number>> {
  const { seen: before, nowMs } = await world.ask({ op: 'status' })
  return async () => {
    for (let total = 0; ;) {
      const count = await world.ask({ op: 'clearCounted', state, before, countedMs: nowMs! })
      if (count === 0) return total
      total += count
    }
  }
}

const idsIn = async (world: Script, state: JobState): Promise<string[]> =>
  (await world.ask({ op: 'list', state, limit: 100, after: null })).map(({ record }) => record![0])

describe.for(['the same service', 'a successor'])('a confirmation that reaches %s', (service) => {
  const maybeCrash = (world: Script): void => void (service === 'a successor' && world.crash())

  test('spares the jobs that have failed since, even in the same millisecond', async () => {
    const world = new Script()
    world.delayMs = () => 0
    world.add({ id: 'counted' }, { id: 'later' })
    await world.report(await world.take(), 'failed', ERROR)
    const confirm = await preview(world, 'failed')
    await world.report(await world.take(), 'failed', ERROR)
    maybeCrash(world)
    expect(await confirm()).toBe(1)
    expect(await idsIn(world, 'failed')).toEqual(['later'])
  })

  test('spares the jobs that have come due or returned since', async () => {
    const world = new Script()
    const nowMs = world.clock.dateMs()
    world.add({ id: 'returns' }, { id: 'counted', dueAt: nowMs + 100 }, { id: 'later', dueAt: nowMs + 300 })
    const running = await world.take()
    await world.clock.pass(150)
    const confirm = await preview(world, 'waiting')
    await world.report(running, 'release')
    await world.clock.pass(300)
    maybeCrash(world)
    expect(await confirm()).toBe(1)
    expect(await idsIn(world, 'waiting')).toEqual(['returns', 'later'])
  })

  test('after a trim, still knows which jobs had finished, and refuses for the others', async () => {
    const world = new Script(EAGER)
    await world.finish([{ id: 'counted' }], 'failed', ERROR)
    world.add({ id: 'later' }, { id: 'waits' })
    const [failed, waiting] = [await preview(world, 'failed'), await preview(world, 'waiting')]
    await world.report(await world.take(), 'failed', ERROR)
    await world.litter(40_000)
    maybeCrash(world)
    await expect(waiting()).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
    expect(await failed()).toBe(1)
    expect([await idsIn(world, 'failed'), await idsIn(world, 'waiting')]).toEqual([['later'], ['waits']])
    expect(world.failures).toEqual([])
  })
})

test('a confirmation removes more jobs than one request does', async () => {
  const world = new Script()
  world.add(...jobsOf(REQUEST_JOBS_MAX + 5))
  const confirm = await preview(world, 'waiting')
  world.add({ id: 'later' })
  expect(await confirm()).toBe(REQUEST_JOBS_MAX + 5)
})

test('a queue warns before it is full, then tells its callers, and still starts the jobs that were on their way', async () => {
  const world = new Script({ jobsMax: 105 })
  const addDelayed = async (count: number, prefix: string) => {
    world.add(...jobsOf(count, prefix).map((job) => ({ ...job, dueAt: Number.MAX_SAFE_INTEGER })))
    return world.ask({ op: 'areNew', offsets: [] })
  }
  expect([await addDelayed(74, 'first'), world.warnings]).toEqual([[], []])
  expect(await addDelayed(2, 'second')).toEqual([])
  expect(await addDelayed(25, 'third')).toEqual([false])
  const urgent = world.add({ id: 'urgent' })
  expect(await world.ask({ op: 'areNew', offsets: [urgent] })).toEqual([true, false])
  expect(await world.take()).toHaveLength(1)
  expect(world.warnings).toEqual([expect.stringContaining('nearly full'), expect.stringContaining('adds are refused')])
  await world.ask({ op: 'clear', state: 'delayed', before: urgent })
  expect(await world.ask({ op: 'areNew', offsets: [] })).toEqual([])
})
