import { randomBytes } from 'node:crypto'
import { PassThrough, Writable } from 'node:stream'
import { freeBytes } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { encodeMessage, MessageReader, writeCompact, writeMessage } from '#cluster/net/wire/binary-protocol.js'
import type { ReplicaMessage, Replicate, ReplicateReply } from '#cluster/replication/messages.js'

const CHUNK_BYTES = 64 * 1024

const feedOf = (batches: Buffer) => ({ to: 'copy', partition: 'trips/0', message: { type: 'feed', from: 7, batches } })
const callOf = (data: Buffer) => ({ to: 'answerer', call: ['call', 1, 'propose', [data]] })

function written(message: unknown): Buffer {
  const socket = new PassThrough({ highWaterMark: 2 ** 24 })
  const bytes = writeMessage(socket, message)
  const frame: Buffer = socket.read(bytes)
  expect(frame).toHaveLength(bytes)
  return frame
}

/** Decodes the bytes in separately allocated chunks, as a socket delivers them. */
function received(bytes: Buffer): unknown[] {
  const reader = new MessageReader()
  const messages: unknown[] = []
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES)
    messages.push(...reader.add(Buffer.from(new Uint8Array(bytes.subarray(at, at + CHUNK_BYTES)).buffer)))
  return messages
}

test('small and large messages arrive unchanged and in order', () => {
  const loads = [0, 100, 20_000, 65_400, 300_000, 100].map((bytes) => randomBytes(bytes))
  const messages = loads.flatMap((load) => [feedOf(load), callOf(load)])
  const arrived = received(Buffer.concat(messages.map(written)))
  expect(arrived.map((message) => encodeMessage(message).toString('base64'))).toEqual(
    messages.map((message) => encodeMessage(message).toString('base64')),
  )
})

test('a chunk is freed if it holds only part of a long frame, and kept if it holds a complete message', () => {
  const calls = [100_000, 20_000].map((bytes) => callOf(randomBytes(bytes)))
  const [long, short] = calls.map(written)
  const [begin, end] = [long.subarray(0, CHUNK_BYTES), long.subarray(CHUNK_BYTES)]
  const chunks = [begin, end, short, begin, Buffer.concat([end, short])].map((bytes) =>
    Buffer.from(new Uint8Array(bytes).buffer),
  )
  const reader = new MessageReader()
  const arrived = chunks.flatMap((chunk) => reader.add(chunk))
  expect(chunks.map(({ length }) => length === 0)).toEqual([true, true, false, true, false])
  const textOf = (message: unknown): string => encodeMessage(message).toString('base64')
  expect(arrived.map(textOf)).toEqual([...calls, ...calls].map(textOf))
})

test.each([100, 300_000])('a flipped bit is detected, except inside replicated batches (%i bytes)', (bytes) => {
  const flipped = (message: unknown, fromEnd: number): Buffer => {
    const frame = written(message)
    frame[frame.length - fromEnd] ^= 1
    return frame
  }
  const load = Buffer.alloc(bytes)
  expect(() => received(flipped(callOf(load), 1))).toThrow()
  for (let before = 1; before <= 60; before++) expect(() => received(flipped(feedOf(load), bytes + before))).toThrow()
  // The receiving replica verifies the batches' own checksums.
  expect(received(flipped(feedOf(load), 1))).toHaveLength(1)
})

const NUMBERS = { epoch: 3, session: 2 ** 31 + 5, next: 2 ** 53 - 1, committed: 11 }
const FED: ReplicateReply = { type: 'fed', ...NUMBERS, synced: -1 }
const FEED: Replicate = { type: 'feed', ...NUMBERS, lease: 2, first: 4, trimmed: 6, purged: 8, from: 2 ** 40 }

function writtenShort(message: ReplicaMessage, partition = 'trips/0'): Buffer {
  const socket = new PassThrough({ highWaterMark: 2 ** 24 })
  writeCompact(socket, { to: 'copy', partition, message })
  return socket.read(socket.readableLength)
}

test.each(['t/0', 'trips/12', 'Straße/0', `${'ü'.repeat(600)}/0`])(
  'replica messages keep all their fields in both the short and the general encoding (case %#)',
  (partition) => {
    const messages: ReplicaMessage[] = [
      FED,
      { ...FED, isGap: true },
      { ...FED, newer: 9 },
      FEED,
      { ...FEED, producers: randomBytes(30), batches: randomBytes(8) },
      ...[8, 20_000, 300_000].map((bytes) => ({ ...FEED, batches: randomBytes(bytes) })),
    ]
    const asText = (value: object): string =>
      JSON.stringify(
        Object.entries(value)
          .map(([name, field]) => [name, field instanceof Uint8Array ? Buffer.from(field).toString('base64') : field])
          .sort(),
      )
    const arrived = received(Buffer.concat(messages.map((message) => writtenShort(message, partition)))) as {
      message: ReplicaMessage
    }[]
    expect(arrived).toMatchObject(messages.map(() => ({ to: 'copy', partition })))
    expect(arrived.map(({ message }) => asText(message))).toEqual(messages.map(asText))
  },
)

test.each([1024, 300_000])('batches of %i bytes arrive aligned, so they need not be copied', (bytes) => {
  const [{ message }] = received(writtenShort({ ...FEED, batches: Buffer.alloc(bytes) })) as { message: Replicate }[]
  expect(message.batches!.byteOffset % 8).toBe(0)
})

test('a flipped bit or a truncation in the short encoding is detected', () => {
  for (const message of [FED, { ...FEED, batches: Buffer.alloc(0) }]) {
    const frame = writtenShort(message)
    expect(frame.length).toBeLessThan(100)
    for (let bit = 4 * 8; bit < frame.length * 8; bit++) {
      const flipped = Buffer.from(frame)
      flipped[bit >>> 3] ^= 1 << (bit & 7)
      expect(() => received(flipped)).toThrow()
    }
    for (let length = 1; length < frame.length - 4; length++) {
      const cut = Buffer.from(frame.subarray(0, 4 + length))
      cut.writeUInt32LE(length)
      expect(() => received(cut)).toThrow()
    }
  }
})

test('a short form that ends inside its first word is refused, even if its checksum is that of no bytes', () => {
  expect(() => received(Buffer.from('0600000000000000c102', 'hex'))).toThrow()
})

test('batches queued on a slow socket are freed only after they are written', () => {
  const batches = new Uint8Array(100_000)
  const takes: (() => void)[] = []
  const socket = new Writable({ writev: (_, done) => void takes.push(done) })
  writeCompact(socket, { to: 'copy', partition: 'trips/0', message: { ...FEED, batches } })
  freeBytes(batches)
  expect(batches).toHaveLength(100_000)
  takes[0]()
  expect(batches).toHaveLength(0)
})
