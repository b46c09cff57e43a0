// Which binary values a message hands over instead of copying them. Each thread has its own marks.

import { types } from 'node:util'
import { invalidOption, Region } from '@walrus-log/core'

/**
 * What values are sent as. A `'message'` moves and shares. A spawn's `'args'` are sent again at each restart, so they share but never move;
 * they may also hold URLs. What goes to or from an `'entity'` may be stored, so it does neither.
 */
export type SentAs = 'message' | 'args' | 'entity'

/** The values that were passed to `transfer`, and the views on shared memory that arrived in a message. */
const marked = new WeakSet<object>()
/** The values that were moved to this thread. Only a relay moves them on, because a handler may have kept them. */
const arrived = new WeakSet<object>()
/** Saves a lookup for each byte array in threads that hand nothing over. */
let isUsed = false
let isRelaying = false

/**
 * Marks binary data, so that a message or an answer to an actor's ask moves it instead of copying it, and returns it. Once the message is
 * accepted, the sender's value is empty. Of a view on only a part of its memory, such as a `Buffer` from Node's pool, a copy is
 * moved. Shared memory needs no mark, and stays shared. Throws `INVALID_ARGUMENT` for any other value.
 *
 * @example
 * ```js
 * const thumbnail = await pool.ask.resize(transfer(image))
 * ```
 */
export function transfer<Binary extends ArrayBufferLike | ArrayBufferView>(value: Binary): Binary {
  if (!ArrayBuffer.isView(value) && !types.isAnyArrayBuffer(value))
    throw invalidOption('value', 'an ArrayBuffer, a Buffer or a typed array', value, 'transfer')
  isUsed = true
  marked.add(value)
  return value
}

/** Call this for each value that a message has moved here or shares. */
export function noteArrived(value: ArrayBufferLike | ArrayBufferView): void {
  isUsed = true
  const set = types.isSharedArrayBuffer(memoryOf(value)) ? marked : arrived
  set.add(value)
}

export function isMarked(value: object): boolean {
  return isUsed && (marked.has(value) || (isRelaying && arrived.has(value)))
}

/** Whether the value is a view that is known to be shared with another actor. Its content can change at any time, so it cannot be stored. */
export function isSharedView(value: object): boolean {
  return isUsed && marked.has(value) && ArrayBuffer.isView(value) && isOnSharedMemory(value)
}

/** Whether the view is on the application's shared memory. The log's own is never shared, because its content is soon replaced. */
export function isOnSharedMemory({ buffer }: ArrayBufferView): boolean {
  return !(buffer instanceof ArrayBuffer) && types.isSharedArrayBuffer(buffer) && !Region.covers(buffer)
}

/** Set this while passing on values that no handler has seen. Returns the previous setting, which the caller must restore. */
export function setRelaying(isOn: boolean): boolean {
  const before = isRelaying
  isRelaying = isOn
  return before
}

export function memoryOf(value: ArrayBufferLike | ArrayBufferView): ArrayBufferLike {
  return ArrayBuffer.isView(value) ? value.buffer : value
}
