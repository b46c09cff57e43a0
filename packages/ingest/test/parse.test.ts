import { describe, expect, it } from 'vitest'
import { keyOf } from '#ingest/parse/key.js'
import { ChunkRejects, oneLine, REJECTS_DESCRIBED_MAX } from '#ingest/parse/rejects.js'
import { cutAndParse } from './cutting.js'

function bytes(...parts: (string | number[])[]): Buffer {
  return Buffer.concat(parts.map((part) => (typeof part === 'string' ? Buffer.from(part) : Buffer.from(part))))
}

const notUtf8 = [0xc3, 0x28]

describe('an invalid line', () => {
  it('is rejected with its line number and a reason, and the other lines are accepted', () => {
    const source = bytes('{"a":1}\n{"a":\n\n"', notUtf8, '"\n2\nnull\n')
    for (const reads of [[1], [3, 1000], [1000]]) {
      const { values, rejects } = cutAndParse(source, { format: 'ndjson', reads })
      expect(values).toEqual(['{"a":1}', '2', 'null'])
      expect(rejects).toEqual([
        { line: 2, reason: expect.stringMatching(/^not JSON: /) },
        { line: 4, reason: expect.stringContaining('not valid UTF-8') },
      ])
    }
  })

  it('is rejected in plain text input if it is not UTF-8', () => {
    const { values, rejects } = cutAndParse(bytes('é\n', notUtf8, '\nok'), { format: 'lines', chunkBytes: 1000 })
    expect(values).toEqual(['é', 'ok'])
    expect(rejects).toEqual([{ line: 2, reason: expect.stringContaining('not valid UTF-8') }])
  })
})

describe('an invalid CSV row', () => {
  it('is rejected with its line number and a reason, and the other rows are accepted', () => {
    const source = bytes('a,b\n1,2\n3,4,5\n', '6,', notUtf8, '\n7,"8\n9"\n10,11,12\n13,14\n15,"open\n16,17')
    for (const chunkBytes of [8, 1000]) {
      const { values, rejects } = cutAndParse(source, { format: 'csv', chunkBytes })
      const rows = ['{"a":"1","b":"2"}', '{"a":"7","b":"8\\n9"}', '{"a":"13","b":"14"}', '{"a":"16","b":"17"}']
      expect(values).toEqual(rows)
      expect(rejects).toEqual([
        { line: 3, reason: '3 columns, the header has 2' },
        { line: 4, reason: expect.stringContaining('not valid UTF-8') },
        { line: 7, reason: '3 columns, the header has 2' },
        { line: 9, reason: 'a quoted field is not closed' },
      ])
    }
  })

  it('does not affect the other rows in a chunk of thousands', () => {
    const rows = Array.from({ length: 5000 }, (_, index) => (index % 1000 === 7 ? `${index},x,y` : `${index},x`))
    const { values, rejects } = cutAndParse(`a,b\n${rows.join('\n')}\n`, { format: 'csv', chunkBytes: 1 << 20 })
    expect(values).toHaveLength(4995)
    expect(rejects.map(({ line }) => line)).toEqual([9, 1009, 2009, 3009, 4009])
  })
})

describe('a CSV header', () => {
  it.each([['a,"b\n1,2', 'line 1 has a quote that is not closed']])(
    'is rejected if it has an unclosed quote, as in %j',
    (source, reason) => {
      expect(() => cutAndParse(source, { format: 'csv' })).toThrow(reason)
    },
  )

  it('must include the key column', () => {
    expect(() => cutAndParse('a,b\n1,2', { format: 'csv', keyField: 'c' })).toThrow(
      'no column "c", its columns are a, b',
    )
    expect(cutAndParse('a,b\n1,2', { format: 'csv', keyField: 'b' }).keys).toEqual(['2'])
  })

  it('may follow blank lines', () => {
    const { values, position } = cutAndParse('\n\r\na\n1\n', { format: 'csv', chunkBytes: 1000 })
    expect(values).toEqual(['{"a":"1"}'])
    expect(position.line).toBe(4)
  })
})

describe('a key', () => {
  it('is taken from a string field unchanged, and from a number or boolean as JSON text', () => {
    const source = '{"k":"x"}\n{"k":""}\n{"k":1.50}\n{"k":true}\n'
    expect(cutAndParse(source, { format: 'ndjson', keyField: 'k' }).keys).toEqual(['x', '', '1.5', 'true'])
  })

  it('keeps the digits of an integer that JavaScript would round', () => {
    const id = '12345678901234567891'
    const source = `{"k":${id}}\n{"a":{"k":1},"k":7,"b":"\\"k\\":2","k" : -${id} ,"c":["k"]}\n{"k":1e20}\n`
    expect(cutAndParse(source, { format: 'ndjson', keyField: 'k' }).keys).toEqual([id, `-${id}`, `1${'0'.repeat(20)}`])
  })

  it.each([{}, { k: null }, { k: {} }, { k: [] }, [1], 'text', 7, null])('cannot be extracted from %j', (value) => {
    expect(keyOf(value, 'k').reason).toContain('"k"')
  })

  it('must not contain a lone surrogate, which would make distinct keys collide', () => {
    expect(keyOf(JSON.parse('{"k":"a\\ud800"}'), 'k').reason).toContain('surrogate')
  })

  it('is never taken from an inherited property', () => {
    expect(keyOf({}, 'toString').reason).toContain('no field')
  })
})

describe('rejected records', () => {
  it('are all counted, but only the first ones are described', () => {
    const rejects = new ChunkRejects()
    for (let line = 0; line < 100; line++) rejects.add(Buffer.from('\n'.repeat(line)), line, 'bad')
    expect(rejects.count).toBe(100)
    expect(rejects.described).toHaveLength(REJECTS_DESCRIBED_MAX)
    expect(rejects.described[5]).toEqual({ line: 5, reason: 'bad' })
  })

  it('are each described in a single line, without control characters', () => {
    expect(oneLine('a\nb\x1b[2J\x7f\x9b')).toBe('a\\u000ab\\u001b[2J\\u007f\\u009b')
    expect(oneLine('x'.repeat(1000))).toHaveLength(200)
  })
})
