// The rules by which a message moves, shares or copies binary data. Real threads and the test kit both use them.

import { types } from 'node:util'
import { WalrusError } from '@walrus-log/core'
import { bodyKindOf, bodyOf } from '../../runtime/messages/body-classes.js'
import { builtInClass } from '../../runtime/messages/kinds.js'
import { stepTo } from '../../runtime/messages/naming.js'
import { isMarked, isOnSharedMemory, memoryOf, type SentAs } from '../../runtime/transfer.js'

export type Binary = ArrayBufferLike | ArrayBufferView

/** A moved buffer takes one byte of a mailbox for this many of its own, so that a mailbox also bounds moved memory. */
export const MOVED_BYTES_PER_BYTE = 1024

/** Bounds the depth of a search. The codec refuses deeper values. */
const FIELD_LENGTH_MAX = 2000

/** msgpackr has no number for a `Float16Array`, so it always travels as a body. */
export const BODY_FLOAT16 = 101

/** Like `bodyKindOf`, with the classes that only messages carry. */
export function viewKindOf(value: object): number {
  return builtInClass(value) === 'Float16Array' ? BODY_FLOAT16 : bodyKindOf(value)
}

/** The reverse of `viewKindOf`. */
export function viewOf(buffer: ArrayBuffer, kind: number): unknown {
  return kind === BODY_FLOAT16 ? new Float16Array(buffer) : bodyOf(buffer, kind)
}

/** Copies a view to a buffer of its own. A structured clone would share or copy all of its memory. */
export function copyOfView(view: ArrayBufferView): ArrayBufferView {
  const { buffer } = new Uint8Array(view.buffer, view.byteOffset, view.byteLength).slice()
  return viewOf(buffer, viewKindOf(view)) as ArrayBufferView
}

export function isBinary(value: object): value is Binary {
  return ArrayBuffer.isView(value) ? viewKindOf(value) >= 0 : types.isAnyArrayBuffer(value)
}

/** `'move-copy'` is for a marked view whose memory cannot move. It takes as little room in a mailbox as one whose memory can. */
export function handOverOf(value: Binary, as: SentAs): 'move' | 'move-copy' | 'share' | 'copy' {
  if (ArrayBuffer.isView(value) ? isOnSharedMemory(value) : types.isSharedArrayBuffer(value)) return 'share'
  if (as !== 'message' || value.byteLength === 0 || !isMarked(value)) return 'copy'
  const memory = memoryOf(value)
  return value.byteLength === memory.byteLength && !types.isSharedArrayBuffer(memory) ? 'move' : 'move-copy'
}

export function sharedWithEntityError(field: string): WalrusError {
  const words = `${field} is shared memory, which an entity cannot store; send a copy of its content`
  return new WalrusError('INVALID_ARGUMENT', words, { field })
}

/** For values that a codec stores instead. It would store a copy of such a view, so the entity's writes would reach no one. */
export function refuseSharedViews(value: unknown, field: string, seen: Set<object> = new Set()): void {
  if (typeof value !== 'object' || value === null || seen.has(value) || field.length > FIELD_LENGTH_MAX) return
  seen.add(value)
  if (ArrayBuffer.isView(value)) {
    if (isOnSharedMemory(value)) throw sharedWithEntityError(field)
    return
  }
  const isList = Array.isArray(value) || types.isMap(value) || types.isSet(value)
  for (const [key, member] of Object.entries(isList ? [...(value as Iterable<unknown>)] : value))
    if (typeof member === 'object') refuseSharedViews(member, field + (isList ? `[${key}]` : stepTo(key)), seen)
}

/** Empties buffers whose content was copied, so that their sender sees the same as after a move. */
export function emptyAll(moved: Iterable<ArrayBuffer>): void {
  for (const buffer of moved) {
    try {
      structuredClone(undefined, { transfer: [buffer] })
    } catch {
      // Some buffers cannot be transferred, such as WebAssembly's memory. They keep their content.
    }
  }
}
