// The rules by which a message moves, shares or copies binary data. Real threads and the test kit both use them.

import { types } from 'node:util'
import { WalrusError } from '@walrus-log/core'
import { bodyKindOf } from '../../runtime/messages/body-classes.js'
import { emitWarning } from '../../runtime/threads/thread-warnings.js'
import { isMarked, memoryOf, type SentAs } from '../../runtime/transfer.js'

export type Binary = ArrayBufferLike | ArrayBufferView

/** A moved buffer takes one byte of a mailbox for this many of its own, so that a mailbox also bounds moved memory. */
export const MOVED_BYTES_PER_BYTE = 1024

export function isBinary(value: object): value is Binary {
  return ArrayBuffer.isView(value) ? bodyKindOf(value) >= 0 : types.isAnyArrayBuffer(value)
}

export function handOverOf(value: Binary, as: SentAs): 'move' | 'share' | 'copy' {
  const memory = memoryOf(value)
  if (!types.isSharedArrayBuffer(memory)) {
    const isWhole = memory.byteLength > 0 && value.byteLength === memory.byteLength
    return as === 'message' && isWhole && isMarked(value) ? 'move' : 'copy'
  }
  if (value === memory || isMarked(value)) return 'share'
  // A view of bytes may be a record in the log's own memory, for which a copy is right.
  if (!types.isUint8Array(value) && !types.isDataView(value)) warnOfCopy()
  return 'copy'
}

let hasWarned = false

function warnOfCopy(): void {
  if (hasWarned) return
  hasWarned = true
  emitWarning({
    code: 'WALRUS_SHARED_COPY',
    words:
      'a message copied a typed array on a SharedArrayBuffer; send transfer(view) to share it, or view.slice() for a copy',
  })
}

export function sharedWithEntityError(field: string): WalrusError {
  const words = `${field} is shared memory, which an entity cannot store; send a copy of its content`
  return new WalrusError('INVALID_ARGUMENT', words, { field })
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
