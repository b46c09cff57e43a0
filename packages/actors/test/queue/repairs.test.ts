// A damaged entry makes jobs run again, but loses no job whose record is intact, and falsifies no result.

import { describe, expect, test } from 'vitest'
import { ON_DONE, ON_FAILED, type SentJob } from '#actors/log/queue/protocol/messages.js'
import { QueueReader } from '#actors/log/queue/service/queue-reader.js'
import type { Batch } from './memory-log.js'
import { Script } from './script.js'
import { TARGET } from './service-world.js'

const lastEntry = (world: Script): Batch => world.log.entries.at(-1)!

/** Checks that a reader, a service and its successor give the id to this job, and that no other runs. */
async function expectOnly(world: Script, job: number, ...damaged: Batch[]): Promise<void> {
  for (const batch of damaged) batch.isDamaged = true
  const read = await new QueueReader(world.log).handle({ ...TARGET, op: 'get', id: 'a' }, world.clock.dateMs())
  expect((read as SentJob).job).toBe(job)
  for (let services = 0; services < 2; services++) {
    world.crash()
    expect((await world.get('a'))!.job).toBe(job)
  }
  expect((await world.take({ parallel: 5 })).map(([number]) => number)).toEqual([job])
}

describe.for(['removed', 'cleared', 'expired'])('the entry is lost in which a job is %s', (how) => {
  test.for(['an entry covers', 'no entry covers', 'a lost entry covers'])(
    'and the next job with its id runs, which %s',
    async (cover) => {
      const world = new Script()
      const old = world.add({ id: 'a' })
      if (how === 'removed') await world.ask({ op: 'remove', id: 'a', job: old })
      else if (how === 'cleared') await world.ask({ op: 'clear', state: 'waiting', before: old + 1 })
      else {
        await world.configure({ keepMs: 0 })
        await world.ask({ op: 'cancel', id: 'a' })
        await world.counts()
      }
      const damaged = world.log.entries.slice(Number(how === 'expired'))
      const job = world.add({ id: 'a' })
      expect(await world.ask({ op: 'areNew', offsets: [job] })).toEqual([true])
      if (cover !== 'no entry covers') await world.configure({ keepMax: 10 })
      if (cover === 'a lost entry covers') damaged.push(lastEntry(world))
      else world.add({ id: 'a' })
      await expectOnly(world, job, ...damaged)
    },
  )
})

test('a duplicate stays one if the entry that said so is lost', async () => {
  const world = new Script()
  const job = world.add({ id: 'a' })
  await world.configure({ keepMax: 10 })
  world.add({ id: 'a' })
  await world.counts()
  const damaged = lastEntry(world)
  await world.configure({ keepMax: 20 })
  await expectOnly(world, job, damaged)
})

test('a record is a duplicate if the damage before it has freed no id', async () => {
  const world = new Script()
  const job = world.add({ id: 'a' })
  await world.configure({ keepMax: 10 })
  const damaged = lastEntry(world)
  await world.configure({ keepMax: 20 })
  world.add({ id: 'a' })
  await expectOnly(world, job, damaged)
})

test.for(['done', 'failed'] as const)(
  'a %s job whose outcome is lost runs again, although a hook has heard of it',
  async (kind) => {
    const [world, hooks] = [new Script(), ON_DONE | ON_FAILED]
    const job = world.add({ id: 'a' })
    await world.report(await world.take({ hooks }), kind, kind === 'done' ? Buffer.from('result') : ['error', null])
    const damaged = lastEntry(world)
    const [{ timeMs }] = (await world.clock.run(world.poll({ hooks })))!.notices!
    await world.ask({ op: 'report', worker: 1, outcomes: [], progress: [], hooks, heard: [[job, timeMs]] })
    await expectOnly(world, job, damaged)
  },
)
