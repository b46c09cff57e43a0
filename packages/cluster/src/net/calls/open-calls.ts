import { type AnswerMessage, Calls, WalrusError } from '@walrus-log/core'
import type { Machine } from '../../machine.js'
import type { Link } from '../link.js'
import { REPORT_MS } from '../wire/inflow.js'
import type { ProgressReceipt } from '../wire/messages.js'
import { type NodeCalls, waitMsOf } from './node-calls.js'
import { packArguments } from './packed-batches.js'
import { RunningLimit } from './running-limit.js'

/** A call younger than this is not considered slow, however busy the connection is. */
const SLOW_MS = 2 * REPORT_MS

export interface CallOptions {
  /** How long the call may go without progress. */
  timeoutMs: number
  /** Whether the call or its answer may be large. If such a call times out, the connection is presumed dead. */
  isLoad?: boolean
  /** Called a few times a second while a slow call makes progress. If a partition is passed, only that partition has progressed. */
  onProgress?: ((partition?: string) => void) | undefined
  /** Receives the results of an `appendMany` that arrive before its answer. */
  onParts?: ((answers: AnswerMessage[]) => void) | undefined
}

interface OpenCall {
  id: number
  readonly askedMs: number
  /** The position in the link's output at which the call's frame ends. */
  endBytes: number
  /** When the other side last reported that it was still receiving or replicating this call. */
  busyMs: number
  readonly limit: RunningLimit
  readonly onProgress: CallOptions['onProgress']
  readonly onParts: CallOptions['onParts']
}

/**
 * The unanswered calls of one connection, with their time limits. A call makes progress while its frame is being received, while its
 * batches are being replicated, and while its answer may be among the arriving bytes. Other traffic does not keep a call alive.
 */
export class OpenCalls {
  readonly #machine: Pick<Machine, 'nowMs' | 'after'>
  readonly #link: Link
  readonly #open = new Map<number, OpenCall>()
  readonly #calls = new Calls<NodeCalls, OpenCall>((open, call) => {
    if (!this.#link.send({ to: 'answerer', call })) throw noAnswerError('the connection is too busy')
    open.id = call[1]
    this.#open.set(open.id, open)
    open.endBytes = this.#link.sentBytes
  })
  /** The start time of the newest call that has been answered. */
  #answeredAskedMs = Number.NEGATIVE_INFINITY

  constructor(machine: Pick<Machine, 'nowMs' | 'after'>, link: Link) {
    this.#machine = machine
    this.#link = link
  }

  /** Rejects with the other side's error, with `ASK_TIMEOUT`, or at once with `RECORD_TOO_LARGE` if a node could not receive the call. */
  async ask(
    name: keyof NodeCalls,
    args: never,
    { timeoutMs, isLoad, onProgress, onParts }: CallOptions,
  ): Promise<unknown> {
    const askedMs = this.#machine.nowMs()
    const onExpired = (): void => {
      this.#calls.rejectAll(noAnswerError(`no answer within ${timeoutMs} ms`), (other) => other === open)
      if (isLoad) this.#link.resetUnlessMoving()
    }
    const limit = new RunningLimit(this.#machine, timeoutMs, onExpired, waitMsOf(name, args))
    const open: OpenCall = { id: 0, askedMs, endBytes: 0, busyMs: askedMs, limit, onProgress, onParts }
    try {
      const answer = await this.#calls.ask(
        open,
        name,
        ...(packArguments(name, args) as Parameters<NodeCalls[typeof name]>),
      )
      this.#answeredAskedMs = Math.max(this.#answeredAskedMs, askedMs)
      return answer
    } finally {
      this.#open.delete(open.id)
      limit.cancel()
    }
  }

  get count(): number {
    return this.#open.size
  }

  answered(answer: AnswerMessage): void {
    this.#calls.receive(answer)
  }

  answeredInPart(id: number, answers: AnswerMessage[]): void {
    this.#open.get(id)?.onParts?.(answers)
  }

  /** Handles a progress report from the other side. */
  receipt({ bytes, calls, partition }: ProgressReceipt): void {
    const nowMs = this.#machine.nowMs()
    const replicating = new Set(Array.isArray(calls) ? calls : [])
    for (const open of this.#open.values()) {
      if (!(bytes !== undefined && bytes < open.endBytes) && !replicating.has(open.id)) continue
      open.busyMs = nowMs
      progress(open, nowMs, partition)
    }
  }

  /** Counts slowly arriving frames as progress for the open calls. Skips a call if a much later one has already been answered. */
  receiving(): void {
    const nowMs = this.#machine.nowMs()
    for (const open of this.#open.values()) if (this.#answeredAskedMs <= open.busyMs + REPORT_MS) progress(open, nowMs)
  }

  lost(): void {
    this.#calls.rejectAll(noAnswerError('the connection was lost'))
  }
}

function progress({ askedMs, limit, onProgress }: OpenCall, nowMs: number, partition?: string): void {
  if (nowMs - askedMs < SLOW_MS) return
  limit.progressed()
  onProgress?.(partition)
}

export function noAnswerError(reason: string): WalrusError {
  return new WalrusError('ASK_TIMEOUT', `another node has not answered: ${reason}; retry`)
}
