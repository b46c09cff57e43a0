// Tracks the clients' appends that are in flight at this node's replicas, until they are answered or time out.

import { topicFullError } from '@walrus-log/actors/internal/log/common/buffer.js'
import { OpenRequests, WalrusError } from '@walrus-log/core'
import type { BatchOutcome, SubmissionRefusal, SubmissionReply } from '../../replication/submission.js'

/** An append that has waited this long is refused, and the client retries. */
const WAIT_MS = 10_000
const EXPIRY_CHECK_MS = 1000

interface Call {
  partition: string
  untilMs: number
}

/** Appends reach replicas by `tell`, because `ask` does not wait for room in a mailbox. Adding an append expires those older than `WAIT_MS`. */
export class ClientAppends {
  readonly #calls = new OpenRequests<BatchOutcome[], Call>()
  #checkAtMs = 0

  /** `submit` passes the batches to the partition, which answers with the same call number. */
  add(partition: string, nowMs: number, submit: (call: number) => void): Promise<BatchOutcome[]> {
    if (nowMs >= this.#checkAtMs) {
      this.#checkAtMs = nowMs + EXPIRY_CHECK_MS
      this.drop(({ untilMs }) => nowMs > untilMs)
    }
    return this.#calls.ask((call) => {
      submit(call)
      return { partition, untilMs: nowMs + WAIT_MS }
    })
  }

  settled(partition: string, call: number, outcomes: SubmissionReply): void {
    if (typeof outcomes === 'string') this.#calls.reject(call, refusal(partition, outcomes))
    else this.#calls.resolve(call, outcomes)
  }

  /** Extends the deadline of the partition's calls, because its replication is slow but making progress. */
  progressed(partition: string, nowMs: number): void {
    for (const [, call] of this.#calls.entries()) if (call.partition === partition) call.untilMs = nowMs + WAIT_MS
  }

  /** Rejects the matching calls, so that their clients retry. */
  drop(matches: (call: Call) => boolean): void {
    for (const [number, call] of this.#calls.entries())
      if (matches(call)) this.settled(call.partition, number, 'not-holder')
  }
}

export function refusal(partition: string, refused: SubmissionRefusal): WalrusError {
  if (refused === 'fenced')
    return new WalrusError(
      'PRODUCER_FENCED',
      'a newer producer has opened this producerId, or thousands of newer ones have replaced it; close this one',
    )
  if (refused === 'malformed')
    return new WalrusError(
      'INVALID_ARGUMENT',
      'the data is not a sequence of complete producer batches; see docs/internals/protocol.md',
    )
  if (refused === 'full') {
    const message = `the disks of ${partition} are full, so the queue refuses jobs; free some space, then try again`
    return Object.assign(new WalrusError('DISK_FULL', message), { isRefusal: true })
  }
  if (refused === 'buffer-full') return topicFullError(partition)
  if (refused === 'sequence' || refused === 'unknown-producer')
    return new WalrusError('OUT_OF_SEQUENCE', `earlier records have not reached ${partition}; send them first`)
  return new WalrusError('ASK_TIMEOUT', `this node is not the leader of ${partition} now; retry`)
}
