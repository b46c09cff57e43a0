import type { TraceHeaders } from '../../runtime/tracing/trace-headers.js'

/** Negative receipts mark special envelopes. `LOCAL` is a message from this thread, counted in `Cell.localBytes`. */
export const LOCAL = -1
/** A message that an actor began and then put back. Its bytes are no longer counted. */
export const UNCOUNTED = -2
/** Runs a callback in the actor's turn. `args[0]` is a `TimerCall`. */
export const TIMER = -3
/** The end of the mailbox, at which the actor stops. */
export const STOP = -4

/** A timer's pending call. */
export interface TimerCall {
  call: (() => unknown) | undefined
}

/** Names one of the `AskFlags`, in a form that a message can carry. */
export type AskFlag = readonly [at: number, value: number]

/** The attachment of an ask that its sender can cancel. */
export interface Cancellable {
  readonly flag: AskFlag
  readonly trace: TraceHeaders | undefined
}

/** What follows a message through every router and forward. Most messages have none. */
export type Attachment = TraceHeaders | Cancellable | undefined

/** A message. A mailbox is a linked list of envelopes, and allocates nothing else. */
export class Envelope {
  next: Envelope | null = null
  readonly method: string
  readonly args: unknown[]
  /** The thread that receives the answer. */
  readonly from: number
  /** The ask's number in that thread, or 0 if no answer is expected. */
  readonly ask: number
  receipt: number
  readonly bytes: number
  attachment: Attachment
  /** A tell that keeps the process alive; see `PostOffice.end`. */
  isOpenTell = false

  constructor(method: string, args: unknown[], from: number, ask: number, receipt: number, bytes: number) {
    this.method = method
    this.args = args
    this.from = from
    this.ask = ask
    this.receipt = receipt
    this.bytes = bytes
  }
}

export function flagOf({ attachment }: Envelope): AskFlag | undefined {
  return (attachment as Cancellable | undefined)?.flag
}

/** The trace in which the message was sent. */
export function traceOf({ attachment }: Envelope): TraceHeaders | undefined {
  return attachment !== undefined && 'flag' in attachment ? attachment.trace : attachment
}

/** Between threads, an attachment travels as a further argument, so transports need not know of it. The message's name then has this prefix. */
export const ATTACHED = '\0attached '

/** Returns the message as it was before its attachment became an argument. */
export function withAttachmentTaken(received: Envelope): Envelope {
  if (received.method.charCodeAt(0) !== 0 || !received.method.startsWith(ATTACHED)) return received
  const { method, args, from, ask, receipt, bytes } = received
  const envelope = new Envelope(method.slice(ATTACHED.length), args.slice(0, -1), from, ask, receipt, bytes)
  envelope.attachment = args.at(-1) as Attachment
  return envelope
}

/** The overhead counted for each same-thread message, roughly the size of its envelope. */
const MESSAGE_BYTES = 64
const ARGUMENT_BYTES = 8

/** The size of a message whose arguments are all immutable, or -1 if they must be copied. `isValue` identifies immutable objects. */
export function bytesUnlessCopied(args: readonly unknown[], isValue: (argument: unknown) => boolean): number {
  let bytes = MESSAGE_BYTES
  for (let index = 0; index < args.length; index++) {
    const argument = args[index]
    switch (typeof argument) {
      case 'string':
        bytes += ARGUMENT_BYTES + argument.length
        break
      case 'number':
      case 'boolean':
      case 'undefined':
      case 'bigint':
        bytes += ARGUMENT_BYTES
        break
      default:
        if (argument !== null && !isValue(argument)) return -1
        bytes += ARGUMENT_BYTES
    }
  }
  return bytes
}

export function bytesOfCopied(bytes: number): number {
  return MESSAGE_BYTES + bytes
}
