import { storable } from './storable.js'

/**
 * Prepares an event, a state or a message of a journal or an entity for the `'msgpack'` codec: wraps each `Map` so that it is decoded as a
 * `Map`. Throws `INVALID_ARGUMENT` if any part would be read back as something else.
 */
export function withStoredMaps(value: unknown): unknown {
  return storable(value, 'state', 'value')
}
