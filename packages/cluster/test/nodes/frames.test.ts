import { randomBytes } from 'node:crypto'
import { PassThrough } from 'node:stream'
import { expect, test } from 'vitest'
import { encodeMessage, MessageReader, writeMessage } from '#cluster/links/frame.js'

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

/** In chunks of their own memory, as a socket gives them. */
function received(bytes: Buffer): unknown[] {
  const reader = new MessageReader()
  const messages: unknown[] = []
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES)
    messages.push(...reader.add(Buffer.from(new Uint8Array(bytes.subarray(at, at + CHUNK_BYTES)).buffer)))
  return messages
}

test('messages with few and with many bytes arrive as they were written, one behind the other', () => {
  const loads = [0, 100, 20_000, 65_400, 300_000, 100].map((bytes) => randomBytes(bytes))
  const messages = loads.flatMap((load) => [feedOf(load), callOf(load)])
  const arrived = received(Buffer.concat(messages.map(written)))
  expect(arrived.map((message) => encodeMessage(message).toString('base64'))).toEqual(
    messages.map((message) => encodeMessage(message).toString('base64')),
  )
})

test.each([100, 300_000])('a flipped bit is noticed, except in batches that are fed: %i bytes', (bytes) => {
  const flipped = (message: unknown, fromEnd: number): Buffer => {
    const frame = written(message)
    frame[frame.length - fromEnd] ^= 1
    return frame
  }
  const load = Buffer.alloc(bytes)
  expect(() => received(flipped(callOf(load), 1))).toThrow()
  for (let before = 1; before <= 60; before++) expect(() => received(flipped(feedOf(load), bytes + before))).toThrow()
  // The copy that takes them checks them.
  expect(received(flipped(feedOf(load), 1))).toHaveLength(1)
})
