// The order of ready jobs, and how long they have waited, through takeovers and workers' deaths.

import { describe, expect, test } from 'vitest'
import type { Grant } from '#actors/log/queue/protocol/messages.js'
import { RUNNING } from '#actors/log/queue/service/job-table.js'
import { QueueReader } from '#actors/log/queue/service/queue-reader.js'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { below, randomOf } from '../../../core/test/support/random.js'
import type { Added } from './memory-log.js'
import { EAGER, jobsOf, Script } from './script.js'
import { TARGET } from './service-world.js'

/** Also checks that a read-only log agrees with the service. */
async function waitingSinceMs(world: Script): Promise<number | null> {
  const { waitingSinceMs } = await world.ask({ op: 'status' })
  const read = await new QueueReader(world.log).handle({ ...TARGET, op: 'status' }, world.clock.dateMs())
  expect(read).toMatchObject({ waitingSinceMs })
  return waitingSinceMs
}

/** Adds jobs, of which the worker then runs the first `running` for 8 s. */
async function runForLong(world: Script, count: number, running = 1): Promise<Grant[]> {
  world.add(...jobsOf(count))
  await world.clock.pass(500)
  world.beat()
  const grants = await world.take({ parallel: running })
  await world.clock.pass(8000)
  expect((await world.counts())[RUNNING]).toBe(running)
  return grants
}

const ENDS: Record<string, (world: Script, grants: Grant[]) => Promise<unknown>> = {
  'is released': (world, grants) => world.report(grants, 'release'),
  'is left behind': (world) => world.ask({ op: 'leave', worker: 1, isCrash: false }),
  crashes: (world) => world.ask({ op: 'leave', worker: 1, isCrash: true }),
  'is retried': (world, grants) => world.report(grants, 'retry', ['error', null]),
  'is postponed': (world, grants) => world.report(grants, 'postpone'),
}

const idsOf = async (world: Script): Promise<string[]> =>
  (await world.take({ parallel: 100 })).map(([, , , record]) => record![0])

describe.for([
  ['without a takeover', async () => {}],
  ['after a takeover', async (world: Script) => world.crash()],
  [
    'after a checkpoint, a copy and a takeover',
    async (world: Script) => {
      await world.litter(40_000)
      expect(world.log.first).toBeGreaterThan(4)
      world.crash()
    },
  ],
] as const)('%s', ([, disturb]) => {
  test.for(['runs', 'does not run'])('due jobs keep their places if the service %s meanwhile', async (service) => {
    const world = new Script(EAGER)
    const nowMs = world.clock.dateMs()
    world.add({ id: 'late', dueAt: nowMs + 250 }, { id: 'early', dueAt: nowMs + 150 }, { id: 'first' })
    if (service === 'runs') await world.counts()
    for (const id of ['second', 'third', 'fourth']) {
      await world.clock.pass(100)
      world.add({ id })
    }
    await world.counts()
    await disturb(world)
    expect(await idsOf(world)).toEqual(['first', 'second', 'early', 'third', 'late', 'fourth'])
  })

  test('a revived job stays behind those that were ready before', async () => {
    const world = new Script(EAGER)
    await world.finish([{ id: 'revived' }], 'failed', ['error', null])
    world.add({ id: 'before' })
    await world.clock.pass(100)
    const { job, timeMs } = (await world.get('revived'))!
    await world.ask({ op: 'retry', id: 'revived', job, timeMs })
    expect((await world.get('revived'))!.state).toBe('waiting')
    world.add({ id: 'after' })
    await disturb(world)
    expect(await idsOf(world)).toEqual(['before', 'revived', 'after'])
  })

  test("a replacement that is due keeps its predecessor's place, unless it is for another line", async () => {
    const world = new Script(EAGER)
    const add = async (job: Added): Promise<void> => {
      await world.clock.pass(10)
      world.add(job)
    }
    for (const id of ['first', 'replaced', 'postponed', 'lowered', 'due']) await add({ id })
    await add({ id: 'replaced', replace: true })
    await add({ id: 'postponed', replace: true, dueAt: world.clock.dateMs() + 15 })
    await add({ id: 'low', priority: -1 })
    await add({ id: 'lowered', replace: true, priority: -1 })
    await add({ id: 'last' })
    await add({ id: 'due', replace: true, dueAt: 0 })
    await add({ id: 'replaced', replace: true })
    await world.counts()
    await disturb(world)
    expect(await idsOf(world)).toEqual(['first', 'replaced', 'due', 'postponed', 'last', 'low', 'lowered'])
  })

  test.for([undefined, 5])('replacements keep their places among jobs of one millisecond, due in %s ms', async (ms) => {
    const world = new Script(EAGER)
    const dueAt = ms && world.clock.dateMs() + ms
    const ids = ['a', 'b', 'c', 'd', 'e']
    world.add(...ids.map((id) => ({ id, dueAt })))
    await world.clock.pass(10)
    for (const id of ['d', 'b', 'd']) world.add({ id, replace: true })
    await world.counts()
    await disturb(world)
    expect(await idsOf(world)).toEqual(ids)
  })

  test('a replacement that returns from its worker keeps that place', async () => {
    const world = new Script(EAGER)
    world.add({ id: 'replaced' })
    await world.clock.pass(10)
    world.add({ id: 'other' }, { id: 'replaced', replace: true })
    await world.report(await world.take(), 'release')
    await disturb(world)
    expect(await idsOf(world)).toEqual(['replaced', 'other'])
  })

  test("a sender's fast clock does not delay the replacement of its job", async () => {
    const world = new Script(EAGER)
    world.log.addJobs([{ id: 'job' }], world.clock.dateMs() + 900_000)
    world.add({ id: 'job', replace: true })
    await world.counts()
    await disturb(world)
    expect(await idsOf(world)).toEqual(['job'])
  })

  test("jobs without a delay keep the log's order, whatever their senders' clocks say", async () => {
    const world = new Script(EAGER)
    for (const [id, skewMs] of Object.entries({ ahead: 900_000, right: 0, behind: -900_000 }))
      world.log.addJobs([{ id }], world.clock.dateMs() + skewMs)
    await world.counts()
    await disturb(world)
    expect(await idsOf(world)).toEqual(['ahead', 'right', 'behind'])
  })

  test("a worker's death does not shorten the wait of the jobs behind its own", async () => {
    const world = new Script(EAGER)
    const addedMs = world.clock.dateMs()
    world.add(...jobsOf(3))
    await world.clock.pass(8000)
    expect(await world.take()).toHaveLength(1)
    await disturb(world)
    await world.ask({ op: 'leave', worker: 1, isCrash: true })
    expect((await world.ask({ op: 'status' })).waitingSinceMs).toBe(addedMs)
  })

  test.for(Object.keys(ENDS))('a job that %s waits from then on, and not while it ran', async (end) => {
    const world = new Script(EAGER)
    const grants = await runForLong(world, 1)
    const beforeMs = world.clock.dateMs()
    await ENDS[end](world, grants)
    const afterMs = world.clock.dateMs()
    await world.clock.pass(3000)
    await disturb(world)
    expect(await waitingSinceMs(world)).toSatisfy((ms) => ms >= beforeMs && ms <= afterMs)
  })

  test('released jobs go first, and hide no longer wait', async () => {
    const world = new Script(EAGER)
    const addedMs = world.clock.dateMs()
    world.add({ id: 'came due', dueAt: addedMs + 4000 })
    await world.report((await runForLong(world, 3, 2)).reverse(), 'release')
    await disturb(world)
    expect(await waitingSinceMs(world)).toBe(addedMs)
    expect(await idsOf(world)).toEqual(['job 0', 'job 1', 'job 2', 'came due'])
  })

  test('a released job keeps its wait if its next worker does not start it, and passes it to its replacement', async () => {
    const world = new Script(EAGER)
    await world.report(await runForLong(world, 1), 'release')
    const releasedMs = await waitingSinceMs(world)
    await world.clock.pass(500)
    expect(await world.take()).toHaveLength(1)
    await disturb(world)
    await world.ask({ op: 'withdraw', worker: 1, sequence: world.sequence })
    expect(await waitingSinceMs(world)).toBe(releasedMs)
    world.add({ id: 'job 0', replace: true })
    await world.counts()
    await disturb(world)
    expect(await waitingSinceMs(world)).toBe(releasedMs)
  })

  test('a released job that is then retried waits from its due time', async () => {
    const world = new Script(EAGER)
    await world.report(await runForLong(world, 1), 'release')
    const grants = await world.take()
    await world.clock.pass(1000)
    await world.report(grants, 'retry', ['error', null])
    await disturb(world)
    expect(await waitingSinceMs(world)).toBe((await world.get('job 0'))!.timeMs)
  })

  test('a job that was due yesterday has waited since it was added', async () => {
    const world = new Script(EAGER)
    const addedMs = world.clock.dateMs()
    world.add({ id: 'job', dueAt: addedMs - 86_400_000 })
    const status = { ...TARGET, op: 'status' } as const
    expect(await new QueueReader(world.log).handle(status, addedMs)).toMatchObject({ waitingSinceMs: addedMs })
    await world.counts()
    await disturb(world)
    expect((await world.ask(status)).waitingSinceMs).toBe(addedMs)
  })
})

test("a sender's fast clock delays no job that is due", async () => {
  const world = new Script()
  world.log.addJobs([{ id: 'job', dueAt: world.clock.dateMs() }], world.clock.dateMs() + 900_000)
  expect(await idsOf(world)).toEqual(['job'])
})

test.for([undefined, 'own'])('a job of tenant %s runs, although it is replaced before each start', async (tenant) => {
  const world = new Script()
  const others = jobsOf(4).map((job) => ({ ...job, tenant: tenant && job.id }))
  world.add(...others.slice(0, 2), { id: 'replaced', tenant }, ...others.slice(2))
  const started: string[] = []
  while (started.length < 3) {
    world.add({ id: 'replaced', tenant, replace: true })
    const grants = await world.take()
    started.push(grants[0][3]![0])
    await world.report(grants, 'done')
  }
  expect(started).toEqual(['job 0', 'job 1', 'replaced'])
})

test('a successor has the order of its predecessor, whatever was replaced', async () => {
  const orderAfter = async (seed: number, hasTakeovers: boolean): Promise<string[]> => {
    const [world, random] = [new Script(EAGER), randomOf(seed)]
    const beganMs = world.clock.dateMs()
    for (let step = 1; step <= 20; step++) {
      for (let left = below(random, 5); left > 0; left--) {
        const dueAt = random() < 0.3 ? world.clock.dateMs() + 500 + 1000 * below(random, 3) : undefined
        world.add({ id: `job ${below(random, 15)}`, replace: true, dueAt, input: '.'.repeat(below(random, 2000)) })
      }
      await world.counts()
      await world.clock.pass(beganMs + 1000 * step - world.clock.dateMs())
      if (random() < 0.3 && hasTakeovers) world.crash()
    }
    return idsOf(world)
  }
  const { failed } = await runSeeds({ from: 1, seeds: 10, only: 'queue/order' }, async (seed) =>
    expect(await orderAfter(seed, true)).toEqual(await orderAfter(seed, false)),
  )
  expect(failed).toEqual([])
})
