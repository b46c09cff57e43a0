import { describe, expect, it } from 'vitest'
import { formatOfContent } from '#ingest/detect/format-of-content.js'
import { formatOfName } from '#ingest/format.js'
import { topicOf } from '#ingest/options.js'

describe('format detection by file name', () => {
  it.each([
    ['a.ndjson', 'ndjson'],
    ['dir.csv/a.JSONL', 'ndjson'],
    ['a.json', 'json'],
    ['a.csv', 'csv'],
    ['a.tsv', 'csv'],
    ['access.log', 'lines'],
    ['a.txt', 'lines'],
    ['data', undefined],
    ['a.json.gz', 'json'],
    ['a.gz', undefined],
  ])('classifies %s as %s', (name, format) => {
    expect(formatOfName(name)).toBe(format)
  })
})

describe('format detection by content', () => {
  it.each([
    ['{"a":1}\n{"a"', 'ndjson'],
    ['\n {"a":1}\n', 'ndjson'],
    ['[10:00:00]\n[10:00:01]\n', 'lines'],
    ['{"a":\n{"a":1}\n{"a":2}\n', 'ndjson'],
    ['[1]\n[2]', 'ndjson'],
    ['[1,\n2', 'json'],
    ['{\n "a": 1', 'json'],
    ['plain text', 'lines'],
    ['a,b\n1,2', 'lines'],
    ['[    0.000000] Linux version 6.1\n[    0.000000] x', 'lines'],
    ['[error] no room\n', 'lines'],
    ['[{"a":NaN}]\n[', 'json'],
    // Too little input to decide.
    ['', undefined],
    [' \n', undefined],
    ['{"a":1}', undefined],
    ['[1,2', undefined],
    ['[1,2]\n', undefined],
  ])('classifies %j as %s', (text, format) => {
    expect(formatOfContent(Buffer.from(text), false)).toBe(format)
  })

  it.each([
    ['', 'ndjson'],
    ['{"a":1}', 'ndjson'],
    ['[1,2', 'json'],
    ['[1,2]\n', 'json'],
    ['[error] no room', 'lines'],
  ])('classifies the complete input %j as %s', (text, format) => {
    expect(formatOfContent(Buffer.from(text), true)).toBe(format)
  })
})

it.each([
  ['/data/trips.ndjson', 'trips'],
  ['my flights (2).csv', 'my_flights__2_'],
  ['.hidden', 'hidden'],
  ['trips.2026.json', 'trips.2026'],
  ['trips.csv.gz', 'trips'],
  ['-', 'stdin'],
])('the topic name derived from %s is %s', (file, topic) => {
  expect(topicOf(file)).toBe(topic)
})

it.each(['ü.json', 'данные.csv', '数据.ndjson'])(
  'no topic name is derived from %s, because it could collide with the topic of another file',
  (file) => {
    expect(() => topicOf(file)).toThrow('--topic')
  },
)
