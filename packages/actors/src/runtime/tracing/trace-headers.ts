// The two headers of W3C Trace Context (https://www.w3.org/TR/trace-context/), which carry a trace across threads and through the log.

/** Valid headers. `tracestate` is absent if it is empty. */
export interface TraceHeaders {
  readonly traceparent: string
  readonly tracestate?: string
}

/** Version, trace id, span id and flags. Neither id may be all zeros, and only later versions may have more fields. */
const TRACEPARENT = /^(?!ff|00.{54})[\da-f]{2}-(?!0{32})[\da-f]{32}-(?!0{16})[\da-f]{16}-[\da-f]{2}(?:-|$)/
const TRACEPARENT_LENGTH = 55
const TRACESTATE_MEMBER = /^[a-z\d][\w\-*/@]*=[\x20-\x2b\x2d-\x3c\x3e-\x7e]+$/
/** The maximum length of `tracestate`. The standard asks every vendor to propagate at least this much. */
const TRACESTATE_LENGTH_MAX = 512

/** Undefined if `traceparent` is missing or malformed. A malformed or overlong `tracestate` is dropped. */
export function parseTrace(traceparent: unknown, tracestate: unknown): TraceHeaders | undefined {
  if (typeof traceparent !== 'string' || !TRACEPARENT.test(traceparent)) return undefined
  const parent = traceparent.startsWith('00') ? traceparent : `00${traceparent.slice(2, TRACEPARENT_LENGTH)}`
  const members =
    typeof tracestate === 'string' && tracestate.length <= TRACESTATE_LENGTH_MAX ? membersOf(tracestate) : []
  const isValid = members.length > 0 && members.every((member) => TRACESTATE_MEMBER.test(member))
  return isValid ? { traceparent: parent, tracestate: members.join(',') } : { traceparent: parent }
}

export function traceInHeaders(headers: Record<string, unknown> | null | undefined): TraceHeaders | undefined {
  return parseTrace(textOf(headers?.['traceparent']), textOf(headers?.['tracestate']))
}

/** Kafka clients send headers as bytes, and bridges forward them unchanged. */
function textOf(header: unknown): unknown {
  if (!ArrayBuffer.isView(header) || header.byteLength > TRACESTATE_LENGTH_MAX) return header
  return Buffer.from(header.buffer, header.byteOffset, header.byteLength).toString('latin1')
}

/** The `key=value` members of a `tracestate`. */
export function membersOf(tracestate: string): string[] {
  return tracestate
    .split(',')
    .map((member) => member.trim())
    .filter((member) => member !== '')
}
