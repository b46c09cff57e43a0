import assert from 'node:assert/strict'
import type { Writable } from 'node:stream'
import { crc32 } from 'node:zlib'
import { test } from 'vitest'
import { decodedBytes, decodeMessage, MessageReader, writeCompact } from '#cluster/net/wire/binary-protocol.js'
import { FrameReader, frameOf } from '#cluster/net/wire/frame-reader.js'
import type { NodeMessage } from '#cluster/net/wire/messages.js'
import { SHORT, shortHeadEnd } from '#cluster/net/wire/short-messages.js'
import { notAMessageError, UNPACKED_BYTES_MAX } from '#cluster/net/wire/unpacked-size.js'
import { below, type Random, randomBytes } from '../../../core/test/support/random.js'
import { oneOf } from '../world/events.js'
import { fuzz } from './fuzz.js'
import { anyValue, mutateBytes, mutateFrame, split } from './mutate.js'

const file = 'frames'

function anyMessage(random: Random): NodeMessage {
  const number = (): number => below(random, oneOf(random, [2, 1000, 2 ** 53]))
  // Occasionally use large batches, because they are written without being copied.
  const batches = Buffer.alloc(random() < 0.01 ? 20_000 : 8 * below(random, 8), below(random, 256))
  const partition = oneOf(random, ['trips/0', 'grüße~12/255', `${'x'.repeat(200)}/1`])
  const both = { epoch: number(), session: number(), next: number(), committed: number() }
  const feed = { ...both, lease: number(), first: number(), trimmed: number(), purged: number(), from: number() }
  return oneOf<NodeMessage>(random, [
    { to: 'copy', partition, message: { type: 'feed', ...feed, batches } },
    { to: 'copy', partition, message: { type: 'fed', ...both, synced: number() } },
    { to: 'copy', partition, message: { type: 'fed', ...both, synced: number(), isGap: true } },
    { to: 'beat', places: { 1: { generation: number(), host: 'one', port: 6000 } }, isWell: true, hears: [2, 3] },
    { to: 'answerer', call: ['call', number(), 'appendAll', [partition, [true, false], batches]] },
    { to: 'asker', answer: ['answer', number(), { first: number(), next: null, names: [partition, ''] }] },
  ])
}

function framed(message: NodeMessage): Buffer {
  const pieces: Buffer[] = []
  const socket = {
    cork() {},
    uncork() {},
    write(piece: Uint8Array, onSent?: () => void) {
      pieces.push(Buffer.from(piece))
      onSent?.()
    },
  }
  writeCompact(socket as unknown as Writable, message)
  return Buffer.concat(pieces)
}

/** Mutates a message's frame, and usually fixes the checksum. In the short form, the checksum covers only the header. */
function mutateMessage(random: Random, message: NodeMessage): Buffer {
  const frame = mutateFrame(random, framed(message))
  if (frame[8] === SHORT && random() < 0.8) frame.writeUInt32LE(crc32(frame.subarray(8, shortHeadEnd(frame, 8))), 4)
  return frame
}

/** Converts all byte arrays to hex, so that a Buffer and a Uint8Array compare equal. */
function comparable(value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString('hex')
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(Object.entries(value).map(([key, part]) => [key, comparable(part)]))
}

/** A lower bound for a value's size in memory: one word per element, and one byte per character. */
function bytesOf(value: unknown): number {
  if (typeof value === 'string') return 8 + value.length
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return 8
  return Object.values(value).reduce((sum: number, part) => sum + bytesOf(part), 8)
}

test('messages arrive as they were sent, however their bytes are split', () =>
  fuzz({
    file,
    make: (random) => Array.from({ length: 1 + below(random, 3) }, () => anyMessage(random)),
    check(messages, random) {
      const reader = new MessageReader()
      const chunks = split(random, Buffer.concat(messages.map(framed)))
      const received = chunks.flatMap((chunk) => reader.add(chunk).map(comparable))
      assert.deepEqual(received, messages.map(comparable))
      assert.equal(reader.isInsideFrame, false)
      return 'arrived'
    },
    outcomes: ['arrived'],
  }))

test('a frame reader splits frames by their length prefixes, and rejects those above its limit', () =>
  fuzz({
    file,
    make(random) {
      const frames = Array.from({ length: 4 }, () => frameOf('', randomBytes(random, below(random, 40))))
      return mutateBytes(random, Buffer.concat(frames))
    },
    check(bytes, random) {
      const bytesMax = 32
      const expected: string[] = []
      for (let at = 0; at + 4 <= bytes.length;) {
        const length = bytes.readUInt32LE(at)
        at += 4 + length
        if (length === 0 || length > bytesMax) expected.push('refused')
        else if (at <= bytes.length) expected.push(bytes.toString('hex', at - length, at))
      }
      const reader = new FrameReader(bytesMax)
      const found: string[] = []
      for (const chunk of split(random, bytes)) {
        reader.add(chunk)
        for (let body = reader.next(); body !== undefined; body = reader.next())
          found.push(body === 'refused' ? body : body.toString('hex'))
      }
      assert.deepEqual(found, expected)
      return found.includes('refused') ? 'some refused' : 'all taken'
    },
    outcomes: ['some refused', 'all taken'],
  }))

test('a mutated frame is decoded or rejected, and never uses more memory than was estimated', () =>
  fuzz({
    file,
    make(random) {
      const odd = { to: 'asker', answer: ['answer', 1, anyValue(random, 4)] } as const
      return mutateMessage(random, random() < 0.3 ? odd : anyMessage(random)).subarray(4)
    },
    check(body) {
      let measured: number
      let message: unknown
      try {
        measured = decodedBytes(body)
        if (measured > UNPACKED_BYTES_MAX) return 'too large'
        message = decodeMessage(body)
      } catch (error) {
        const { message } = error as Error
        // Non-string keys are only detected during unpacking.
        if (!message.includes('non-string keys')) assert.equal(message, notAMessageError().message)
        return 'no message'
      }
      const isShort = body[4] === SHORT
      assert.ok(bytesOf(message) <= (isShort ? 256 + body.length : measured))
      assert.ok(Object.keys(Object.prototype).length === 0)
      return isShort ? 'short form' : 'msgpack'
    },
    outcomes: ['too large', 'no message', 'short form', 'msgpack'],
  }))
