// Cleaning copies jobs forward, so it must end even if its estimate of the garbage is wrong.

import { expect, test } from 'vitest'
import { EAGER, jobsOf, Script } from './script.js'

const large = (prefix: string, count: number) =>
  jobsOf(count, prefix).map((job) => ({ ...job, input: '.'.repeat(1000) }))

test.for([
  ['has room', undefined],
  ['is full', 100_000],
] as const)('a queue that has skipped much damage comes to rest while the disk %s', async ([, roomBytes]) => {
  const world = new Script(EAGER)
  const lostAt = world.add(...large('lost', 60))
  for (const job of large('kept', 10)) world.add(job)
  await world.configure({ isPaused: true })
  world.log.batches.find(({ offset }) => offset === lostAt)!.isDamaged = true
  // The next service does not know the sizes of these records.
  world.crash()
  world.roomBytes = roomBytes
  await world.ask({ op: 'clear', state: 'waiting', before: lostAt + 60 })
  await world.clock.pass(1000)
  const end = world.log.end()
  await world.clock.pass(100)
  expect([world.log.end(), (await world.counts())[0]]).toEqual([end, 10])
  expect(world.log.first).toBeGreaterThanOrEqual(lostAt + 60)
})
