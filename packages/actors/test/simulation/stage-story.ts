// The threads of a `transform` stage, and records that end them. `StageBlame`, `Suspects`, `StageWords`, `RetryScheduler` with its
// `CrashGuard`, and `GroupAssignment` are the production code. The story plays the parts of `StageRun`, `EachRun` and the coordinator.
//
// A bad record crashes or blocks its thread, before or after its first `await`, at some or all attempts. Threads also die without a culprit.
// Verdicts arrive late, and a thread's uncommitted outcomes die with it. Afterwards the records are repaired, and the group is reset.

import assert from 'node:assert/strict'
import { type Cursor, type CursorCommit, type Delivery, RetryScheduler } from '@walrus-log/core'
import { jobThreadAt } from '#actors/runtime/memory/layout.js'
import type { SharedMemory } from '#actors/runtime/memory/shared-memory.js'
import { StageBlame, Suspects } from '#actors/walrus/stage-blame.js'
import { StageWords } from '#actors/walrus/stage-words.js'
import type { TortureCounts, Trace } from '../../../core/test/simulation/run-seeds.js'
import { GroupAssignment } from '../../../core/test/support/group-assignment.js'
import { below, type Random, randomOf } from '../../../core/test/support/random.js'

const STEP_MS = 20
const THREADS_MAX = 4
/** How long a blocked thread lives. */
const BLOCKED_MS = 1500
/** How often the parent compares the cursors with its suspects. */
const FORGET_MS = 1000
/** How many threads the crash guard needs to fail a record's first attempt, as docs/reference/handler-failures.md states it. */
const GUARD_DEATHS_MAX = 8
const KILLS_MAX = 4
/** All records must have their outcome within this time. */
const FINISH_MS = 600_000

/** What a call does. It ends its thread at once, or after its first `await`. */
type Act = 'returns' | 'throws' | 'crashes' | 'blocks'

interface StoredRecord {
  name: string
  key: string | undefined
  /** By attempt, starting at the first. */
  acts: Act[]
  /** Whether it acts before its first `await`. */
  isSynchronous: boolean
  /** The attempt of each call that has ended a thread. */
  deaths: number[]
  /** Whether a death without a culprit may have counted against it. */
  isHit: boolean
  /** The committed outcomes. */
  outcomes: Outcome['result'][]
}

interface Outcome {
  record: StoredRecord
  result: `${'handled' | 'dead letter'} at attempt ${number}`
}

interface Thread {
  number: number
  deliveries: RetryScheduler<StoredRecord>
  words: StageWords
  suspects: Suspects
  /** The parent's messages, in order. */
  inbox: { dueMs: number; deliver(suspects: Suspects): void }[]
  /** By partition: the next offset to read. */
  nexts: Map<number, number>
  calls: { delivery: Delivery<StoredRecord>; dueMs: number }[]
  /** The outcomes that are in no commit yet. A transaction stores them with its cursors. */
  outcomes: Outcome[]
  commit: { commit: CursorCommit; outcomes: Outcome[]; dueMs: number } | undefined
  /** Set once a call has crashed or blocked it. */
  end: { dueMs: number; act: Act } | undefined
}

const endsThread = (act: Act): boolean => act === 'crashes' || act === 'blocks'

export class StageStory {
  readonly #random: Random
  readonly #counts: TortureCounts
  readonly #trace: Trace | undefined
  readonly #options
  readonly #partitions: StoredRecord[][]
  readonly #assignment: GroupAssignment
  readonly #memory: SharedMemory
  readonly #blame = new StageBlame()
  /** Each seat has a thread, or the time at which it gets one. */
  readonly #seats: (Thread | number)[]
  #cursors: Cursor[]
  #numbers = 0
  #killsLeft: number
  #nowMs = 0

  constructor(seed: number, counts: TortureCounts, trace?: Trace) {
    this.#random = randomOf(seed)
    this.#counts = counts
    this.#trace = trace
    this.#options = {
      threads: 1 + this.#below(THREADS_MAX),
      attempts: this.#pick([1, 2, 3, 4, 4]),
      retryMs: this.#pick([0, 0, 50, 2000]),
      parallel: this.#pick([1, 1, 3, 16]),
      order: this.#pick(['key', 'key', 'partition', 'none'] as const),
      checkpoint: { every: this.#pick([1, 8, 10_000]) },
      badShare: this.#pick([0.02, 0.1, 0.3]),
      commitMsMax: this.#pick([0, 40, 300]),
      verdictMsMax: this.#pick([0, 0, 100, 3000]),
    }
    trace?.(JSON.stringify(this.#options))
    this.#partitions = Array.from({ length: this.#options.threads + this.#below(3) }, (_, partition) =>
      Array.from({ length: 1 + this.#below(20) }, (_, offset) => this.#newRecord(`${partition}/${offset}`)),
    )
    this.#cursors = this.#partitions.map(() => ({ offset: 0 }))
    this.#assignment = new GroupAssignment(this.#partitions.map(() => 0))
    this.#seats = Array.from({ length: this.#options.threads }, () => 0)
    this.#killsLeft = this.#pick([0, KILLS_MAX])
    const words = new Int32Array(jobThreadAt(THREADS_MAX))
    this.#memory = { words, doubles: new Float64Array(words.buffer) } as unknown as SharedMemory
  }

  #newRecord(name: string): StoredRecord {
    const { attempts, badShare } = this.#options
    const bad = this.#pick(['crashes', 'blocks'] as const)
    const choices: Act[] =
      this.#random() < badShare
        ? this.#pick([[bad], [bad, 'throws'], [bad, 'throws', 'returns'], ['crashes', 'blocks', 'throws']])
        : ['returns', 'returns', 'returns', 'throws']
    const acts = Array.from({ length: attempts }, () => this.#pick(choices))
    const key = this.#pick(['a', 'b', 'c', undefined])
    return { name, key, acts, isSynchronous: this.#below(2) === 0, deaths: [], isHit: false, outcomes: [] }
  }

  run(): void {
    this.#runToEnd()
    // A verdict must not outlive its record: the same offsets run again.
    for (const endMs = this.#nowMs + FORGET_MS + this.#options.verdictMsMax + STEP_MS; this.#nowMs <= endMs;)
      this.#step()
    assert(this.#blame.isEmpty, 'the parent forgets the suspects that the cursors have passed')
    this.#reset()
    this.#runToEnd()
  }

  #runToEnd(): void {
    const endMs = this.#nowMs + FINISH_MS
    while (this.#partitions.some(({ length }, partition) => this.#cursors[partition].offset < length)) {
      assert(this.#nowMs < endMs, 'all records get their outcome in time')
      this.#step()
    }
    for (const record of this.#partitions.flat()) this.#checkOutcome(record)
  }

  /** The outcome is the one that the record would have had if its crashes were ordinary errors. */
  #checkOutcome({ name, acts, outcomes, deaths }: StoredRecord): void {
    const attempt = acts.indexOf('returns') + 1
    const expected = attempt > 0 ? `handled at attempt ${attempt}` : `dead letter at attempt ${acts.length}`
    assert.deepEqual(outcomes, [expected], `${name}, which ${acts.join(', ')}, has ${outcomes}`)
    for (const [index, act] of acts.slice(0, attempt || acts.length).entries())
      assert(!endsThread(act) || deaths.includes(index + 1), `${name} was called for attempt ${index + 1}`)
    this.#count(attempt > 0 ? 'handled after a death' : 'dead letter after a death', deaths.length > 0)
  }

  /** Pauses the group, moves its cursors to the start, and resumes it. The threads stay, and keep their verdicts. */
  #reset(): void {
    this.#say('the records are repaired, and the group is reset')
    for (const record of this.#partitions.flat())
      Object.assign(record, { acts: ['returns'], deaths: [], isHit: false, outcomes: [] })
    this.#cursors = this.#partitions.map(() => ({ offset: 0 }))
    for (const thread of this.#threads) {
      thread.commit = undefined
      thread.deliveries = this.#newScheduler()
      thread.nexts.clear()
    }
  }

  get #threads(): Thread[] {
    return this.#seats.filter((seat) => typeof seat !== 'number')
  }

  #step(): void {
    this.#counts.actions++
    this.#nowMs += STEP_MS
    if (this.#nowMs % FORGET_MS === 0) {
      const cursors = this.#cursors.map(({ offset }, partition) => ({ partition, offset }))
      const handled = this.#blame.forgetHandled(cursors)
      if (handled.length > 0) this.#tellAll((suspects) => suspects.forget(handled))
    }
    for (const [seat, thread] of this.#seats.entries()) {
      if (typeof thread === 'number') {
        if (thread <= this.#nowMs) this.#seats[seat] = this.#newThread(seat)
        continue
      }
      for (const grant of this.#assignment.next().grants) this.#assignment.granted(grant)
      if (thread.end === undefined) this.#turn(thread)
      if (thread.end === undefined && this.#below(40) === 0) this.#maybeKill(thread)
      if (thread.end !== undefined && thread.end.dueMs <= this.#nowMs) this.#replace(seat, thread)
    }
  }

  #newScheduler(): RetryScheduler<StoredRecord> {
    const { parallel, order, checkpoint, threads } = this.#options
    return new RetryScheduler({ parallel, order, checkpoint, threads, countsCrashes: true, hasBacklog: () => false })
  }

  #newThread(seat: number): Thread {
    const number = ++this.#numbers
    this.#assignment.join(number)
    return {
      number,
      deliveries: this.#newScheduler(),
      words: new StageWords(this.#memory, seat),
      suspects: this.#copySuspects(),
      inbox: [],
      nexts: new Map(),
      calls: [],
      outcomes: [],
      commit: undefined,
      end: undefined,
    }
  }

  #copySuspects(): Suspects {
    const suspects = new Suspects()
    suspects.add(this.#blame.suspects)
    return suspects
  }

  /** One turn of a thread's event loop. */
  #turn(thread: Thread): void {
    const { deliveries, inbox } = thread
    while (inbox[0]?.dueMs <= this.#nowMs) inbox.shift()!.deliver(thread.suspects)
    deliveries.wake(this.#nowMs)
    if (thread.commit !== undefined && thread.commit.dueMs <= this.#nowMs) this.#endCommit(thread)
    this.#rebalance(thread)
    for (const [partition, next] of thread.nexts) {
      const open = deliveries.of(partition)
      const records = this.#partitions[partition]
      let offset = next
      for (; offset < records.length && deliveries.hasRoom(open); offset++)
        deliveries.offer(open, offset, records[offset].key, records[offset], 1)
      thread.nexts.set(partition, offset)
    }
    for (const call of thread.calls.filter(({ dueMs }) => dueMs <= this.#nowMs)) {
      if (thread.end !== undefined) return
      thread.calls.splice(thread.calls.indexOf(call), 1)
      this.#act(thread, call.delivery)
    }
    while (thread.end === undefined) {
      if (deliveries.suspect !== undefined) deliveries.admitSuspect(deliveries.suspect)
      const delivery = deliveries.start()
      if (delivery === undefined) break
      this.#call(thread, delivery)
    }
    if (thread.end === undefined && thread.commit === undefined && deliveries.isCommitDue) this.#beginCommit(thread)
  }

  #rebalance(thread: Thread): void {
    const { number, deliveries, nexts } = thread
    for (const { partition, generation, isRevoked } of this.#assignment.held(number)) {
      const isHeld = nexts.has(partition)
      if (!isHeld && !isRevoked) {
        deliveries.assign(partition, generation, this.#cursors[partition])
        nexts.set(partition, this.#cursors[partition].offset)
      } else if (!isHeld) this.#assignment.release(number, partition, generation)
      else if ((isRevoked || deliveries.of(partition).drain !== undefined) && deliveries.drain(partition)) {
        this.#commitAll(thread)
        deliveries.revoke(partition)
        nexts.delete(partition)
        this.#assignment.release(number, partition, generation)
        this.#count('partition moved')
      }
    }
  }

  /** Begins an attempt, as `EachRun` does. */
  #call(thread: Thread, delivery: Delivery<StoredRecord>): void {
    const { of, offset, tries, isInterrupted } = delivery
    const { name, deaths, isSynchronous } = delivery.item!
    const attempt = tries + 1
    const place = { partition: of.partition, offset }
    if (thread.suspects.has(place)) this.#commitAll(thread)
    thread.words.begin(of.partition, offset, attempt, thread.deliveries.repeated === 1)
    const verdict = thread.suspects.verdictOf(place, attempt)
    if (verdict !== undefined || isInterrupted) {
      const judge = verdict === undefined ? 'the crash guard' : 'a verdict'
      this.#say(`thread ${thread.number}: ${judge} fails attempt ${attempt} of ${name}`)
      this.#count(`failed by ${judge}`)
      this.#count('uncommitted failure repeated by a verdict', !deaths.includes(attempt))
      // A verdict also covers the earlier attempts, whose failures may not have been committed.
      const isGuilty = deaths.some((each) => each === attempt || (verdict !== undefined && each > attempt))
      assert(isGuilty, `${judge} blames ${name} for attempt ${attempt}, which has ended no thread`)
      if (verdict?.hasAwaited) thread.deliveries.blame(delivery)
      this.#settle(thread, delivery, false)
    } else if (isSynchronous) this.#act(thread, delivery)
    else {
      thread.words.awaits(false)
      thread.calls.push({ delivery, dueMs: this.#nowMs + this.#below(5 * STEP_MS) })
    }
  }

  #act(thread: Thread, delivery: Delivery<StoredRecord>): void {
    const record = delivery.item!
    const attempt = delivery.tries + 1
    const act = record.acts[attempt - 1]
    this.#say(`thread ${thread.number}: attempt ${attempt} of ${record.name} ${act}`)
    if (!endsThread(act)) return this.#settle(thread, delivery, act === 'returns')
    thread.end = { act, dueMs: this.#nowMs + (act === 'blocks' ? BLOCKED_MS : 0) }
    record.deaths.push(attempt)
    const isJudged = this.#copySuspects().verdictOf(
      { partition: delivery.of.partition, offset: delivery.offset },
      attempt,
    )
    this.#count('death before a late verdict', isJudged !== undefined)
    assert(record.deaths.length <= this.#deathsMax(record), `${record.name} has ended ${record.deaths.length} threads`)
  }

  /** The first failed attempt costs the most threads, and each further one costs one. Each verdict that is late can cost the other threads. */
  #deathsMax({ acts, isSynchronous }: StoredRecord): number {
    const { parallel, threads, verdictMsMax } = this.#options
    const bad = acts.filter(endsThread)
    const isShown = isSynchronous || parallel === 1
    const late = verdictMsMax === 0 ? 0 : bad.length * (threads - 1)
    if (!isShown) return GUARD_DEATHS_MAX + bad.length - 1 + late
    // After an `await`, the first death may follow uncommitted calls, and then does not count.
    return (isSynchronous ? (bad[0] === 'blocks' ? 1 : 2) : 3) + bad.length - 1 + late
  }

  #settle({ deliveries, words, outcomes }: Thread, delivery: Delivery<StoredRecord>, isHandled: boolean): void {
    const { attempts, retryMs } = this.#options
    const [record, attempt] = [delivery.item!, delivery.tries + 1]
    words.end()
    if (!isHandled && attempt < attempts) return deliveries.failed(delivery, this.#nowMs + retryMs)
    outcomes.push({ record, result: `${isHandled ? 'handled' : 'dead letter'} at attempt ${attempt}` })
    if (isHandled) deliveries.handled(delivery)
    else deliveries.deadLettered(delivery)
  }

  #commitAll(thread: Thread): void {
    this.#endCommit(thread)
    this.#beginCommit(thread)
    this.#endCommit(thread)
  }

  #beginCommit(thread: Thread): void {
    const commit = thread.deliveries.maybeBegin()
    const dueMs = this.#nowMs + this.#random() * this.#options.commitMsMax
    thread.commit = commit && { commit, outcomes: thread.outcomes.splice(0), dueMs }
  }

  #endCommit(thread: Thread): void {
    if (thread.commit === undefined) return
    const { commit, outcomes } = thread.commit
    thread.commit = undefined
    for (const { partition, generation: _, ...cursor } of commit.cursors) this.#cursors[partition] = cursor
    for (const { record, result } of outcomes) record.outcomes.push(result)
    thread.deliveries.end(commit)
  }

  /** Two deaths in one record's calls look like its fault, as the manual says. So a death without a culprit spares the records of earlier ones. */
  #maybeKill(thread: Thread): void {
    const cursors = [...thread.nexts.keys()].map((partition) => ({ partition, ...this.#cursors[partition] }))
    const marked = [...cursors, ...(thread.commit?.commit.cursors ?? [])].flatMap(({ partition, marks }) =>
      (marks?.suspects ?? []).filter((_, index) => index % 2 === 0).map((at) => this.#partitions[partition][at]),
    )
    const hit = [...thread.calls.map(({ delivery }) => delivery.item!), ...marked]
    if (this.#killsLeft === 0 || hit.some(({ isHit, deaths }) => isHit || deaths.length > 0)) return
    this.#killsLeft--
    for (const record of hit) record.isHit = true
    this.#say(`thread ${thread.number} dies without a culprit`)
    this.#count(thread.words.call === undefined ? 'death without a culprit' : 'death in an innocent call')
    thread.end = { act: 'crashes', dueMs: this.#nowMs }
  }

  /** What `StageRun` does when a thread has ended. */
  #replace(seat: number, thread: Thread): void {
    const { call } = thread.words
    this.#counts.recoveries++
    this.#say(`thread ${thread.number} has ended, and shows ${JSON.stringify(call)}`)
    if (this.#below(2) === 0) this.#endCommit(thread)
    this.#assignment.leave(thread.number)
    this.#seats[seat] = this.#nowMs + this.#below(300)
    if (call === undefined) return
    const isBlocked = thread.end!.act === 'blocks'
    const suspect = { ...this.#blame[isBlocked ? 'timedOut' : 'crashed'](call, new Error('ended')) }
    this.#tellAll((suspects) => suspects.add([suspect]))
  }

  #tellAll(deliver: (suspects: Suspects) => void): void {
    for (const { inbox } of this.#threads)
      inbox.push({ deliver, dueMs: this.#nowMs + this.#random() * this.#options.verdictMsMax })
  }

  #say(line: string): void {
    this.#trace?.(`${this.#nowMs} ms: ${line}`)
  }

  #count(what: string, hasHappened = true): void {
    if (hasHappened) this.#counts.faults.set(what, (this.#counts.faults.get(what) ?? 0) + 1)
  }

  #below(limit: number): number {
    return below(this.#random, limit)
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#below(items.length)]
  }
}
