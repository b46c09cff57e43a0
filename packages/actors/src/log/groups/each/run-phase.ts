// How far one call of `consumer.each` has come. It moves down through these phases, and may skip any but the last:
//
//   phase        begins with                      reads   starts calls   commits             is over
//   running                                       yes     yes            yes                 without `follow`, at the partitions' ends
//   unreadable   a fatal error of a read          no      yes            yes                 when no call is running or ready
//   failing      any other fatal error            no      no             no                  when no call is running
//   finishing    `finish`, or the signal's abort  no      no             unless hasFailed    when no call is running
//   stopped      `stop`, or the end of `run`      no      no             no                  at once
//
// Invariants:
//
//   running     =>  failure === undefined
//   unreadable  =>  failure.isOfRead
//   failing     =>  hasFailed

import { assert } from '@walrus-log/core'
import { isOutage } from '../../client/outages.js'
import type { EachParts } from './run.js'

const PHASES = ['running', 'unreadable', 'failing', 'finishing', 'stopped'] as const
type Phase = (typeof PHASES)[number]

interface Failure {
  error: unknown
  isOfRead?: true
}

export class RunPhase {
  /** The first fatal error, or that of a read if there is no other. */
  failure: Failure | undefined
  isStopped = false
  readonly #parts: Pick<EachParts, 'client' | 'options'>
  /** Ignores the signal: see `now`. */
  #phase: Phase = 'running'

  constructor(parts: Pick<EachParts, 'client' | 'options'>) {
    this.#parts = parts
  }

  /** Enters the phase, unless the run is past it. */
  advance(next: Phase): void {
    if (PHASES.indexOf(next) > PHASES.indexOf(this.#phase)) this.#phase = next
    this.isStopped = this.#phase === 'stopped'
    assert(this.#phase !== 'running' || this.failure === undefined, 'running => failure === undefined')
    assert(this.#phase !== 'unreadable' || this.failure?.isOfRead === true, 'unreadable => failure.isOfRead')
    assert(this.#phase !== 'failing' || this.hasFailed, 'failing => hasFailed')
  }

  fail(failure: Failure): void {
    if (!this.hasFailed) this.failure = failure
    this.advance(failure.isOfRead ? 'unreadable' : 'failing')
  }

  maybeFail(error: unknown): void {
    if (this.isFatal(error)) this.fail({ error })
  }

  get hasFailed(): boolean {
    return this.failure !== undefined && !this.failure.isOfRead
  }

  /** An abort of the signal counts as `finish`, even before its listeners have run. */
  now(): Phase {
    return this.#parts.options.signal?.aborted === true && !this.isStopped ? 'finishing' : this.#phase
  }

  /** Whether `now` starts no calls. It saves that call, because it runs for each record. */
  isEnding(): boolean {
    return (this.#phase !== 'running' && this.#phase !== 'unreadable') || this.#parts.options.signal?.aborted === true
  }

  /** Whether an error of a read, a commit or a dead letter ends the run. Errors after `stop` are ignored, and a run that follows outlasts an outage. */
  isFatal(error: unknown): boolean {
    const { client, options } = this.#parts
    return !this.isStopped && !(options.follow && !this.isEnding() && isOutage(client, error))
  }
}
