import fs from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import { gzipSync } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { valuesOf, walrus, walrusIngest } from './support/walrus-command.js'

const dataFolder = path.join(path.dirname(createRequire(import.meta.url).resolve('vega-datasets')), '../data')
const flightsFile = path.join(dataFolder, 'flights-10k.json')
const flights: unknown[] = JSON.parse(fs.readFileSync(flightsFile, 'utf8'))

/** Creates the given files in a temporary directory, and returns a path for the log next to them. */
function setUp(files: Record<string, string | Uint8Array> = {}) {
  const directory = temporaryDirectory()
  const file = (name: string) => path.join(directory, name)
  for (const [name, content] of Object.entries(files)) fs.writeFileSync(file(name), content)
  return { dir: file('data'), file }
}

const sorted = (values: string[]) => [...values].sort()

describe('a JSON array', () => {
  it('is stored, read back and verified, and a second run appends it again', async () => {
    const { dir } = setUp()
    const first = await walrusIngest([flightsFile, '--dir', dir, '--partitions', '3', '--producers', '2'])
    expect(first.stderr).toContain('verified: 10,000 records')
    expect(first.code).toBe(0)
    expect(first.summary).toMatchObject({
      topic: 'flights-10k',
      dir,
      files: [flightsFile],
      records: 10_000,
      rejected: 0,
      rejects: [],
      verified: true,
      verifyProblems: [],
      producers: 2,
      partitions: 3,
      durability: 'disk',
      appendedTo: 0,
      interrupted: false,
      position: { file: flightsFile, line: 0, byte: fs.statSync(flightsFile).size },
    })
    const { summary } = first
    for (const name of ['bytes', 'seconds', 'recordsPerSecond', 'mbPerSecond', 'syncs', 'recordsPerSync'] as const) {
      expect(summary[name], name).toBeGreaterThan(0)
    }
    expect(summary.recordsPerSecond).toBeCloseTo(summary.records / summary.seconds)
    expect(summary.ackLatencyMs.p999).toBeGreaterThanOrEqual(summary.ackLatencyMs.p50)
    expect(summary.writers.reduce((sum, { records }) => sum + records, 0)).toBe(10_000)
    expect(summary.writers.flatMap(({ partitions }) => partitions).sort()).toEqual(
      [0, 1, 2].map((n) => `flights-10k/${n}`),
    )

    // The topic now has its partitions and codec, so the flags can be omitted.
    const second = await walrusIngest([flightsFile, '--dir', dir, '--producers', '3'])
    expect(second.stderr).toContain('topic flights-10k holds 10,000 records already; appending')
    expect(second.summary).toMatchObject({ appendedTo: 10_000, records: 10_000, partitions: 3, verified: true })
    const values = await valuesOf(dir, 'flights-10k')
    const expected = [...flights, ...flights].map((flight) => JSON.stringify(flight))
    expect(sorted(values.map((value) => JSON.stringify(JSON.parse(value))))).toEqual(sorted(expected))
  })

  it('is summarized in a table with one row per writer', async () => {
    const { dir, file } = setUp({ 'a.json': '[1,2,3]' })
    const { code, stdout, stderr } = await walrus(['ingest', file('a.json'), '--dir', dir, '--durability', 'os'])
    expect(code).toBe(0)
    for (const word of ['records/s', 'MB/s', 'syncs', 'p50 / p99 / p99.9', 'writer']) expect(stdout).toContain(word)
    expect(stderr).toContain('verified: 3 records')
    // There are no colours without a terminal.
    expect(stdout + stderr).not.toContain('\x1b')
  })
})

describe('an ingest with --cleanup compact', () => {
  it('is verified before compaction runs, and the topic keeps the setting until another run changes it', async () => {
    const source = Array.from({ length: 5_000 }, (_, n) => `{"k":"${n % 3}","n":${n}}`).join('\n')
    const { dir, file } = setUp({ 'a.ndjson': source })
    const cleanups: unknown[] = []
    for (const more of [['--cleanup', 'compact'], ['--no-verify'], ['--cleanup', 'delete']]) {
      const { code } = await walrusIngest([file('a.ndjson'), '--dir', dir, '--key', 'k', ...more])
      expect(code).toBe(0)
      const settings = JSON.parse(fs.readFileSync(path.join(dir, 'default', 'a', 'topic.json'), 'utf8'))
      cleanups.push(settings.cleanup)
    }
    expect(cleanups).toEqual(['compact', 'compact', 'delete'])
  })
})

describe('malformed lines', () => {
  const lines = ['{"n":1}', '{"n":', '', '{"n":2}', 'x', '{"n":3}']

  it('are reported with file and line number, and do not stop the run', async () => {
    const { dir, file } = setUp({ 'a.ndjson': lines.join('\n') })
    const { code, summary, stderr } = await walrusIngest([file('a.ndjson'), '--dir', dir])
    expect(code).toBe(1)
    expect(stderr).toContain(`${file('a.ndjson')}:2: not JSON`)
    expect(stderr).toContain(`${file('a.ndjson')}:5: not JSON`)
    expect(stderr).toContain('2 records rejected')
    expect(summary).toMatchObject({ records: 3, rejected: 2, verified: true })
    expect(summary.rejects.map(({ line }) => line)).toEqual([2, 5])
    expect(sorted(await valuesOf(dir, 'a'))).toEqual(['{"n":1}', '{"n":2}', '{"n":3}'])
  })

  it('stop a strict run, which writes everything before the first malformed line and nothing after it', async () => {
    const good = Array.from({ length: 60_000 }, (_, n) => `{"n":${n}}`)
    const source = [...good.slice(0, 30_000), '{"n":', ...good.slice(30_000)]
    const { dir, file } = setUp({ 'a.ndjson': source.join('\n') })
    const options = ['--dir', dir, '--strict', '--producers', '3']
    const { code, summary, stderr } = await walrusIngest([file('a.ndjson'), ...options])
    expect(code).toBe(1)
    expect(stderr).toContain('1 record rejected; nothing after it was written')
    expect(summary).toMatchObject({ records: 30_000, rejected: 1, verified: true, position: { line: 30_000 } })
    expect(summary.rejects).toMatchObject([{ line: 30_001 }])
    const bytesBefore = good.slice(0, 30_000).reduce((sum, line) => sum + line.length + 1, 0)
    expect(summary.position?.byte).toBe(bytesBefore)
    expect(sorted(await valuesOf(dir, 'a'))).toEqual(sorted(good.slice(0, 30_000)))
  })

  it('are all counted, and the first twenty are listed in order', async () => {
    const source = Array.from({ length: 60_000 }, (_, n) => (n % 100 === 99 ? 'bad' : String(n))).join('\n')
    const { dir, file } = setUp({ 'a.ndjson': source })
    const { summary } = await walrusIngest([file('a.ndjson'), '--dir', dir, '--producers', '3'])
    expect(summary).toMatchObject({ records: 59_400, rejected: 600, verified: true })
    expect(summary.rejects.map(({ line }) => line)).toEqual(Array.from({ length: 20 }, (_, index) => (index + 1) * 100))
  })
})

describe('an ingest with --key', () => {
  it('keeps the records of each key in one partition, in source order', async () => {
    const keys = ['SFO', 'LAX', 'JFK', 'ORD', 'SEA', 'ATL', 'BOS']
    const line = (n: number): string => JSON.stringify({ from: keys[(n * n) % 7], n, note: '.'.repeat(200) })
    const source = Array.from({ length: 7_000 }, (_, n) => line(n)).join('\n')
    const { dir, file } = setUp({ 'a.ndjson': source })
    const { summary } = await walrusIngest([
      ...[file('a.ndjson'), '--dir', dir, '--key', 'from'],
      ...['--partitions', '3', '--producers', '3', '--durability', 'os'],
    ])
    expect(summary).toMatchObject({ records: 7_000, verified: true })
    const { stdout } = await walrus(['read', 'a', '--dir', dir, '--json'])
    const partitions = new Map<string, number>()
    const last = new Map<string, number>()
    for (const line of stdout.split('\n').slice(0, -1)) {
      const { partition, key, value } = JSON.parse(line)
      expect(key).toBe(value.from)
      expect(partitions.get(key) ?? partition).toBe(partition)
      expect(last.get(key) ?? -1).toBeLessThan(value.n)
      partitions.set(key, partition)
      last.set(key, value.n)
    }
  })

  it('rejects a record that lacks the key field', async () => {
    const { dir, file } = setUp({ 'a.ndjson': '{"id":1}\n{"name":"one"}\n' })
    const { code, summary } = await walrusIngest([file('a.ndjson'), '--dir', dir, '--key', 'id'])
    expect(code).toBe(1)
    expect(summary).toMatchObject({ topic: 'a', records: 1, rejected: 1, verified: true })
    expect(summary.rejects).toMatchObject([{ line: 2, reason: expect.stringContaining('no field "id"') }])
  })

  it('rejects all CSV files if one of them lacks the key column', async () => {
    const { dir, file } = setUp({ 'a.csv': 'id,name\n1,one\n', 'b.csv': 'name\none\n' })
    const { code, stderr } = await walrus(['ingest', file('a.csv'), file('b.csv'), '--dir', dir, '--key', 'id'])
    expect([code, stderr]).toEqual([2, expect.stringMatching(/b\.csv has no column "id".*nothing was written/)])
    expect(fs.existsSync(dir)).toBe(false)
  })
})

describe('standard input', () => {
  it('has its format detected from its content', async () => {
    const { dir } = setUp()
    const json = await walrusIngest(['-', '--dir', dir, '--topic', 'json'], '\n[1,\n2]\n')
    expect(json.stderr).toContain('<stdin> (json)')
    expect(json.summary).toMatchObject({ records: 2, verified: true, files: ['<stdin>'] })
    const lines = await walrusIngest(['-', '--dir', dir], 'one\r\ntwo')
    expect(lines.stderr).toContain('<stdin> (lines)')
    expect(lines.summary).toMatchObject({ topic: 'stdin', records: 2, bytes: 6 })
    expect(sorted(await valuesOf(dir, 'stdin'))).toEqual(['one', 'two'])
  })

  it('may be empty', async () => {
    const { dir } = setUp()
    const { code, summary } = await walrusIngest(['-', '--dir', dir], '')
    expect(code).toBe(0)
    expect(summary).toMatchObject({
      records: 0,
      bytes: 0,
      seconds: 0,
      recordsPerSync: null,
      verified: true,
      position: null,
    })
    const again = await walrus(['ingest', '-', '--dir', dir], '')
    expect(again.stdout).toBe('topic stdin: no records from <stdin>\n')
  })
})

describe('ingest', () => {
  const { file } = { file: (name: string) => path.join(dataFolder, name) }

  it.each([
    ['a missing file', ['nowhere.json'], 'there is no file nowhere.json'],
    ['a directory', [dataFolder], 'is a directory'],
    ['standard input twice', ['-', '-'], 'only once'],
    ['an unknown format', ['--format', 'xml'], 'xml'],
    ['zero producers', ['--producers', '0'], "'0' is invalid. Expected an integer from 1 to 64."],
    [
      'a non-numeric partition count',
      ['--partitions', 'many'],
      "'many' is invalid. Expected an integer from 1 to 4096.",
    ],
    ['more than an hour between syncs', ['--durability', '3600001'], '1 to 3600000 milliseconds'],
    ['an empty key', ['--key', ''], 'key must be the name of a field; got ""'],
    [
      'a two-character delimiter',
      ['--delimiter', 'ab'],
      'delimiter must be one ASCII character that is not the quote; got "ab"',
    ],
    ['a directory below a file', ['--dir', file('barley.json')], 'barley.json'],
    ['an unknown durability', ['--durability', 'soon'], 'Expected disk, os, none'],
    ['an unknown cleanup', ['--cleanup', 'soon'], 'Allowed choices are delete, compact'],
    ['a key for plain lines', [file('us-state-capitals.json'), '--format', 'lines', '--key', 'a'], 'no fields'],
    ['an invalid topic name', [file('barley.json'), '--topic', '../x'], 'topic name'],
    ['an unknown option', ['--nope'], '--nope'],
  ])('rejects %s with exit code 2, and writes nothing', async (_, commandArguments, message) => {
    const { dir } = setUp()
    const { code, stdout, stderr } = await walrus(['ingest', '--dir', dir, '--json', ...commandArguments])
    expect(stderr).toContain(message)
    expect({ code, stdout }).toEqual({ code: 2, stdout: '' })
    // The log may have been opened, but it holds no topic.
    const entries = fs.existsSync(dir) ? fs.readdirSync(dir, { recursive: true, encoding: 'utf8' }) : []
    expect(entries.filter((name) => name.endsWith('.log'))).toEqual([])
  })

  it('rejects an existing topic with a different codec', async () => {
    const { dir, file: own } = setUp({ 'a.txt': '1\n' })
    expect((await walrusIngest([own('a.txt'), '--dir', dir])).code).toBe(0)
    const { code, stderr } = await walrus(['ingest', own('a.txt'), '--format', 'ndjson', '--dir', dir])
    expect(stderr).toMatch(/^TOPIC_MISMATCH: .*--topic.*--format.*\n$/)
    expect(code).toBe(2)
  })

  it('rejects a doubly compressed file, which it detects from its first bytes', async () => {
    const { dir, file: own } = setUp({ 'a.ndjson.gz': gzipSync(gzipSync('{"a":1}\n')) })
    const { code, stderr } = await walrus(['ingest', own('a.ndjson.gz'), '--dir', dir])
    expect(stderr).toMatch(/^INVALID_ARGUMENT: .*a\.ndjson\.gz is compressed with gzip.*zcat.*nothing was written\n$/)
    expect(code).toBe(2)
    expect(fs.existsSync(dir)).toBe(false)
  })
})
