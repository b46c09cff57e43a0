// Decides which attempts of a stage fail because they have ended a thread. Pure.
//
// A timeout is the record's fault at once. A crash may have another cause, such as a leak, so it takes two in the same record's calls.
// The verdicts only bridge the time until the failure is in the group's cursor. The crash guard remains for crashes that show no record.

import { WalrusError } from '@walrus-log/core'

/** Beyond this, the oldest suspects are forgotten, which costs each of them a crash or two more. */
const SUSPECTS_MAX = 1000

/** The call that was running when a thread ended. */
export interface RunningCall {
  partition: number
  offset: number
  attempt: number
}

/** The record's attempts up to this one fail with the error, without a call. Earlier failures may not have been committed. */
export type Verdict = RunningCall & { error: Error }

const keyOf = ({ partition, offset }: Omit<RunningCall, 'attempt'>): string => `${partition}/${offset}`

export class StageBlame {
  /** A suspect without an error has been in one crash. */
  readonly #suspects = new Map<string, RunningCall & { error?: Error }>()

  get isEmpty(): boolean {
    return this.#suspects.size === 0
  }

  get verdicts(): Verdict[] {
    return [...this.#suspects.values()].filter((suspect): suspect is Verdict => suspect.error !== undefined)
  }

  timedOut(call: RunningCall, error: Error): void {
    this.#note({ ...call, error })
  }

  crashed(call: RunningCall, cause: Error): void {
    const message = `two threads have ended while they were running this record: ${cause.message}`
    const isKnown = this.#suspects.has(keyOf(call))
    this.#note(isKnown ? { ...call, error: new WalrusError('HANDLER_CRASHED', message, { cause }) } : call)
  }

  #note(suspect: RunningCall & { error?: Error }): void {
    const known = this.#suspects.get(keyOf(suspect))
    // A thread that had not yet heard of the verdict may have repeated an earlier attempt.
    const attempt = Math.max(suspect.attempt, known?.error === undefined ? 0 : known.attempt)
    this.#suspects.set(keyOf(suspect), { ...suspect, attempt })
    if (this.#suspects.size > SUSPECTS_MAX) this.#suspects.delete(this.#suspects.keys().next().value!)
  }

  /** Forgets the records before the group's cursors, so that they run again after a reset. Returns whether there were any. */
  forgetHandled(cursors: readonly { partition: number; offset: number }[]): boolean {
    const { size } = this.#suspects
    const offsets = new Map(cursors.map(({ partition, offset }) => [partition, offset]))
    for (const [key, { partition, offset }] of this.#suspects)
      if (offset < (offsets.get(partition) ?? 0)) this.#suspects.delete(key)
    return this.#suspects.size < size
  }
}

/** One thread's copy of the verdicts. */
export class Verdicts {
  readonly #byOffset = new Map<number, Verdict[]>()

  constructor(verdicts: readonly Verdict[]) {
    for (const verdict of verdicts)
      this.#byOffset.set(verdict.offset, [...(this.#byOffset.get(verdict.offset) ?? []), verdict])
  }

  errorOf(partition: number, offset: number, attempt: number): Error | undefined {
    const verdicts = this.#byOffset.size === 0 ? undefined : this.#byOffset.get(offset)
    if (verdicts === undefined) return undefined
    for (const verdict of verdicts)
      if (verdict.partition === partition && attempt <= verdict.attempt) return verdict.error
    return undefined
  }
}
