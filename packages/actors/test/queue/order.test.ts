// The order of ready jobs, and how long they have waited, through takeovers and workers' deaths.

import { describe, expect, test } from 'vitest'
import { QueueReader } from '#actors/log/queue/service/queue-reader.js'
import { EAGER, jobsOf, Script } from './script.js'
import { TARGET } from './service-world.js'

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

  test("jobs without a delay keep the log's order, whatever their senders' clocks say", async () => {
    const world = new Script(EAGER)
    for (const [id, skewMs] of Object.entries({ ahead: 900_000, right: 0, behind: -900_000 }))
      world.log.addJobs([{ id }], world.clock.dateMs() + skewMs)
    await world.counts()
    await disturb(world)
    expect(await idsOf(world)).toEqual(['ahead', 'right', 'behind'])
  })

  test.for([1, 3])("a worker's death does not shorten the wait of %i jobs", async (count) => {
    const world = new Script(EAGER)
    const addedMs = world.clock.dateMs()
    world.add(...jobsOf(count))
    await world.clock.pass(8000)
    expect(await world.take()).toHaveLength(1)
    await disturb(world)
    await world.ask({ op: 'leave', worker: 1, isCrash: true })
    expect((await world.ask({ op: 'status' })).waitingSinceMs).toBe(addedMs)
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
