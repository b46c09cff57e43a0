import { expect, test } from 'vitest'
import { packAnswers } from '#actors/entities/routing/messages.js'
import { encodeNumberHeaders } from '#actors/entities/storage/number-headers.js'
import { encodeHeaders } from '#actors/log/values/codec.js'
import { unpack } from '#actors/log/values/msgpack.js'

const NUMBERS = [0, 0.5, ...[5, 7, 8, 16, 31, 32, 52].flatMap((bits) => [2 ** bits - 1, 2 ** bits])]

test.each(NUMBERS)('headers with the number %d get the same bytes as any other headers', (number) => {
  for (const headers of [{}, { id: number }, { id: 2 ** 51, of: number }, { epoch: number, call: 1, dedups: true }])
    expect([...encodeHeaders(encodeNumberHeaders(headers))!]).toEqual([...encodeHeaders(headers)!])
})

test('headers with other values, or with too many, are left to the general encoder', () => {
  const many = Object.fromEntries(NUMBERS.map((_, index) => [`header${index}`, 2 ** 40]))
  const others = ['1', -1, Number.NaN, false, undefined, null, [1]].map((value) => ({ epoch: 1, id: value }))
  for (const headers of [many, ...others]) expect(encodeNumberHeaders(headers)).toBeUndefined()
})

test.each([1, 255, 256, 70_000])('relayed answers of %i bytes are msgpack, which 0.7.0 reads too', (size) => {
  const answers = NUMBERS.flatMap((call, index) => [call, index % 2 === 0, new Uint8Array(size).fill(index)])
  const bytes = packAnswers(answers)
  const comparable = (part: unknown) => (part instanceof Uint8Array ? Buffer.from(part).toString('hex') : part)
  expect((unpack(bytes) as unknown[]).map(comparable)).toEqual(answers.map(comparable))
  expect(bytes.buffer.byteLength).toBe(bytes.length)
})
