import { type AnswerMessage, Calls, WalrusError } from '@walrus-log/core'
import type { Machine } from '../../machine.js'
import type { Link } from '../link.js'
import { REPORT_MS } from '../wire/inflow.js'
import type { Receipt } from '../wire/messages.js'
import type { NodeCalls } from './node-calls.js'
import { RunningLimit } from './running-limit.js'

/** A younger call does not wait for the line, however busy that is with others. */
const SLOW_MS = 2 * REPORT_MS

export interface CallOptions {
  /** How long the call may be without progress. */
  timeoutMs: number
  /** The call or its answer may be large. Without an answer, the connection is taken for dead. */
  isLoad?: boolean
  /** Called a few times a second while the call waits for a slow line that is moving. With a partition, only that one has made progress. */
  onProgress?: ((partition?: string) => void) | undefined
  /** Gets the results of an `appendMany` that come ahead of its answer. */
  onParts?: ((answers: AnswerMessage[]) => void) | undefined
}

interface OpenCall {
  id: number
  readonly askedMs: number
  /** Where its frame ends in what the link has sent. */
  endBytes: number
  /** When the other side was last known to be unable to answer it. */
  busyMs: number
  readonly limit: RunningLimit
  readonly onProgress: CallOptions['onProgress']
  readonly onParts: CallOptions['onParts']
}

/**
 * The calls of one connection that have no answer yet, with their time limits. A call makes progress while its frame is being received, while
 * its batches are being replicated, and while its answer may be among the bytes that are arriving. Other traffic keeps no call alive.
 */
export class OpenCalls {
  readonly #machine: Pick<Machine, 'nowMs' | 'after'>
  readonly #link: Link
  readonly #open = new Map<number, OpenCall>()
  readonly #calls = new Calls<NodeCalls, OpenCall>((open, call) => {
    if (!this.#link.send({ to: 'answerer', call })) throw notAnswered('the connection is too busy')
    open.id = call[1]
    this.#open.set(open.id, open)
    open.endBytes = this.#link.sentBytes
  })
  /** When the latest of the calls that were answered was made. */
  #answeredAskedMs = Number.NEGATIVE_INFINITY

  constructor(machine: Pick<Machine, 'nowMs' | 'after'>, link: Link) {
    this.#machine = machine
    this.#link = link
  }

  /** Rejects with the other side's error, or with `ASK_TIMEOUT`. */
  async ask(
    name: keyof NodeCalls,
    args: never,
    { timeoutMs, isLoad, onProgress, onParts }: CallOptions,
  ): Promise<unknown> {
    const askedMs = this.#machine.nowMs()
    const limit = new RunningLimit(this.#machine, timeoutMs, () => {
      this.#calls.rejectAll(notAnswered(`no answer within ${timeoutMs} ms`), (other) => other === open)
      if (isLoad) this.#link.resetUnlessMoving()
    })
    const open: OpenCall = { id: 0, askedMs, endBytes: 0, busyMs: askedMs, limit, onProgress, onParts }
    try {
      const answer = await this.#calls.ask(open, name, ...(args as Parameters<NodeCalls[typeof name]>))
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

  /** The other side says how far it has come. */
  receipt({ bytes, calls, partition }: Receipt): void {
    const nowMs = this.#machine.nowMs()
    const replicating = new Set(Array.isArray(calls) ? calls : [])
    for (const open of this.#open.values()) {
      if (!(bytes !== undefined && bytes < open.endBytes) && !replicating.has(open.id)) continue
      open.busyMs = nowMs
      progress(open, nowMs, partition)
    }
  }

  /** Frames are arriving slowly. Answers keep their order, so the line is not what holds up a call that a much later one has overtaken. */
  receiving(): void {
    const nowMs = this.#machine.nowMs()
    for (const open of this.#open.values()) if (this.#answeredAskedMs <= open.busyMs + REPORT_MS) progress(open, nowMs)
  }

  lost(): void {
    this.#calls.rejectAll(notAnswered('the connection was lost'))
  }
}

function progress({ askedMs, limit, onProgress }: OpenCall, nowMs: number, partition?: string): void {
  if (nowMs - askedMs < SLOW_MS) return
  limit.progressed()
  onProgress?.(partition)
}

export function notAnswered(reason: string): WalrusError {
  return new WalrusError('ASK_TIMEOUT', `another node has not answered: ${reason}; retry`)
}
