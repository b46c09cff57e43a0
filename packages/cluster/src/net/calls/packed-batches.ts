// Records with distant timestamps need a batch each, so a transaction can have half a million batches. As a list of objects they would exceed
// `UNPACKED_BYTES_MAX`, so a long list travels as one byte string. See docs/internals/protocol.md.

import type { TargetedRecords } from '@walrus-log/actors/internal/log/transaction/protocol.js'
import { isUint8Array, RECORD_HEADER_BYTES, TRANSACTION_BYTES_MAX, WalrusError } from '@walrus-log/core'

/** This many fit in a message with the longest topic names. */
export const LISTED_BATCHES_MAX = 22_000
const BATCHES_MAX = TRANSACTION_BYTES_MAX / RECORD_HEADER_BYTES
/** About the memory of one batch's objects. */
const BATCH_MEMORY_BYTES = 256

/** The fields before each batch's records: four 32-bit integers and two doubles. */
const AT = { topic: 0, partition: 4, length: 8, recordCount: 12, timestampFirst: 16, timestampMax: 24, records: 32 }

interface PackedBatches {
  topics: [topic: string, createdMs: number][]
  packed: Uint8Array
}

/** Applies `convert` to the batches of a `transact`. Those of a `kafkaStage` are always few enough. */
function withBatches(name: string, args: readonly unknown[], convert: (batches: unknown) => unknown) {
  if (name !== 'transact' || typeof args[0] !== 'object' || args[0] === null) return args
  return args.with(0, { ...args[0], batches: convert((args[0] as { batches?: unknown }).batches) })
}

export function packArguments(name: string, args: readonly unknown[]): readonly unknown[] {
  return withBatches(name, args, (batches) =>
    Array.isArray(batches) && batches.length > LISTED_BATCHES_MAX ? pack(batches) : batches,
  )
}

/** The arguments are untrusted, and the result must still be validated. `onBytes` receives the memory that the unpacked batches take. */
export function unpackArguments(name: string, args: readonly unknown[], onBytes: (bytes: number) => void) {
  return withBatches(name, args, (given) => {
    const { topics, packed } = (given ?? {}) as Partial<PackedBatches>
    if (!Array.isArray(topics) || !isUint8Array(packed)) return given
    const batches = unpack({ topics, packed })
    onBytes(batches.length * BATCH_MEMORY_BYTES)
    return batches
  })
}

function pack(batches: readonly TargetedRecords[]): PackedBatches {
  const packed = Buffer.alloc(batches.reduce((bytes, { records }) => bytes + AT.records + records.length, 0))
  const topics: PackedBatches['topics'] = []
  const indexes = new Map<string, number>()
  let at = 0
  for (const { topic, createdMs, partition, records, recordCount, timestampFirst, timestampMax } of batches) {
    const key = `${topic}/${createdMs}`
    if (!indexes.has(key)) indexes.set(key, topics.push([topic, createdMs]) - 1)
    packed.writeUInt32LE(indexes.get(key)!, at + AT.topic)
    packed.writeUInt32LE(partition, at + AT.partition)
    packed.writeUInt32LE(records.length, at + AT.length)
    packed.writeUInt32LE(recordCount, at + AT.recordCount)
    packed.writeDoubleLE(timestampFirst, at + AT.timestampFirst)
    packed.writeDoubleLE(timestampMax, at + AT.timestampMax)
    packed.set(records, at + AT.records)
    at += AT.records + records.length
  }
  return { topics, packed }
}

function unpack({ topics, packed: { buffer, byteOffset, length } }: PackedBatches): TargetedRecords[] {
  const packed = Buffer.from(buffer, byteOffset, length)
  const batches: TargetedRecords[] = []
  for (let at = 0; at < length;) {
    if (at + AT.records > length || batches.length === BATCHES_MAX) throw malformed()
    const target = topics[packed.readUInt32LE(at + AT.topic)]
    const end = at + AT.records + packed.readUInt32LE(at + AT.length)
    if (!Array.isArray(target) || end > length) throw malformed()
    batches.push({
      topic: target[0],
      createdMs: target[1],
      partition: packed.readUInt32LE(at + AT.partition),
      records: packed.subarray(at + AT.records, end),
      recordCount: packed.readUInt32LE(at + AT.recordCount),
      timestampFirst: packed.readDoubleLE(at + AT.timestampFirst),
      timestampMax: packed.readDoubleLE(at + AT.timestampMax),
    })
    at = end
  }
  return batches
}

const malformed = (): WalrusError =>
  new WalrusError(
    'INVALID_ARGUMENT',
    `the packed batches are malformed, or more than ${BATCHES_MAX}; see docs/internals/protocol.md`,
  )
