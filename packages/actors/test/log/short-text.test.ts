import { expect, test } from 'vitest'
import { shortText } from '#actors/log/values/short-text.js'

test("ASCII text of up to 12 bytes is decoded from any position, and longer text is left to Node's own decoder", () => {
  const bytes = Buffer.from('é\0user:42\x7f-abcdefgh')
  for (let from = 2; from < 6; from++) {
    for (let length = 0; length <= 12; length++) {
      expect(shortText(bytes, from, length)).toBe(bytes.toString('utf8', from, from + length))
    }
    expect(shortText(bytes, from, 13)).toBeUndefined()
  }
})

test('a byte above 127 is detected at any position', () => {
  for (let length = 1; length <= 12; length++) {
    for (let at = 0; at < length; at++) {
      const bytes = Buffer.alloc(length, 'a')
      bytes[at] = 0x80
      expect(shortText(bytes, 0, length)).toBeUndefined()
    }
  }
})
