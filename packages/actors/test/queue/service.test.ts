// Scripted stories of a queue's service, for what its simulation reaches rarely or only at great cost.

import { describe, expect, test } from 'vitest'
import { JOB_STATES, type QueueLog, RESULT_BYTES_MAX, type SentJob } from '#actors/log/queue/protocol/messages.js'
import { PAGE_ROWS } from '#actors/log/queue/service/job-table.js'
import { QueueReader } from '#actors/log/queue/service/queue-reader.js'
import { QueueStore } from '#actors/log/queue/service/queue-store.js'
import { type Batch, partsOf } from './memory-log.js'
import { EAGER, jobsOf, MIB, Script } from './script.js'
import { noteText, Requests, ServiceModel } from './service-model.js'
import { grantsOf, type ServiceWorld, SLACK_BYTES, TARGET, TICK_MS } from './service-world.js'

describe('the offer', () => {
  test('gives an idle worker its job without an entry, and a successor honours it', async () => {
    const world = new Script()
    const { reply } = await world.idle()
    world.failAppends()
    const job = world.add({ id: 'a' })
    const grants = grantsOf(await world.clock.run(reply, TICK_MS))
    expect([grants[0][0], world.log.end()]).toEqual([job, job + 1])
    world.restart()
    expect(await world.take({ worker: 2, sequence: 1 })).toEqual([])
    await world.report(grants, 'done', Buffer.from('result'), 2)
    expect(noteText((await world.get('a'))!.note)).toBe('result')
  })

  test('costs a job nothing if it was not used', async () => {
    const world = new Script()
    await world.idle()
    world.crash()
    const job = world.add({ id: 'a' })
    expect((await world.take()).map((grant) => grant.slice(0, 3))).toEqual([[job, 0, 0]])
  })

  test('does not apply to a tenant at its limit', async () => {
    const world = new Script()
    await world.configure({ concurrencyPerTenant: 1 })
    const first = world.add({ id: 'a', tenant: 'full' }, { id: 'b', tenant: 'full' })
    await world.take({ parallel: 3 })
    await world.idle({ parallel: 3, running: [first] })
    world.crash()
    const other = world.add({ id: 'c', tenant: 'full' }, { id: 'd', tenant: 'other' }) + 1
    expect(await world.counts()).toEqual([3, 0, 1, 0, 0, 0])
    expect((await world.take({ parallel: 3, running: [first] })).map(([job]) => job)).toEqual([other])
  })

  test('does not apply to a job that replaces an expired one, which a successor with an earlier date would keep', async () => {
    const world = new Script()
    await world.configure({ keepMs: 60_000 })
    await world.finish([{ id: 'a' }], 'done', null)
    const { reply } = await world.idle()
    world.failAppends()
    world.clock.startDateMs += 60_000
    world.add({ id: 'a' })
    await expect(world.clock.run(reply, TICK_MS)).rejects.toThrow('did not settle')
  })

  test("does not give a lost job's result to the job that takes its offset", async () => {
    const world = new Script()
    const { reply } = await world.idle()
    const job = world.add({ id: 'lost' })
    const grants = grantsOf(await world.clock.run(reply))
    world.loseEnd(job)
    world.add({ id: 'other' })
    await world.report(grants, 'done', Buffer.from('of the lost job'))
    expect(await world.get('other')).toMatchObject({ job, state: 'waiting', note: null })
  })
})

describe('a lease', () => {
  test('returns if its reply was lost while the worker still listed an earlier run of the job', async () => {
    const world = new Script()
    const job = world.add({ id: 'a' })
    world.beat()
    await world.report(await world.take(), 'release')
    // The worker gets neither the report's acknowledgement nor this reply.
    await world.take({ ending: [job] })
    expect(await world.take({ ending: [job] })).toEqual([])
    expect((await world.take()).map((grant) => grant.slice(0, 3))).toEqual([[job, 0, 0]])
  })

  test('is not ended by the outcome of an earlier one', async () => {
    const world = new Script()
    world.add({ id: 'a' })
    const grants = await world.take()
    await world.report(grants, 'retry', ['first', null])
    await world.take()
    await world.report(grants, 'retry', ['first', null], 1)
    expect(await world.get('a')).toMatchObject({ state: 'running', attempts: 2 })
  })

  test('is not given to a take that is repeated, or out of date', async () => {
    const world = new Script()
    const first = world.add(...jobsOf(3))
    expect(await world.take({ sequence: 5 })).toHaveLength(1)
    expect(await world.take({ sequence: 5, parallel: 2 })).toEqual([])
    expect(await world.clock.run(world.poll({ sequence: 4, parallel: 2 }))).toBeNull()
    expect(await world.get('job 0')).toMatchObject({ job: first, state: 'running' })
  })
})

test('a rate does not wait for a clock that was set back', async () => {
  const world = new Script()
  await world.configure({ ratePerSecond: 0.1 })
  world.add(...jobsOf(2))
  world.beat()
  await world.report(await world.take(), 'done')
  const reply = world.poll()
  await world.clock.pass(5 * TICK_MS)
  world.clock.startDateMs -= 3_600_000
  expect(grantsOf(await world.clock.run(reply, 30_000))).toHaveLength(1)
})

test('an id is not called new while the entry that frees it is in flight', async () => {
  const world = new Script()
  world.add({ id: 'a' })
  await world.counts()
  world.failAppends()
  world.send({ op: 'clear', state: 'waiting', before: 1 }).catch(() => {})
  await world.clock.pass(100)
  const [free, taken] = [world.add({ id: 'b' }), world.add({ id: 'a' })]
  expect(await world.clock.run(world.send({ op: 'areNew', offsets: [free] }), TICK_MS)).toEqual([true])
  await expect(world.clock.run(world.send({ op: 'areNew', offsets: [taken] }), TICK_MS)).rejects.toThrow(
    'did not settle',
  )
  world.restart()
  expect(await world.ask({ op: 'areNew', offsets: [free, taken] })).toEqual([true, false])
})

test('a reader keeps a failed job that was revived while its redriven letter was undecided', async () => {
  const world = new Script()
  const reader = new QueueReader(world.log)
  const look = async () => ((await reader.handle({ ...TARGET, op: 'get', id: 'a' }, 0)) as SentJob | null)?.job
  await world.finish([{ id: 'a' }], 'failed', ['error', null])
  const { job, timeMs } = (await world.get('a'))!
  world.failAppends()
  const revived = world.send({ op: 'retry', id: 'a', job, timeMs })
  await world.clock.pass(100)
  const letter = world.add({ id: 'a', isRedriven: true })
  expect(await look()).toBe(letter)
  await world.clock.run(revived)
  expect(await look()).toBe(job)
  expect([await world.ask({ op: 'areNew', offsets: [letter] }), await look()]).toEqual([[false], job])
})

describe('a large table', () => {
  const COUNT = 2 * PAGE_ROWS + 100

  test('is replayed from each prefix of a checkpoint, with changes between its parts', async () => {
    const world = new Script({ sooner: (amount) => (amount > MIB ? amount : 0) })
    const requests = new Requests()
    const model = new ServiceModel(requests)
    const send = (request: Parameters<Requests['note']>[0]): void => {
      requests.note(request)
      void world.send(request as never)
    }
    const prefixes: [ServiceWorld['log'], string[]][] = []
    let parts = 0
    // After each part, jobs change in every page.
    world.onStored = (batch) => {
      model.follow(batch)
      if (!batch.entry) return
      const jobs = [...model.jobs.values(), ...model.pending].filter(({ state }) => state !== 'waiting')
      prefixes.push([world.log.copy(), jobs.map(({ number, state, note }) => `${number} ${state} ${note}`).sort()])
      if (!batch.entry.part) return
      parts++
      for (const page of [0, 1, 2]) send({ op: 'cancel', id: `job ${page * PAGE_ROWS + 10 + parts}` })
      if (parts === 2) send({ op: 'clear', state: 'cancelled', before: PAGE_ROWS + 50 })
      if (parts === 2) world.clock.after(0, () => world.add({ id: 'late' }))
    }
    // The jobs that run are in the last page.
    world.add(
      ...jobsOf(COUNT).map((job, index) => ({ ...job, priority: Number(index >= COUNT - 2), tenant: `t${index % 3}` })),
    )
    const [done] = await world.take({ parallel: 2 })
    send({
      op: 'report',
      worker: 1,
      outcomes: [[done[0], 1, 'done', 0, Buffer.from(`job ${done[0]} is done`)]],
      progress: [],
    })
    await world.clock.pass(100)
    expect([parts, world.log.entries.at(-1)!.entry!.replayFrom]).toEqual([3, COUNT])
    for (const [log, expected] of prefixes) {
      const reader = new QueueReader(log)
      const listed: string[] = []
      for (const state of JOB_STATES.slice(1))
        for (const sent of (await reader.handle(
          { ...TARGET, op: 'list', state, limit: 100, after: null },
          0,
        )) as SentJob[])
          listed.push(`${sent.job} ${state} ${noteText(sent.note)}`)
      expect(listed.sort()).toEqual(expected)
    }
    const counts = await world.counts()
    world.crash()
    expect(await world.counts()).toEqual(counts)
    expect(counts.slice(0, 4)).toEqual([COUNT + 1 - 2 - 9, 0, 1, 1])
  })

  test('shrinks once it is sparse, and keeps its ids, leases and tenants', async () => {
    const world = new Script()
    await world.configure({ concurrencyPerTenant: 1 })
    const first = world.add(...jobsOf(COUNT))
    const kept = world.add(...jobsOf(3, 'kept').map((job) => ({ ...job, tenant: 'one', priority: 1 })))
    const grants = await world.take()
    const options = { clock: world.clock, onFailed() {}, onTrimmed() {} }
    const store = await QueueStore.open(world.log.copy() as unknown as QueueLog, options)
    expect(await world.ask({ op: 'clear', state: 'waiting', before: kept })).toBe(COUNT)
    expect(await world.ask({ op: 'areNew', offsets: [world.add({ id: 'kept 2' })] })).toEqual([false])
    await world.report(grants, 'done')
    expect((await world.take({ parallel: 5 })).map(([job]) => job)).toEqual([kept + 1])

    for (let job = first; job < kept; job++) store.state.remove(store.state.table.slotOf(job))
    store.maybeShrink()
    expect(store.state.table.slotsEnd, 'not before the changes are stored').toBe(COUNT + 3)
    store.state.changes.removed.length = 0
    store.maybeShrink()
    expect([store.state.table.slotsEnd, store.state.counts]).toEqual([3, [2, 0, 1, 0, 0, 0]])
  })
})

describe('cleaning', () => {
  test('trims although each service lives too briefly to clean a whole step', async () => {
    const slackBytes = 4 * MIB
    const world = new Script({ sooner: (amount) => (amount > MIB ? slackBytes : amount) })
    for (let life = 0; life < 20; life++) {
      await world.litter(MIB / 2, MIB / 8)
      world.crash()
    }
    expect(world.log.keptBytes).toBeLessThan(1.5 * slackBytes)
  })

  test('spreads the copies of small jobs with large results over several entries', async () => {
    const world = new Script(EAGER)
    const result = Buffer.alloc(RESULT_BYTES_MAX / 2, 'r')
    world.add(...jobsOf(8))
    // They are copied together while they are small.
    await world.litter(4 * SLACK_BYTES)
    for (let left = 8; left > 0; left--) await world.report(await world.take(), 'done', result)
    const end = world.log.end()
    await world.litter(8 * MIB, MIB / 2)
    expect(world.log.first).toBeGreaterThan(end)
    expect(world.log.entries.filter(({ bytes }) => bytes.length > 2 * MIB)).toHaveLength(0)
    world.crash()
    for (const { id } of jobsOf(8)) expect(result.equals((await world.get(id))!.note as Uint8Array)).toBe(true)
  })

  test('ends if the errors take three bytes for each character', async () => {
    const world = new Script(EAGER)
    await world.finish(jobsOf(10), 'failed', ['错'.repeat(4000), null])
    await world.clock.pass(200)
    const end = world.log.end()
    await world.clock.pass(200)
    expect(world.log.end()).toBe(end)
  })

  test('does not trim a record that is being read for a worker', async () => {
    const world = new Script(EAGER)
    world.add({ id: 'a' })
    await world.counts()
    // One turn cleans, hands out the job, and trims.
    world.delayMs = (call) => (call === 'read' ? 100 : 1)
    world.add(...Array.from({ length: 2 }, () => ({ id: 'a', input: '.'.repeat(SLACK_BYTES) })))
    world.readBytes = () => MIB
    const [[, , , record]] = await world.take()
    await world.clock.pass(TICK_MS)
    expect([record?.[0], world.log.first > 0, world.codes]).toEqual(['a', true, []])
  })
})

describe('one damaged batch', () => {
  const damage = (batch: Batch | undefined): void => void Object.assign(batch!, { isDamaged: true })

  test('of a job that is not indexed yet loses only that job', async () => {
    const world = new Script()
    for (const id of ['a', 'b', 'c']) world.add({ id })
    damage(world.log.batches[1])
    expect((await world.take({ parallel: 5 })).map(([, , , record]) => record?.[0])).toEqual(['a', 'c'])
    expect(world.codes).toEqual(['SEGMENT_CORRUPT'])
  })

  test('of an indexed job hands it out without its record, so that it fails', async () => {
    const world = new Script()
    for (const id of ['a', 'b']) world.add({ id })
    await world.counts()
    damage(world.log.batches[0])
    expect((await world.take({ parallel: 5 })).map(([, , , record]) => record?.[0])).toEqual([undefined, 'b'])
  })

  test("of an entry repeats that entry's job, and keeps later ones", async () => {
    const world = new Script()
    await world.finish([{ id: 'a' }], 'done', null)
    const outcome = world.log.entries.at(-1)
    await world.finish([{ id: 'b' }], 'done', null)
    damage(outcome)
    world.crash()
    expect((await world.take({ parallel: 5 })).map(([, , , record]) => record?.[0])).toEqual(['a'])
    expect([(await world.get('b'))!.state, world.codes]).toEqual(['done', ['SEGMENT_CORRUPT']])
  })

  test('of a checkpoint loses nothing, and is reported once', async () => {
    const world = new Script(EAGER)
    world.add(...jobsOf(30))
    await world.counts()
    const checkpoint = world.log.entries.find(({ entry }) => entry!.part !== null)
    await world.ask({ op: 'cancel', id: 'job 3' })
    damage(checkpoint)
    for (const codes of [['SEGMENT_CORRUPT'], []]) {
      world.crash()
      world.failures.length = 0
      expect([await world.counts(), world.codes]).toEqual([[29, 0, 0, 0, 0, 1], codes])
    }
  })

  test('of a result does not pass for no result, even after the job was copied', async () => {
    const world = new Script(EAGER)
    await world.finish([{ id: 'a' }], 'done', Buffer.from('result'))
    const outcome = world.log.entries.at(-1)!
    damage(outcome)
    // The cache expires.
    await world.clock.pass(3 * TICK_MS)
    const lost = { state: 'done', note: null, isNoteLost: true }
    expect(await world.get('a')).toMatchObject(lost)
    await world.litter(8 * SLACK_BYTES)
    expect(world.log.first).toBeGreaterThan(outcome.offset)
    expect(await world.get('a')).toMatchObject(lost)
    world.crash()
    expect(await world.get('a')).toMatchObject(lost)
  })
})

describe("what is not the service's own", () => {
  test('is a job, even if it is a copy of an entry', async () => {
    const world = new Script()
    await world.configure({ isPaused: true })
    const [{ bytes }] = world.log.entries
    await world.configure({ isPaused: false })
    world.log.addRecords([{ ...partsOf(bytes), value: null }], [], world.clock.dateMs())
    for (let life = 0; life < 2; life++, world.crash())
      expect(await world.ask({ op: 'counts' })).toMatchObject({ counts: [1, 0, 0, 0, 0, 0], isPaused: false })
  })

  test('is a job, even if its headers are invalid', async () => {
    const world = new Script()
    const headers = [Buffer.from([0xc1, 0xff]), Buffer.from([0x05]), Buffer.alloc(0)]
    world.log.addRecords(
      headers.map((bytes) => ({ key: null, headers: bytes, value: null })),
      [],
      world.clock.dateMs(),
    )
    world.add({ id: 'a', tenant: 5, priority: 1000, dueAt: 'never' } as never)
    expect((await world.take({ parallel: 5 })).map(([, , , record]) => record?.[0])).toEqual(['#0', '#1', '#2', 'a'])
  })

  test('ends the service if it is a late entry, which the next one replays', async () => {
    const world = new Script()
    await world.configure({ isPaused: true })
    const [{ bytes }] = world.log.entries
    world.log.addEntry(bytes, world.clock.dateMs())
    await expect(world.counts()).rejects.toThrow('a late entry')
    expect(await world.ask({ op: 'counts' })).toMatchObject({ isPaused: true, seen: 2 })
  })
})

test('an invalid request is refused, and does not reach the service', async () => {
  const world = new Script()
  const take = {
    op: 'take',
    worker: 1,
    sequence: 1,
    parallel: 1,
    running: [],
    ending: [],
    knowsSuspects: false,
    takesSuspect: false,
  }
  const report = (...outcome: unknown[]) => ({ op: 'report', worker: 1, outcomes: [outcome], progress: [] })
  const invalid = [
    ...[{ worker: -1 }, { sequence: 0.5 }, { parallel: 10_001 }, { running: ['1'] }, { ending: null }].map(
      (fields) => ({ ...take, ...fields }),
    ),
    report(0, 1, 'crash', 0, null),
    report(0, 1, 'retry', Number.NaN, ['error', null]),
    report(0, 1, 'failed', 0, null),
    report(0, 1, 'done', 0, ['error', null]),
    report(0, 1, 'done', 0, new Uint8Array(RESULT_BYTES_MAX + 1)),
    { op: 'get', id: 1 },
    { op: 'areNew', offsets: [-1] },
    { op: 'list', state: 'lost', limit: 1, after: null },
    { op: 'clear', state: 'running', before: 1 },
    ...[{ concurrency: 0 }, { ratePerSecond: 0 }, { keepMax: Number.POSITIVE_INFINITY }, { toString: 1 }, null].map(
      (settings) => ({ op: 'configure', settings }),
    ),
    { op: 'counts', topic: undefined },
  ]
  for (const request of invalid)
    await expect(world.ask(request as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  await expect(world.ask({ op: 'constructor' } as never)).rejects.toMatchObject({ code: 'UNKNOWN_MESSAGE' })
  expect(world.opens).toBe(0)
})
