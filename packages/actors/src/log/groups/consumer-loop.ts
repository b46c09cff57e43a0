// The iterator of a consumer. A loop asks for the next record when it has finished the last, so its request marks that record as handled. A stream
// asks when it has room, so behind one, only `commit` does.

import { getCallSites } from 'node:util'
import type { LogRecord } from '../read/batch.js'
import { type ConsumerCalls, secondReaderError } from './consumer-calls.js'
import type { ConsumerFetch } from './consumer-fetch.js'
import type { ConsumerStream } from './consumer-stream.js'

/** Enough to see past a chain of generators. */
const FRAMES_MAX = 32
/**
 * How many of a loop's requests are checked for a stream. A web stream is on the stack only while it resumes a generator, so if that
 * generator awaits before its loop, the stream first shows in the request after a `yield`.
 */
const REQUESTS_CHECKED = 2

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
  #checksLeft = 0
  /** Whether the loop is running, and is known not to feed a stream. */
  #isPlain = false
  #isFetching = false

  constructor(calls: ConsumerCalls<Value>, fetch: ConsumerFetch<Value>, stream: ConsumerStream<Value>) {
    this.#calls = calls
    this.#fetch = fetch
    this.#stream = stream
  }

  next(): Promise<Result<Value>> {
    return (this.#isPlain && !this.#isFetching ? this.#fetch.nextNow() : undefined) ?? this.#next()
  }

  async #next(): Promise<Result<Value>> {
    if (this.#isFetching) throw secondReaderError()
    if (this.#endReading === undefined) this.#begin()
    if (this.#checksLeft > 0) this.#checkReader()
    const [fetch, signal] = [this.#fetch, this.#streamSignal]
    let value: LogRecord<Value> | undefined
    this.#isFetching = true
    try {
      value = await (signal === undefined ? fetch.next(this.#ended!.signal) : fetch.nextForStream(true, signal))
      this.#calls.hasStreamEnded = value === undefined && signal !== undefined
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
    this.#checksLeft = REQUESTS_CHECKED
  }

  #checkReader(): void {
    const { signal } = this.#ended!
    const { pipelineSignal } = this.#stream
    if (!isReadAhead(pipelineSignal !== undefined && this.#checksLeft === REQUESTS_CHECKED)) {
      this.#isPlain = --this.#checksLeft === 0
      return
    }
    // The record that this loop has already delivered went into the stream too.
    if (this.#checksLeft < REQUESTS_CHECKED) this.#calls.session.progress.isStreamed = true
    this.#checksLeft = 0
    this.#streamSignal = pipelineSignal === undefined ? signal : AbortSignal.any([signal, pipelineSignal])
  }

  #end(): void {
    this.#endReading?.()
    this.#endReading = undefined
    this.#streamSignal = undefined
    this.#isPlain = false
  }
}

/** The calls that lead here, followed by the functions that await the running one. Undefined under `--frozen-intrinsics`. */
function callSites(): NodeJS.CallSite[] | undefined {
  // Unlike `util.getCallSites`, an error's stack includes the awaiting functions.
  const { prepareStackTrace, stackTraceLimit } = Error
  const holder: { stack?: unknown } = {}
  try {
    Reflect.set(Error, 'stackTraceLimit', FRAMES_MAX)
    Reflect.set(Error, 'prepareStackTrace', (_: Error, sites: NodeJS.CallSite[]) => sites)
    Error.captureStackTrace(holder)
    const { stack } = holder
    return Array.isArray(stack) ? stack : undefined
  } finally {
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
    Reflect.set(Error, 'prepareStackTrace', prepareStackTrace)
  }
}

/**
 * Whether one of Node's streams is asking for the record. An iterator cannot tell a stream from a loop, so only the stack shows that: the
 * nearest frame of Node's own code is the one that asks.
 */
function isReadAhead(beginsInPipeline: boolean): boolean {
  const sites = callSites()
  if (sites === undefined) {
    const caller = getCallSites(FRAMES_MAX, { sourceMap: false }).find(({ scriptName }) => isNodeCode(scriptName))
    // A generator that has awaited shows no caller here, so a pipeline is taken to read ahead unless it is calling its last function.
    if (beginsInPipeline) return caller?.functionName !== 'pipelineImpl'
    return isPump(caller?.scriptName, caller?.functionName)
  }
  const inNode = sites.filter((site) => isNodeCode(site.getFileName()))
  // Code that continues after an `await` has no caller. It works for the function that awaits it.
  const isResumed = inNode[0]?.getFileName() === 'node:internal/process/task_queues'
  const caller = isResumed ? inNode.find((site) => site.isAsync()) : inNode[0]
  return isPump(caller?.getFileName(), caller?.getFunctionName())
}

function isNodeCode(script: string | null | undefined): boolean {
  return script?.startsWith('node:') === true
}

/** Whether this function of Node's moves values from an iterator into a buffer. */
function isPump(script: string | null | undefined, name: string | null | undefined): boolean {
  if (script === 'node:internal/streams/pipeline') return name !== 'pipelineImpl'
  if (script === 'node:internal/webstreams/readablestream') return name === 'pullAlgorithm'
  return script === 'node:internal/streams/from'
}
