// What senders and keepers say to each other.
//
// On one host a message is an ask of the kernel to the partition's keeper, with `NearArgs`. The
// refusal `ACTOR_STOPPED` says that nobody has begun with it, so the sender gives it to the next keeper.
//
// Where processes share the log, a message is a record in the partition's inbox, and its answer a record among the answers:
//
//   1. A keeper takes the partition, notes where the inbox ends, and writes an answer without a message. Each answer has its epoch.
//   2. A sender notes where the answers end, follows them, and appends messages with the newest epoch that it has seen.
//   3. The keeper handles the messages of its own epoch. To others it replies as in step 1.
//   4. A sender that sees a newer epoch has read all answers of the keepers before. It sends its other messages again, in their order.
//   5. Events name their message by its number, so the new keeper knows which of those were done.

import type { Envelope } from '../runtime/kernel/envelope.js'

/** What makes a message one that is done once: its id, or the source and offset of a subscription's record. */
export type Mark = string | [source: string, offset: number] | undefined

export type NearArgs = [key: string, mark: Mark, args: unknown[]]

/** Of a record in the inbox, whose key is the entity's. */
export type InboxHeaders = { epoch: number; call: number }
export type InboxValue = [method: string, args: unknown[], mark: Mark]

/** A message as its keeper has it. */
export class Message {
  readonly method: string
  readonly args: unknown[]
  /** What it counts for in the entity's mailbox. */
  readonly bytes: number
  readonly id: string | undefined
  readonly source: string | undefined
  readonly offset: number
  /** Whom to answer: an asker in this process, or the sender of that number in the inbox. */
  readonly envelope: Envelope | undefined
  readonly call: number | undefined

  constructor(method: string, args: unknown[], mark: Mark, bytes: number, from: Envelope | number) {
    this.method = method
    this.args = args
    this.bytes = bytes
    this.id = typeof mark === 'string' ? mark : undefined
    this.source = typeof mark === 'object' ? mark[0] : undefined
    this.offset = typeof mark === 'object' ? mark[1] : 0
    this.envelope = typeof from === 'number' ? undefined : from
    this.call = typeof from === 'number' ? from : undefined
  }
}
