// The iterator of a consumer. A loop asks for the next record when it has finished the last, so its request marks that record as handled. A stream
// asks when it has room, so behind one, only `commit` does.

import { getCallSites } from 'node:util'
import type { LogRecord } from '../read/batch.js'
import { type ConsumerCalls, secondReaderError } from './consumer-calls.js'
import type { ConsumerFetch } from './consumer-fetch.js'
import type { ConsumerStream } from './consumer-stream.js'

/** Enough to see past a chain of generators. */
const FRAMES_MAX = 32

type Result<Value> = IteratorResult<LogRecord<Value>, undefined>

export class ConsumerLoop<Value> implements AsyncIterator<LogRecord<Value>, undefined> {
  readonly #calls: ConsumerCalls<Value>
  readonly #fetch: ConsumerFetch<Value>
  readonly #stream: ConsumerStream<Value>
  /** Set from the first `next` until the loop ends. */
  #endReading: (() => void) | undefined
  /** Aborts when the loop ends, so that a waiting fetch takes no record that the next reader would mark as handled. */
  #ended: AbortController | undefined
  /** Set if a stream is reading. It also aborts when that stream's pipeline ends. */
  #streamSignal: AbortSignal | undefined
  #isFetching = false

  constructor(calls: ConsumerCalls<Value>, fetch: ConsumerFetch<Value>, stream: ConsumerStream<Value>) {
    this.#calls = calls
    this.#fetch = fetch
    this.#stream = stream
  }

  next(): Promise<Result<Value>> {
    const isPlain = this.#endReading !== undefined && this.#streamSignal === undefined && !this.#isFetching
    return (isPlain ? this.#fetch.nextNow() : undefined) ?? this.#next()
  }

  async #next(): Promise<Result<Value>> {
    if (this.#isFetching) throw secondReaderError()
    if (this.#endReading === undefined) this.#begin()
    const [fetch, signal] = [this.#fetch, this.#streamSignal]
    let value: LogRecord<Value> | undefined
    this.#isFetching = true
    try {
      value = await (signal === undefined ? fetch.next(this.#ended!.signal) : fetch.nextForStream(true, signal))
      return value === undefined ? { done: true, value } : { done: false, value }
    } catch (error) {
      // The caller of `return` no longer awaits this call.
      if (this.#ended!.signal.aborted) return { done: true, value: undefined }
      throw error
    } finally {
      this.#isFetching = false
      if (value === undefined) this.#end()
    }
  }

  /** Called when the loop exits by `break`, `return` or an error, or its stream is destroyed. */
  async return(): Promise<Result<Value>> {
    if (this.#endReading !== undefined) this.#calls.abandon()
    if (this.#isFetching) this.#ended?.abort()
    this.#end()
    return { done: true, value: undefined }
  }

  #begin(): void {
    this.#endReading = this.#calls.beginReading()
    this.#ended = new AbortController()
    const { signal } = this.#ended
    const { pipelineSignal } = this.#stream
    if (isReadAhead(pipelineSignal !== undefined))
      this.#streamSignal = pipelineSignal === undefined ? signal : AbortSignal.any([signal, pipelineSignal])
  }

  #end(): void {
    this.#endReading?.()
    this.#endReading = undefined
    this.#streamSignal = undefined
  }
}

/**
 * Whether one of Node's streams is asking for the record. Nothing but the stack shows that: the nearest frame of Node's own code is the one that asks.
 * In a pipeline, only the last function is known not to read ahead, and only if `pipeline` is still calling it.
 */
function isReadAhead(isInPipeline: boolean): boolean {
  const caller = getCallSites(FRAMES_MAX, { sourceMap: false }).find(({ scriptName }) => scriptName.startsWith('node:'))
  if (isInPipeline) return caller?.functionName !== 'pipelineImpl'
  if (caller?.scriptName === 'node:internal/streams/pipeline') return caller.functionName !== 'pipelineImpl'
  if (caller?.scriptName === 'node:internal/webstreams/readablestream') return caller.functionName === 'pullAlgorithm'
  return caller?.scriptName === 'node:internal/streams/from'
}
