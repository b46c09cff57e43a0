// Rule: a call fails only with an error that a fault explains, and only in a process that the fault concerns.

import { type Clock, systemErrorCode } from '@walrus-log/core'
import type { Sharer } from '../../one-host.js'

interface Excuse {
  codes: readonly string[]
  /** Undefined for all processes. */
  sharer: Sharer | undefined
  untilMs: number
}

export class Excuses {
  readonly #clock: Clock
  readonly #all: Excuse[] = []

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Excuses the calls that begin before the next `endAll`, or before the returned function is called. */
  add(codes: readonly string[], sharer?: Sharer): () => void {
    const excuse = { codes, sharer, untilMs: Number.POSITIVE_INFINITY }
    this.#all.push(excuse)
    return () => this.#end(excuse)
  }

  endAll(): void {
    for (const excuse of this.#all) this.#end(excuse)
  }

  #end(excuse: Excuse): void {
    excuse.untilMs = Math.min(excuse.untilMs, this.#clock.nowMs())
  }

  has(code: string, sharer: Sharer, startMs: number): boolean {
    return this.#all.some(
      (one) => one.codes.includes(code) && (one.sharer ?? sharer) === sharer && startMs <= one.untilMs,
    )
  }

  require(what: string, error: unknown, sharer: Sharer, startMs: number): void {
    const code = systemErrorCode(error)
    if (code === 'ACTOR_FAILED' && (error as Error).cause)
      return this.require(what, (error as Error).cause, sharer, startMs)
    if (!this.has(code, sharer, startMs))
      throw new Error(`${what}, and no fault explains it: ${(error as Error).stack}`)
  }
}
