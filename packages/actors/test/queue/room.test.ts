// What a queue's service does as the reserve of a full disk runs out, and the bound on the bytes of finished jobs.

import { expect, test } from 'vitest'
import { jobsOf, MIB, Script } from './script.js'

const DISK_FULL = { code: 'DISK_FULL' }

test('without any room, a queue answers questions and refuses changes, and it continues without a replay', async () => {
  const world = new Script()
  await world.configure({ keepMs: 1000 })
  await world.finish([{ id: 'done' }], 'done', Buffer.from('result'))
  world.add({ id: 'waits' }, { id: 'waits' })
  world.roomBytes = 0
  world.beat()
  const entries = world.log.entries.length
  const reply = world.poll()
  await world.clock.pass(60_000)
  expect(await world.ask({ op: 'result', id: 'done', caller: 1 })).toMatchObject({ state: 'done' })
  expect(await world.ask({ op: 'status' })).toMatchObject({ counts: [1, 0, 0, 1, 0, 0], isDiskFull: true })
  await expect(world.ask({ op: 'cancel', id: 'waits' })).rejects.toMatchObject(DISK_FULL)
  expect([world.log.entries.length, world.warnings]).toEqual([entries, [expect.stringContaining('starts no job')]])

  world.roomBytes = undefined
  expect((await world.clock.run(reply, 2000))!.grants).not.toBeNull()
  expect([await world.counts(), world.opens, world.failures]).toEqual([[0, 0, 1, 0, 0, 0], 1, []])
})

test('the end of the reserve is kept for clearing, and a result that does not fit waits in its worker', async () => {
  const world = new Script()
  world.add(...jobsOf(3))
  world.roomBytes = MIB / 2
  const grants = await world.take()
  await expect(world.report(grants, 'done', Buffer.alloc(MIB))).rejects.toMatchObject(DISK_FULL)
  world.roomBytes = 20_000
  expect(await world.ask({ op: 'clear', state: 'waiting', before: 10 })).toBe(2)
  world.roomBytes = 2 * MIB
  await world.report(grants, 'done', Buffer.alloc(MIB))
  expect(world.log.entries.some(({ bytes }) => bytes.length > MIB)).toBe(true)
  expect([world.opens, world.failures]).toEqual([1, []])
})

test('on a full disk, each done job displaces the oldest ones, and failed jobs stay', async () => {
  const world = new Script()
  const large = (prefix: string) => jobsOf(4, prefix).map((job) => ({ ...job, input: '.'.repeat(100_000) }))
  await world.finish(large('failed'), 'failed', ['error', null])
  await world.finish(large('old'), 'done', null)
  world.roomBytes = MIB
  await world.finish(large('new').slice(0, 2), 'done', null)
  await world.clock.pass(100)
  expect((await world.counts()).slice(3, 5)).toEqual([4, 4])
  expect([await world.get('old 1'), (await world.get('old 2'))?.state]).toEqual([null, 'done'])
  world.roomBytes = undefined
  await world.finish(large('later'), 'done', null)
  expect((await world.counts())[3]).toBe(8)
})

test.for([
  [4 * MIB, 'done'],
  [MIB, undefined],
] as const)(
  'with a reserve of %d bytes, cleaning copies a done job only if that leaves room for the others',
  async ([room, state]) => {
    const world = new Script()
    await world.finish([{ id: 'done' }], 'done', Buffer.alloc(MIB / 2))
    await world.finish([{ id: 'failed', input: '.'.repeat(MIB / 4) }], 'failed', ['error', null])
    // A duplicate is garbage.
    world.add({ id: 'failed', input: '.'.repeat(MIB) })
    world.roomBytes = room
    await world.counts()
    await world.clock.pass(1000)
    expect(world.log.first).toBeGreaterThan(0)
    expect([(await world.get('done'))?.state, (await world.get('failed'))?.state]).toEqual([state, 'failed'])
  },
)

test('keepBytesMax bounds the inputs and results of each finished state, also after a takeover', async () => {
  const world = new Script()
  await world.configure({ keepBytesMax: 3500 })
  await world.finish(jobsOf(2, 'failed'), 'failed', ['.'.repeat(1000), null])
  for (const job of jobsOf(5)) {
    await world.finish([job], 'done', Buffer.alloc(1000))
    if (job.id === 'job 3') world.crash()
  }
  await world.clock.pass(100)
  expect((await world.counts()).slice(3, 5)).toEqual([3, 2])
  expect([await world.get('job 1'), (await world.get('job 2'))?.state]).toEqual([null, 'done'])
})
