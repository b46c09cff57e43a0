import { createRequire } from 'node:module'
import vm from 'node:vm'
import { Region } from '@walrus-log/core'
import { describe, expect, test } from 'vitest'
import { CODECS } from '#actors/log/values/codec.js'
import { pack } from '#actors/log/values/msgpack.js'
import { withStoredMaps } from '#actors/log/values/stored-map.js'

// The application's copy. Outside the bundle, an import would give this test the codec's own.
const { addExtension, Packr }: typeof import('msgpackr') = createRequire(import.meta.url)('msgpackr')

const codec = CODECS.msgpack

function read(bytes: Uint8Array): unknown {
  const region = Region.allocate(bytes.length + 16)
  region.u8.set(bytes, 8)
  return codec.decode(region, 8, bytes.length)
}

const roundTrip = (value: unknown): unknown => read(codec.encode(value))

const hex = (bytes: string): unknown => read(Buffer.from(bytes.replaceAll(' ', ''), 'hex'))

describe('a msgpack value round-trips', () => {
  test('even if it was created in another realm (vm context)', () => {
    const source = `({
      at: new Date(86400000), frame: new Uint8Array([1, 2, 3]), doubles: new Float64Array([1.5]), tags: new Set(['hot']),
      pattern: /a/g, list: [1, { two: 2 }], memory: new ArrayBuffer(4), view: new DataView(new ArrayBuffer(2)),
    })`
    const here = vm.runInThisContext(source)
    expect(roundTrip(vm.runInNewContext(source))).toStrictEqual(here)
    const state = vm.runInNewContext(`new Map([[1, ${source}]])`)
    expect(roundTrip(withStoredMaps(state))).toStrictEqual(new Map([[1, here]]))
    expect(roundTrip(vm.runInNewContext(`new RangeError('one')`))).toStrictEqual(new RangeError('one'))
  })

  test('if it is an AggregateError, including its nested errors', () => {
    const errors = [new TypeError('first', { cause: 5 }), new Error('second')]
    const back = roundTrip(new AggregateError(errors, 'both')) as AggregateError
    expect(back).toBeInstanceOf(AggregateError)
    expect(back.message).toBe('both')
    expect(back.errors).toStrictEqual(errors)
    expect(roundTrip(AbortSignal.abort().reason)).toMatchObject({ name: 'AbortError' })
  })

  test('if it has more than 65,535 properties', () => {
    const wide = Object.fromEntries(Array.from({ length: 70_000 }, (_, index) => [`k${index}`, index]))
    // Test the object both as a value and as an actor's state, which may contain Maps.
    expect(roundTrip({ wide, after: 1 })).toStrictEqual({ wide, after: 1 })
    expect(roundTrip(withStoredMaps([wide, new Map()]))).toStrictEqual([wide, new Map()])
  })
})

describe('a value that msgpack cannot round-trip is rejected with its path:', () => {
  class Frame extends Uint8Array {}
  class Packet extends Buffer {}
  const values: Record<string, unknown> = {
    'an instance of a class that extends a typed array': new Frame(3),
    'an instance of a class that extends Buffer': Object.setPrototypeOf(Buffer.from('x'), Packet.prototype),
    'a Map with an object as key': new Map([[{ id: 1 }, 1]]),
    'a Map with a date as key': new Map([[new Date(), 1]]),
    'a Map with bytes as key': new Map([[Buffer.from('x'), 1]]),
    'a promise from another realm': vm.runInNewContext('Promise.resolve(1)'),
    'a SharedArrayBuffer': new SharedArrayBuffer(8),
    'a Float16Array': new Float16Array(2),
  }
  test.each(Object.entries(values))('%s', (_what, value) => {
    const refusal = expect.objectContaining({ code: 'INVALID_ARGUMENT', field: 'value.list[1]' })
    expect(() => codec.encode({ list: [0, value] })).toThrow(refusal)
  })
})

describe('stored values that earlier releases could not read are decoded as far as possible:', () => {
  test('a Map with non-string keys', () => {
    // { m: Map { { a: 1 } => 2, 'k' => 3 }, n: { b: 1 } }
    expect(hex('82 a1 6d 82 81 a1 61 01 02 a1 6b 03 a1 6e 81 a1 62 01')).toStrictEqual({
      m: new Map<unknown, number>([
        [{ a: 1 }, 2],
        ['k', 3],
      ]),
      n: { b: 1 },
    })
    // Decode it next to a Map that a journal stored explicitly as a Map.
    expect(hex('92 81 90 01 d4 4d 00 92 a1 61 01')).toStrictEqual([new Map([[[], 1]]), new Map([['a', 1]])])
  })

  test('the bytes of a Float16Array', () => {
    expect(hex('81 a1 66 c7 03 74 ff 00 3c')).toStrictEqual({ f: new Uint8Array([0x00, 0x3c]) })
  })

  test('an AggregateError, without its errors', () => {
    const error = hex('d4 65 00 93 ae 41 67 67 72 65 67 61 74 65 45 72 72 6f 72 a1 78 c0')
    expect(error).toMatchObject({ name: 'AggregateError', message: 'x', errors: [] })
  })
})

test("an application's own msgpackr extensions do not conflict with those of the codec", () => {
  class Own {
    readonly text = 'own'
  }
  for (const type of [0x4d, 0x65, 0x74, 0x77]) {
    addExtension({ Class: Own, type, write: () => 1, read: () => new Own() })
    const packr = new Packr()
    expect(packr.unpack(packr.pack([new Own()]))).toStrictEqual([new Own()])
  }
  const values = [new Map([[1, 2]]), new Float32Array(2), new Error('x'), { text: 'own' }]
  expect(roundTrip(withStoredMaps(values))).toStrictEqual(values)
  expect(read(pack(new Own(), 'value'))).toStrictEqual({ text: 'own' })
})

test('a truncated value is rejected, regardless of the bytes that follow it', () => {
  const value = { text: 'x'.repeat(40), bytes: Uint8Array.of(1, 2, 3), numbers: [1.5, 2 ** 40] }
  const bytes = CODECS.msgpack.encode(value)
  const region = Region.allocate(bytes.length + 64)
  region.put(8, bytes)
  expect(CODECS.msgpack.decode(region, 8, bytes.length)).toEqual(value)
  for (let length = 0; length < bytes.length; length++)
    expect(() => CODECS.msgpack.decode(region, 8, length), `${length} bytes`).toThrow()
})

test('a string keeps its leading byte order mark, whatever its length', () => {
  for (const length of [0, 20, 61, 62, 1000, 70_000]) {
    const text = `\ufeff${'x'.repeat(length)}`
    expect(roundTrip({ [text]: text }), `${length} characters`).toEqual({ [text]: text })
  }
})
