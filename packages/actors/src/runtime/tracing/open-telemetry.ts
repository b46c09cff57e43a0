// Finds the application's OpenTelemetry SDK without importing any of it. All copies of `@opentelemetry/api` 1.x in a thread share
// one global registry, and name the active span by one global symbol. The types are the parts of its interfaces that are used here.

import { membersOf, parseTrace, type TraceHeaders } from './trace-headers.js'

const REGISTRY = Symbol.for('opentelemetry.js.api.1')
const SPAN = Symbol.for('OpenTelemetry Context Key SPAN')

export type Attributes = Record<string, string | number | undefined>

export interface SpanContext {
  traceId: string
  spanId: string
  traceFlags: number
  traceState?: { serialize(): string } | undefined
  isRemote?: boolean
}

export interface Span {
  spanContext(): SpanContext
  setAttributes(attributes: Attributes): unknown
  setStatus(status: { code: number; message?: string | undefined }): unknown
  recordException(error: Error): void
  end(): void
}

export interface Context {
  getValue(key: symbol): unknown
  setValue(key: symbol, value: unknown): Context
  deleteValue(key: symbol): Context
}

export interface Link {
  context: SpanContext
  attributes?: Attributes
}

interface Tracer {
  startSpan(name: string, options: { kind: number; attributes: Attributes; links: Link[] }, parent: Context): Span
}

export interface Sdk {
  trace: { getTracer(name: string): Tracer; getDelegate?(): { forceFlush?(): Promise<void> } }
  context: { active(): Context; with<Result>(context: Context, run: () => Result): Result }
}

/** This thread's tracer provider and context manager, if it has registered both. */
export function findSdk(): Sdk | undefined {
  const registry = (globalThis as { [REGISTRY]?: Partial<Sdk> })[REGISTRY]
  return registry?.trace !== undefined && registry.context !== undefined ? (registry as Sdk) : undefined
}

class MapContext implements Context {
  readonly #values: ReadonlyMap<symbol, unknown>

  constructor(values: ReadonlyMap<symbol, unknown>) {
    this.#values = values
  }

  getValue(key: symbol): unknown {
    return this.#values.get(key)
  }

  setValue(key: symbol, value: unknown): Context {
    return new MapContext(new Map(this.#values).set(key, value))
  }

  deleteValue(key: symbol): Context {
    return this.setValue(key, undefined)
  }
}

export const EMPTY_CONTEXT: Context = new MapContext(new Map())

export function withSpan(context: Context, span: Span): Context {
  return context.setValue(SPAN, span)
}

/** A context that contains only the trace. */
export function contextOf(trace: TraceHeaders | undefined): Context {
  return trace === undefined ? EMPTY_CONTEXT : withSpan(EMPTY_CONTEXT, new RemoteSpan(trace))
}

/** The headers that name the context's span, if it has a valid one. */
export function traceOf(context: Context): TraceHeaders | undefined {
  const span = context.getValue(SPAN) as Span | undefined
  if (span === undefined) return undefined
  if (span instanceof RemoteSpan) return span.trace
  const { traceId, spanId, traceFlags, traceState } = span.spanContext()
  const flags = (traceFlags & 0xff).toString(16).padStart(2, '0')
  return parseTrace(`00-${traceId}-${spanId}-${flags}`, traceState?.serialize())
}

export function spanContextOf({ traceparent, tracestate }: TraceHeaders): SpanContext {
  const [, traceId, spanId, flags] = traceparent.split('-')
  const traceState = tracestate === undefined ? undefined : new TraceState(membersOf(tracestate))
  return { traceId, spanId, traceFlags: Number.parseInt(flags, 16), traceState, isRemote: true }
}

class TraceState {
  readonly #members: readonly string[]

  constructor(members: readonly string[]) {
    this.#members = members
  }

  get(key: string): string | undefined {
    return this.#members.find((member) => member.startsWith(`${key}=`))?.slice(key.length + 1)
  }

  set(key: string, value: string): TraceState {
    return new TraceState([`${key}=${value}`, ...this.unset(key).#members])
  }

  unset(key: string): TraceState {
    return new TraceState(this.#members.filter((member) => !member.startsWith(`${key}=`)))
  }

  serialize(): string {
    return this.#members.join(',')
  }
}

/** A span from another thread or process. It records nothing, but implements every method because applications may get it as the active span. */
class RemoteSpan implements Span {
  readonly trace: TraceHeaders

  constructor(trace: TraceHeaders) {
    this.trace = trace
  }

  spanContext(): SpanContext {
    return spanContextOf(this.trace)
  }

  isRecording(): boolean {
    return false
  }

  setAttributes(): this {
    return this
  }

  end(): void {}

  readonly setAttribute = this.setAttributes
  readonly addEvent = this.setAttributes
  readonly addLink = this.setAttributes
  readonly addLinks = this.setAttributes
  readonly setStatus = this.setAttributes
  readonly updateName = this.setAttributes
  readonly recordException = this.end
}
