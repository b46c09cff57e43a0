import { HOOK_MS_MAX, type Notice, type OwnNotice } from '../protocol/messages.js'
import { FAILED, NOTICE_BITS, TIME_MS } from './job-table.js'
import { HOOKED, hookOf, type QueueState } from './queue-state.js'

const NEVER = Number.POSITIVE_INFINITY
/** For how long jobs still get notices after the last worker with the hook has gone, so that a restart loses none. */
export const HOOK_GRACE_MS = 60_000
/** For how long retries still wait for that worker, which after a failover has yet to call. */
const RETURN_MS = 5000
/** A notice that is not confirmed by then never arrived, or its worker is blocked. */
export const CONFIRM_MS = 2 * HOOK_MS_MAX
/** The limit on a worker's notices, so that an outage does not flood what its hook calls. The others wait in the log. */
const heldMax = (parallel: number): number => 100 + 2 * parallel
/** A hook can crash its worker. So after this many deliveries a notice is delivered alone, and after the last it is dropped. */
const SHARED_DELIVERIES = 3
export const DELIVERIES_MAX = 10

/** What notices need of a worker. */
interface Listener {
  readonly id: number
  readonly slots: number
}

interface Hold {
  readonly worker: number
  readonly finishedMs: number
  /** Of the take in which the worker has run the job, or -1 if it has not. */
  readonly sequence: number
  untilMs: number
}

/**
 * Decides which worker calls its hook for a finished job. Pure. Call it only within a turn. The log has the notices, but not who holds them, so a
 * successor delivers them again.
 *
 * Invariant: a job with a notice is in `state.notices`, or in `#holds`.
 */
export class JobNotices {
  readonly #store: { readonly state: QueueState }
  /** By job, with the oldest first. */
  readonly #holds = new Map<number, Hold>()
  /** By worker: how many it holds, and how many of those came with a take. */
  readonly #held = new Map<number, { all: number; taken: number }>()
  /** In the order of `HOOKED`: until when jobs get notices. */
  readonly #wantedMs: number[]
  #mayDeliver = true

  constructor(store: { readonly state: QueueState }, nowMs: number) {
    this.#store = store
    this.#wantedMs = HOOKED.map((state) => (store.state.hooks & hookOf(state) ? nowMs + HOOK_GRACE_MS : 0))
  }

  /** Call before the outcomes of a worker with these hooks are applied. */
  want(hooks: number): void {
    const { state } = this.#store
    for (const [index, hooked] of HOOKED.entries()) if (hooks & hookOf(hooked)) this.#wantedMs[index] = NEVER
    state.setHooks(state.hooks | hooks)
  }

  /** Call in each turn, with the hooks that the workers have. */
  advance(hooks: number, mayDeliver: boolean, nowMs: number): void {
    const { state } = this.#store
    this.#mayDeliver = mayDeliver
    let wanted = state.hooks
    for (let index = 0; index < HOOKED.length && wanted !== 0; index++) {
      const hook = hookOf(HOOKED[index])
      if (hooks & hook) continue
      this.#wantedMs[index] = Math.min(this.#wantedMs[index], nowMs + HOOK_GRACE_MS)
      if (nowMs >= this.#wantedMs[index]) wanted &= ~hook
    }
    state.setHooks(wanted)
    for (const [job, hold] of this.#holds) {
      if (hold.untilMs <= nowMs) this.#giveBack(job)
      else if (hold.untilMs <= nowMs + CONFIRM_MS) break
      // The clock has been set back.
      else hold.untilMs = nowMs + CONFIRM_MS
    }
  }

  /** From then on, no retry waits. */
  get awaitedUntilMs(): number {
    return this.#wantedMs[HOOKED.indexOf(FAILED)] - HOOK_GRACE_MS + RETURN_MS
  }

  /** Whether the job has failed, and a worker is yet to be given its notice. A retry would drop that. */
  isAwaited(job: number, nowMs: number): boolean {
    const { table, notices } = this.#store.state
    if (nowMs >= this.awaitedUntilMs || !this.#mayDeliver || !notices[FAILED].has(job)) return false
    return this.#holds.get(job)?.finishedMs !== table.double(table.slotOf(job), TIME_MS)
  }

  /** Call when a worker's report is refused, or its hooks wait for room. Its confirmations are then not overdue. */
  renew(worker: number, nowMs: number): void {
    if (!this.#held.has(worker)) return
    for (const [job, hold] of [...this.#holds]) {
      if (hold.worker !== worker) continue
      hold.untilMs = nowMs + CONFIRM_MS
      this.#holds.delete(job)
      this.#holds.set(job, hold)
    }
  }

  /** When `advance` has work. */
  get dueMs(): number {
    let dueMs = this.#holds.size === 0 ? NEVER : this.#holds.values().next().value!.untilMs
    for (let index = 0; index < HOOKED.length; index++)
      if (this.#store.state.hooks & hookOf(HOOKED[index])) dueMs = Math.min(dueMs, this.#wantedMs[index])
    return dueMs
  }

  /** Call when a worker's outcome has been applied. It has the input and the result, so it need not be sent them. */
  onOutcome(job: number, { id: worker, slots }: Listener, sequence: number, hooks: number, nowMs: number): void {
    const { table } = this.#store.state
    const slot = table.slotOf(job)
    if (slot < 0 || table.noticeOf(slot) === 0 || (hooks & hookOf(table.stateOf(slot))) === 0) return
    // The job has failed before, and was retried.
    this.#release(job)
    if ((this.#held.get(worker)?.all ?? 0) < heldMax(slots)) this.#hold(job, slot, worker, sequence, nowMs)
  }

  /** The notice that `onOutcome` has left with the worker, so that a repeated report gets the same answer. */
  ownNotice(job: number, worker: number, sequence: number): OwnNotice | undefined {
    const hold = this.#holds.get(job)
    if (hold?.worker !== worker || hold.sequence !== sequence) return undefined
    const { table } = this.#store.state
    const slot = table.slotOf(job)
    const durationMs = slot < 0 ? undefined : table.durationMsOf(slot)
    return durationMs === undefined ? [job, hold.finishedMs] : [job, hold.finishedMs, durationMs]
  }

  /** Gives notices to a worker's take, and returns the numbers of their jobs. */
  deliver({ id: worker, slots }: Listener, hooks: number, bytesMax: number, nowMs: number): number[] {
    const { state } = this.#store
    const { table } = state
    const jobs: number[] = []
    let bytes = 0
    for (const hooked of HOOKED) {
      if ((hooks & hookOf(hooked)) === 0) continue
      for (const job of state.notices[hooked]) {
        const [slot, held] = [table.slotOf(job), this.#held.get(worker)]
        // The job has been hidden since, or the state rebuilt.
        if (this.#holds.get(job)?.finishedMs === table.double(slot, TIME_MS)) {
          state.notices[hooked].delete(job)
          continue
        }
        const deliveries = (table.noticeOf(slot) & NOTICE_BITS) - 1
        if (deliveries >= DELIVERIES_MAX) {
          state.hasDroppedNotice ||= hooked === FAILED
          state.endNotice(slot)
          continue
        }
        const isAlone = deliveries >= SHARED_DELIVERIES
        if (bytes >= bytesMax || (held?.all ?? 0) >= heldMax(slots) || (isAlone && held?.taken)) return jobs
        this.#release(job)
        this.#hold(job, slot, worker, -1, nowMs)
        state.countDelivery(slot)
        jobs.push(job)
        if (isAlone) return jobs
        bytes += table.bytesOf(slot)
      }
    }
    return jobs
  }

  /** The hook has ended. Any worker may confirm, even if another holds the notice by now. */
  confirm([job, finishedMs]: Notice): void {
    const { state } = this.#store
    const slot = state.table.slotOf(job)
    if (this.#holds.get(job)?.finishedMs === finishedMs) this.#release(job)
    if (slot >= 0 && state.table.noticeOf(slot) !== 0 && state.table.double(slot, TIME_MS) === finishedMs)
      state.endNotice(slot)
  }

  /** The worker has left or died. */
  leave(worker: number): void {
    if (this.#held.has(worker)) for (const [job, hold] of this.#holds) if (hold.worker === worker) this.#giveBack(job)
  }

  #hold(job: number, slot: number, worker: number, sequence: number, nowMs: number): void {
    const { table, notices } = this.#store.state
    const held = this.#held.get(worker) ?? { all: 0, taken: 0 }
    held.all++
    held.taken += Number(sequence < 0)
    this.#held.set(worker, held)
    this.#holds.set(job, { worker, finishedMs: table.double(slot, TIME_MS), sequence, untilMs: nowMs + CONFIRM_MS })
    notices[table.stateOf(slot)].delete(job)
  }

  #release(job: number): void {
    const hold = this.#holds.get(job)
    if (hold === undefined) return
    const held = this.#held.get(hold.worker)!
    this.#holds.delete(job)
    held.taken -= Number(hold.sequence < 0)
    if (--held.all === 0) this.#held.delete(hold.worker)
  }

  #giveBack(job: number): void {
    const { table, notices } = this.#store.state
    const slot = table.slotOf(job)
    this.#release(job)
    if (slot >= 0 && table.noticeOf(slot) !== 0) notices[table.stateOf(slot)].add(job)
  }
}
