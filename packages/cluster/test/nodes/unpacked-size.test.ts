import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { isDeepStrictEqual } from 'node:util'
import { crc32 } from 'node:zlib'
import { NAME_LENGTH_MAX, PARTITIONS_MAX } from '@walrus-log/core'
import { expect, test, vi } from 'vitest'
import { LISTED_BATCHES_MAX, packArguments } from '#cluster/net/calls/packed-batches.js'
import { ClientConnections } from '#cluster/net/client-connections.js'
import { encodeMessage, MessageReader } from '#cluster/net/wire/binary-protocol.js'
import { PROTOCOL_VERSION } from '#cluster/net/wire/messages.js'
import { UNPACKED_BYTES_MAX, unpackedBytes } from '#cluster/net/wire/unpacked-size.js'

const MIB = 1024 * 1024
const HEADER_BYTES = 8
const hello = { version: PROTOCOL_VERSION, node: 1, generation: 1, disk: '', cluster: '' }
const sizeOf = (message: unknown): number => unpackedBytes(encodeMessage(message), HEADER_BYTES)

/** A call whose argument is an array of `count` empty objects. */
function callWithRows(count: number): Buffer {
  const head = encodeMessage({ to: 'answerer', call: ['call', 1, 'appendAll', [[]]] }).subarray(0, -1)
  const frame = Buffer.concat([head, Buffer.of(0xdd, 0, 0, 0, 0), Buffer.alloc(count, 0x80)])
  frame.writeUInt32BE(count, head.length + 1)
  frame.writeUInt32LE(frame.length - 4, 0)
  frame.writeUInt32LE(crc32(frame.subarray(HEADER_BYTES)), 4)
  return frame
}

/** A client connection to a node that never answers calls. */
function connect() {
  const answer = vi.fn(() => new Promise(() => {}))
  const machine = { nowMs: () => 0, soon: setImmediate, after: () => ({ cancel() {} }) }
  const connections = new ClientConnections({ machine, hello: () => hello, answer })
  const [reader, received] = [new MessageReader(), [] as unknown[]]
  const socket = new Duplex({
    read() {},
    write(chunk: Buffer, _encoding, done) {
      received.push(...reader.add(chunk))
      done()
    },
  })
  connections.accept(socket as Socket)
  const send = (frame: Buffer): boolean => socket.emit('data', frame)
  send(encodeMessage({ version: PROTOCOL_VERSION }))
  return { connections, socket, answer, received, send }
}

test('the unpacked size is computed for values of every kind and length', () => {
  const numbers = [0, -1, 200, -100, 60_000, -30_000, 2 ** 31, -(2 ** 30), 2 ** 53 - 1, 0.5, 2n ** 60n, true, null]
  expect(sizeOf(numbers)).toBe(64 + 8 * numbers.length)
  for (const length of [0, 15, 16, 31, 32, 255, 256, 65_535, 65_536]) {
    expect(sizeOf('x'.repeat(length))).toBe(64 + length)
    expect(sizeOf(Buffer.alloc(length))).toBe(64)
    expect(sizeOf(Array(length).fill(1))).toBe(64 + 8 * length)
  }
  expect(sizeOf({ a: undefined, b: [new Date(1), {}] })).toBe(64 + 2 * (64 + 65) + 4 * 64)
})

test('a heartbeat with the maximum number of partitions, each with progress marks, is well within the size limit', () => {
  const marks = { end: 9, open: [1, 2], retries: [1, 1, 1], failed: 1, dead: 0 }
  const share = { partition: 1, generation: 1, offset: 1, isRevoked: false, marks }
  expect(sizeOf({ shares: Array(PARTITIONS_MAX).fill(share) })).toBeLessThan(UNPACKED_BYTES_MAX / 4)
})

test.each([
  ['an array that claims four billion values', [0xdd, 0xff, 0xff, 0xff, 0xff]],
  ['an endless nesting of arrays', Array(100).fill(0x91)],
])('%s exceeds the unpacked size limit', (_what, bytes) => {
  expect(unpackedBytes(Buffer.from(bytes), 0)).toBeGreaterThan(UNPACKED_BYTES_MAX)
})

test.each([
  ['empty input', []],
  ['an array that lacks a value', [0x92, 1]],
  ['a truncated byte string', [0xc4, 9, 1]],
  ['a truncated length', [0xc6, 0]],
  ['a sequence of two messages', [1, 1]],
  ['an extension that defines records', [0xd4, 0x72, 0x40]],
  ['the reserved tag', [0x91, 0xc1]],
])('%s is rejected as malformed', (_what, bytes) => {
  expect(() => unpackedBytes(Buffer.from(bytes), 0)).toThrow()
})

test('a call with a million objects is refused with an error that names the limit, and is not run', () => {
  const { socket, answer, received, send } = connect()
  send(callWithRows(MIB))
  expect(received[1]).toMatchObject({ refused: expect.stringContaining(String(UNPACKED_BYTES_MAX)) })
  expect(socket.writableEnded).toBe(true)
  expect(answer).not.toHaveBeenCalled()
})

test('pending calls are counted by their unpacked size', () => {
  const { connections, socket, send } = connect()
  send(callWithRows(300_000))
  expect(connections.bytes).toBeGreaterThan(16 * MIB)
  expect(socket.isPaused()).toBe(true)
})

test('the port for other nodes enforces the same unpacked size limit', () => {
  expect(() => new MessageReader().add(callWithRows(MIB))).toThrow(String(UNPACKED_BYTES_MAX))
})

const batchesOf = (count: number, name: string) =>
  Array.from({ length: count }, (_, index) => ({
    topic: name + (index % 3),
    createdMs: 2 ** 40 + (index % 2),
    partition: index % PARTITIONS_MAX,
    records: Buffer.alloc(16, index),
    recordCount: 1,
    timestampFirst: index * 2 ** 32,
    timestampMax: 8.64e15,
  }))

test('the longest list of batches that is not packed fits in a message', () => {
  const batches = batchesOf(LISTED_BATCHES_MAX, 'x'.repeat(NAME_LENGTH_MAX - 1))
  const args = packArguments('transact', [{ batches, cursors: Array(PARTITIONS_MAX).fill(Buffer.of(1)) }])
  expect((args[0] as { batches: unknown }).batches).toBe(batches)
  expect(sizeOf(args)).toBeLessThan(UNPACKED_BYTES_MAX - MIB)
})

test('more batches are packed, and reach the handler unchanged', () => {
  const args = [{ name: 'n', batches: batchesOf(LISTED_BATCHES_MAX + 1, 'topic') }]
  const { connections, answer, send } = connect()
  send(encodeMessage({ to: 'answerer', call: ['call', 1, 'transact', packArguments('transact', args)] }))
  expect(isDeepStrictEqual((answer.mock.lastCall as unknown[])[1], args)).toBe(true)
  expect(connections.bytes).toBeGreaterThan(5 * MIB)
})

test.each([
  ['a truncated header', [['t', 1]], Buffer.alloc(31)],
  ['truncated records', [['t', 1]], Buffer.alloc(32).fill(1, 8, 9)],
  ['an unknown topic', [], Buffer.alloc(32)],
])('packed batches with %s are refused', (_what, topics, packed) => {
  const { answer, received, send } = connect()
  send(encodeMessage({ to: 'answerer', call: ['call', 1, 'transact', [{ batches: { topics, packed } }]] }))
  expect(received[1]).toMatchObject({ answer: ['failure', 1, { code: 'INVALID_ARGUMENT' }] })
  expect(answer).not.toHaveBeenCalled()
})
