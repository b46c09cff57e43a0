import { encodeBatchInto, READ_CHUNK_BYTES } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { refill, WindowStore } from '#actors/log/pool/window-store.js'
import { Batch } from '#actors/log/read/batch.js'
import { CODECS } from '#actors/log/values/codec.js'

// Windows that should differ are compared with `===`, because `toBe` would compare their megabytes of content.

test('windows of the standard sizes are reused, and oversized ones are not kept', () => {
  const store = new WindowStore()
  const small = store.takeWindow(64 * 1024)
  const larger = store.takeLarger(small, 100_000)
  expect(larger.region.byteLength).toBeGreaterThanOrEqual(100_000)
  expect(store.takeWindow(64 * 1024)).toBe(small)
  store.giveWindow(larger)
  expect(store.takeLarger(small, 200_000)).toBe(larger)
  const longest = store.takeLarger(larger, 2 * READ_CHUNK_BYTES)
  expect(longest.region.byteLength).toBeGreaterThanOrEqual(2 * READ_CHUNK_BYTES)
  store.giveWindow(longest)
  expect(store.takeWindow(2 * READ_CHUNK_BYTES) === longest).toBe(false)
  expect(store.takeWindow()).toBe(larger)
})

test('iterating a batch whose window was reused throws RECORD_OVERWRITTEN instead of a corruption error', () => {
  const window = new WindowStore().takeWindow(64 * 1024)
  const content = refill(window)
  const records = ['a', 'b', 'c'].map((value) => ({ value: Buffer.from(value) }))
  const origin = { producerId: 1, producerEpoch: 0, sequenceFirst: 0, timestampMs: 0 }
  const end = encodeBatchInto(window.region, 0, records, origin)
  const batch = new Batch<string>(window.region, 0, end, 0, CODECS.utf8, 0, content)
  const walk = batch[Symbol.iterator]()
  expect(walk.next().value?.value).toBe('a')
  refill(window)
  window.region.u8.fill(0x2e)
  expect(() => walk.next()).toThrow('RECORD_OVERWRITTEN')
})

test('if a larger window cannot be allocated, the reader keeps its current window and releases it only once', () => {
  const store = new WindowStore()
  const window = store.takeWindow(64 * 1024)
  expect(() => store.takeLarger(window, 2 ** 52)).toThrow(RangeError)
  store.giveWindow(window)
  expect(store.takeWindow(64 * 1024)).toBe(window)
  expect(store.takeWindow(64 * 1024) === window).toBe(false)
})
