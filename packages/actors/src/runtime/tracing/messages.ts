import { activeContext, activeTrace } from './active-context.js'
import { type Attributes, contextOf, spanContextOf } from './open-telemetry.js'
import { CONSUMER, PRODUCER, TracedOperation } from './operation.js'
import type { TraceHeaders } from './trace-headers.js'

/** Calls `ask` synchronously, inside a span if the caller is in a trace. */
export function traceAsk(method: string, ask: () => Promise<unknown>, attributes?: Attributes): Promise<unknown> {
  if (activeTrace() === undefined) return ask()
  return new TracedOperation({
    name: 'ask',
    destination: method,
    kind: PRODUCER,
    parent: activeContext(),
    attributes,
  }).run(ask)
}

export function entityAttributes(type: string, key: string): Attributes {
  return { 'messaging.walrus.entity.type': type, 'messaging.walrus.entity.key': key }
}

/** Begins the span of a message's handler. */
export function beginHandling(method: string, trace: TraceHeaders, attributes?: Attributes): TracedOperation {
  const links = [{ context: spanContextOf(trace) }]
  return new TracedOperation({
    name: 'process',
    destination: method,
    kind: CONSUMER,
    parent: contextOf(trace),
    attributes,
    links,
  })
}
