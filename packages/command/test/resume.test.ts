import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, it } from 'vitest'
import { type IngestOptions, ingest } from '#cluster/index.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { SEED } from '../../core/test/support/random.js'
import { timesOf } from '../../core/test/support/stride.js'
import { startWalrus, valuesOf, walrus, walrusIngest } from './support/walrus-command.js'

function setUp(files: Record<string, string> = {}) {
  const directory = temporaryDirectory()
  const file = (name: string) => path.join(directory, name)
  for (const [name, content] of Object.entries(files)) fs.writeFileSync(file(name), content)
  return { dir: file('data'), file }
}

const lines = (count: number, from = 0, filler = 0): string =>
  Array.from(
    { length: count },
    (_, n) => `{"key":"k${(from + n) % 7}","n":${from + n},"x":"${'x'.repeat(filler)}"}\n`,
  ).join('')

const numbers = (values: string[]): number[] => values.map((value) => JSON.parse(value).n).sort((a, b) => a - b)
const range = (count: number): number[] => Array.from({ length: count }, (_, n) => n)

/** A new topic's staged folder may be renamed at any moment. */
const isSegment = (name: string): boolean => name.endsWith('.log') && !name.includes('.deleted-')

/** Whether any segment below the directory holds a batch. */
function hasBatch(directory: string): boolean {
  let segments: string[]
  try {
    segments = fs.readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter(isSegment)
  } catch (error) {
    // The log does not exist yet, or its new topic has just been renamed.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false
    throw error
  }
  return segments.some((name) => {
    const descriptor = fs.openSync(path.join(directory, name), 'r')
    try {
      const header = Buffer.alloc(96)
      fs.readSync(descriptor, header, 0, 96, 64)
      return header.toString('latin1', 28, 32) === 'WLB1'
    } finally {
      fs.closeSync(descriptor)
    }
  })
}

/** Starts an ingest, and kills it at some point after it has begun to write, unless it finishes first. */
async function killedIngest(commandArguments: string[], dir: string, random: () => number): Promise<void> {
  const { child, ended } = startWalrus(['ingest', ...commandArguments, '--dir', dir])
  let isOver = false
  void ended.finally(() => {
    isOver = true
  })
  while (!isOver && !hasBatch(dir)) await new Promise((resolve) => setTimeout(resolve, 1))
  await Promise.race([ended, new Promise((resolve) => setTimeout(resolve, random() * 250))])
  child.kill('SIGKILL')
  await ended
}

function randomOf(purpose: string): () => number {
  let state = SEED ^ purpose.length
  console.log(`${purpose}: WALRUS_TEST_SEED=${SEED}`)
  return () => {
    state = Math.imul(state ^ (state >>> 15), state | 1) + 0x6d2b_79f5
    return ((state ^ (state >>> 14)) >>> 0) / 2 ** 32
  }
}

describe('an ingest that is killed', () => {
  it('resumes repeatedly with any number of producers, without losing or duplicating a record', async () => {
    const random = randomOf('kill the ingest')
    const count = 10_000
    const { dir, file } = setUp({ 'a.ndjson': lines(count, 0, 1300) })
    const common = [file('a.ndjson'), '--partitions', '3', '--durability', 'disk']
    await killedIngest([...common, '--producers', '2'], dir, random)
    for (let kill = 0; kill < timesOf(2, 10); kill++) {
      const producers = String(1 + Math.floor(random() * 4))
      await killedIngest([...common, '--resume', '--producers', producers], dir, random)
    }
    const last = await walrusIngest([...common, '--resume', '--producers', '3', '--dir', dir])
    expect(last.stderr).toContain('resuming: ')
    expect(last.summary.records + last.summary.resumed).toBe(count)
    expect(last.summary).toMatchObject({ verified: true, verifyProblems: [] })
    expect(numbers(await valuesOf(dir, 'a'))).toEqual(range(count))
    const again = await walrusIngest([...common, '--resume', '--dir', dir])
    expect(again.code).toBe(0)
    expect(again.summary).toMatchObject({ records: 0, resumed: count, verified: true, appendedTo: count })
  })

  it('resumes with several log files that were renamed and appended to in between', { tags: 'deep' }, async () => {
    const random = randomOf('kill the ingest of logs')
    const { dir, file } = setUp({ 'app.log.1': lines(3_000, 0, 1600), 'app.log': lines(3_000, 3_000, 1600) })
    const common = ['--resume', '--topic', 'app', '--partitions', '2', '--durability', 'os']
    await killedIngest([file('app.log'), file('app.log.1'), ...common], dir, random)
    fs.renameSync(file('app.log.1'), file('app.log.2'))
    fs.appendFileSync(file('app.log'), lines(1_000, 6_000, 1600))
    fs.renameSync(file('app.log'), file('app.log.1'))
    fs.writeFileSync(file('app.log'), lines(1_000, 7_000, 1600))
    const files = ['app.log', 'app.log.1', 'app.log.2'].map(file)
    await killedIngest([...files, ...common], dir, random)
    const { summary } = await walrusIngest([...files, ...common, '--dir', dir])
    expect(summary).toMatchObject({ verified: true, verifyProblems: [] })
    expect(numbers(await valuesOf(dir, 'app'))).toEqual(range(8_000))
  })

  it('keeps the order of each key', { tags: 'deep' }, async () => {
    const random = randomOf('kill the ingest of keys')
    const count = 10_000
    const { dir, file } = setUp({ 'a.ndjson': lines(count, 0, 1300) })
    const common = [file('a.ndjson'), '--key', 'key', '--partitions', '2', '--durability', 'os', '--producers', '3']
    for (let kill = 0; kill < 2; kill++) await killedIngest([...common, '--resume'], dir, random)
    const { summary } = await walrusIngest([...common, '--resume', '--dir', dir])
    expect(summary.verified).toBe(true)
    const values = (await valuesOf(dir, 'a')).map((value) => JSON.parse(value) as { key: string; n: number })
    for (const key of range(7).map((n) => `k${n}`)) {
      const own = values.filter((value) => value.key === key).map(({ n }) => n)
      expect(own).toEqual(range(count).filter((n) => `k${n % 7}` === key))
    }
  })
})

describe('an ingest that resumes', () => {
  it("appends only a file's new lines, regardless of runs on other files", async () => {
    const { dir, file } = setUp({ 'a.ndjson': lines(5000), 'b.ndjson': lines(3000) })
    const run = (name: string, resume: boolean, producers?: number) =>
      ingest({ files: [file(name)], topic: 't', dir, resume, producers, durability: 'os' })
    expect(await run('a.ndjson', false)).toMatchObject({ records: 5000, resumed: 0, verified: true })
    expect(await run('b.ndjson', true)).toMatchObject({ records: 3000, resumed: 0 })
    fs.appendFileSync(file('a.ndjson'), lines(4000, 5000))
    expect(await run('a.ndjson', true, 3)).toMatchObject({ records: 4000, resumed: 5000, verified: true })
    fs.appendFileSync(file('a.ndjson'), lines(10, 9000))
    expect(await run('a.ndjson', true)).toMatchObject({ records: 10, resumed: 9000, verified: true })
    // Without `resume`, the whole file is appended again. Later runs then resume from where this run ended.
    expect(await run('a.ndjson', false)).toMatchObject({ records: 9010, resumed: 0, verified: true })
    expect(await run('a.ndjson', true)).toMatchObject({ records: 0, resumed: 9010, verified: true })
    expect(await run('b.ndjson', true)).toMatchObject({ records: 0, resumed: 3000, verified: true })
    expect(await valuesOf(dir, 't')).toHaveLength(9010 * 2 + 3000)
  })

  it('reports each rejected record once, with its line in the file', async () => {
    const bad = (count: number) =>
      Array.from({ length: count }, (_, n) => (n % 100 === 5 ? 'bad\n' : `{"n":${n}}\n`)).join('')
    const { dir, file } = setUp({ 'a.ndjson': bad(40_000), 'b.ndjson': bad(20_000) })
    const run = () => ingest({ files: [file('a.ndjson'), file('b.ndjson')], dir, resume: true, durability: 'os' })
    const first = await run()
    fs.appendFileSync(file('b.ndjson'), bad(1000))
    const second = await run()
    expect([first.rejected, second.rejected]).toEqual([600, 10])
    expect(second).toMatchObject({ records: 990, resumed: 59_400, verified: true })
    expect(second.rejects.map(({ line }) => line)).toEqual(range(10).map((n) => 20_006 + n * 100))
  })

  it.each([
    ['lines', ''],
    ['csv', 'n\n'],
  ] as const)(
    'does not duplicate a last line whose newline was written after the previous run: %s',
    async (format, head) => {
      // Long enough for several chunks.
      const text = (from: number, to: number) =>
        range(to - from)
          .map((n) => String(from + n).padEnd(60))
          .join('\n')
      const { dir, file } = setUp({ a: `${head}${text(0, 6000)}` })
      const run = () => {
        // The last line of a file that was written just now would wait.
        fs.utimesSync(file('a'), 0, 0)
        return ingest({ files: [file('a')], topic: 't', format, dir, resume: true, durability: 'os', partitions: 3 })
      }
      expect(await run()).toMatchObject({ records: 6000, resumed: 0, verified: true })
      fs.appendFileSync(file('a'), `\n${text(6000, 12_000)}`)
      expect(await run()).toMatchObject({ records: 6000, resumed: 6000, verified: true })
      fs.appendFileSync(file('a'), `\n${text(12_000, 12_010)}`)
      expect(await run()).toMatchObject({ records: 10, resumed: 12_000, verified: true })
      const values = await valuesOf(dir, 't')
      const numbers = values.map((value) => Number(format === 'csv' ? JSON.parse(value).n : value))
      expect(numbers.sort((a, b) => a - b)).toEqual(range(12_010))
    },
  )

  it('leaves data that is appended during the run to the next run', async () => {
    const { dir, file } = setUp({ 'a.txt': 'one\ntwo\n' })
    const run = (onPlan?: () => void) =>
      ingest({ files: [file('a.txt')], topic: 't', dir, resume: true, durability: 'os' }, { onPlan })
    // Appends the start of a line after the file is inspected, but before it is read.
    expect(await run(() => fs.appendFileSync(file('a.txt'), 'thr'))).toMatchObject({ records: 2, verified: true })
    fs.appendFileSync(file('a.txt'), 'ee\n')
    expect(await run()).toMatchObject({ records: 1, resumed: 2, verified: true })
    expect((await valuesOf(dir, 't')).sort()).toEqual(['one', 'three', 'two'])
  })

  it('reports a file that is truncated during the run, and does not ingest the torn line', async () => {
    const { dir, file } = setUp({ 'a.txt': 'one\ntwo\nthree\n' })
    const onPlan = () => fs.truncateSync(file('a.txt'), 9)
    const summary = await ingest({ files: [file('a.txt')], topic: 't', dir, durability: 'os' }, { onPlan })
    expect(summary).toMatchObject({ records: 2, rejected: 1, verified: true })
    expect(summary.rejects).toMatchObject([{ line: 3, reason: expect.stringContaining('lost its last 5 bytes') }])
    expect((await valuesOf(dir, 't')).sort()).toEqual(['one', 'two'])
  })

  it('verifies only the new records if earlier ones were trimmed', async () => {
    const { dir, file } = setUp({ 'a.ndjson': lines(5000) })
    const run = () => ingest({ files: [file('a.ndjson')], topic: 't', dir, resume: true, durability: 'os' })
    expect(await run()).toMatchObject({ records: 5000, verified: true, verifiedRecords: 5000 })
    expect((await walrus(['trim', 't', '--before', 'end', '--dir', dir])).code).toBe(0)
    fs.appendFileSync(file('a.ndjson'), lines(10, 5000))
    expect(await run()).toMatchObject({ records: 10, resumed: 5000, verified: true, verifiedRecords: 10 })
    expect(numbers(await valuesOf(dir, 't'))).toEqual(range(5010).slice(5000))
  })

  it('stops in strict mode at a rejected record that an earlier run skipped', async () => {
    const text = range(60_000).map((n) => (n === 30_000 ? 'bad\n' : `{"n":${n}}\n`))
    const { dir, file } = setUp({ 'a.ndjson': text.join('') })
    const run = (strict: boolean) => ingest({ files: [file('a.ndjson')], dir, resume: true, strict, durability: 'os' })
    expect(await run(false)).toMatchObject({ records: 59_999, rejected: 1, verified: true })
    expect(await run(true)).toMatchObject({
      records: 0,
      resumed: 30_000,
      rejected: 1,
      verifyProblems: [],
      verified: true,
    })
  })

  it('rejects changed files, changed options and standard input, and writes nothing', async () => {
    const { dir, file } = setUp({ 'a.ndjson': lines(100), 'b.ndjson': lines(100), 'c.csv': 'n\n1\n2' })
    const both = [file('a.ndjson'), file('b.ndjson')]
    const run = (files: string[], options: IngestOptions = {}) =>
      ingest({ files, topic: 't', dir, durability: 'os', partitions: 1, verify: false, ...options })
    const refused = async (what: string, files = both, options: IngestOptions = {}) => {
      const error = await run(files, { resume: true, ...options }).catch((cause) => cause)
      expect(error).toMatchObject({ code: 'INVALID_ARGUMENT', field: 'resume' })
      expect(error.message).toContain(what)
    }
    await run(both)
    await run([file('c.csv')])
    expect(await run([...both, file('c.csv')], { resume: true })).toMatchObject({ records: 0, resumed: 202 })
    await refused('key', both, { key: 'key' })
    await refused('format', both, { format: 'json' })
    fs.writeFileSync(file('a.ndjson'), lines(99))
    await refused('a.ndjson is no longer the file')
    fs.writeFileSync(file('a.ndjson'), lines(100))
    fs.writeFileSync(file('b.ndjson'), lines(200, 1))
    await refused('b.ndjson is no longer the file')
    fs.writeFileSync(file('b.ndjson'), lines(100))
    fs.appendFileSync(file('c.csv'), '3\n')
    await refused('that line has grown since', [file('c.csv')])
    expect(await run(both, { resume: true })).toMatchObject({ records: 0, resumed: 200 })
    const journal = path.join(dir, 'default/t/ingest.json')
    fs.writeFileSync(journal, fs.readFileSync(journal, 'utf8').replace('"streams":', '"streams": 1'))
    await expect(run(both, { resume: true })).rejects.toMatchObject({ code: 'SEGMENT_CORRUPT', file: journal })
    expect(await run(both)).toMatchObject({ records: 200, resumed: 0 })
    const { code, stderr } = await walrus(['ingest', '-', '--resume', '--dir', dir], '')
    expect([code, stderr]).toEqual([2, expect.stringContaining('only regular files')])
  })
})
