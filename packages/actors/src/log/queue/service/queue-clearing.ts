import { WalrusError } from '@walrus-log/core'
import { JOB_STATES, type QueueOperation, REQUEST_JOBS_MAX } from '../protocol/messages.js'
import { DELAYED, DONE, NUMBER, TIME_MS, WAITING } from './job-table.js'
import { SCAN_BYTES, type Scanned } from './queue-records.js'
import type { QueueStore } from './queue-store.js'
import type { Call } from './queue-workers.js'
import { WAIT_TICKS } from './result-waits.js'

/** The jobs that have a row in an entry from `from` up to `next`. */
interface Changed {
  readonly from: number
  next: number
  readonly jobs: Set<number>
}

type ClearCall = Call<'clear'> | Call<'clearCounted'>

/**
 * Removes the jobs of one state, a request's worth at a time, and owns the requests that wait for the space to be freed. Call it only within a turn.
 *
 * Invariant: each call in `#waiting` has removed no job, and is answered within `WAIT_TICKS` checks.
 */
export class QueueClearing {
  readonly #store: QueueStore
  /** Kept from one request of a large clear to the next. */
  #changed: Changed | undefined
  readonly #waiting: ClearCall[] = []
  #ticks = 0

  constructor(store: QueueStore) {
    this.#store = store
  }

  get hasWaits(): boolean {
    return this.#waiting.length > 0
  }

  /** The last request of a clear waits a few checks for the space to be freed, because a command closes the log afterwards. */
  answerLater(call: ClearCall): void {
    this.#waiting.push(call)
  }

  /** Call at the end of each turn. */
  answerIfFreed(): void {
    if (this.hasWaits && !this.#store.cleaner.isFreeing) this.#answerAll()
  }

  tick(): void {
    if (!this.hasWaits) this.#ticks = 0
    else if (++this.#ticks >= WAIT_TICKS) this.#answerAll()
  }

  #answerAll(): void {
    for (const call of this.#waiting.splice(0)) call.resolve(0)
  }

  /** Returns how many jobs it has removed. */
  clear(
    { state: name, before }: QueueOperation<'clear' | 'clearCounted'>,
    isSpared?: (slot: number) => boolean,
  ): number {
    const { state } = this.#store
    const { table } = state
    const wanted = JOB_STATES.indexOf(name)
    let count = 0
    for (let slot = 0; slot < table.slotsEnd && count < REQUEST_JOBS_MAX; slot++) {
      if (table.stateOf(slot) !== wanted || table.double(slot, NUMBER) >= before) continue
      if (table.isHidden(slot) || isSpared?.(slot)) continue
      state.retire(slot)
      count++
    }
    return count
  }

  /** A job has entered its state after the count if a later entry has a row for it, or if it has come due since. */
  async clearCounted(request: QueueOperation<'clearCounted'>): Promise<number> {
    const { table, changes } = this.#store.state
    const { countedMs } = request
    const changed = await this.#changedSince(request.before)
    // A finished job has the time at which it entered its state, which serves even if its row is only a copy, or is gone.
    const hasTimes = countedMs !== null && JOB_STATES.indexOf(request.state) >= DONE
    if (changed === undefined && !hasTimes)
      throw new WalrusError(
        'OFFSET_OUT_OF_RANGE',
        'the queue has changed too much since its jobs were counted; try again',
      )
    const count = this.clear(request, (slot) => {
      const [job, timeMs] = [table.double(slot, NUMBER), table.double(slot, TIME_MS)]
      if (hasTimes && timeMs < countedMs) return false
      const hasComeDue = table.stateOf(slot) === WAITING && table.storedStateOf(slot) === DELAYED
      if (hasComeDue && countedMs !== null && timeMs > countedMs) return true
      return changed === undefined || changed.jobs.has(job) || changes.jobs.has(job)
    })
    this.#changed = count === 0 ? undefined : changed
    return count
  }

  /** Resolves to undefined if some of those entries cannot be read. */
  async #changedSince(from: number): Promise<Changed | undefined> {
    const { records, seen, cleaner, state } = this.#store
    const changed = this.#changed?.from === from ? this.#changed : { from, next: from, jobs: new Set<number>() }
    let isWhole = changed.next >= cleaner.cleanedTo && changed.next <= seen
    const visit = (record: Scanned): void => {
      if (!record.isEntry) return
      for (const [job] of record.entry(false).rows) if (state.table.slotOf(job) >= 0) changed.jobs.add(job)
    }
    const onDamage = (): void => {
      isWhole = false
    }
    this.#changed = undefined
    while (isWhole && changed.next < seen)
      changed.next = await records.scan(changed.next, seen, SCAN_BYTES, { visit, onDamage })
    return isWhole ? changed : undefined
  }
}
