// Scripted stories of replacements, schedules, hooks and bulk retries, for what `RevisionStory` reaches rarely or cannot check.

import { describe, expect, test } from 'vitest'
import {
  type Notice,
  ON_FAILED,
  type Outcome,
  type OwnNotice,
  type SentJob,
} from '#actors/log/queue/protocol/messages.js'
import { CONFIRM_MS } from '#actors/log/queue/service/job-notices.js'
import { QueueReader } from '#actors/log/queue/service/queue-reader.js'
import type { Added } from './memory-log.js'
import { EAGER, jobsOf, MIB, Script } from './script.js'
import { grantsOf, TARGET, TICK_MS } from './service-world.js'

const ERROR: [string, null] = ['error', null]
const occurrence = (time: number): Added => ({ id: `tick@${time}`, overlap: 'skip', occurs: true })

async function retryAll(world: Script): Promise<number> {
  const { seen: before, nowMs } = await world.ask({ op: 'status' })
  for (;;) {
    const page = await world.ask({ op: 'retryAll', before, countedMs: nowMs!, limit: 100, after: null })
    if (page !== 'again') return page.count
  }
}

describe.for(['retry', 'retryAll'] as const)('%s of a job that onFailed has yet to hear of', (op) => {
  const hooks = ON_FAILED

  async function failUnheard(): Promise<{ world: Script; retry: () => Promise<unknown> }> {
    const world = new Script()
    await world.take({ worker: 2, parallel: 0, hooks })
    await world.finish(jobsOf(1), 'failed', ERROR)
    const { job, timeMs } = (await world.get('job 0'))!
    const page = { before: world.log.end(), countedMs: timeMs + 1, limit: 100, after: null }
    const request = op === 'retry' ? { op, id: 'job 0', job, timeMs, mayWait: true } : { op, ...page }
    return { world, retry: () => world.send(request) }
  }

  test.for(['service', 'successor'])('waits in a %s until a worker has the notice', async (who) => {
    const { world, retry } = await failUnheard()
    if (who === 'successor') world.crash()
    expect(await world.clock.run(retry())).toBe('again')
    const retried = retry()
    expect(await world.get('job 0')).toMatchObject({ state: 'failed' })
    const { notices } = (await world.clock.run(world.poll({ worker: 2, parallel: 0, hooks })))!
    expect(notices).toMatchObject([{ state: 'failed', note: ERROR }])
    expect(await world.clock.run(retried, 20)).toEqual(op === 'retry' || { count: 1, after: 1 })
    expect(await world.get('job 0')).toMatchObject({ state: 'waiting' })
  })

  test('waits only a few seconds once the worker has gone', async () => {
    const { world, retry } = await failUnheard()
    await world.ask({ op: 'leave', worker: 2, isCrash: false })
    const untilMs = world.clock.nowMs() + 7 * TICK_MS
    while ((await world.clock.run(retry())) === 'again') expect(world.clock.nowMs()).toBeLessThan(untilMs)
    expect(await world.get('job 0')).toMatchObject({ state: 'waiting' })
  })
})

const noticesOf = (own: OwnNotice[] | null): Notice[] => own!.map(([job, finishedMs]) => [job, finishedMs])

test('the jobs that an outcome pushes beyond keepMax expire in its entry', async () => {
  const world = new Script()
  await world.configure({ keepMax: 1 })
  await world.finish(jobsOf(1, 'old'), 'done', null)
  const old = (await world.get('old 0'))!.job
  await world.finish(jobsOf(1, 'new'), 'done', null)
  await world.clock.pass(TICK_MS)
  expect(world.log.entries.at(-1)!.entry).toMatchObject({ rows: [expect.anything()], removed: [old] })
})

test.for(['service', 'successor'])('for a %s, a retried occurrence is unfinished again', async (who) => {
  const world = new Script()
  for (const time of [1, 2]) await world.finish([occurrence(time)], 'failed', ERROR)
  expect(await retryAll(world)).toBe(2)
  if (who === 'successor') world.crash()
  const [first, second] = await world.take({ parallel: 2 })
  await world.report([second], 'done')
  world.add(occurrence(3))
  const read = await new QueueReader(world.log).handle({ ...TARGET, op: 'get', id: 'tick@3' }, world.clock.dateMs())
  expect([read, await world.get('tick@3')]).toEqual([null, null])
  await world.report([first], 'done')
  world.add(occurrence(4))
  expect(await world.get('tick@4')).toMatchObject({ state: 'waiting' })
})

test('cancel reaches a replaced job that still runs after its replacement is gone', async () => {
  const world = new Script()
  const job = world.add({ id: 'a' })
  await world.take()
  const before = world.add({ id: 'a', replace: true }) + 1
  expect(await world.ask({ op: 'clear', state: 'waiting', before })).toBe(1)
  expect(await world.ask({ op: 'cancel', id: 'a' })).toBe(true)
  expect((await world.clock.run(world.poll({ running: [job] })))!.cancelled).toEqual([job])
})

test('remove cancels a running job that is replaced between its two requests', async () => {
  const world = new Script()
  const job = world.add({ id: 'a' })
  await world.take()
  expect(await world.ask({ op: 'find', id: 'a' })).toBe(job)
  const next = world.add({ id: 'a', replace: true })
  await world.ask({ op: 'remove', id: 'a', job })
  expect((await world.clock.run(world.poll({ running: [job] })))!.cancelled).toEqual([job])
  expect((await world.take()).map(([number]) => number)).toEqual([next])
  await world.ask({ op: 'remove', id: 'a', job })
  expect(await world.get('a')).toMatchObject({ job: next, isCancelling: false })
})

test.for([
  ['is kept', 60_000],
  ['has expired', 0],
] as const)('of the letters of a replaced job that %s, the newest runs last, and once', async ([, keepFailedMs]) => {
  const world = new Script(EAGER)
  await world.configure({ keepFailedMs })
  const letters: Added[] = []
  for (const input of ['1', '2', '3']) {
    const job: Added = { id: 'a', input, replace: true }
    letters.push({ ...job, isRedriven: true, failed: [world.add(job), 0] })
    await world.report(await world.take(), 'failed', ERROR)
  }
  const ran: string[] = []
  for (const letter of [...letters, letters[2], letters[0]]) {
    // The successor finds the earlier letter's job in a checkpoint.
    await world.litter(20_000)
    world.crash()
    const job = world.add(letter)
    const read = await new QueueReader(world.log).handle({ ...TARGET, op: 'get', id: 'a' }, world.clock.dateMs())
    const [isNew] = await world.ask({ op: 'areNew', offsets: [job] })
    expect((read as SentJob).job === job).toBe(isNew)
    if (!isNew) continue
    ran.push(letter.input!)
    await world.report(await world.take(), 'done')
  }
  expect(ran).toEqual(keepFailedMs === 0 ? ['1', '2', '3'] : ['3'])
})

test('a worker gets no more calls of its hook at once than its parallel allows, and the others later', async () => {
  const [world, hooks, parallel] = [new Script(), ON_FAILED, 50]
  const held: Notice[] = []
  world.add(...jobsOf(500))
  for (let left = 500; left > 0; left -= parallel) {
    const reply = (await world.clock.run(world.poll({ parallel, hooks })))!
    const outcomes = grantsOf(reply).map(([job]): Outcome => [job, world.sequence, 'failed', 0, ERROR])
    expect([outcomes.length, reply.notices]).toEqual([parallel, undefined])
    held.push(...noticesOf(await world.ask({ op: 'report', worker: 1, outcomes, progress: [], hooks })))
  }
  const rounds: number[] = []
  for (let left = 500; left > 0; left -= rounds.at(-1)!) {
    if (held.length === 0)
      for (const { job, timeMs } of (await world.clock.run(world.poll({ parallel, hooks })))!.notices!)
        held.push([job, timeMs])
    rounds.push(held.length)
    await world.ask({ op: 'report', worker: 1, outcomes: [], progress: [], hooks, heard: held.splice(0) })
  }
  expect(rounds).toEqual([200, 200, 100])
})

test('notices leave the end of the reserve for clearing, which gives them up if they do not fit', async () => {
  const [world, hooks, count] = [new Script(), ON_FAILED, 4000]
  await world.take({ worker: 2, parallel: 0, hooks })
  await world.finish(jobsOf(count), 'failed', ERROR)
  world.roomBytes = 50_000
  expect((await world.clock.run(world.poll({ worker: 3, hooks })))!.notices).toBeUndefined()
  const end = world.log.end()
  expect(await world.ask({ op: 'clear', state: 'failed', before: end })).toBe(count)
  const { bytes, entry } = world.log.entries.find(({ offset, entry }) => offset >= end && entry!.rows.length > 0)!
  expect([bytes.length < world.roomBytes, entry!.jobs < count / 10]).toEqual([true, true])
  expect(world.warnings).toContainEqual(expect.stringContaining('has given up calling onFailed'))
  expect((await world.clock.run(world.poll({ worker: 3, hooks })))!.notices).not.toHaveLength(0)
})

test('retryAll finds the jobs that have failed while the index is full', async () => {
  const world = new Script({ jobsMax: 3 })
  world.add(...jobsOf(5))
  await world.report(await world.take({ parallel: 2 }), 'failed', ERROR)
  expect(await retryAll(world)).toBe(2)
})

test.for(['waits', 'runs'])('a replacement survives a damaged entry, although its predecessor %s', async (what) => {
  const world = new Script()
  world.add({ id: 'a' })
  await (what === 'runs' ? world.take() : world.configure({ keepMax: 10 }))
  const job = world.add({ id: 'a', replace: true })
  await world.counts()
  const damaged = world.log.entries.at(-1)!
  await world.configure({ keepMax: 20 })
  damaged.isDamaged = true
  world.crash()
  expect((await world.take()).map(([number]) => number)).toEqual([job])
  expect(world.codes).toEqual(['SEGMENT_CORRUPT'])
})

describe('a hook that is being called is not called again', () => {
  const hooks = ON_FAILED

  /** Fails a job in worker 1, and returns what worker 2 is given from then on. */
  async function fail(world: Script): Promise<{ heard: Notice[]; delivered: number[] }> {
    const job = world.add({ id: 'a' })
    await world.take({ hooks })
    world.beat()
    const outcomes: Outcome[] = [[job, world.sequence, 'failed', 0, ERROR]]
    const heard = noticesOf(await world.ask({ op: 'report', worker: 1, outcomes, progress: [], hooks }))
    expect(heard).toHaveLength(1)
    const delivered: number[] = []
    const listen = async (): Promise<void> => {
      for (;;)
        for (const { job } of (await world.poll({ worker: 2, parallel: 0, hooks }))?.notices ?? []) {
          delivered.push(job)
          await world.send({ op: 'report', worker: 2, outcomes: [], progress: [], heard })
        }
    }
    void listen()
    return { heard, delivered }
  }

  test('when the clock is set back, unless its confirmation is overdue', async () => {
    const world = new Script()
    const { delivered } = await fail(world)
    world.clock.startDateMs -= 3_600_000
    await world.clock.pass(CONFIRM_MS / 2)
    expect(delivered).toEqual([])
    await world.clock.pass(CONFIRM_MS)
    expect(delivered).toHaveLength(1)
  })

  test('while its confirmation waits behind a result that does not fit on the disk', async () => {
    const world = new Script()
    const { heard, delivered } = await fail(world)
    const job = world.add({ id: 'b' })
    const sequence = world.sequence + 1
    await world.take({ hooks })
    world.roomBytes = MIB / 2
    const outcomes: Outcome[] = [[job, sequence, 'done', 0, Buffer.alloc(MIB)]]
    const report = () => world.ask({ op: 'report', worker: 1, outcomes, progress: [], hooks, heard })
    for (let ms = 0; ms < 2 * CONFIRM_MS; ms += 10 * TICK_MS) {
      await expect(report()).rejects.toMatchObject({ code: 'DISK_FULL' })
      await world.clock.pass(10 * TICK_MS)
    }
    world.roomBytes = undefined
    await report()
    await world.clock.pass(2 * CONFIRM_MS)
    expect([delivered, (await world.get('b'))!.state]).toEqual([[], 'done'])
  })
})
