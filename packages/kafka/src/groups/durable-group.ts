// Runs one group's state machine: loads it, applies requests and timeouts, stores it, and only then sends the responses.
//
// Requests run one at a time. Those that arrive during a write run together afterwards, and share the next write.
// After any failure the group is dropped from memory, and the next request reloads it from the store.

import { GROUP_RECORD_BYTES_MAX, type RunningClock, shown, TIMER_MS_MAX } from '@walrus-log/core'
import { BackendError } from '../backend.js'
import type { GroupRefusal, GroupTerm, KafkaCursor } from '../group-store.js'
import { ErrorCode } from '../wire/index.js'
import { ClassicGroup } from './classic-group.js'
import type { KafkaGroup } from './group.js'
import { decodeGroup, encodeGroup } from './group-record.js'

export type GroupOutcome<T> = { error: number } | { value: T }

/** Operates on `durable.group`, and calls `reply` once: immediately, or from a later step. */
export type GroupStep<T> = (durable: DurableGroup, reply: (value: T) => void) => void | Promise<void>

/** Finds the offset of the group's first redriven dead letter after the cursor. */
export type FindRedriven = (group: string, cursor: KafkaCursor) => Promise<number | undefined>

export interface CoordinatorTenure {
  readonly term: GroupTerm
  readonly clock: RunningClock
  /** The groups in memory: those with members or with a request in progress. */
  readonly groups: Map<string, DurableGroup>
  /** The groups that have a record, least recently written first. */
  readonly recorded: Set<string>
  /** When a group is loaded from the store, its members' sessions are counted from this time. */
  sinceMs: number
  bytes: number
  /** Groups that were dropped from memory while they may have held a claim. They must be reloaded to release the claim. */
  readonly failed: Set<string>
  /** Called after a group was added to `failed`. */
  onFailure(): void
  readonly findRedriven: FindRedriven | undefined
  /** Reports a failure that was not returned to any request. */
  onError(error: unknown): void
}

/** The error code for a join whose claim is refused. */
const CLAIM_ERRORS: Readonly<Record<GroupRefusal, number>> = {
  active: ErrorCode.INCONSISTENT_GROUP_PROTOCOL,
  busy: ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
  reserved: ErrorCode.INVALID_GROUP_ID,
  invalid: ErrorCode.INVALID_GROUP_ID,
}

/** Thrown to drop the group from memory and fail its pending requests with `errorCode`. */
class Dropped extends Error {
  constructor(
    readonly errorCode: number,
    cause?: unknown,
  ) {
    super(`the group was dropped with error code ${errorCode}`, { cause })
  }
}

export class DurableGroup {
  readonly #id: string
  readonly #tenure: CoordinatorTenure
  #group: KafkaGroup | undefined
  #isLoaded = false
  #isRunning = false
  #isDropped = false
  readonly #steps: (() => void | Promise<void>)[] = []
  /** The number of steps to run before the next write. */
  #stepsLeft = 0
  /** For each pending request, a function that fails it. */
  readonly #open = new Set<(reason: unknown) => void>()
  /** Responses that are held back until the next write. */
  readonly #answers: (() => void)[] = []
  /** The stored revision of `#group`, or -1 to force a write. */
  #storedRevision = 0
  #claimed = new Set<string>()
  #isClaimOutdated = false
  #mayHaveClaim = false
  #bytes = 0
  #timer: { atMs: number; cancel(): void } | undefined

  constructor(id: string, tenure: CoordinatorTenure) {
    this.#id = id
    this.#tenure = tenure
  }

  get group(): KafkaGroup | undefined {
    return this.#group
  }

  get term(): GroupTerm {
    return this.#tenure.term
  }

  /** Whether other requests will run between this step and the next write. */
  get hasFurtherSteps(): boolean {
    return this.#stepsLeft > 0
  }

  /** Resolves once the step has replied, and everything that its reply may reveal is durable. */
  run<T>(step: GroupStep<T>): Promise<GroupOutcome<T>> {
    return new Promise((resolve, reject) => {
      const fail = (reason: unknown): void =>
        reason instanceof Dropped ? resolve({ error: reason.errorCode }) : reject(reason)
      const reply = (value: T): void =>
        void this.#answers.push(() => {
          this.#open.delete(fail)
          resolve({ value })
        })
      this.#open.add(fail)
      this.#steps.push(() => step(this, reply))
      if (!this.#isRunning) void this.#drain()
    })
  }

  /** Replaces an empty group with `group`, which is not stored until it first changes. */
  replace<G extends KafkaGroup>(group: G): G {
    this.#storedRevision = (this.#group?.revision ?? 0) === this.#storedRevision ? group.revision : -1
    this.#group = group
    return group
  }

  /** Deletes an empty group's record, but keeps its cursors. */
  forget(): void {
    this.#group = undefined
    this.#storedRevision = -1
  }

  /** Locks the group's native consumers out of these topics, before a join or a commit. Returns an error code, or 0. */
  async claim(topics: readonly string[], sessionMs: number): Promise<number> {
    const added = topics.filter((topic) => !this.#claimed.has(topic))
    if (added.length === 0) return ErrorCode.NONE
    let refusal = await this.#claim(topics, sessionMs)
    this.#isClaimOutdated ||= refusal === null
    // Check for redriven dead letters only now, because the claim prevents further redrives.
    refusal ??= await this.#checkRedriven(added)
    if (refusal === null) return ErrorCode.NONE
    for (const topic of added) this.#claimed.delete(topic)
    return CLAIM_ERRORS[refusal]
  }

  /** Refuses the claim if the group has unhandled redriven dead letters, because Kafka clients would skip them. */
  async #checkRedriven(topics: readonly string[]): Promise<GroupRefusal | null> {
    const { findRedriven, onError } = this.#tenure
    if (findRedriven === undefined) return null
    for (const cursor of await this.call(this.term.beforeRedriven(this.#id, topics))) {
      const offset = await findRedriven(this.#id, cursor).catch((error) => {
        if (error instanceof BackendError) return 'busy' as const
        throw error
      })
      if (this.#isDropped) throw new Dropped(ErrorCode.NOT_COORDINATOR)
      if (offset === 'busy') return offset
      if (offset === undefined) continue
      const location = `offset ${offset} of ${cursor.topic}/${cursor.partition}`
      const message = `Kafka's clients cannot take over group ${shown(this.#id)}, because they would miss its redriven dead letter at ${location}; let a Walrus consumer finish the group's letters, or reset the group past them`
      onError(new Error(message))
      return 'active'
    }
    return null
  }

  /** Deletes an empty group and its cursors. */
  async remove(): Promise<GroupRefusal | 'unknown' | null> {
    await this.#store()
    const refusal = await this.call(this.term.remove(this.#id))
    if (refusal === null) this.#noteDeleted()
    return refusal
  }

  /** Deletes the group if it has no members and has not changed since the store found it idle. */
  async expire(): Promise<void> {
    if (!this.#group?.memberCount && (await this.call(this.term.expire(this.#id)))) this.#noteDeleted()
  }

  #noteDeleted(): void {
    this.#group = undefined
    this.#storedRevision = 0
    this.#tenure.recorded.delete(this.#id)
  }

  /** Awaits a call to the store from within a step. If it fails, or the term ends meanwhile, the step does not continue. */
  async call<T>(call: Promise<T>): Promise<T> {
    const [outcome] = await Promise.allSettled([call])
    if (outcome.status === 'rejected') throw new Dropped(ErrorCode.NOT_COORDINATOR, outcome.reason)
    if (this.#isDropped) throw new Dropped(ErrorCode.NOT_COORDINATOR)
    return outcome.value
  }

  drop(reason: unknown = new Dropped(ErrorCode.NOT_COORDINATOR)): void {
    if (this.#isDropped) return
    this.#isDropped = true
    this.#timer?.cancel()
    this.#tenure.groups.delete(this.#id)
    this.#tenure.bytes -= this.#bytes
    for (const fail of this.#open) fail(reason)
  }

  async #drain(): Promise<void> {
    this.#isRunning = true
    try {
      if (!this.#isLoaded) await this.#load()
      while (this.#steps.length > 0) {
        this.#stepsLeft = this.#steps.length
        for (const step of this.#steps.splice(0)) {
          if (this.#isDropped) return
          this.#stepsLeft--
          await step()
        }
        if (this.#isDropped) return
        await this.#store()
        for (const answer of this.#answers.splice(0)) answer()
      }
      if (!this.#isDropped) this.#sleepUntilDeadline()
    } catch (error) {
      if (!this.#isDropped && this.#mayHaveClaim) {
        this.#tenure.sinceMs = this.#tenure.clock.nowMs()
        this.#tenure.failed.add(this.#id)
        this.#tenure.onFailure()
      }
      // No pending request can receive the error, so report it to `onError`.
      if (!this.#isDropped && this.#open.size === 0) {
        const cause = error instanceof Dropped ? error.cause : error
        const message = `group ${shown(this.#id)} could not be updated, and will be reloaded: ${cause}`
        if (cause !== undefined) this.#tenure.onError(new Error(message, { cause }))
      }
      this.drop(error)
    } finally {
      this.#isRunning = false
    }
  }

  async #load(): Promise<void> {
    this.#isLoaded = true
    this.#mayHaveClaim = this.#isClaimOutdated = this.#tenure.failed.delete(this.#id)
    const record = this.#tenure.recorded.has(this.#id) ? await this.call(this.term.load(this.#id)) : null
    if (record === null) return
    const group = decodeGroup(record, this.#tenure.sinceMs)
    this.#group = group
    group.expire(this.#tenure.clock.nowMs())
    if (group.memberCount === 0) return
    // Members stored before a restart must rejoin, because a rollback may have removed the records at their positions.
    if (!(await this.call(this.term.isFromEarlierRun(this.#id)))) {
      const refusal = await this.#claim([], 0)
      if (refusal === 'busy') throw new Dropped(CLAIM_ERRORS.busy)
      if (refusal === null) return
      // The claim has lapsed and native consumers have taken over, so the stored members own nothing any more.
    }
    this.#group = new ClassicGroup(group.generation + 1)
    this.#storedRevision = -1
  }

  async #claim(further: readonly string[], sessionMs: number): Promise<GroupRefusal | null> {
    this.#mayHaveClaim = true
    const members = this.#group?.claims() ?? []
    if (further.length > 0) members.push(further.map((topic) => ({ topic, partitions: [] })))
    const longestMs = Math.max(sessionMs, this.#group?.sessionMs ?? 0)
    const refusal = await this.call(this.term.claim(this.#id, members, longestMs))
    if (refusal === null) this.#claimed = new Set(members.flat().map(({ topic }) => topic))
    return refusal
  }

  async #store(): Promise<void> {
    this.#group?.settle?.()
    const revision = this.#group?.revision ?? 0
    if (revision !== this.#storedRevision) {
      const record = this.#group === undefined ? null : encodeGroup(this.#group, GROUP_RECORD_BYTES_MAX)
      if (record === undefined) throw new Dropped(ErrorCode.GROUP_MAX_SIZE_REACHED)
      // Update `recorded` before the write, because a failed write may still have taken effect.
      this.#tenure.recorded.delete(this.#id)
      this.#tenure.recorded.add(this.#id)
      await this.call(this.term.save(this.#id, record))
      if (record === null) this.#tenure.recorded.delete(this.#id)
      this.#storedRevision = revision
      this.#isClaimOutdated = true
    }
    // No new topic is claimed here, so a refusal means that the existing claim was lost.
    if (this.#isClaimOutdated && (await this.#claim([], 0)) !== null) throw new Dropped(CLAIM_ERRORS.busy)
    this.#isClaimOutdated = false
  }

  /** Sets the timer for the next deadline. A group without a deadline has no members, and is dropped from memory. */
  #sleepUntilDeadline(): void {
    const atMs = this.#group?.deadlineMs ?? Infinity
    if (this.#group === undefined || atMs === Infinity) return this.drop()
    const { bytes } = this.#group
    this.#tenure.bytes += bytes - this.#bytes
    this.#bytes = bytes
    // Heartbeats only postpone the deadline, so they need not reset the timer.
    if (this.#timer !== undefined && this.#timer.atMs <= atMs) return
    this.#timer?.cancel()
    const { clock } = this.#tenure
    const timer = clock.after(Math.min(Math.max(1, Math.ceil(atMs - clock.nowMs())), TIMER_MS_MAX), () => {
      this.#timer = undefined
      this.#steps.push(() => this.#group?.expire(clock.nowMs()))
      if (!this.#isRunning) void this.#drain()
    })
    this.#timer = { atMs, cancel: () => timer.cancel() }
  }
}
