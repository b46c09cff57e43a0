import { expect, test } from 'vitest'
import { freeBytes, freeOwnBytes, holdBytes } from '#core/free-bytes.js'

const many = (): Uint8Array => new Uint8Array(100_000)

test('bytes that are on hold are not freed until the last hold on their buffer is released', () => {
  const bytes = many()
  const releases = [holdBytes(bytes), holdBytes(bytes.subarray(50_000))]
  freeBytes(bytes)
  releases[0]()
  expect(bytes).toHaveLength(100_000)
  releases[1]()
  expect(bytes).toHaveLength(0)
})

test('releasing a hold does not free bytes by itself', () => {
  const bytes = many()
  holdBytes(bytes)()
  expect(bytes).toHaveLength(100_000)
  freeBytes(bytes)
  expect(bytes).toHaveLength(0)
})

test('a small buffer is freed only by freeOwnBytes, and only if the view covers all of it', () => {
  const bytes = new Uint8Array(10_000)
  freeBytes(bytes)
  freeOwnBytes(bytes.subarray(1))
  expect(bytes).toHaveLength(10_000)
  freeOwnBytes(bytes)
  expect(bytes).toHaveLength(0)
})
