// What senders and shards say to each other.
//
// On one host a batch of messages is an ask of the kernel to the partition's shard, which answers it with `Outcomes`, once or in parts.
// The refusal `ACTOR_STOPPED` says that a message was not begun, so the sender gives it to the next shard.
//
// Where processes share the log, a message is a record in the partition's inbox, and its answer a record among the answers:
//
//   1. A shard takes the partition, notes where the inbox ends, and writes an answer without a message. Each answer has its epoch.
//   2. A sender notes where the answers end, follows them, and appends messages with the newest epoch that it has seen.
//   3. The shard handles the messages of its own epoch. To others it replies as in step 1.
//   4. A sender that sees a newer epoch has read all answers of the shards before. It sends its other messages again, in their order.
//   5. Events name their message by its number, so the new shard knows which of those were done.
//   6. If an append fails, the sender appends all its open messages again. Each names its sender and its predecessor, so the shard takes
//      them once and in order (`inbox-order.ts`).
//   7. A shard that drains takes only the messages of entities. The others go to the next shard by step 4.
//   8. A subscription's record for a shard in the same thread skips the inbox, and as a rule the answers too (`local-inbox.ts`).

import { parseTrace, type TraceHeaders } from '../../runtime/tracing/trace-headers.js'
import type { Envelope } from '../../system/kernel/envelope.js'
import type { SourcePosition } from '../storage/source-offsets.js'

/** What makes a message one that is done once: its id, or the source and position of a subscription's record. */
export type Mark =
  | string
  | [source: string, offset: number, epoch?: number, timeMs?: number, latestMs?: number]
  | undefined

/** For some messages of a batch: the place in the batch and the answer, or `~place` and the error. */
export type Outcomes = unknown[]

export const BATCH_METHOD = 'take'

/** What few messages carry. In the inbox these are headers, which a shard of an earlier release ignores. */
export type Origin = Partial<TraceHeaders> & {
  /** The token of the command that waits for its answer (`deadlocks.ts`). */
  readonly waiter?: string
}

/** A message as its sender has it. */
export interface Sendable {
  readonly key: string
  readonly method: string
  readonly args: readonly unknown[]
  readonly mark: Mark
  readonly bytes: number
  readonly origin: Origin | undefined
}

/** Of a record in the inbox, whose key is the entity's. */
export type InboxHeaders = Origin & {
  epoch: number
  call: number
  sender?: number
  /** The `call` that has to be taken before this one. */
  after?: number
  /** An entity has sent it. */
  isNested?: true
}
export type InboxValue = [method: string, args: unknown[], mark: Mark]

/** A message as its shard has it. */
export class Message {
  readonly key: string
  readonly method: string
  readonly args: unknown[]
  /** What it counts for in the entity's mailbox. */
  readonly bytes: number
  readonly id: string | undefined
  readonly source: string | undefined
  readonly position: SourcePosition | undefined
  /** Its shard was draining when it came. */
  isLate = false
  trace: TraceHeaders | undefined
  waiter: string | undefined
  /** Set if it has skipped the inbox. */
  local: { onStored(): void } | undefined
  /** Whom to answer: the sender of a batch, in which it has that place, or the sender of that number in the inbox. */
  readonly envelope: Envelope | undefined
  readonly place: number
  readonly call: number | undefined

  constructor(
    key: string,
    method: string,
    args: unknown[],
    mark: Mark,
    bytes: number,
    envelope: Envelope | undefined,
    number: number,
  ) {
    this.key = key
    this.method = method
    this.args = args
    this.bytes = bytes
    this.id = typeof mark === 'string' ? mark : undefined
    this.source = typeof mark === 'object' ? mark[0] : undefined
    this.position = typeof mark === 'object' ? positionOf(mark) : undefined
    this.envelope = envelope
    this.place = envelope === undefined ? 0 : number
    this.call = envelope === undefined ? number : undefined
  }

  from({ traceparent, tracestate, waiter }: Origin): this {
    if (traceparent !== undefined) this.trace = parseTrace(traceparent, tracestate)
    if (typeof waiter === 'string') this.waiter = waiter
    return this
  }
}

function positionOf([, offset, epoch, timeMs, latestMs]: Extract<Mark, unknown[]>): SourcePosition {
  return epoch === undefined ? { offset } : { offset, epoch, timeMs, latestMs }
}

/**
 * A batch is the arguments of one ask. For each message: key, method unless it is the one before, mark, bytes, how many arguments, and those.
 * If it has an origin, the count is `~count`, and the origin follows the arguments.
 */
export function addToBatch(
  batch: unknown[],
  { key, method, mark, bytes, args, origin }: Sendable,
  methodBefore: string | undefined,
): void {
  batch.push(
    key,
    method === methodBefore ? null : method,
    mark ?? null,
    bytes,
    origin === undefined ? args.length : ~args.length,
  )
  for (let index = 0; index < args.length; index++) batch.push(args[index])
  if (origin !== undefined) batch.push(origin)
}

const HEAD = 5

/** Undefined: it is not a batch, because other code has found the shard by its name. */
export function messagesOf(envelope: Envelope): Message[] | undefined {
  const batch = envelope.args
  if (envelope.method !== BATCH_METHOD) return undefined
  const messages: Message[] = []
  let method: unknown
  for (let at = 0; at < batch.length; ) {
    const key = batch[at]
    const signed = batch[at + 4]
    method = batch[at + 1] ?? method
    if (typeof key !== 'string' || typeof method !== 'string' || !Number.isInteger(signed)) return undefined
    const hasOrigin = (signed as number) < 0
    const count = hasOrigin ? -1 - (signed as number) : (signed as number)
    const args = count === 0 ? [] : count === 1 ? [batch[at + HEAD]] : batch.slice(at + HEAD, at + HEAD + count)
    const mark = (batch[at + 2] ?? undefined) as Mark
    const message = new Message(key, method, args, mark, batch[at + 3] as number, envelope, messages.length)
    at += HEAD + count
    if (hasOrigin) {
      const origin = batch[at++]
      if (typeof origin !== 'object' || origin === null) return undefined
      message.from(origin)
    }
    messages.push(message)
  }
  return messages
}
