import { expect, test } from 'vitest'
import { halfSipHash, KeyTable } from '#actors/entities/storage/key-table.js'

test('halfSipHash matches the published test vectors', () => {
  const hashOf = (length: number): string => {
    const hash = new Int32Array(2)
    halfSipHash(
      Uint8Array.from({ length: 20 }, (_, index) => index - 1),
      1,
      length,
      Int32Array.of(0x0302_0100, 0x0706_0504),
      hash,
      0,
    )
    return Buffer.from(hash.buffer).toString('hex')
  }
  expect([0, 1, 3, 4, 15].map(hashOf)).toEqual([
    '218d1f59b9b83cc8',
    'be552412f8387315',
    'ce0f1a45f7060679',
    'd5e78a175be52ea1',
    '217d0bcb4e81c902',
  ])
})

test('each key keeps its latest offset as the table grows', () => {
  const table = new KeyTable([1, 2])
  const keys = Array.from({ length: 10_000 }, (_, index) => Buffer.from(index === 0 ? '' : `key ${index}`))
  for (const [index, key] of keys.entries()) table.set(key, index)
  for (const [index, key] of keys.entries()) if (index % 2 === 1) table.set(key, 2 ** 52 + index)
  expect(table.size).toBe(keys.length)
  expect(keys.filter((key, index) => table.get(key) !== index + (index % 2) * 2 ** 52)).toEqual([])
  expect(table.get(Buffer.from('another'))).toBe(-1)
})
