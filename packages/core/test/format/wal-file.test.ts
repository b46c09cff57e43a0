import fs from 'node:fs'
import { crc32 } from 'node:zlib'
import { expect, it } from 'vitest'
import { decodePartitionState, encodePartitionState, STATE_NONE } from '#core/format/partition-state.js'
import { Region } from '#core/format/region.js'
import { decodeWalFile, FrameBuilder, type WalEntry } from '#core/format/wal-file.js'
import { refusal } from '../support/partition.js'

/** Every future version must read this file. It has one frame that lists a ticket, and one with a write. */
const GOLDEN = new URL('../golden-wal/3-16909060', import.meta.url)
const FILE_ID = 0x0102_0304
const TICKET = 3 * 2 ** 40 + 5
const SEGMENT = { baseOffset: 1000, segmentId: 0x1122_3344, generation: 2 }
const BYTES = new TextEncoder().encode('sixteen bytes...')
const SECOND_AT = 72

function encode(write: { position: number; bytes: Uint8Array } = { position: 192, bytes: BYTES }): Buffer {
  const frame = new FrameBuilder()
  frame.list(TICKET)
  const first = Buffer.from(frame.finish(FILE_ID, 0))
  frame.begin(TICKET, SEGMENT, write.position, write.bytes.length)
  frame.put(write.bytes)
  return Buffer.concat([first, frame.finish(FILE_ID, first.length)])
}

function decode(bytes: Uint8Array, fileId = FILE_ID): { entries: WalEntry[]; damageAt: number | undefined } {
  const region = Region.allocate(bytes.length)
  region.u8.set(bytes)
  const entries: WalEntry[] = []
  return { entries, damageAt: decodeWalFile(region, fileId, 'wal', (entry) => entries.push(entry)) }
}

it('writes and reads the golden WAL file', () => {
  const golden = fs.readFileSync(GOLDEN)
  expect(encode()).toEqual(golden)
  expect(decode(golden)).toEqual({
    damageAt: undefined,
    entries: [
      { ticket: TICKET, baseOffset: 0, segmentId: 0, generation: 0, position: 0, bytes: new Uint8Array() },
      { ticket: TICKET, ...SEGMENT, position: 192, bytes: BYTES },
    ],
  })
})

it('stores the ticket at byte 48 of a state slot', () => {
  const bytes = Buffer.from(encodePartitionState({ ...STATE_NONE, ticket: TICKET }))
  expect(bytes.readBigUInt64LE(48)).toBe(BigInt(TICKET))
  expect(decodePartitionState(new Uint8Array(bytes), 'state').ticket).toBe(TICKET)
})

it('reports a flipped byte as corruption if an intact frame follows, and otherwise as a torn write', () => {
  for (let at = 0; at < encode().length; at++) {
    const bytes = encode()
    bytes[at] ^= 0x10
    const { entries, damageAt } = decode(bytes)
    expect([entries.length, damageAt]).toEqual([1, at < SECOND_AT ? 0 : undefined])
  }
})

it('treats a WAL file that is truncated at any byte as torn', () => {
  for (let length = 0; length < encode().length; length++)
    expect(decode(encode().subarray(0, length))).toMatchObject({ damageAt: undefined })
})

it('ignores a frame that is embedded in a record or belongs to another file', () => {
  const torn = encode({ position: 192, bytes: encode() })
  torn[SECOND_AT] = 0
  expect(decode(torn)).toMatchObject({ entries: [{ position: 0 }], damageAt: undefined })
  expect(decode(encode(), FILE_ID + 1).entries).toEqual([])
})

it('treats an out-of-bounds WAL entry as corruption', () => {
  const writes = [8, 2 ** 32].map((position) => ({ position, bytes: BYTES }))
  for (const write of [...writes, { position: 64, bytes: new Uint8Array(65_544) }])
    expect(decode(encode(write))).toMatchObject({ entries: [{ position: 0 }], damageAt: SECOND_AT })
})

it('refuses another version, and reserved bytes that are not zero', () => {
  for (const at of [4, 24]) {
    const bytes = encode()
    bytes[at] = 2
    bytes.writeUInt32LE(crc32(bytes.subarray(0, 28)), 28)
    refusal('FORMAT_VERSION', () => decode(bytes))
  }
})
