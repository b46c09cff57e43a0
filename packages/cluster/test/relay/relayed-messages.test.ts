import {
  decodeRelayedBatch,
  encodeRelayedBatch,
  type RelayedBatch,
} from '@walrus-log/actors/internal/log/forward/protocol/relayed-messages.js'
import { expect, test } from 'vitest'
import { below, randomOf, SEED } from '../../../core/test/support/random.js'

const bytes = (...values: number[]) => new Uint8Array(values)
const BATCH: RelayedBatch = {
  sender: 2 ** 52 - 1,
  messages: [
    { call: 0, after: undefined, key: bytes(), value: bytes(1, 2), headers: undefined },
    { call: 2 ** 52 + 1, after: 0, key: bytes(3), value: bytes(4), headers: bytes(5, 6) },
  ],
}
const FIRST_MESSAGE_AT = 12

/** A view with other bytes on both sides, as in a socket's buffer. */
const embedded = (batch: Uint8Array): Uint8Array =>
  new Uint8Array([...Array(3).fill(255), ...batch, ...Array(64).fill(0)]).subarray(3, 3 + batch.length)

test('a batch is decoded as it was encoded, anywhere in a buffer', () => {
  expect(decodeRelayedBatch(embedded(encodeRelayedBatch(BATCH)))).toEqual(BATCH)
})

test('the confirmations that 0.9.0 sends are skipped', () => {
  const batch = Buffer.from(encodeRelayedBatch(BATCH))
  batch.writeUInt32LE(2, 8)
  const parts = [batch.subarray(0, FIRST_MESSAGE_AT), Buffer.alloc(2 * 8, 1), batch.subarray(FIRST_MESSAGE_AT)]
  expect(decodeRelayedBatch(embedded(Buffer.concat(parts)))).toEqual(BATCH)
})

test('a batch that is cut is malformed, unless it ends before a message', () => {
  const whole = embedded(encodeRelayedBatch(BATCH))
  const accepted = [...whole.keys()].flatMap((end) => decodeRelayedBatch(whole.subarray(0, end)) ?? [])
  expect(accepted).toEqual([0, 1].map((count) => ({ ...BATCH, messages: BATCH.messages.slice(0, count) })))
})

test.each([
  ['count of skipped numbers', 8],
  ['key length', FIRST_MESSAGE_AT + 16],
  ['value length', FIRST_MESSAGE_AT + 20],
  ['headers length', FIRST_MESSAGE_AT + 24],
])('a %s beyond the end is malformed', (_, at) => {
  const batch = Buffer.from(encodeRelayedBatch(BATCH))
  batch.writeUInt32LE(2 ** 32 - 1, at)
  expect(decodeRelayedBatch(batch)).toBeUndefined()
})

test.each([Number.NaN, Number.POSITIVE_INFINITY, 0.5, 2 ** 53])('the call number %d is malformed', (call) => {
  const messages = [{ ...BATCH.messages[0], call }]
  expect(decodeRelayedBatch(encodeRelayedBatch({ ...BATCH, messages }))).toBeUndefined()
})

test('a damaged batch never throws, or yields bytes from outside itself', () => {
  const random = randomOf(SEED)
  for (let round = 0; round < 2000; round++) {
    const batch = embedded(encodeRelayedBatch(BATCH))
    for (let count = 0; count < 2; count++) batch[below(random, batch.length)] = below(random, round % 2 ? 256 : 8)
    for (const { key, value, headers = value } of decodeRelayedBatch(batch)?.messages ?? [])
      for (const { byteOffset, length } of [key, value, headers])
        expect(byteOffset + length).toBeLessThanOrEqual(batch.byteOffset + batch.length)
  }
})
