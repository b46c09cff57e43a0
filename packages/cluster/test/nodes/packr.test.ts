import { expect, test } from 'vitest'
import { Packr } from '#cluster/packr.js'

test('a string in a message keeps its leading byte order mark, whatever its length', () => {
  const packr = new Packr()
  const texts = [0, 61, 62, 1000].map((length) => `\ufeff${'x'.repeat(length)}`)
  expect(packr.unpack(packr.pack(texts))).toEqual(texts)
})
