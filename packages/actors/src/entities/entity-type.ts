// An entity type is one definition with its settings and topics. This file also validates definitions and encodes their values.

import { RECORD_BYTES_MAX, WalrusError } from '@walrus-log/core'
import { journaledOptionsOf } from '../journal/define-journaled-actor.js'
import type { AnyOptions } from '../journal/journaled-options.js'
import { recordTooLargeError } from '../log/common/errors.js'
import { packValue } from '../log/values/codec.js'
import { shortText } from '../log/values/short-text.js'
import type { ChildrenStrategy } from '../runtime/supervision.js'
import { emitWarning } from '../runtime/threads/thread-warnings.js'
import type { FilledEntitiesOptions } from './entities-options.js'
import type { EntityLog } from './storage/entity-log.js'

export interface EntityType {
  readonly options: AnyOptions & { children?: ChildrenStrategy | undefined }
  readonly settings: FilledEntitiesOptions
  readonly log: EntityLog
}

/** Throws `INVALID_ARGUMENT` for a definition that cannot be used for entities. */
export function entityOptionsOf(definition: unknown): EntityType['options'] {
  const options = journaledOptionsOf(definition)
  if (options === undefined) {
    throw new WalrusError(
      'INVALID_ARGUMENT',
      'entities are journaled actors; pass the result of defineJournaledActor, or the URL of a module that exports it by default',
      { field: 'definition' },
    )
  }
  if (options.snapshotEvery !== Number.POSITIVE_INFINITY) return options
  throw new WalrusError(
    'INVALID_ARGUMENT',
    'a passivated entity is stored as a snapshot, which snapshotEvery: Infinity forbids; omit it, and define snapshot and restore if the state needs them',
    { field: 'snapshotEvery' },
  )
}

/** The name under which a partition's shard is registered in its process. */
export const shardName = (topic: string, partition: number): string => `entities:${topic}:${partition}`

/** The space in a record that is available for its key and value. */
const BYTES_MAX = RECORD_BYTES_MAX - 4096

/** Throws `RECORD_TOO_LARGE` if `bytes` do not fit into a record. */
export function requireRoom(bytes: number): void {
  if (bytes > BYTES_MAX) throw recordTooLargeError(bytes)
}

/**
 * Encodes a value of Walrus's own, or one that was read from the log, in the journal format. It skips the checks of `encodeInPool`. Throws
 * `RECORD_TOO_LARGE` if it does not fit into a record.
 */
export function encodeValue(value: unknown): Uint8Array {
  const packed = packValue(value, 'unchecked', 'value')
  requireRoom(packed.length)
  return Uint8Array.prototype.slice.call(packed)
}

/**
 * Encodes a value of the application in the journal format. Throws `INVALID_ARGUMENT`, or `RECORD_TOO_LARGE` if the value plus `bytesBeside`
 * is too large. The result shares the packer's buffer to save a copy, so use it only for short-lived bytes.
 */
export function encodeInPool(value: unknown, bytesBeside: number): Uint8Array {
  const packed = packValue(value, 'state', 'value')
  requireRoom(packed.length + bytesBeside)
  return packed
}

/** Like `encodeInPool`, for bytes that stay in memory. */
export function encodeKept(value: unknown, bytesBeside = 0): Uint8Array {
  return Uint8Array.prototype.slice.call(encodeInPool(value, bytesBeside))
}

/** Shared, to avoid creating a `Buffer` for each key. A leading byte order mark is kept, because it is part of the key. */
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

export const keyText = (bytes: Uint8Array): string => shortText(bytes, 0, bytes.length) ?? decoder.decode(bytes)

export const WARNING_CODE = 'WALRUS_ENTITIES'

/** Reports a problem as a warning, because there may be no caller to report it to. */
export function warn(words: string, cause: unknown): void {
  emitWarning({ words: `${words}: ${String(cause)}`, code: WARNING_CODE })
}
