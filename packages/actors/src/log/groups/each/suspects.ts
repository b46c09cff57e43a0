// What one `EachRun` does about the records that its crash guard suspects: it keeps the thread's other consumers from running beside them,
// names them in a warning, and tells the thread's supervisor while a crash would be counted.

import type { Delivery, RetryScheduler } from '@walrus-log/core'
import { noteCounting } from '../../../runtime/threads/crash-notes.js'
import { emitWarning } from '../../../runtime/threads/thread-warnings.js'
import type { LogRecord } from '../../read/batch.js'
import { type Contender, Exclusion } from './each-exclusion.js'
import { type EachParts, nameOfRecord } from './run.js'

export class Suspects implements Contender {
  readonly #parts: EachParts
  readonly #deliveries: RetryScheduler<LogRecord>
  readonly #exclusion: Exclusion
  readonly #onChange: () => void
  /** The suspect record that is keeping the thread's other consumers from starting calls. */
  #suspect: Delivery<LogRecord> | undefined
  /** The last record that a warning has named for running alone. */
  #announced: Delivery<LogRecord> | undefined
  /** Whether the thread's supervisor was told that a crash would be counted. */
  #isCounting = false
  #isPaused = false
  #hasLeft = false

  /** `onChange` is called when calls may have become able to start. */
  constructor(parts: EachParts, deliveries: RetryScheduler<LogRecord>, onChange: () => void) {
    this.#parts = parts
    this.#deliveries = deliveries
    this.#exclusion = Exclusion.of(parts.client)
    this.#onChange = onChange
  }

  get running(): number {
    return this.#deliveries.running
  }

  join(): void {
    this.#exclusion.join(this)
  }

  leave(): void {
    this.#hasLeft = true
    this.#noteCounting(false)
    this.#exclusion.leave(this)
  }

  /** The application's pause, which adds to that for another consumer's suspect. */
  setPaused(isPaused: boolean): void {
    this.#isPaused = isPaused
    this.onExclusion()
    // Pausing cancels the admission of a suspect record that has not started, so request it again.
    this.#excludeOthers()
  }

  onExclusion(): void {
    this.#deliveries.isPaused = this.#isPaused || this.#exclusion.excludes(this)
    this.#onChange()
  }

  beforeCall(): void {
    if (!this.#isCounting && this.#deliveries.isCountingCrashes) this.#noteCounting(true)
  }

  afterTurn(): void {
    if (this.#isCounting && !this.#deliveries.isCountingCrashes) this.#noteCounting(false)
    this.#announceAlone()
    this.#excludeOthers()
  }

  #noteCounting(isCounting: boolean): void {
    this.#isCounting = isCounting
    noteCounting(this, isCounting)
  }

  /** Names the first record that runs alone, and after that only prime suspects. Most of the others are healthy. */
  #announceAlone(): void {
    const { alone, suspect } = this.#deliveries
    if (alone === undefined || alone === this.#announced || alone.isInterrupted) return
    if (this.#announced !== undefined && alone !== suspect) return
    this.#announced = alone
    const words = `${nameOfRecord(this.#parts, alone.of.partition, alone.offset)} runs alone, because its consumers have crashed repeatedly, and it may have been running the last time; the consumer's other records wait for up to 30 s, and failNow ends it if it hangs`
    emitWarning({ words, code: 'WALRUS_SUSPECT' })
  }

  #excludeOthers(): void {
    const { suspect } = this.#deliveries
    this.#exclusion.maybeAdmit()
    if (suspect === this.#suspect || this.#hasLeft) return
    this.#suspect = suspect
    this.#exclusion.release(this)
    if (suspect !== undefined) this.#exclusion.acquire(this, () => this.#deliveries.admitSuspect(suspect))
  }
}
