// Decides which attempts of a stage fail because they have ended a thread. Pure.
//
//   the running call                       a block        a crash
//   had not awaited                        two strikes    one strike, because a leak may be the cause
//   had awaited, and was the first         one strike     one strike
//   had awaited, after uncommitted calls   none           none
//
// Two strikes fail an attempt. After an `await`, the cause may be a promise or a timer that an earlier call has left behind. If that call is
// not committed, it runs again and would strike again. So a thread commits before it calls a suspect, which makes that call the first.
//
// The verdicts only bridge the time until the failure is in the group's cursor. The crash guard remains for crashes that show no record.

import { WalrusError } from '@walrus-log/core'
import type { RecordPlace } from '../log/handlers/call-watcher.js'

/** Beyond this, the oldest suspects are forgotten, which costs each of them a crash or two more. */
const SUSPECTS_MAX = 1000
const STRIKES_MAX = 2

/** The call that was running when a thread ended. */
export interface RunningCall extends RecordPlace {
  attempt: number
  hasAwaited: boolean
  /** Whether all earlier calls of its thread were committed when it began. */
  isFirst: boolean
}

/** The record's attempts up to this one fail with the error, without a call. Earlier failures may not have been committed. */
export interface Verdict {
  attempt: number
  error: Error
  /** The record's next attempts must then run alone, or they would show no record. */
  hasAwaited: boolean
}

export interface Suspect extends RecordPlace {
  strikes: number
  verdict: Verdict | null
}

export class StageBlame {
  readonly #suspects = new Map<string, Suspect>()

  get isEmpty(): boolean {
    return this.#suspects.size === 0
  }

  get suspects(): Suspect[] {
    return [...this.#suspects.values()]
  }

  timedOut(call: RunningCall, error: Error): Suspect {
    return this.#strike(call, call.hasAwaited ? Number(call.isFirst) : STRIKES_MAX, error)
  }

  crashed(call: RunningCall, cause: Error): Suspect {
    const message = `several threads have ended while they were running this record: ${cause.message}`
    return this.#strike(
      call,
      Number(call.isFirst || !call.hasAwaited),
      new WalrusError('HANDLER_CRASHED', message, { cause }),
    )
  }

  #strike({ partition, offset, attempt, hasAwaited }: RunningCall, strikes: number, error: Error): Suspect {
    const key = `${partition}/${offset}`
    const suspect = this.#suspects.get(key) ?? { partition, offset, strikes: 0, verdict: null }
    suspect.strikes += strikes
    // A thread that had not yet heard of the verdict may have repeated an earlier attempt.
    if (strikes > 0 && suspect.strikes >= STRIKES_MAX)
      suspect.verdict = { attempt: Math.max(attempt, suspect.verdict?.attempt ?? 0), error, hasAwaited }
    this.#suspects.set(key, suspect)
    if (this.#suspects.size > SUSPECTS_MAX) this.#suspects.delete(this.#suspects.keys().next().value!)
    return suspect
  }

  /** Forgets the records before the group's cursors, so that they run again after a reset. Returns them. */
  forgetHandled(cursors: readonly RecordPlace[]): RecordPlace[] {
    const offsets = new Map(cursors.map(({ partition, offset }) => [partition, offset]))
    const handled: RecordPlace[] = []
    for (const [key, { partition, offset }] of this.#suspects) {
      if (offset >= (offsets.get(partition) ?? 0)) continue
      this.#suspects.delete(key)
      handled.push({ partition, offset })
    }
    return handled
  }
}

/** One thread's copy of the suspects. */
export class Suspects {
  /** By partition and offset. */
  readonly #verdicts: (Map<number, Verdict | null> | undefined)[] = []

  add(suspects: readonly Suspect[]): void {
    for (const { partition, offset, verdict } of suspects)
      this.#verdicts[partition] = (this.#verdicts[partition] ?? new Map()).set(offset, verdict)
  }

  forget(records: readonly RecordPlace[]): void {
    for (const { partition, offset } of records) this.#verdicts[partition]?.delete(offset)
  }

  has({ partition, offset }: RecordPlace): boolean {
    return this.#verdicts.length > 0 && this.#verdicts[partition]?.has(offset) === true
  }

  verdictOf(record: RecordPlace, attempt: number): Verdict | undefined {
    const verdict = this.has(record) ? this.#verdicts[record.partition]!.get(record.offset) : undefined
    return verdict != null && attempt <= verdict.attempt ? verdict : undefined
  }
}
