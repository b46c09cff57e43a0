// What a queue does while jobs keep arriving: it paces its entries, answers `isNew` early, and keeps its workers supplied.

import { describe, expect, test, vi } from 'vitest'
import { JobRun, type RunHost } from '#actors/log/queue/job-run.js'
import { LoneAdds } from '#actors/log/queue/lone-adds.js'
import type { Grant, Outcome } from '#actors/log/queue/protocol/messages.js'
import { PAUSE_MS } from '#actors/log/queue/service/entry-pacer.js'
import { PACED_JOBS_IN_A_ROW } from '#actors/log/queue/service/queue-workers.js'
import { CODECS } from '#actors/log/values/codec.js'
import { openLog, temporaryDirectory } from '../log/fixture.js'
import { jobsOf, Script } from './script.js'
import { grantsOf } from './service-world.js'

const SYNC_MS = 0.2

/** A service with one worker, whose handler is empty. */
class Busy extends Script {
  /** By job: the time from its add to its start. */
  readonly waitsMs: number[] = []
  readonly #added = new Map<number, { atMs: number; onStart: () => void }>()

  constructor(isPaced: boolean, entryMs = SYNC_MS / 2) {
    super({ isPaced })
    this.delayMs = (call) => (call === 'append' ? entryMs : 0)
    this.beat()
    this.#work().catch(() => {})
  }

  async #work(): Promise<void> {
    for (let outcomes: Outcome[] = []; ;) {
      const taking = this.poll({ parallel: 100, ending: outcomes.map(([job]) => job) })
      if (outcomes.length > 0) this.send({ op: 'report', worker: 1, outcomes, progress: [] }).catch(() => {})
      outcomes = grantsOf(await taking).map(([job]) => {
        const { atMs, onStart } = this.#added.get(job)!
        this.waitsMs.push(this.clock.nowMs() - atMs)
        onStart()
        return [job, this.sequence, 'done', 0, null]
      })
    }
  }

  get added(): number {
    return this.#added.size
  }

  /** Adds a job, and resolves to a wait for its start. */
  async addOne(): Promise<{ started: Promise<void> }> {
    await this.clock.sleep(SYNC_MS)
    const job = this.add({ id: `job ${this.#added.size}` })
    return { started: new Promise((onStart) => this.#added.set(job, { atMs: this.clock.nowMs(), onStart })) }
  }

  /** Resolves to the time that the callers take. All their jobs must be done soon after. */
  async run(callers: number, jobsEach: number, step: (world: Busy) => Promise<unknown>): Promise<number> {
    await this.clock.pass(10)
    const startMs = this.clock.nowMs()
    const call = async (): Promise<void> => {
      for (let left = jobsEach; left > 0; left--) await step(this)
    }
    await this.clock.run(Promise.all(Array.from({ length: callers }, call)))
    const tookMs = this.clock.nowMs() - startMs
    await this.clock.pass(3 * PAUSE_MS)
    const done = this.log.entries.flatMap(({ entry }) => entry!.rows.filter(([, state]) => state === 3))
    expect([done.length, this.waitsMs.length]).toEqual([callers * jobsEach, callers * jobsEach])
    return tookMs
  }
}

describe('pacing', () => {
  test('lets many jobs share an entry, and starts none later by more than a pause', async () => {
    const [paced, plain] = [new Busy(true), new Busy(false)]
    for (const world of [paced, plain]) await world.run(1, 400, () => world.addOne())
    expect(paced.log.entries.length).toBeLessThan(plain.log.entries.length / 5)
    expect(Math.max(...paced.waitsMs)).toBeLessThanOrEqual(Math.max(...plain.waitsMs) + PAUSE_MS)
  })

  test('does not delay the jobs of a caller that awaits each result', async () => {
    const [paced, plain] = [new Busy(true, SYNC_MS), new Busy(false, SYNC_MS)]
    for (const world of [paced, plain])
      await world.run(1, 200, async () => {
        await world.addOne()
        await world.send({ op: 'result', id: `job ${world.added - 1}`, caller: 1 })
      })
    expect(paced.waitsMs.map((ms) => ms.toFixed(3))).toEqual(plain.waitsMs.map((ms) => ms.toFixed(3)))
  })

  test.for([1.5, 10])('does not delay jobs that arrive every %s ms', async (gapMs) => {
    const [paced, plain] = [new Busy(true), new Busy(false)]
    for (const world of [paced, plain])
      await world.run(1, 100, () => world.addOne().then(() => world.clock.sleep(gapMs)))
    expect(paced.waitsMs).toEqual(plain.waitsMs)
  })

  test.for([1, 8])('hardly slows %s callers that wait for their jobs', async (callers) => {
    const awaitStart = async (world: Busy): Promise<void> => (await world.addOne()).started
    const [pacedMs, plainMs] = [
      await new Busy(true).run(callers, 1500, awaitStart),
      await new Busy(false).run(callers, 1500, awaitStart),
    ]
    expect(pacedMs).toBeLessThan(1.15 * plainMs)
  })

  test('gives the jobs of a pause to few workers, and those of a burst to all', async () => {
    const world = new Script({ isPaced: true })
    world.delayMs = (call) => (call === 'append' ? SYNC_MS / 2 : 0)
    let granted: number[] = []
    const work = async (worker: number): Promise<void> => {
      for (let outcomes: Outcome[] = []; ;) {
        const taking = world.poll({ worker, parallel: 100, ending: outcomes.map(([job]) => job) })
        const { sequence } = world
        if (outcomes.length > 0) world.send({ op: 'report', worker, outcomes, progress: [] }).catch(() => {})
        outcomes = grantsOf(await taking).map(([job]) => [job, sequence, 'done', 0, null])
        if (outcomes.length > 0) granted.push(outcomes.length)
      }
    }
    for (const worker of [1, 2, 3, 4]) work(worker).catch(() => {})
    for (const job of jobsOf(400)) {
      await world.clock.pass(SYNC_MS)
      world.add(job)
    }
    await world.clock.pass(10 * PAUSE_MS)
    expect([granted.reduce((sum, count) => sum + count), Math.max(...granted)]).toEqual([400, PACED_JOBS_IN_A_ROW])
    granted = []
    world.add(...jobsOf(12, 'burst'))
    await world.clock.pass(PAUSE_MS)
    expect(granted).toEqual([3, 3, 3, 3])
  })

  test.for([
    ['their tenant is at its limit', { concurrencyPerTenant: 1 }, 0],
    ['long jobs hold all other slots', {}, 99],
  ] as const)('does not pause before each of many jobs that start one by one, because %s', async ([, limits, held]) => {
    const jobs = 40
    const world = new Script({ isPaced: true })
    world.delayMs = (call) => (call === 'append' ? SYNC_MS / 2 : 0)
    world.beat()
    await world.configure(limits)
    if (held > 0) world.add(...jobsOf(held, 'long'))
    const running = (await world.take({ parallel: 100 })).map(([job]) => job)
    let isWorking = true
    const addForLater = async (): Promise<void> => {
      for (let index = 0; isWorking; index++) {
        await world.clock.sleep(SYNC_MS)
        world.add({ id: `later ${index}`, dueAt: Number.MAX_SAFE_INTEGER })
      }
    }
    const work = async (): Promise<number> => {
      const startMs = world.clock.nowMs()
      world.add(...jobsOf(jobs).map((job) => ({ ...job, tenant: 'acme' })))
      for (let outcomes: Outcome[] = [], started = 0; started < jobs; started += outcomes.length) {
        const taking = world.poll({ parallel: 100, running, ending: outcomes.map(([job]) => job) })
        if (outcomes.length > 0) void world.send({ op: 'report', worker: 1, outcomes, progress: [] })
        outcomes = grantsOf(await taking).map(([job]) => [job, world.sequence, 'done', 0, null])
      }
      isWorking = false
      return world.clock.nowMs() - startMs
    }
    const [tookMs] = await world.clock.run(Promise.all([work(), addForLater()]))
    expect(tookMs).toBeLessThan(jobs * SYNC_MS + PAUSE_MS)
  })

  test('keeps no other request waiting', async () => {
    const world = new Busy(true)
    let [added, longestMs] = [0, 0]
    await world.run(1, 400, async () => {
      await world.addOne()
      if (++added % 37 > 0) return
      const askedMs = world.clock.nowMs()
      const { counts } = await world.send({ op: 'counts' })
      longestMs = Math.max(longestMs, world.clock.nowMs() - askedMs)
      expect(counts.reduce((sum, count) => sum + count)).toBe(added)
    })
    expect(longestMs).toBeLessThan(3 * SYNC_MS)
  })
})

describe('an offered start', () => {
  test('shares an entry with its outcome while a caller awaits each result', async () => {
    const [world, jobs] = [new Busy(true, SYNC_MS), 100]
    await world.run(1, jobs, async () => {
      await world.addOne()
      await world.send({ op: 'result', id: `job ${world.added - 1}`, caller: 1 })
    })
    expect(world.log.entries.length).toBeLessThan(jobs + 5)
  })

  /** The worker has been given the job of a caller that awaits each result. */
  async function heldBack(): Promise<{ world: Script; grant: Grant; entries: number }> {
    const world = new Script()
    world.beat()
    world.add({ id: 'first' })
    const grants = await world.take()
    const result = world.send({ op: 'result', id: 'first', caller: 1 })
    const next = world.poll({ ending: [0] })
    await world.report(grants, 'done', null, 1)
    await result
    const entries = world.log.entries.length
    const job = world.add({ id: 'second' })
    const offered = grantsOf(await world.clock.run(next))
    expect(offered.map(([granted]) => granted)).toEqual([job])
    return { world, grant: offered[0], entries }
  }

  test('waits for an outcome that a take has announced, and the entry has the next offer', async () => {
    const { world, grant, entries } = await heldBack()
    void world.poll({ parallel: 2, ending: [grant[0]] })
    await world.clock.pass(10)
    await world.report([grant], 'done', null, 2)
    expect(world.log.entries.slice(entries)).toMatchObject([{ entry: { rows: [{ 1: 3 }], offer: [1, 0, 3] } }])
  })

  test.for(['a crash', 'a check', 'a lost report'])('that is held back is stored after %s', async (event) => {
    const { world, grant, entries } = await heldBack()
    const [job] = grant
    if (event === 'a lost report') void world.poll({ parallel: 2, ending: [job] })
    await world.clock.pass(10)
    expect(world.log.entries).toHaveLength(entries)
    if (event === 'a crash') world.crash()
    await world.clock.pass(1100)
    expect(world.log.entries.at(-1)!.entry!.rows).toMatchObject([[job, 2, 0, 0, expect.any(Number), expect.any(Array)]])
  })
})

describe('the early answer', () => {
  test.for([
    ['its id was free just before it', [['a', 5, 5]], true],
    ['the service has yet to read an earlier record', [['a', 5, 4]], false],
    ['the service has read past it, and may have removed another job with its id', [['a', 5, 6]], false],
    [
      'the unread records are its own',
      [
        ['a', 5, 5],
        ['b', 6, 5],
      ],
      true,
    ],
    [
      'one of those has its id',
      [
        ['a', 5, 5],
        ['a', 6, 5],
      ],
      false,
    ],
    [
      'another record is among them',
      [
        ['a', 5, 5],
        ['b', 7, 5],
      ],
      false,
    ],
    ['it has no offset', [['a', -1, -1]], false],
  ] as const)('to an add, if %s', ([, adds, isNew]) => {
    const lone = new LoneAdds()
    expect(adds.map(([id, offset, freeAt]) => lone.note(id, offset, freeAt)).at(-1)).toBe(isNew)
  })

  test('is not given for an id whose removal may be lost', async () => {
    const world = new Script()
    const job = world.add({ id: 'a' })
    expect(await world.ask({ op: 'find', id: 'a' })).toBe(job)
    expect([await world.ask({ op: 'freeAt', id: 'a' }), await world.ask({ op: 'freeAt', id: 'b' })]).toEqual([
      -1,
      job + 1,
    ])
    world.failAppends()
    world.send({ op: 'remove', id: 'a', job }).catch(() => {})
    await world.clock.pass(100)
    expect(await world.ask({ op: 'freeAt', id: 'a' })).toBe(-1)
  })

  test('agrees with the queue on a real log', async () => {
    const queue = await (await openLog(temporaryDirectory())).queue('jobs')
    const taken = new Set<string>()
    for (let step = 0; step < 300; step++) {
      const id = `id ${(step * step) % 211}`
      if (step % 7 === 0) await queue.topic.append(step, { key: id })
      else expect(await queue.add(step, { id })).toEqual({ id, isNew: !taken.has(id) })
      taken.add(id)
    }
    expect((await queue.counts()).waiting).toBe(taken.size)
  })
})

test('while workers are behind, a verdict waits for their entry', async () => {
  const world = new Script()
  world.add(...jobsOf(10))
  await world.take()
  const job = world.add({ id: 'late' })
  world.failAppends()
  let verdicts: unknown
  void world.poll({ parallel: 2, running: [0] })
  void world.send({ op: 'areNew', offsets: [job] }).then((answer) => (verdicts = answer))
  await world.clock.pass(1000)
  expect(verdicts).toBeUndefined()
  await world.clock.pass(30_000)
  expect(verdicts).toEqual([true])
})

test('a verdict does not wait for the outcome of its own job, which has passed the backlog', async () => {
  const world = new Script({ isPaced: true })
  world.add(...jobsOf(10))
  const job = world.add({ id: 'urgent', priority: 1 })
  expect((await world.take()).map(([granted]) => granted)).toEqual([job])
  world.delayMs = () => 0
  const askedMs = world.clock.nowMs()
  const answeredMs = world.send({ op: 'areNew', offsets: [job] }).then(() => world.clock.nowMs())
  expect(await world.clock.run(answeredMs)).toBe(askedMs)
})

test('a worker whose jobs have started apart needs one entry to end them and to start the next', async () => {
  const [jobs, parallel] = [3000, 50]
  const queue = await (await openLog(temporaryDirectory())).queue<number>('jobs')
  const added = await queue.addAll(Array.from({ length: jobs }, (_, input) => ({ input })))
  const worker = queue.work(
    (input) => {
      if (input === 0) worker.parallel = parallel
    },
    { parallel: parallel - 1 },
  )
  await queue.result(added.at(-1)!.id)
  expect((await queue.admin.status()).seen - jobs).toBeLessThan((1.25 * jobs) / parallel)
})

test('a verdict waits only briefly for a worker that is blocked, also if another gets jobs meanwhile', async () => {
  const world = new Script({ isPaced: true })
  world.add({ id: 'first' })
  await world.take()
  await world.take({ worker: 2, parallel: 1 })
  void world.poll({ worker: 2, parallel: 1 })
  await world.configure({ keepMax: 5 })
  for (const round of ['a', 'b']) {
    const job = world.add(...jobsOf(10, round))
    expect(await world.clock.run(world.send({ op: 'areNew', offsets: [job] }), 5 * PAUSE_MS)).toEqual([true])
  }
})

test('adds without an id wait for a worker in their thread that is behind, and share their requests', async () => {
  const [callers, rounds] = [100, 15]
  const queue = await (await openLog(temporaryDirectory())).queue<number>('jobs')
  await queue.addAll(Array.from({ length: 200 * callers }, (_, input) => ({ input })))
  const asked = vi.spyOn(queue.topic.parts.client.control, 'queue')
  let started = 0
  const worker = queue.work(() => void started++, { parallel: 10 })
  await vi.waitUntil(() => started > 0, { interval: 1, timeout: 60_000 })
  const call = async (): Promise<void> => {
    for (let round = 0; round < rounds; round++) await queue.add(round)
  }
  await Promise.all(Array.from({ length: callers }, call))
  const waits = (): number => asked.mock.calls.filter(([{ op }]) => op === 'areNew').length
  const whileBehind = waits()
  expect(whileBehind).toBeGreaterThanOrEqual(rounds)
  expect(whileBehind).toBeLessThan((callers * rounds) / 10)
  await worker.close()
  await queue.add(0)
  expect(waits()).toBe(whileBehind)
})

test.for(Object.values(CODECS))(
  'a result in $name has its own memory, so a cache keeps no pool alive',
  async (codec) => {
    const result = codec.name === 'bytes' ? Buffer.from('ok') : 'ok'
    const [onOutcome, watch] = [vi.fn(), { begin: () => 0, look: () => 0, end: () => 0 }]
    const room = { take: () => undefined }
    const host = { codec, options: {}, watch, room, handle: () => result, onOutcome } as unknown as RunHost
    await new JobRun(host, [0, 0, 0, ['id', 0, null, null], 0], 1).call()
    const [, kind, , note] = onOutcome.mock.calls[0]
    expect([kind, ...new Uint8Array(note.buffer)]).toEqual(['done', ...codec.encode(result)])
  },
)
