import { REDRIVEN_HEADER } from '../common/redrive.js'
import { encodeHeaders } from '../values/codec.js'

/**
 * Encodes the headers of a new record, which a handler may have taken from a redriven one. `REDRIVEN_HEADER` is left out, because it would
 * hide the record from all readers but one group. A real copy has `CopiedHeaders` or `EncodedHeaders`, which keep it.
 */
export function encodeNewHeaders(headers: Record<string, unknown> | null | undefined): Uint8Array | undefined {
  // Encoding comes first, so that invalid headers get its errors.
  const bytes = encodeHeaders(headers)
  if (bytes === undefined || !(REDRIVEN_HEADER in headers!)) return bytes
  const { [REDRIVEN_HEADER]: letter, ...own } = headers!
  // A header without the original's offset was not written by a redrive, so it was set on purpose.
  return (letter as { offset?: unknown } | null | undefined)?.offset === undefined ? bytes : encodeHeaders(own)
}
