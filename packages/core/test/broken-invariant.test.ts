import { expect, test } from 'vitest'
import { decodeError, encodeError } from '#core/error-codec.js'
import { assert, brokenInvariant, isBrokenInvariant } from '#core/errors.js'

test('a broken invariant is recognised by its field, also after the error codec, and not by its text', () => {
  const error = brokenInvariant('offsets rise')
  expect(() => assert(false, 'offsets rise')).toThrow(expect.toSatisfy(isBrokenInvariant))
  expect(error.message).toBe('invariant broken: offsets rise')
  expect(isBrokenInvariant(decodeError(structuredClone(encodeError(error))))).toBe(true)
  expect(isBrokenInvariant(new Error(error.message))).toBe(false)
  expect(isBrokenInvariant(undefined)).toBe(false)
})
