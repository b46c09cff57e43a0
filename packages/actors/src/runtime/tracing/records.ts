import { invalidOption, isPlainObject, systemErrorCode } from '@walrus-log/core'
import { activeContext, activeTrace, inContext, isTracing, outsideTrace, propagation } from './active-context.js'
import { type Attributes, contextOf, EMPTY_CONTEXT, type Link, spanContextOf, traceOf } from './open-telemetry.js'
import { CLIENT, CONSUMER, PRODUCER, TracedOperation } from './operation.js'
import { type TraceHeaders, traceInHeaders } from './trace-headers.js'

type Headers = Record<string, unknown>

interface Position {
  readonly partition: number
  readonly offset?: number | undefined
}

interface TracedRecord extends Position {
  /** A job's id. */
  readonly id?: string
  readonly headers: Headers | null
}

/** Where records are consumed. */
export interface TraceSource {
  readonly topic: string
  readonly group: string
}

const TRACEPARENT_BYTES = Buffer.from('traceparent')

/**
 * Runs `run` in the trace of a record, or in no trace if the record has none, and returns its result. Spans that it starts,
 * and records and messages that it sends, continue that trace. Use it for records from `read`, or from a subscription's batch.
 */
export function inTraceOf<Result>(
  record: {
    /** May contain `traceparent` and `tracestate`. */
    readonly headers: Record<string, unknown> | null
  },
  run: () => Result,
): Result {
  if (typeof run !== 'function') throw invalidOption('run', 'a function', run, 'inTraceOf')
  return inContext(contextOf(traceOfRecord(record)), run)
}

function traceOfRecord(record: Pick<TracedRecord, 'headers'>): TraceHeaders | undefined {
  try {
    return traceInHeaders(record.headers)
  } catch {
    // Undecodable headers should fail only the code that reads them.
    return undefined
  }
}

/** Wraps a handler so that each call runs in its record's trace. No headers are decoded without tracing. Pass `signalOf` if calls have a timeout. */
export function tracedHandler<Item extends TracedRecord & { headersContain(bytes: Uint8Array): boolean }, Second>(
  source: TraceSource,
  handle: (record: Item, second: Second) => unknown,
  signalOf?: (second: Second) => AbortSignal,
): (record: Item, second: Second) => unknown {
  const inTrace = (record: Item, second: Second): unknown =>
    traceProcessing(source, [record], () => handle(record, second), signalOf && (() => signalOf(second)))
  // Checks for an SDK once. An SDK registered later is detected at the first traced record.
  isTracing()
  return (record, second) =>
    propagation.isOn || record.headersContain(TRACEPARENT_BYTES) ? inTrace(record, second) : handle(record, second)
}

/**
 * Calls `handle` synchronously, in a span that links to each record's trace. If all records share a trace, the span continues it. Otherwise
 * it starts a new trace, so that no record's work appears in another's. If the signal aborts with a timeout, the span ends with that error.
 */
export function traceProcessing<Result>(
  { topic, group }: TraceSource,
  records: readonly TracedRecord[],
  handle: () => Result,
  signalOf?: () => AbortSignal,
): Result | Promise<Awaited<Result>> {
  const links: Link[] = []
  let common: TraceHeaders | undefined
  for (let index = 0; index < records.length; index++) {
    const trace = traceOfRecord(records[index])
    if (index === 0) common = trace
    else if (trace?.traceparent !== common?.traceparent) common = undefined
    if (trace !== undefined) links.push({ context: spanContextOf(trace), attributes: positionOf(records[index]) })
  }
  if (links.length === 0) return outsideTrace(handle)
  const own = records.length === 1 ? positionOf(records[0]) : { 'messaging.batch.message_count': records.length }
  const attributes: Attributes = { 'messaging.consumer.group.name': group, ...own }
  if (records[0].id !== undefined) attributes['messaging.message.id'] = records[0].id
  const parent = common === undefined ? EMPTY_CONTEXT : contextOf(common)
  const operation = new TracedOperation({
    name: 'process',
    destination: topic,
    kind: CONSUMER,
    parent,
    attributes,
    links,
  })
  const signal = signalOf?.()
  signal?.addEventListener('abort', () => {
    if (systemErrorCode(signal.reason) === 'HANDLER_TIMEOUT') operation.fail(signal.reason)
  })
  return operation.run(handle)
}

export function positionOf({ partition, offset }: Position): Attributes {
  return { 'messaging.destination.partition.id': String(partition), 'messaging.walrus.offset': offset }
}

export interface TracedSend<Options> {
  operation: TracedOperation
  /** The caller's options, with the span added to the headers. */
  options: Options
}

/** Begins the span of a call that sends records, if the caller is in a trace. */
export function beginSending<Options extends object>(
  name: string,
  topic: string,
  given: Options,
  attributes?: Attributes,
): TracedSend<Options> | undefined {
  if (!isTracing() || activeTrace() === undefined) return undefined
  const taken = take(given)
  const own = taken?.ownTrace
  const links = own === undefined ? [] : [{ context: spanContextOf(own) }]
  const kind = taken?.hasOwnTrace ? CLIENT : PRODUCER
  const operation = new TracedOperation({ name, destination: topic, kind, parent: activeContext(), attributes, links })
  return { operation, options: taken?.with(traceOf(operation.context)) ?? given }
}

/** Calls `send` synchronously. If the caller is in a trace, the call gets a span, and the options carry it. */
export function traceSending<Options extends object, Result>(
  name: string,
  topic: string,
  options: Options,
  send: (options: Options) => Promise<Result>,
): Promise<Result> {
  const sending = beginSending(name, topic, options)
  return sending === undefined ? send(options) : sending.operation.follow(send(sending.options))
}

/** A record's options, with the caller's trace added to the headers. */
export function withActiveTrace<Options extends object>(options: Options): Options {
  const trace = activeTrace()
  return trace === undefined ? options : (take(options)?.with(trace) ?? options)
}

interface TakenOptions<Options> {
  /** The application has set `traceparent`, which is kept even if it is invalid. */
  hasOwnTrace: boolean
  ownTrace: TraceHeaders | undefined
  with(trace: TraceHeaders | undefined): Options
}

/** Copies the options. Returns undefined if the call will reject them anyway, or if the headers cannot be copied unchanged. */
function take<Options extends object>(given: Options): TakenOptions<Options> | undefined {
  try {
    if (typeof given !== 'object' || !isPlainObject(given)) return undefined
    const options = { ...given } as Headers
    const headers = copyOfPlain(options['headers'] ?? {})
    if (headers === undefined) return undefined
    const hasOwnTrace = headers['traceparent'] !== undefined
    return {
      hasOwnTrace,
      ownTrace: traceInHeaders(headers),
      with: (trace) =>
        hasOwnTrace || trace === undefined
          ? given
          : ({ ...options, headers: { ...trace, ...headers, traceparent: trace.traceparent } } as Options),
    }
  } catch {
    return undefined
  }
}

/** Copies a plain object from any realm. Returns undefined for other values. */
function copyOfPlain(headers: unknown): Headers | undefined {
  if (typeof headers !== 'object') return undefined
  return isPlainObject(headers as object) ? { ...headers } : undefined
}
