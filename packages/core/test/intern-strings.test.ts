import { expect, test } from 'vitest'
import { internStrings } from '#core/intern-strings.js'

test('internStrings returns an equal copy of plain objects, and passes other values through unchanged', () => {
  const sent = structuredClone({
    type: 'open',
    place: { durability: 'disk', ['__proto__']: 'own' },
    bytes: new Uint8Array([1, 2]),
    epochs: new Map([[1, 2]]),
    names: ['a'],
    nothing: null,
    left: undefined,
  })
  const own = internStrings(sent)
  expect(own).toEqual(sent)
  expect(Object.keys(own.place)).toEqual(['durability', '__proto__'])
  expect([own.bytes, own.epochs, own.names]).toEqual([sent.bytes, sent.epochs, sent.names])
  expect(own.bytes).toBe(sent.bytes)
  expect(own.epochs).toBe(sent.epochs)
  expect([internStrings('x'), internStrings(7), internStrings(undefined)]).toEqual(['x', 7, undefined])
})
