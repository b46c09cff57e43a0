import type { TraceHeaders } from '../../runtime/tracing/trace-headers.js'

/** Marks in place of a receipt: who counts the bytes of a message, or that it is no user's message. */
export const LOCAL = -1
/** It is no longer counted: it was begun with before, and put back. */
export const UNCOUNTED = -2
/** Runs a callback in the actor's turn: `args` is a `Due`. */
export const TIMER = -3
/** What lies behind it is not handled: the actor stops. */
export const STOP = -4

/** A timer's turn. */
export interface Due {
  call: (() => unknown) | undefined
}

/** A message in a mailbox, which is a list of them; a mailbox allocates nothing beside. */
export class Envelope {
  next: Envelope | null = null
  readonly method: string
  readonly args: unknown[]
  /** Thread that gets the answer. */
  readonly from: number
  /** What the answer is to name there; 0: none is wanted. */
  readonly ask: number
  receipt: number
  readonly bytes: number
  /** The trace in which it was sent. */
  trace: TraceHeaders | undefined

  constructor(method: string, args: unknown[], from: number, ask: number, receipt: number, bytes: number) {
    this.method = method
    this.args = args
    this.from = from
    this.ask = ask
    this.receipt = receipt
    this.bytes = bytes
  }
}

/** What a message of this thread counts beside its arguments, about as much as its object takes. */
const MESSAGE_BYTES = 64
const ARGUMENT_BYTES = 8

/**
 * Bytes of a message whose arguments cannot change, so that the actor may have them as they are; -1 where one has to be
 * copied. `isValue` says so of objects.
 */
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

/** Bytes of a message whose arguments were copied. */
export function bytesOfCopied(bytes: number): number {
  return MESSAGE_BYTES + bytes
}
