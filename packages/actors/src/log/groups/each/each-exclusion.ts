// A crash kills all consumers of a thread. While one consumer runs a record that is suspected of causing a crash, the others therefore
// start no calls.

import { clearTimeout, setTimeout } from '../../../runtime/timers.js'
import type { LogClient } from '../../client/log-client.js'

/** One call of `each`. */
export interface Contender {
  readonly running: number
  /** Called when this contender may have been excluded, admitted or released. */
  onExclusion(): void
}

/** The time limit for other consumers' calls to finish, and separately for the suspect's call. Without it, dependent calls could deadlock. */
export const EXCLUSION_MS_MAX = 30_000

const exclusions = new WeakMap<LogClient, Exclusion>()

/** Shared by the calls of `each` that one thread makes on one log. */
export class Exclusion {
  readonly #contenders = new Set<Contender>()
  #holder: Contender | undefined
  /** Undefined once the holder is admitted. */
  #admit: (() => void) | undefined
  #timer: NodeJS.Timeout | undefined

  static of(client: LogClient): Exclusion {
    return exclusions.getOrInsertComputed(client, () => new Exclusion())
  }

  join(contender: Contender): void {
    this.#contenders.add(contender)
    contender.onExclusion()
  }

  leave(contender: Contender): void {
    this.#contenders.delete(contender)
    this.release(contender)
    this.maybeAdmit()
  }

  excludes(contender: Contender): boolean {
    return this.#holder !== undefined && this.#holder !== contender
  }

  /** Excludes all contenders except `holder`, and calls `admit` when their running calls have finished. */
  acquire(holder: Contender, admit: () => void): void {
    this.#holder = holder
    this.#admit = admit
    this.#change(() => this.#admitHolder())
    this.maybeAdmit()
  }

  /** Must be called whenever calls have finished. */
  maybeAdmit(): void {
    if (this.#admit !== undefined && [...this.#contenders].every(({ running }) => running === 0)) this.#admitHolder()
  }

  release(holder: Contender): void {
    if (this.#holder !== holder) return
    this.#holder = undefined
    this.#admit = undefined
    this.#change(undefined)
  }

  #admitHolder(): void {
    this.#admit!()
    this.#admit = undefined
    this.#change(() => this.release(this.#holder!))
  }

  #change(onTimeout: (() => void) | undefined): void {
    clearTimeout(this.#timer)
    this.#timer = onTimeout && setTimeout(onTimeout, EXCLUSION_MS_MAX)
    for (const contender of this.#contenders) contender.onExclusion()
  }
}
