import { WalrusError } from '@walrus-log/core'
import type { Outcome, Refusal, Settled } from '../partition/submission.js'

/** After that the program asks again. */
const WAIT_MS = 10_000

interface Call {
  partition: string
  untilMs: number
  resolve: (outcomes: Outcome[]) => void
  reject: (error: Error) => void
}

/**
 * Programs' calls whose batches partitions of this node have in hand, by their numbers.
 *
 * Invariant: they are in the order in which they came, and whoever adds one gives up those that are older than `WAIT_MS`.
 */
export class ProgramAppends {
  readonly #calls = new Map<number, Call>()
  #count = 0

  /** `submit` hands the batches to the partition, which answers by that number. */
  add(partition: string, nowMs: number, submit: (call: number) => void): Promise<Outcome[]> {
    for (const [number, { untilMs }] of this.#calls) {
      if (nowMs <= untilMs) break
      this.settled(number, 'not-holder')
    }
    return new Promise((resolve, reject) => {
      this.#calls.set(++this.#count, { partition, untilMs: nowMs + WAIT_MS, resolve, reject })
      submit(this.#count)
    })
  }

  settled(number: number, outcomes: Settled): void {
    const call = this.#calls.get(number)
    this.#calls.delete(number)
    if (typeof outcomes === 'string') call?.reject(refusal(call.partition, outcomes))
    else call?.resolve(outcomes)
  }

  /** Gives up all calls of these partitions. */
  drop(isMeant: (partition: string) => boolean): void {
    for (const [number, { partition }] of this.#calls) if (isMeant(partition)) this.settled(number, 'not-holder')
  }
}

export function refusal(partition: string, refused: Refusal): WalrusError {
  if (refused === 'fenced')
    return new WalrusError('PRODUCER_FENCED', "the producer's name was opened anew; leave the work to the newer one")
  if (refused === 'malformed')
    return new WalrusError('INVALID_ARGUMENT', 'these are no whole batches of producers; see docs/protocol.md')
  if (refused === 'sequence')
    return new WalrusError('OUT_OF_SEQUENCE', `records before these have not come to ${partition}; send them first`)
  return new WalrusError('ASK_TIMEOUT', `this node does not hold ${partition} now; ask again`)
}
