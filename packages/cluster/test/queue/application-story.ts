// Stories in which real workers run handlers that use the log: they add jobs, await other queues, run transactions and hooks, and some take hours.
// Meanwhile the disk is full, or processes are killed. Every story requires that a job which was in no crash starts within `START_MS`, that every
// healthy job is done at its first attempt, and that every failed job has its dead letter and its hook's call.

import assert from 'node:assert/strict'
import { type JobQueue, NonRetryableError, type QueueWorker, type Walrus, type WorkContext } from '@walrus-log/actors'
import { below, type Random } from '../../../core/test/support/random.js'
import type { Process, Stage } from './stages.js'

/** A job with a free slot starts within this time after its add, or after the last kill. It includes a cluster's wait for a dead worker. */
const START_MS = 10_000
/** A job or hook that was postponed for a full disk is tried again within this time. */
const PAUSE_MS_MAX = 20_000
/** The longest delay of a suspect. */
const HOUR_MS = 3_600_000
const STEP_MS = 100
const BOOK_TIMEOUT_MS = 15_000
const VIDEO_MS = 2 * HOUR_MS
/** More than a file can take without new space. */
const TEXT = 'x'.repeat(5000)
const QUEUES = ['books', 'pages', 'mails', 'alerts', 'videos'] as const
type Name = (typeof QUEUES)[number]

interface Input {
  ms?: number
  /** The job ends its process after `ms`, or fails for good. */
  fault?: 'crash' | 'fail'
  /** What it writes after `ms`. A `page` is a job of another queue, whose result it awaits. */
  writes?: 'page' | 'add' | 'transaction' | 'append' | 'schedule' | 'save'
  text?: string
}

interface Job {
  readonly queue: Name
  readonly input: Input
  readonly addedMs: number
}

interface Member extends Process {
  readonly queues: Record<Name, JobQueue<Input>>
  readonly workers: Partial<Record<Name, QueueWorker>>
  mustDie: boolean
}

export class ApplicationStory {
  readonly #stage: Stage
  readonly #random: Random
  readonly #members: Member[] = []
  /** The acknowledged jobs, and the times of all starts, by id. */
  readonly #jobs = new Map<string, Job>()
  readonly #starts = new Map<string, number[]>()
  readonly #killsMs: number[] = []
  #hookCrashes = false

  constructor(stage: Stage, random: Random) {
    this.#stage = stage
    this.#random = random
  }

  async #start(videoSlots = 10, at = this.#members.length): Promise<Member> {
    const process = await this.#stage.start()
    const member = { ...process, queues: {}, workers: {}, mustDie: false } as Member
    await process.run(async (walrus) => {
      const { queues, workers } = member
      // Only the letters and the alerts tell of the failed mails that have expired.
      for (const name of QUEUES) queues[name] = await walrus.queue(name, name === 'mails' ? { keepFailedMax: 2 } : {})
      for (const name of ['ledger', 'dead']) await walrus.topic(name, { codec: 'json' })
      const handle = (input: Input, context: WorkContext) => this.#handle(member, walrus, input, context)
      const onFailed = async ({ id }: { id: string }): Promise<void> => {
        if (this.#hookCrashes) await member.sleep(700).then(() => die(member))
        await this.#add(member, 'alerts', `alert of ${id}`, { text: TEXT })
      }
      workers.books = queues.books.work(handle, {
        parallel: 20,
        onFailed,
        timeoutMs: this.#stage.hasTimeouts ? BOOK_TIMEOUT_MS : undefined,
      })
      workers.pages = queues.pages.work(handle, { parallel: 4 })
      workers.mails = queues.mails.work(handle, { parallel: 4, deadLetters: 'dead', onFailed })
      workers.alerts = queues.alerts.work(handle, { parallel: 4 })
      workers.videos = queues.videos.work(handle, { parallel: videoSlots })
    })
    this.#members[at] = member
    return member
  }

  async #handle(member: Member, walrus: Walrus, input: Input, { id, signal, save }: WorkContext): Promise<unknown> {
    const { ms = 0, fault, writes } = input
    this.#starts.set(id, [...(this.#starts.get(id) ?? []), Date.now()])
    if (ms > 0) await member.sleep(ms)
    if (fault === 'crash') await die(member)
    if (fault === 'fail') throw new NonRetryableError('no such address')
    if (writes === 'save') return save(TEXT)
    if (writes === 'add' || writes === 'page') {
      await this.#add(member, 'pages', `page of ${id}`, { text: TEXT })
      return writes === 'page' && member.queues.pages.result(`page of ${id}`, { signal })
    }
    if (writes === undefined) return
    const ledger = await walrus.topic('ledger', { codec: 'json' })
    try {
      if (writes === 'append') await ledger.append(TEXT)
      else if (writes === 'schedule') await ledger.schedule(TEXT, { id, afterMs: 100 * HOUR_MS })
      else
        await walrus.transaction((transaction) => {
          transaction.append(ledger, TEXT)
          member.queues.pages.addIn(transaction, {}, { id: `page of ${id}` })
        })
    } catch (cause) {
      throw new Error('the ledger is out of date', { cause })
    }
  }

  /** Call in the member's process. */
  async #add(member: Member, queue: Name, id: string, input: Input, priority?: number): Promise<void> {
    await member.queues[queue].add(input, { id, priority })
    if (!this.#jobs.has(id)) this.#jobs.set(id, { queue, input, addedMs: Date.now() })
  }

  #addAll(queue: Name, count: number, name: string, input: Input, priority?: number): Promise<unknown> {
    const [member] = this.#members
    const ids = Array.from({ length: count }, (_, index) => `${name} ${index}`)
    return member.run(() => Promise.all(ids.map((id) => this.#add(member, queue, id, input, priority))))
  }

  /** Kills a process, and starts its successor. */
  async #replace(at: number): Promise<void> {
    await this.#members[at].kill()
    const member = await this.#start(undefined, at)
    this.#killsMs.push(await member.run(() => Date.now()))
  }

  /** Lets time pass, until the condition holds. It replaces each process that crashes. */
  async #pass(ms: number, isSo = (): boolean | Promise<boolean> => false): Promise<void> {
    for (let step = 0; step * STEP_MS < ms; step++) {
      if (step % 10 === 0 && (await isSo())) return
      await this.#stage.pass(STEP_MS)
      for (const [at, { mustDie }] of this.#members.entries()) if (mustDie) await this.#replace(at)
    }
  }

  readonly #hasFinished = (): Promise<boolean> => {
    const [{ run, queues }] = this.#members
    return run(async () => {
      const counts = await Promise.all(QUEUES.filter((name) => name !== 'videos').map((name) => queues[name].counts()))
      const hasAlerts = [...this.#jobs].every(
        ([id, { input }]) => input.fault !== 'fail' || this.#jobs.has(`alert of ${id}`),
      )
      return (
        counts.every(({ waiting, delayed, running }) => waiting + delayed + running === 0) &&
        (hasAlerts || this.#hookCrashes)
      )
    })
  }

  #requireStarts(): void {
    for (const [id, { addedMs }] of this.#jobs) {
      const [startedMs = Number.POSITIVE_INFINITY] = this.#starts.get(id) ?? []
      // Each kill within the bound makes it begin again.
      const dueMs = this.#killsMs.reduce(
        (dueMs, atMs) => (atMs <= dueMs ? Math.max(dueMs, atMs + START_MS) : dueMs),
        addedMs + START_MS,
      )
      assert(startedMs <= dueMs, `${id} was in no crash, but has not started within ${START_MS} ms`)
    }
  }

  async #requireOutcomes(): Promise<void> {
    const [{ run, queues }] = this.#members
    const letters = new Set<string | null>()
    await run(async (walrus) => {
      for await (const batch of (await walrus.topic('dead')).read({}))
        for (const { keyText } of batch) letters.add(keyText)
    })
    for (const [id, { queue, input }] of this.#jobs) {
      const { state = 'gone', attempts, error } = (await run(() => queues[queue].get(id))) ?? {}
      if (input.fault === 'fail') {
        assert(queue !== 'mails' || letters.has(id), `${id} has failed without a dead letter`)
        assert(this.#hookCrashes || this.#jobs.has(`alert of ${id}`), `${id} has failed without its hook's job`)
      } else if (input.fault === 'crash') assert.match(`${error}`, /HANDLER_CRASHED/, `${id} is ${state}`)
      else if (input.ms === VIDEO_MS && state === 'running') continue
      else
        assert(state === 'done' && attempts === 1, `the healthy ${id} is ${state} after ${attempts} attempts: ${error}`)
    }
  }

  /** Another program fills the disk for `fullMs`, while jobs and hooks write. A cluster reports full disks only to a queue's adds. */
  async withFullDisk(processes: number, fullMs: number, writes: Input['writes'][], failures: number): Promise<void> {
    while (this.#members.length < processes) await this.#start()
    const setPaused = async (call: 'pause' | 'resume'): Promise<void> => {
      const [{ run, queues }] = this.#members
      for (const name of ['books', 'mails'] as const) await run(() => queues[name][call]())
    }
    await this.#addAll('videos', 1, 'video', { ms: VIDEO_MS })
    await this.#addAll('alerts', 1, 'first alert', {})
    await this.#addAll('books', 1, 'first book', { writes: 'page' })
    await this.#pass(1000)
    await setPaused('pause')
    for (const kind of writes)
      await this.#addAll('books', 3 + below(this.#random, 8), `book with ${kind}`, { ms: 1000, writes: kind }, 1)
    await this.#addAll('mails', failures, 'bad mail', { ms: 1000, fault: 'fail', text: TEXT }, 1)
    // Without a dead letter to wait for, their hooks meet the full disk.
    await this.#addAll('books', failures, 'bad book', { ms: 1000, fault: 'fail' }, 1)
    // These need no room, but are behind all the others.
    await this.#addAll('books', 5, 'thin book', {})
    await this.#addAll('mails', 5, 'short mail', {})
    await setPaused('resume')
    const freeSpace = this.#stage.fillDisk!()
    await this.#pass(fullMs)
    this.#requireStarts()
    for (const [id, { length }] of this.#starts)
      assert(length <= 7 + fullMs / PAUSE_MS_MAX, `${id} has started ${length} times on the full disk`)
    freeSpace()
    await this.#pass(PAUSE_MS_MAX + 2 * START_MS, this.#hasFinished)
    await this.#requireOutcomes()
    this.#requireStarts()
    for (const [id, { length }] of this.#starts)
      assert(length <= processes || this.#jobs.get(id)?.input.fault !== 'fail', `${id} ran again for its dead letter`)
  }

  /** Adds a book and a video's thumbnail every few seconds, which must start on time. */
  async #serve(name: string, rounds: number): Promise<void> {
    for (let round = 0; round < rounds; round++) {
      await this.#addAll('books', 1, `book ${name}, ${round},`, { writes: 'page' })
      await this.#addAll('mails', 1, `mail ${name}, ${round},`, { writes: 'transaction' })
      await this.#addAll('videos', 1, `thumbnail ${name}, ${round},`, {})
      await this.#pass(2000 + below(this.#random, 4000))
    }
    await this.#pass(START_MS, () => [...this.#jobs.keys()].every((id) => this.#starts.has(id)))
    this.#requireStarts()
  }

  /** The only process is killed up to four times during a job of hours. If `isSeenThrough`, the story lasts until that job is done. */
  async withKillsDuringLongJob(isSeenThrough: boolean): Promise<void> {
    await this.#start()
    await this.#addAll('videos', 1, 'video', { ms: VIDEO_MS })
    for (let kills = 3 + below(this.#random, 2); kills > 0; kills--) {
      await this.#pass(1000)
      await this.#replace(0)
      await this.#pass(HOUR_MS, () => this.#starts.get('video 0')!.length > this.#killsMs.length)
      // Each second beside the video delays it by ten more.
      if (this.#killsMs.length > 1) await this.#serve(`with ${kills - 1} kills to come`, kills === 1 ? 3 : 1)
    }
    if (isSeenThrough) await this.#stage.pass(VIDEO_MS)
    const [{ run, queues }] = this.#members
    assert.equal((await run(() => queues.videos.get('video 0')))?.state, isSeenThrough ? 'done' : 'running')
    await this.#requireOutcomes()
  }

  /** Each process runs a job of hours, and has free slots. A further job has lost two workers. */
  async withSuspectAmongLongJobs(processes: number): Promise<void> {
    while (this.#members.length < processes) await this.#start(1)
    await this.#addAll('videos', processes + 1, 'video', { ms: VIDEO_MS })
    await this.#pass(1000)
    for (let kills = 1; kills <= 2; kills++) {
      await this.#start(1)
      await this.#pass(START_MS, () => [...this.#starts.values()].flat().length === processes + kills)
      await this.#members.pop()!.kill()
    }
    // The suspect's delay ends meanwhile.
    await this.#pass(2 * START_MS)
    for (const { run, workers } of this.#members) await run(() => Object.assign(workers.videos!, { parallel: 10 }))
    await this.#serve('beside the suspect', 4)
    await this.#requireOutcomes()
  }

  /** `onFailed` ends its process each time, until its call is given up. */
  async withCrashingHook(processes: number): Promise<void> {
    this.#hookCrashes = true
    while (this.#members.length < processes) await this.#start()
    await this.#addAll('mails', 1, 'bad mail', { fault: 'fail' })
    await this.#addAll('mails', 4 + below(this.#random, 5), 'mail', { ms: 1500, writes: 'add' })
    await this.#pass(20 * START_MS, this.#hasFinished)
    await this.#requireOutcomes()
    this.#requireStarts()
  }

  /** One book ends its process each time, while the others await jobs of another queue. */
  async withCrashingBook(processes: number): Promise<void> {
    while (this.#members.length < processes) await this.#start()
    await this.#addAll('books', 1 + below(this.#random, 3), 'book', { ms: 1000, writes: 'page' })
    await this.#addAll('books', 1, 'huge book', { ms: 200, fault: 'crash' })
    await this.#pass(20 * START_MS, this.#hasFinished)
    await this.#requireOutcomes()
    this.#requireStarts()
  }
}

/** Asks the story to kill the process. */
function die(member: Member): Promise<never> {
  member.mustDie = true
  return new Promise(() => {})
}
