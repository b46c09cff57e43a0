import { expect, test } from 'vitest'
import { allocateMapped, Region } from '#core/format/region.js'

test('allocateMapped gives a growable buffer of whole words, which V8 maps whatever its size', () => {
  expect(allocateMapped(9)).toMatchObject({ growable: true, byteLength: 16, maxByteLength: 16 })
})

test.each([
  ['private memory', () => Region.allocate(16 * 1024)],
  ['shared memory', () => new Region(new SharedArrayBuffer(16 * 1024))],
  ['shared memory that is hashed in place', () => Region.allocateHashed(16 * 1024)],
])('put copies exactly the given bytes into %s, at any alignment', (_, make) => {
  const source = new Uint8Array(8 * 1024).map((_, index) => 1 + (index % 251))
  for (const length of [0, 1, 8, 31, 32, 33, 128, 129, 760, 4096, 4097, 8000]) {
    for (let shift = 0; shift < 8; shift++) {
      const bytes = source.subarray(shift, shift + length)
      const region = make()
      region.put(24, bytes)
      expect(region.bytes.subarray(24, 24 + length).equals(bytes)).toBe(true)
      expect(region.bytes.subarray(0, 24).every((byte) => byte === 0)).toBe(true)
      expect(region.bytes.subarray(24 + length).every((byte) => byte === 0)).toBe(true)
    }
  }
})
