import { Region } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { CODECS } from '#actors/log/values/codec.js'
import { unpack } from '#actors/log/values/msgpack.js'

const { encode, decode } = CODECS.msgpack

test('decoded values of any size share no memory with the read window or with each other', () => {
  const region = Region.allocate(2048)
  const values = Array.from({ length: 250 }, (_, size) => ({ bytes: new Uint8Array(size).fill(size), name: 'é' }))
  const decoded = values.map((value) => {
    const bytes = encode(value)
    region.put(1001, bytes)
    return decode(region, 1001, bytes.length)
  })
  expect(decoded).toEqual(values)
})

test.each([Uint8Array, Buffer])('unpacked bytes have the class of their source, and their own memory: %#', (Bytes) => {
  const sizes = Array.from({ length: 250 }, (_, size) => size)
  const copyOf = (bytes: Uint8Array) => (Bytes === Buffer ? Buffer.from(bytes) : new Uint8Array(bytes))
  const unpacked = sizes.map((size) => unpack(copyOf(encode(Buffer.alloc(size, size)))))
  expect(unpacked).toStrictEqual(sizes.map((size) => copyOf(Buffer.alloc(size, size))))
})

test.each([10, 300])(
  'a truncated value is rejected even after the complete value was decoded: %i characters',
  (size) => {
    const value = { text: 'x'.repeat(size), number: 1.5 }
    const bytes = encode(value)
    const region = Region.allocate(bytes.length + 8)
    region.put(8, bytes)
    for (let length = 0; length < bytes.length; length++) {
      expect(decode(region, 8, bytes.length)).toEqual(value)
      expect(() => decode(region, 8, length), `${length} bytes`).toThrow()
      expect(unpack(bytes)).toEqual(value)
      expect(() => unpack(bytes.subarray(0, length)), `${length} bytes`).toThrow()
    }
  },
)
