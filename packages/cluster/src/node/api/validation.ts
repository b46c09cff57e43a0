// The checks that a node makes before it stores anything, because clients in other languages lack the library's checks.

import { types } from 'node:util'
import { isJsonTooDeep } from '@walrus-log/actors/internal/log/record-parts.js'
import {
  BATCH_HEADER_BYTES,
  batchLength,
  batchRecordCount,
  CLUSTER_BATCH_BYTES_MAX,
  CURSOR_TOPIC,
  CURSOR_TOPIC_REQUEST,
  checkBatch,
  hasJournalName,
  isDeepEqual,
  mayBeJournal,
  NESTING_MAX,
  ownedTopicError,
  RECORD_BYTES_MAX,
  RECORD_HEADER_BYTES,
  RECORD_HEADERS_LENGTH_AT,
  RECORD_KEY_LENGTH_AT,
  RECORD_VALUE_LENGTH_AT,
  Region,
  type TopicRequest,
  WalrusError,
} from '@walrus-log/core'
import type { Catalog } from '../../metadata/catalog.js'
import { Packr } from '../../packr.js'
import { knownOwner } from '../topic-owners.js'

/** Accepts only the standard request for the cursor topic. Other settings could lose cursors. */
export function checkOwnTopicRequest(name: string, request: TopicRequest): TopicRequest {
  const fields = Object.keys(request) as (keyof TopicRequest)[]
  const isSame = (field: keyof TopicRequest): boolean => isDeepEqual(request[field], CURSOR_TOPIC_REQUEST[field])
  if (name === CURSOR_TOPIC && fields.every(isSame)) return CURSOR_TOPIC_REQUEST
  const message = `${name} is the cluster's own topic, and its settings are fixed; choose another name`
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'topic' })
}

/** Throws `RECORD_TOO_LARGE`. Malformed batches are left for the leader to refuse. */
export function checkSizes(batches: Uint8Array): void {
  if (batches.length <= RECORD_BYTES_MAX) return
  if (batches.length > CLUSTER_BATCH_BYTES_MAX)
    throw new WalrusError(
      'RECORD_TOO_LARGE',
      `${batches.length} bytes of batches in one call are over the limit of ${CLUSTER_BATCH_BYTES_MAX}; append fewer records at once`,
    )
  const { buffer, byteOffset } = batches.byteOffset % 8 === 0 ? batches : Buffer.from(batches)
  const end = batches.length - (batches.length % 8)
  const region = new Region(buffer, byteOffset, end)
  const lengthAt = (at: number): number => Math.max(region.i32[at >>> 2], 0)
  for (let at = 0; at < end && checkBatch(region, at, end - at) === 'sound'; at += batchLength(region, at)) {
    let record = at + BATCH_HEADER_BYTES
    for (let left = batchRecordCount(region, at); left > 0 && record + RECORD_HEADER_BYTES <= end; left--) {
      const bytes =
        lengthAt(record + RECORD_VALUE_LENGTH_AT) +
        lengthAt(record + RECORD_KEY_LENGTH_AT) +
        lengthAt(record + RECORD_HEADERS_LENGTH_AT)
      if (bytes > RECORD_BYTES_MAX)
        throw new WalrusError(
          'RECORD_TOO_LARGE',
          `a record of ${bytes} bytes is over the limit of ${RECORD_BYTES_MAX}; split it into several`,
        )
      record += Math.ceil((RECORD_HEADER_BYTES + bytes) / 8) * 8
    }
  }
}

const packr = new Packr({ useRecords: false, mapsAsObjects: false })

/** Refuses a `PUT` to a journal or entity topic, and a payload that the topic's readers could not decode. */
export function checkPut(catalog: Catalog, topic: string, payload: Uint8Array): void {
  const codec = catalog.topics.get(topic)?.settings?.codec
  if (codec !== 'json' && codec !== 'msgpack') return
  if (codec === 'msgpack') requireAppendable(catalog, topic, 'a PUT')
  const bytes = Buffer.from(payload.buffer, payload.byteOffset, payload.length)
  let isTooDeep: boolean
  try {
    isTooDeep = codec === 'json' ? isJsonTooDeep(bytes) : isDeeperThan(packr.unpack(bytes), NESTING_MAX)
    if (codec === 'json' && !isTooDeep) JSON.parse(bytes.toString())
  } catch (cause) {
    const remedy = codec === 'json' ? 'send JSON, such as "text" in quotes' : 'append it with a producer'
    const message = `topic ${topic} has codec '${codec}', and the payload cannot be decoded with it; ${remedy}`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'value', cause })
  }
  if (!isTooDeep) return
  const message = `the payload is nested more than ${NESTING_MAX} levels deep; flatten it`
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'value' })
}

function isDeeperThan(value: unknown, levels: number): boolean {
  if (!Array.isArray(value) && !types.isMap(value) && !types.isSet(value)) return false
  if (levels === 0) return true
  for (const member of types.isMap(value) ? [...value].flat() : value) if (isDeeperThan(member, levels - 1)) return true
  return false
}

export function requireAppendable(catalog: Catalog, topic: string, what: string): void {
  if (knownOwner(catalog, topic) !== 'queue') requireUnowned(catalog, topic, what)
}

export function requireUnowned(catalog: Catalog, topic: string, what: string): void {
  // An unmarked journal is recognized by its name alone, because reading its records would reorder the client's requests.
  const isJournal = hasJournalName(topic) && mayBeJournal(catalog.configOf(topic)!)
  const owner = knownOwner(catalog, topic) ?? (isJournal ? 'journal' : undefined)
  if (owner !== undefined) throw ownedTopicError(topic, owner, what)
}
