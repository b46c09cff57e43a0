import { expect, test } from 'vitest'
import { freeBytes, freeOwnBytes, holdBytes } from '#core/free-bytes.js'

const many = (): Uint8Array => new Uint8Array(100_000)

test('bytes that are held are freed when the last hold of their memory ends', () => {
  const bytes = many()
  const releases = [holdBytes(bytes), holdBytes(bytes.subarray(50_000))]
  freeBytes(bytes)
  releases[0]()
  expect(bytes).toHaveLength(100_000)
  releases[1]()
  expect(bytes).toHaveLength(0)
})

test('a hold frees nothing by itself', () => {
  const bytes = many()
  holdBytes(bytes)()
  expect(bytes).toHaveLength(100_000)
  freeBytes(bytes)
  expect(bytes).toHaveLength(0)
})

test('fewer bytes are freed where they are all of their memory, and nobody else has that', () => {
  const bytes = new Uint8Array(10_000)
  freeBytes(bytes)
  freeOwnBytes(bytes.subarray(1))
  expect(bytes).toHaveLength(10_000)
  freeOwnBytes(bytes)
  expect(bytes).toHaveLength(0)
})
