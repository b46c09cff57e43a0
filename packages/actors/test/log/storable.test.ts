import { spawnSync } from 'node:child_process'
import vm from 'node:vm'
import { NESTING_MAX, Region } from '@walrus-log/core'
import { describe, expect, test } from 'vitest'
import { CODECS, CopiedHeaders, encodeHeaders } from '#actors/log/values/codec.js'
import { parseJson } from '#actors/log/values/json.js'
import { isJsonTooDeep } from '#actors/log/values/nesting.js'
import { withStoredMaps } from '#actors/log/values/stored-map.js'
import { flatten, unflatten } from '#actors/system/kernel/flat-value.js'

function roundTrip(codec: 'json' | 'msgpack', value: unknown): unknown {
  const bytes = CODECS[codec].encode(value)
  const region = Region.allocate(bytes.length)
  region.put(0, bytes)
  return CODECS[codec].decode(region, 0, bytes.length)
}

const jsonOf = (value: unknown): unknown => CODECS.json.prepare(value)
const refusal = (field: string, words = '') =>
  expect.objectContaining({ code: 'INVALID_ARGUMENT', field, message: expect.stringContaining(words) })
const brackets = (levels: number): string => '['.repeat(levels) + ']'.repeat(levels)
const HALF = '🍵'[0]

class Account {
  cents = 500
}

class Money {
  readonly #cents: number = 500

  format(): string {
    return `${this.#cents} cents`
  }
}

describe('json', () => {
  test.each(
    Object.entries({
      'a Map': new Map([['tea', 2]]),
      'an empty Map': new Map(),
      'a Map from another realm': vm.runInNewContext('new Map([[1, 2]])'),
      'a Set': new Set([1]),
      'an error': new RangeError('empty'),
      'an error with fields': Object.assign(new Error('denied'), { status: 403 }),
      'a promise': Promise.resolve(1),
      'a RegExp': /tea/,
      'an ArrayBuffer': new ArrayBuffer(1),
      'a Uint8Array': Uint8Array.of(1),
      'an instance with only private fields': new Money(),
      'an instance of its subclass': new (class Price extends Money {})(),
      'an instance with only getters': new (class Total {
        get cents(): number {
          return 500
        }
      })(),
      'an iterator': [1].values(),
      NaN: Number.NaN,
      'a boxed NaN': Object(Number.NaN),
      Infinity: Number.NEGATIVE_INFINITY,
      'an invalid Date': new Date(Number.NaN),
      'a Map that toJSON returns': { toJSON: () => new Map([[1, 2]]) },
    }),
  )('refuses %s, with its path', (_what, value) => {
    expect(() => jsonOf(value)).toThrow(refusal('value'))
    const within = Object.assign(new Account(), { 'a b': [0, value] })
    expect(() => jsonOf({ within })).toThrow(refusal('value.within["a b"][1]'))
  })

  test('writes every other value as JSON.stringify does', () => {
    const values = [
      { empty: {}, none: null, missing: undefined, method() {}, list: [undefined, -0, 1e21], half: HALF },
      [new Date(0), new URL('https://example.com/'), new Account(), Object('a'), Object(1), Object.create(null)],
      [
        Buffer.from('a'),
        new (class Ping {})(),
        new Float32Array(0),
        Float32Array.of(0.5),
        JSON.rawJSON('1.10'),
        JSON.parse('{"__proto__":1}'),
      ],
      { named: { toJSON: (key: string) => key }, listed: [{ toJSON: (key: string) => key }], gone: { toJSON() {} } },
      { hidden: new Map(), toJSON: () => ({ kept: 1, toJSON: () => 'not called' }) },
      Object.assign(new Error('explained'), { toJSON: () => 'explained' }),
      new Proxy({ list: new Proxy([1], {}) }, {}),
    ]
    for (const value of values) expect(jsonOf(value)).toBe(JSON.stringify(value))
  })

  test('calls toJSON once, and leaves the value unchanged', () => {
    let calls = 0
    const value = Object.freeze({ list: Object.freeze([1n, { toJSON: () => ++calls }]) })
    expect(jsonOf(value)).toBe('{"list":[1,1]}')
  })

  test('reads an integer as a bigint only if its digits would change, wherever it is in the text', () => {
    const numbers = [
      '9007199254740992',
      '100000000000000000000',
      '1.2345678901234567',
      '12345678901234567890.5',
      '1e400',
    ]
    const integers = ['9007199254740993', '-1234567890123456789', '1'.padEnd(400, '0')]
    for (let shift = 0; shift < 34; shift++) {
      const inText = (token: string) => parseJson(`${' '.repeat(shift)}[7,${token},{"id": ${token}},"${token}"]`)
      for (const token of numbers) expect(inText(token)).toEqual([7, Number(token), { id: Number(token) }, token])
      for (const token of integers) {
        expect(inText(token)).toEqual([7, BigInt(token), { id: BigInt(token) }, token])
        expect(parseJson(' '.repeat(shift) + token)).toBe(BigInt(token))
      }
    }
  })

  test('returns large numbers as numbers, and large bigints as bigints', () => {
    const value = [2 ** 60, 1e20, 1e300, 2n ** 60n, -(2n ** 64n) - 1n, 0.1 + 0.2]
    expect(roundTrip('json', value)).toEqual(value)
  })
})

describe('what would not return equal is refused, with its path,', () => {
  const changed = Object.entries({
    'half an emoji': ['', `tea ${HALF}`],
    'half an emoji in a name': [`[${JSON.stringify(HALF)}]`, { [HALF]: 1 }],
    'half an emoji in a Set': ['.values()', new Set([HALF])],
    'a property named __proto__': ['.__proto__', JSON.parse('{"__proto__":1}')],
    'an instance of a class': ['', new Account()],
    'an instance with toJSON': ['', new URL('https://example.com/')],
    'a subclass of Array': ['', new (class List extends Array {})()],
    "half an emoji in an error's message": ['.message', new Error(HALF)],
    "half an emoji in an error's field": ['.path', Object.assign(new Error('no'), { path: HALF })],
    "a Map as an error's cause": ['.cause', new Error('no', { cause: new Map([[1, 2]]) })],
    'an instance among the errors of an AggregateError': ['.errors[0]', new AggregateError([new Money()])],
    'a symbol': ['', Symbol('tea')],
  })

  test.each(changed)('in msgpack, headers and states: %s', (_what, [step, value]) => {
    expect(() => CODECS.msgpack.encode({ list: [value] })).toThrow(refusal(`value.list[0]${step}`))
    expect(() => encodeHeaders({ own: value })).toThrow(refusal(`headers.own${step}`))
    expect(() => withStoredMaps(new Map([['a', value]]))).toThrow(refusal(`value.get("a")${step}`))
  })

  test('such as a Map in msgpack, although a state keeps it', () => {
    const map = new Map<unknown, string>([
      [1, 'a'],
      ['1', 'b'],
    ])
    expect(() => CODECS.msgpack.encode({ map })).toThrow(refusal('value.map', 'Object.fromEntries'))
    expect(roundTrip('msgpack', withStoredMaps({ map }))).toStrictEqual({ map })
  })

  test('such as an error that is its own cause, but not what follows an error in a state', () => {
    const error = new Error('no')
    expect(roundTrip('msgpack', withStoredMaps([error, new Map([[1, 2]])]))).toMatchObject([
      { message: 'no' },
      new Map([[1, 2]]),
    ])
    error.cause = error
    expect(() => CODECS.msgpack.encode({ error })).toThrow(refusal('value.error.cause', 'contains itself'))
  })

  test('such as half an emoji in utf8', () => {
    expect(() => CODECS.utf8.prepare(`tea ${HALF}`)).toThrow(refusal('value', 'toWellFormed'))
  })
})

describe('nesting', () => {
  test.each(['json', 'msgpack'] as const)('has one limit in %s', (codec) => {
    expect(JSON.stringify(roundTrip(codec, JSON.parse(brackets(NESTING_MAX))))).toBe(brackets(NESTING_MAX))
    expect(() => CODECS[codec].encode(JSON.parse(brackets(NESTING_MAX + 1)))).toThrow(refusal('value', '500 levels'))
    const order: Record<string, unknown> = {}
    order['lines'] = [{ order }]
    expect(() => CODECS[codec].encode({ order })).toThrow(refusal('value.order.lines[0].order', 'contains itself'))
  })

  test('has that limit in headers, except in those that were stored before', () => {
    const deep = JSON.parse(brackets(NESTING_MAX))
    expect(() => encodeHeaders({ deep })).toThrow(refusal('headers', '500 levels'))
    expect(encodeHeaders(CopiedHeaders.of({ deep }))!.length).toBeGreaterThan(NESTING_MAX)
    for (const name of ['walrus-dead-letter', 'walrus-redriven'])
      expect(encodeHeaders({ deep, [name]: {} })!.length).toBeGreaterThan(NESTING_MAX)
  })

  test('has that limit in JSON text, where brackets in strings do not count', () => {
    const texts = [brackets(NESTING_MAX), `["\\"${'['.repeat(600)}"]`, `[${'[],'.repeat(600)}0]`]
    expect(texts.map((text) => isJsonTooDeep(Buffer.from(text)))).toEqual([false, false, false])
    expect(isJsonTooDeep(Buffer.from(`["\\\\",${brackets(NESTING_MAX)}]`))).toBe(true)
  })

  test('is removed by flatten, and restored by unflatten', () => {
    const value = {
      ...JSON.parse('{"__proto__":[[]]}'),
      [HALF]: new Map<unknown, unknown>([[[1], new Set([{}, HALF])]]),
      others: [new Date(0), 1n, null, undefined, Uint8Array.of(1)],
    }
    expect(unflatten(flatten(value))).toStrictEqual(value)
    expect(() => unflatten([['array', 1]])).toThrow(RangeError)
  })
})

test('values far beyond the limits of size and nesting are refused with little memory and CPU time', () => {
  const program = `
    import { CODECS } from ${JSON.stringify(new URL('../../dist/log/values/codec.js', import.meta.url).href)}
    const nest = (levels, wrap, value) => { for (; levels > 0; levels--) value = wrap(value); return value }
    const branching = []
    branching.push(branching, branching)
    const endless = () => ({ get next() { return endless() } })
    const values = [
      nest(200_000, (inner) => [inner], 0),
      branching,
      endless(),
      nest(100, (inner) => [inner, inner], 'x'.repeat(100)),
      new Array(2 ** 32 - 1),
      new Array(100_000).fill('x'.repeat(1_000_000)),
      new Array(100_000).fill(Buffer.alloc(1_000_000)),
    ]
    const codeOf = (codec, value) => { try { codec.encode(value) } catch (error) { return error.code } }
    const codes = [CODECS.json, CODECS.msgpack].map((codec) => values.map((value) => codeOf(codec, value)))
    const { maxRSS, userCPUTime } = process.resourceUsage()
    console.log(JSON.stringify({ codes, megabytes: maxRSS / 1024, cpuSeconds: userCPUTime / 1e6 }))`
  const flags = ['--max-old-space-size=64', '--input-type=module', '--eval', program]
  const { stdout, stderr } = spawnSync(process.execPath, flags, { encoding: 'utf8', timeout: 100_000 })
  expect(stderr).toBe('')
  const { codes, megabytes, cpuSeconds } = JSON.parse(stdout)
  const expected = [...Array(3).fill('INVALID_ARGUMENT'), ...Array(4).fill('RECORD_TOO_LARGE')]
  expect(codes).toEqual([expected, expected])
  expect(megabytes).toBeLessThan(400)
  expect(cpuSeconds).toBeLessThan(10)
}, 120_000)
