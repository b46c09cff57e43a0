import { describe, expect, it } from 'vitest'
import { type CutOptions, cutAndParse } from './cutting.js'

/** Parses the source once for every way to split it into two reads, and once byte by byte. */
function everyCut(source: Uint8Array | string, options: CutOptions) {
  const length = Buffer.from(source as Uint8Array).length
  const outcomes = Array.from({ length: length + 1 }, (_, position) => {
    return cutAndParse(source, { ...options, reads: [Math.max(position, 1), length] })
  })
  return [...outcomes, cutAndParse(source, { ...options, reads: [1] })]
}

const ndjson = '{"a":1}\n{"b":"é😀"}\r\n\n  [3]  \n"4"\n\r\n5'
const ndjsonValues = ['{"a":1}', '{"b":"é😀"}', '[3]', '"4"', '5']

describe('lines', () => {
  it.each([1, 2, 7, 8, 64])(
    'are parsed correctly however the reads are split, with buffers of %d bytes',
    (chunkBytes) => {
      for (const isStarved of [false, true]) {
        for (const outcome of everyCut(ndjson, { format: 'ndjson', chunkBytes, isStarved })) {
          expect(outcome.values).toEqual(ndjsonValues)
          expect(outcome.rejects).toEqual([])
          expect(outcome.position).toEqual({ line: 7, byte: Buffer.byteLength(ndjson) })
        }
      }
    },
  )

  it('are returned without their newline, and the last line may lack one', () => {
    expect(cutAndParse('one\ntwo', { format: 'lines' }).values).toEqual(['one', 'two'])
    expect(cutAndParse('one\ntwo\n', { format: 'lines' }).values).toEqual(['one', 'two'])
    expect(cutAndParse('', { format: 'lines' }).values).toEqual([])
  })

  it('of a short input stay in one chunk, whether or not the input ends with a newline', () => {
    for (const end of ['', '\n']) {
      const { chunksCount, position } = cutAndParse(`one\ntwo\nthree${end}`, { format: 'lines', chunkBytes: 64 })
      expect([chunksCount, position.line]).toEqual([1, 3])
    }
    const { chunksCount, values } = cutAndParse('{"a":1}\n{"a":2} {"a":3', { format: 'json', chunkBytes: 64 })
    expect([chunksCount, values]).toEqual([1, ['{"a":1}', '{"a":2}']])
  })

  it('are stripped of a CRLF ending but not of other carriage returns, and are skipped if empty', () => {
    const { values } = cutAndParse('one\r\n\r\n two \n\n\rthree\r\r\n', { format: 'lines' })
    expect(values).toEqual(['one', ' two ', '\rthree\r'])
  })

  it('that exceed the size limit are rejected with their line numbers, and parsing continues', () => {
    const long = 'x'.repeat(1000)
    for (const source of [`a\n\n${long}\nb\n${long}`, `a\n\n${long}\r\nb\n${long}\n`]) {
      for (const outcome of everyCut(source, { format: 'lines', chunkBytes: 16, recordBytesMax: 100 })) {
        expect(outcome.values).toEqual(['a', 'b'])
        expect(outcome.rejects.map(({ line }) => line)).toEqual([3, 5])
        expect(outcome.rejects[0].reason).toContain('not ended within 100 bytes')
        expect(outcome.position.byte).toBe(source.length)
      }
    }
  })

  it('within the size limit are accepted, however small the buffer is', () => {
    const long = 'x'.repeat(100)
    const { values, rejects } = cutAndParse(`${long}\n${long}`, { format: 'lines', recordBytesMax: 100, reads: [3] })
    expect(values).toEqual([long, long])
    expect(rejects).toEqual([])
  })
})

describe('an input', () => {
  it('may begin with a byte order mark', () => {
    const source = `\ufeff${ndjson}`
    for (const outcome of everyCut(source, { format: 'ndjson', isStarved: true })) {
      expect(outcome.values).toEqual(ndjsonValues)
      expect(outcome.position.byte).toBe(Buffer.byteLength(source))
    }
    expect(cutAndParse('\ufeff[1]', { format: 'json' }).values).toEqual(['1'])
    expect(cutAndParse('\ufeffa,b\n1,2', { format: 'csv' }).values).toEqual(['{"a":"1","b":"2"}'])
  })
})

describe('CSV rows', () => {
  const csv = 'a,b\r\n1,"x,""y""\r\nz"\r\n\r\n"",2\n3,"é"'
  const csvValues = ['{"a":"1","b":"x,\\"y\\"\\r\\nz"}', '{"a":"","b":"2"}', '{"a":"3","b":"é"}']

  it.each([1, 8, 64])('are parsed correctly however the reads are split, with buffers of %d bytes', (chunkBytes) => {
    for (const outcome of everyCut(csv, { format: 'csv', chunkBytes, isStarved: true })) {
      expect(outcome.values).toEqual(csvValues)
      expect(outcome.rejects).toEqual([])
      expect(outcome.position.byte).toBe(Buffer.byteLength(csv))
    }
  })
})

describe('an unclosed quote', () => {
  const source = 'a,b\n1,"big\n2,small\n3,"mid"\n4,"two\nlines"\n5,"open\n6,last\n'
  const values = ['2,small', '3,mid', '4,two\\nlines', '6,last'].map((row) =>
    row.replace(/(.*),(.*)/, '{"a":"$1","b":"$2"}'),
  )

  it('causes only its own line to be rejected, however the reads are split', () => {
    for (const outcome of everyCut(source, { format: 'csv', chunkBytes: 8, isStarved: true })) {
      expect(outcome.values).toEqual(values)
      expect(outcome.rejects.map(({ line }) => line)).toEqual([2, 7])
    }
  })

  it('is not reported if a closing quote is followed by blanks', () => {
    for (const { values, rejects } of everyCut('a,b\n"x\ny" ,1\n"z"\t,"2" \n', { format: 'csv', chunkBytes: 8 })) {
      expect(values).toEqual(['{"a":"x\\ny","b":"1"}', '{"a":"z","b":"2"}'])
      expect(rejects).toEqual([])
    }
  })

  it('causes only its own line to be rejected if no other quote follows within the record size limit', () => {
    const rows = Array.from({ length: 100 }, (_, n) => `${n},x`)
    const outcome = cutAndParse(`a,b\n1,"open\n${rows.join('\n')}\n`, {
      format: 'csv',
      chunkBytes: 16,
      recordBytesMax: 64,
    })
    expect(outcome.values).toHaveLength(100)
    expect(outcome.rejects).toEqual([{ line: 2, reason: 'a quoted field is not closed' }])
  })
})

describe('a JSON array', () => {
  const json = ' [ {"a":[1,{"b":"],\\"}"}]} ,\n"x,]\\\\" , [[],[2]],3.0\r\n,null ] \n'
  const jsonValues = ['{"a":[1,{"b":"],\\"}"}]}', '"x,]\\\\"', '[[],[2]]', '3.0', 'null']

  it.each([1, 2, 8, 64])('yields its elements however the reads are split, with buffers of %d bytes', (chunkBytes) => {
    for (const isStarved of [false, true]) {
      for (const outcome of everyCut(json, { format: 'json', chunkBytes, isStarved })) {
        expect(outcome.values).toEqual(jsonValues)
        expect(outcome.rejects).toEqual([])
        expect(outcome.position).toEqual({ line: 3, byte: json.length })
      }
    }
  })

  it('may be empty', () => {
    for (const source of ['[]', ' [ \n ] ', '', ' \n']) {
      expect(cutAndParse(source, { format: 'json', reads: [1] })).toMatchObject({ values: [], rejects: [] })
    }
  })

  it('yields its valid elements, and rejects the others with their line numbers', () => {
    const source = '[1,\n{"a":},\n,\n"open\n,2,\n3}\n,4]'
    for (const { values, rejects } of everyCut(source, { format: 'json', isStarved: true })) {
      expect(values).toEqual(['1', '2', '4'])
      expect(rejects.map(({ line }) => line)).toEqual([2, 3, 4, 6])
      expect(rejects[1].reason).toContain('missing')
    }
  })

  it('has only its last element rejected if the closing bracket is missing', () => {
    for (const source of ['[1,2,\n3', '[1,2,\n{"a":[3]', '[1,2,\n']) {
      for (const { values, rejects } of everyCut(source, { format: 'json', isStarved: true })) {
        expect(values).toEqual(['1', '2'])
        expect(rejects).toEqual([{ line: 2, reason: expect.stringContaining('ends within the JSON array') }])
      }
    }
  })

  it('may be followed by more arrays, whose elements are also records', () => {
    for (const outcome of everyCut('[1,2]\n\n[3][]\n[[4]]\n', { format: 'json', isStarved: true })) {
      expect(outcome.values).toEqual(['1', '2', '3', '[4]'])
      expect(outcome.rejects).toEqual([])
    }
  })

  it('yields all its elements if stray text follows it, and the text is rejected', () => {
    for (const outcome of everyCut('[1,2]\n\nx[3]\n', { format: 'json' })) {
      expect(outcome.values).toEqual(['1', '2'])
      expect(outcome.rejects).toEqual([{ line: 3, reason: expect.stringContaining('--format ndjson') }])
    }
  })

  it('may be nested in an object, whose other fields are ignored', () => {
    const layout = { headBytes: 16, list: 'items' }
    for (const outcome of everyCut('{"n":2,"items":[{"a":1},\n2],"next":["x"]}\n', {
      format: 'json',
      isStarved: true,
      layout,
    })) {
      expect(outcome.values).toEqual(['{"a":1}', '2'])
      expect(outcome.rejects).toEqual([])
    }
  })

  it('yields the elements that follow an oversized one', () => {
    const source = `[1,\n"${'x'.repeat(500)}",\n2]`
    for (const { values, rejects } of everyCut(source, { format: 'json', chunkBytes: 16, recordBytesMax: 100 })) {
      expect(values).toEqual(['1', '2'])
      expect(rejects).toEqual([{ line: 2, reason: expect.stringContaining('size limit') }])
    }
  })
})

describe('JSON that is not an array', () => {
  it('yields one record per top-level value', () => {
    const one = '{\n "a": [1,\n 2]\n}\n'
    const many = '{"a":1}\n{"a":\n2} {"a":3}\n4\n"five"'
    for (const outcome of everyCut(one, { format: 'json', isStarved: true }))
      expect(outcome.values).toEqual([one.trim()])
    for (const outcome of everyCut(many, { format: 'json', isStarved: true })) {
      expect(outcome.values).toEqual(['{"a":1}', '{"a":\n2}', '{"a":3}', '4', '"five"'])
    }
  })

  it('yields its complete values, and a truncated last value is rejected', () => {
    for (const { values, rejects } of everyCut('{"a":1}\n{"a":', { format: 'json', isStarved: true })) {
      expect(values).toEqual(['{"a":1}'])
      expect(rejects.map(({ line }) => line)).toEqual([2])
    }
  })

  it('may be followed by any amount of white space', () => {
    const source = `{"a":1}${' '.repeat(5000)}\n${' '.repeat(5000)}`
    const { values, rejects } = cutAndParse(source, { format: 'json', chunkBytes: 16, recordBytesMax: 64, reads: [10] })
    expect(values).toEqual(['{"a":1}'])
    expect(rejects).toEqual([])
  })
})
