// Derives fuzzer inputs from valid ones. Most mutations are small, so that an input passes the first checks and reaches the later ones.

import { crc32 } from 'node:zlib'
import { BATCH_HEADER_BYTES, batchProducerId, batchRecordCount, closeBatch, Region, stampBatch } from '@walrus-log/core'
import { below, type Random, randomBytes } from '../../../core/test/support/random.js'
import { oneOf } from '../world/events.js'

/** Separators, boundary values, and the msgpack tags that introduce a length or an extension. */
const BYTES = [
  0x00, 0x01, 0x0a, 0x20, 0x2a, 0x2e, 0x2f, 0x3d, 0x7f, 0x80, 0x81, 0x91, 0xc0, 0xc1, 0xc6, 0xc7, 0xcf, 0xd4, 0xd6,
  0xdb, 0xdd, 0xdf, 0xff,
]
const WORDS = [0, 1, 4096, 65_536, 65_537, 2 ** 31 - 1, 2 ** 31, 2 ** 32 - 1]
const NUMBERS = [
  0,
  1,
  -1,
  0.5,
  255,
  2 ** 31,
  2 ** 32,
  2 ** 53 - 1,
  2 ** 53,
  1e300,
  Number.NaN,
  Number.POSITIVE_INFINITY,
]
const NAMES = ['', '*', '/', '..', '\0', '\n', 'é', '__proto__', 'constructor', 'toString', 'then', 'length', 'refused']

/** Returns a copy with one to three mutations. */
export function mutateBytes(random: Random, valid: Uint8Array): Buffer {
  let bytes = Buffer.from(valid)
  for (let count = oneOf(random, [1, 1, 2, 3]); count > 0; count--) {
    const at = below(random, bytes.length)
    const [head, tail] = [bytes.subarray(0, at), bytes.subarray(at)]
    const some = 1 + below(random, 8)
    const kind = below(random, 8)
    if (kind === 0) bytes[at] ^= 1 << below(random, 8)
    else if (kind <= 2) bytes[at] = oneOf(random, BYTES)
    else if (kind === 3 && tail.length >= 4) tail.writeUInt32LE(oneOf(random, WORDS))
    else if (kind === 4) bytes = Buffer.concat([head, tail.subarray(some)])
    else if (kind === 5) bytes = Buffer.concat([head, tail.subarray(0, some), tail])
    else if (kind === 6) bytes = head
    else bytes = Buffer.concat([head, randomBytes(random, some), tail])
  }
  return bytes
}

export const mutateText = (random: Random, valid: string): string =>
  mutateBytes(random, Buffer.from(valid)).toString(oneOf(random, ['utf8', 'latin1'] as const))

/** A random value that msgpack can encode. An object may get a `toString` property that is not a function, so that string conversion throws. */
export function anyValue(random: Random, depth = 2): unknown {
  const kind = below(random, depth === 0 ? 5 : 7)
  if (kind === 0) return oneOf(random, [null, undefined, true, false])
  if (kind <= 2) return oneOf(random, NUMBERS)
  if (kind === 3) return random() < 0.1 ? 'x'.repeat(1000) : oneOf(random, NAMES)
  if (kind === 4) return randomBytes(random, oneOf(random, [0, 1, 8, 100]))
  const values = Array.from({ length: below(random, 3) }, () => anyValue(random, depth - 1))
  return kind === 5 ? values : Object.fromEntries(values.map((value) => [oneOf(random, NAMES), value]))
}

/** A copy in which one part is changed, removed or added. */
export function mutateValue(random: Random, valid: unknown): unknown {
  if (random() < 0.1) return anyValue(random)
  if (valid instanceof Uint8Array) return mutateBytes(random, valid)
  if (typeof valid === 'string' && random() < 0.6) return mutateText(random, valid)
  if (typeof valid === 'number' && random() < 0.6) return oneOf(random, [valid + 1, valid - 1, ...NUMBERS])
  if (typeof valid !== 'object' || valid === null) return anyValue(random)
  const entries = Object.entries(valid)
  const at = below(random, entries.length)
  const chance = random()
  if (chance < 0.1 || entries.length === 0) entries.push([oneOf(random, NAMES), anyValue(random)])
  else if (chance < 0.2) entries.splice(at, 1)
  else entries[at][1] = mutateValue(random, entries[at][1])
  return Array.isArray(valid) ? entries.map(([, value]) => value) : Object.fromEntries(entries)
}

/** Mutates the message in a binary protocol frame. The length and checksum usually remain valid. */
export function mutateFrame(random: Random, valid: Uint8Array): Buffer {
  if (random() < 0.2) return mutateBytes(random, valid)
  const message = mutateBytes(random, valid.subarray(8))
  const head = Buffer.alloc(8)
  head.writeUInt32LE(crc32(message), head.writeUInt32LE(4 + message.length))
  return Buffer.concat([head, message])
}

/** Mutates the records or header fields of a batch. The length and checksums usually remain valid. */
export function mutateBatch(random: Random, valid: Uint8Array): Uint8Array {
  if (random() < 0.2) return mutateBytes(random, valid)
  const records = mutateBytes(random, valid.subarray(BATCH_HEADER_BYTES))
  const length = BATCH_HEADER_BYTES + Math.ceil(records.length / 8) * 8
  const region = Region.allocate(length)
  region.u8.set(valid.subarray(0, BATCH_HEADER_BYTES))
  region.u8.set(records, BATCH_HEADER_BYTES)
  const mostly = (usual: number): number => (random() < 0.85 ? usual : oneOf(random, [2, 4, 8, ...WORDS]))
  closeBatch(region, 0, length, {
    producerId: batchProducerId(region, 0),
    producerEpoch: mostly(0),
    sequenceFirst: mostly(0),
    recordCount: mostly(batchRecordCount(region, 0)),
    attributes: mostly(0),
    timestampFirst: mostly(1),
    timestampMax: mostly(1),
  })
  stampBatch(region, 0, { baseOffset: 0, acknowledgedOffset: 0, leaseEpoch: 0, segmentId: 0 })
  return region.u8.subarray(0, length)
}

/** Splits the bytes into chunks as a socket might. Each chunk has its own buffer, which a reader may free. */
export function split(random: Random, bytes: Uint8Array): Buffer[] {
  const sizeMax = Math.max(oneOf(random, [1, 7, 100, 2 * bytes.length]), bytes.length / 16)
  const chunks: Buffer[] = []
  for (let at = 0; at < bytes.length; at += chunks.at(-1)!.length)
    chunks.push(Buffer.from(Uint8Array.from(bytes.subarray(at, at + 1 + below(random, sizeMax))).buffer))
  return chunks
}
