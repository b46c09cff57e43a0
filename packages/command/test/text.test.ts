import { describe, expect, it } from 'vitest'
import type { IngestSummary } from '#cluster/index.js'
import { parseDurability, parseFrom, parseSeconds } from '#command/options/option-values.js'
import { createColours } from '#command/output/output.js'
import { progressText } from '#command/output/progress-reporter.js'
import { recordAsJson, recordAsLine, valueAsText } from '#command/output/record-text.js'
import { outcomeLines } from '#command/records/ingest-text.js'
import { rowsOf } from '#command/records/watch-text.js'

describe('option values', () => {
  it('are parsed in their usual forms, and rejected otherwise', () => {
    expect(['disk', 'os', 'none', '50'].map(parseDurability)).toEqual(['disk', 'os', 'none', { everyMs: 50 }])
    expect(['start', 'end', '0', '12'].map(parseFrom)).toEqual(['start', 'end', 0, 12])
    expect(parseFrom('2026-01-31')).toEqual(new Date('2026-01-31T00:00:00Z'))
    expect(['0.1', '2147483'].map(parseSeconds)).toEqual([0.1, 2_147_483])
    // A timer with a longer delay would fire immediately.
    for (const text of ['0', '-1', '1e9', '2147484'])
      expect(() => parseSeconds(text)).toThrow('Expected a number of seconds')
    for (const text of ['', 'Disk', '0', '-1', '1.5']) expect(() => parseDurability(text)).toThrow('Expected disk')
    for (const text of ['', '-1', '2026-13-01', 'now']) expect(() => parseFrom(text)).toThrow('Expected start')
  })
})

describe('progress', () => {
  const progress = {
    phase: 'ingest',
    records: 1_234_567,
    recordsTotal: null,
    bytes: 50e6,
    bytesTotal: 100e6,
    seconds: 2,
  } as const

  it('is formatted as one line', () => {
    expect(progressText(progress)).toBe('ingest: 50 %, 1,234,567 records, 617,284 records/s, 25.0 MB/s, 2 s left')
  })

  it('omits the percentage and the time left if they are unknown', () => {
    expect(progressText({ ...progress, bytesTotal: null })).toBe(
      'ingest: 1,234,567 records, 617,284 records/s, 25.0 MB/s',
    )
    expect(progressText({ ...progress, records: 0, bytes: 0, seconds: 0 })).not.toContain('left')
  })
})

it('lines wider than the terminal count as several rows', () => {
  const text = `${'x'.repeat(80)}\n\n\x1b[1m${'x'.repeat(81)}\x1b[22m`
  expect([80, 40, 200, undefined].map((columns) => rowsOf(text, columns))).toEqual([4, 6, 3, 3])
})

describe('an interrupted ingest', () => {
  it.each([
    [{ file: 'a.ndjson', line: 2, byte: 16 }, '2 lines (16 bytes) of a.ndjson read'],
    [{ file: 'a.json', line: 0, byte: 16 }, '16 bytes of a.json read'],
    [null, 'nothing read'],
  ])('reports how far it has read (position: %j)', (position, expected) => {
    const summary = { records: 1, rejected: 0, rejects: [], verifyProblems: [], interrupted: true, position }
    const lines = outcomeLines(summary as unknown as IngestSummary, { verify: true }, createColours(false))
    expect(lines.at(-1)).toBe(`interrupted: 1 record acknowledged; ${expected}`)
  })
})

describe('records formatted as text', () => {
  const record = { partition: 1, offset: 2, timestamp: 3, key: null, headers: null }

  it('keep the digits of numbers that JavaScript would round', () => {
    const bytes = Buffer.from('{"id":12345678901234567890.10}')
    expect(recordAsJson({ ...record, bytes, value: JSON.parse(bytes.toString()) }, 'json')).toBe(
      '{"partition":1,"offset":2,"timestamp":3,"key":null,"value":{"id":12345678901234567890.10}}',
    )
  })

  it('fit on one line, whatever the value', () => {
    const bytes = Buffer.from('{\r\n"a": 12345678901234567890\n}')
    expect(valueAsText({ bytes, value: JSON.parse(bytes.toString()) }, 'json')).toBe('{ "a": 12345678901234567890 }')
    const value = {
      big: 1n,
      bytes: Buffer.from('x'),
      map: new Map([['k', 1]]),
      date: new Date(0),
      error: new RangeError('empty', { cause: new Error('why') }),
      pattern: /a/g,
      memory: new Uint8Array([120]).buffer,
      view: new DataView(new Uint8Array([1, 120]).buffer, 1),
    }
    expect(JSON.parse(valueAsText({ bytes, value }, 'msgpack'))).toEqual({
      big: '1',
      bytes: 'eA==',
      map: { k: 1 },
      date: '1970-01-01T00:00:00.000Z',
      error: { name: 'RangeError', message: 'empty', cause: { name: 'Error', message: 'why' } },
      pattern: '/a/g',
      memory: 'eA==',
      view: 'eA==',
    })
  })

  it('show a timestamp in milliseconds if an earlier version stored one that is out of range', () => {
    const bytes = Buffer.from('a')
    expect(recordAsLine({ ...record, bytes, value: 'a' }, 'utf8', 80)).toBe('1/2  1970-01-01T00:00:00.003Z  a')
    expect(recordAsLine({ ...record, timestamp: 9e15, bytes, value: 'a' }, 'utf8', 80)).toBe(
      '1/2  9000000000000000 ms  a',
    )
  })

  it('show a missing value as null', () => {
    expect(recordAsJson({ ...record, bytes: null, value: null }, 'bytes')).toContain('"value":null')
  })
})
