import fs from 'node:fs'
import path from 'node:path'
import { crc32, gzipSync } from 'node:zlib'
import { NESTING_MAX } from '@walrus-log/core'
import { describe, expect, it } from 'vitest'
import { type IngestHooks, type IngestOptions, ingest } from '#cluster/index.js'
import { suiteLog } from '../../actors/test/suite-log.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { runSeeds } from '../../core/test/simulation/run-seeds.js'
import { below, randomOf } from '../../core/test/support/random.js'
import { valuesOf, walrus } from './support/walrus-command.js'

const logOf = suiteLog()
let topics = 0

/** A folder of files, and a topic that follows them. Text is written as Latin-1, so that a test can write any byte. */
function setUp(common: IngestOptions = {}) {
  const directory = temporaryDirectory()
  const topic = `growing-${topics++}`
  const file = (name: string) => path.join(directory, name)
  const names = () => fs.readdirSync(directory).sort()
  return {
    file,
    names,
    topic,
    add: (name: string, text: string) => fs.appendFileSync(file(name), text, 'latin1'),
    age: (name: string) => fs.utimesSync(file(name), 0, 0),
    run: (options: IngestOptions = {}, hooks: IngestHooks = {}) =>
      ingest(
        {
          walrus: logOf(),
          files: names().map(file),
          topic,
          partitions: 1,
          durability: 'none',
          resume: true,
          ...common,
          ...options,
        },
        hooks,
      ),
    async values(): Promise<string[]> {
      const values: string[] = []
      for await (const batch of (await logOf().topic(topic)).read()) {
        for (const { bytes } of batch) values.push(Buffer.from(bytes!).toString())
      }
      return values
    },
    /** Changes the stored progress. */
    edit(change: (stored: Stored) => void): void {
      const notes = path.join(logOf().directory, topic, 'ingest.json')
      const { version, files, groups } = JSON.parse(fs.readFileSync(notes, 'utf8'))
      change({ files, groups })
      fs.writeFileSync(
        notes,
        JSON.stringify({ version, check: crc32(JSON.stringify({ files, groups })), files, groups }),
      )
    },
  }
}

interface Stored {
  files: { reading: Record<string, unknown>; reportedBytes?: number; ranges: number[][] }[]
  groups: unknown[]
}

/** Removes the fields that version 0.8.0 did not store. */
function asOldProgress({ files }: Stored): void {
  for (const file of files) {
    delete file.reportedBytes
    for (const name of ['encoding', 'holeBytes', 'seams', 'lenientTo', 'keepsStrays']) delete file.reading[name]
  }
}

const WAITS = [expect.stringContaining('the last line is not terminated yet')]

describe('bytes that are not UTF-8', () => {
  it.each([true, false])('reject only their line if they are rare (resume: %s)', async (resume) => {
    const { add, run } = setUp({ resume })
    add('access.log', `${'GET /\n'.repeat(20)}GET /caf\xe9\nGET /\n`)
    expect(await run()).toMatchObject({ records: 21, rejects: [{ line: 21 }], verified: true })
  })

  it.each([true, false])("reject only their line if it is a new log's first (resume: %s)", async (resume) => {
    const { add, run } = setUp({ resume })
    add('access.log', 'GET /caf\xe9\nGET /\n')
    expect(await run()).toMatchObject({ records: 1, rejects: [{ line: 1 }], verified: true })
  })

  it('reject only their line if they are invalid in the named encoding, in every run', async () => {
    const { add, run, values } = setUp({ encoding: 'shift_jis' })
    for (const line of ['one', 'two', 'three']) {
      add('app.log', `cut \x93\n${line}\n`)
      expect(await run()).toMatchObject({ records: 1, rejected: 1, verified: true })
    }
    expect(await values()).toEqual(['one', 'two', 'three'])
  })

  it('refuse an unknown file if they are common, but never a log that earlier runs have read', async () => {
    const { add, run, file, edit } = setUp()
    const bad = 'caf\xe9\n'.repeat(50)
    add('other.log', bad)
    await expect(run()).rejects.toThrow('is not UTF-8')
    fs.rmSync(file('other.log'))
    add('app.log', 'the first line\n')
    await run()
    edit(asOldProgress)
    add('app.log', `${bad}second\n`)
    fs.renameSync(file('app.log'), file('app.log.1'))
    add('app.log', `${bad}third\n`)
    expect(await run()).toMatchObject({ records: 2, rejected: 100, verified: true })
  })

  it('keep their meaning when a file is resumed with another encoding, or with none', async () => {
    const { add, run, values } = setUp()
    add('app.log', 'plain\n')
    await run()
    add('app.log', 'caf\xe9\n')
    await run({ encoding: 'latin1' })
    add('app.log', 'th\xe9\n')
    expect(await run()).toMatchObject({ records: 1, rejected: 0, verified: true })
    add('app.log', 'Zo\xeb\n')
    const notes = [expect.stringContaining('keeps the encoding windows-1252')]
    expect(await run({ encoding: 'utf-8' })).toMatchObject({ records: 1, notes, verified: true })
    expect(await values()).toEqual(['plain', 'café', 'thé', 'Zoë'])
  })
})

describe('an unterminated last line', () => {
  it.each([
    ['nohup.out', {}, 'one\ntw', 'o\n', ['one', 'two']],
    ['nohup.out', {}, '', 'one\n', ['one']],
    ['a.ndjson', {}, '1\n2', '3\n', ['1', '23']],
    ['a.txt', {}, 'one\rtwo\rthr', 'ee\r', ['one', 'two', 'three']],
    ['a.csv', {}, 'a,b\nx,y\nx,z', 'z\n', ['{"a":"x","b":"y"}', '{"a":"x","b":"zz"}']],
    ['a.csv', {}, 'a,b\nx,"y"\nx,"z\nz\n', 'z"\n', ['{"a":"x","b":"y"}', '{"a":"x","b":"z\\nz\\nz"}']],
    ['a.csv', {}, 'a,b\rx,y\rx,"z\nz\n', 'z"\r', ['{"a":"x","b":"y"}', '{"a":"x","b":"z\\nz\\nz"}']],
    ['a.txt', { encoding: 'latin1' }, 'one\ncaf', '\xe9\n', ['one', 'café']],
    ['a.txt', { encoding: 'utf-16le' }, 'a\0\n\0b\0c', '\0\n\0', ['a', 'bc']],
  ])('of %s waits until it is complete (%j, %j)', async (name, options, first, second, expected) => {
    const { add, run, values } = setUp(options)
    add(name, first)
    expect(await run()).toMatchObject({ records: expected.length - 1, rejected: 0, notes: first ? WAITS : [] })
    add(name, second)
    expect(await run()).toMatchObject({ records: 1, rejected: 0, notes: [], verified: true })
    expect(await values()).toEqual(expected)
  })

  it.each(['app.log', 'export.csv'])('of %s is ingested once the file has not changed for an hour', async (name) => {
    const { add, age, run } = setUp()
    add(name, 'name\nfirst\nlast')
    expect(await run()).toMatchObject({ notes: WAITS })
    age(name)
    for (const records of [1, 0]) expect(await run()).toMatchObject({ records, notes: [], verified: true })
  })

  it.runIf(process.platform === 'linux')('waits as long as a process has the file open for writing', async () => {
    const { add, age, run, file } = setUp()
    add('nohup.out', 'one\ntw')
    age('nohup.out')
    const descriptor = fs.openSync(file('nohup.out'), 'a')
    const waiting = await run().finally(() => fs.closeSync(descriptor))
    expect(waiting).toMatchObject({ records: 1, notes: WAITS })
    expect(await run()).toMatchObject({ records: 1, notes: [] })
  })

  it('that grows after it was ingested is ingested again when it is complete, and the log goes on', async () => {
    const { add, run, values, edit } = setUp()
    add('nohup.out', 'one\ntw')
    await run({ resume: false })
    edit(asOldProgress)
    add('nohup.out', 'o and')
    expect(await run()).toMatchObject({ records: 0, verified: true })
    add('nohup.out', ' a half\nthree\n')
    expect(await run()).toMatchObject({ records: 2, notes: [expect.stringContaining('has grown')], verified: true })
    add('nohup.out', 'four\n')
    expect(await run()).toMatchObject({ records: 1, notes: [], verified: true })
    expect(await values()).toEqual(['one', 'tw', 'two and a half', 'three', 'four'])
  })
})

describe('a record that 0.9.0 stored, and that is now rejected', () => {
  const DEEP = `${'['.repeat(NESTING_MAX + 1)}${']'.repeat(NESTING_MAX + 1)}\n`
  const FILES = [
    ['a.csv', 'id,name\n1,Tea\n', 'id,name\n', '2,Coffee\n'],
    ['a.ndjson', '{"n":1}\n', DEEP, '{"n":2}\n'],
  ]
  const delimitersOf = (edit: (change: (stored: Stored) => void) => void): unknown[] => {
    const delimiters: unknown[] = []
    edit(({ files }) => delimiters.push(...files.map(({ reading }) => reading['delimiter'])))
    return delimiters
  }

  it.each(FILES)('still counts in %s if 0.9.0 has read that file', async (name, first, stray, next) => {
    const { add, run, edit } = setUp()
    add(name, first)
    await run()
    edit(asOldProgress)
    for (const line of [stray, next]) {
      add(name, line)
      expect(await run()).toMatchObject({ records: 1, rejected: 0, verified: true })
    }
    expect(delimitersOf(edit)).toEqual([','])
  })

  it.each(FILES)('closes %s to 0.9.0 before a later record is sent', async (name, first, stray, next) => {
    const { add, run, edit } = setUp()
    const closed = [expect.stringContaining('0.10.0')]
    add(name, first)
    await run()
    expect(delimitersOf(edit)).toEqual([','])
    add(name, stray + next)
    let whileSending: unknown
    const onReject = () => {
      whileSending = delimitersOf(edit)
    }
    expect(await run({}, { onReject })).toMatchObject({ records: 1, rejected: 1, verified: true })
    expect(whileSending).toEqual(closed)
    add(name, next)
    expect(await run()).toMatchObject({ records: 1, rejected: 0, verified: true })
    expect(delimitersOf(edit)).toEqual(closed)
  })
})

describe('a table', () => {
  it.each(['00,EUR\n', '\n'])('that was cut within a row is resumed once it continues with %j', async (rest) => {
    const { add, run, values } = setUp()
    add('a.csv', 'id,cents,currency\n1,1200,EUR\n2,34')
    expect(await run({ resume: false })).toMatchObject({ records: 1, rejects: [{ line: 3 }] })
    add('a.csv', `${rest}3,5600,EUR\n`)
    expect(await run()).toMatchObject({ records: 2, rejected: 0, verified: true })
    expect((await values()).map((value) => JSON.parse(value).id)).toEqual(['1', '2', '3'])
  })

  it.each([
    ['"pa', 'ris"', 'paris'],
    ['"pa\nr', 'is"', 'pa\nris'],
    ['"pa\n', 'ris"', 'pa\nris'],
  ])('that was cut within the quoted cell %j is resumed', async (first, rest, city) => {
    const { add, run, values } = setUp()
    add('a.csv', `name,city,age\nann,rome,1\ndee,${first}`)
    expect(await run({ resume: false })).toMatchObject({ records: 1 })
    add('a.csv', `${rest},4\neve,linz,5\n`)
    expect(await run()).toMatchObject({ records: 2, rejected: 0, verified: true })
    expect((await values()).map((value) => JSON.parse(value).city)).toEqual(['rome', city, 'linz'])
  })

  it('is refused if a line of its cut cell was stored as a row', async () => {
    const { add, run } = setUp()
    add('a.csv', 'name,city,age\nann,rome,1\ndee,"pa\nx,y,z\nr')
    expect(await run({ resume: false })).toMatchObject({ records: 2 })
    add('a.csv', 'is",4\n')
    await expect(run()).rejects.toThrow('has grown since')
  })

  it('keeps every row with allRows, also in later runs without it', async () => {
    const { add, run } = setUp()
    add('a.csv', 'id,cents\n1,5\n2,6\nTotal,11\n3,7\n')
    expect(await run({ allRows: true })).toMatchObject({ records: 4, rejected: 0, verified: true })
    add('a.csv', 'Total,18\n')
    expect(await run()).toMatchObject({ records: 1, resumed: 4, rejected: 0, verified: true })
  })

  it('that seemed to end is resumed with allRows, and no row is stored twice', async () => {
    const { add, run, values } = setUp({ partitions: 2 })
    const rows = (from: number): string => Array.from({ length: 40_000 }, (_, at) => `${from + at},1\n`).join('')
    add('a.csv', `id,cents\n${rows(0)}\nnew,free\n${rows(40_000)}`)
    expect(await run()).toMatchObject({ records: 40_000, rejected: 1 })
    expect(await run({ allRows: true })).toMatchObject({ records: 40_001, rejected: 0, verified: true })
    const stored = await values()
    expect([stored.length, new Set(stored).size]).toEqual([80_001, 80_001])
  })

  it('is not resumed with allRows if a rejected row lies between its records', async () => {
    const { add, run } = setUp()
    add('a.csv', 'id,cents\n1,5\n2,6\nTotal,11\n3,7\n')
    await run()
    await expect(run({ allRows: true })).rejects.toThrow('ingest the file into a new topic')
    expect(await run()).toMatchObject({ records: 0, resumed: 3, verified: true })
  })

  it('that is followed by another is all that is stored, and every run says so', async () => {
    const { add, run, file } = setUp()
    add('a.csv', `day,visitors\n${'1,20\n'.repeat(100)}\nchannel,visits\n${'search,412\n'.repeat(50_000)}`)
    const rejects = [{ line: 103, reason: expect.stringContaining('another table') }]
    expect(await run()).toMatchObject({ records: 100, rejects, verified: true })
    fs.writeFileSync(file('a.csv.gz'), gzipSync(fs.readFileSync(file('a.csv'))))
    fs.rmSync(file('a.csv'))
    expect(await run()).toMatchObject({ records: 0, resumed: 100, rejects, verified: true })
  })
})

describe('a rejected line', () => {
  it('fails only the run that meets it, even in a file without records', async () => {
    const { add, file } = setUp()
    const words = [
      'ingest',
      '--resume',
      file('app.log'),
      '--format',
      'ndjson',
      '--durability',
      'none',
      '--dir',
      file('data'),
    ]
    const codes: (number | null)[] = []
    for (const text of ['{"n":\n', '', '{"n":1}\n', 'Error\n', '']) {
      add('app.log', text)
      codes.push((await walrus(words)).code)
    }
    expect(codes).toEqual([1, 0, 0, 1, 0])
  })

  it('does not refuse the new file of a known log, even if it has nothing else', async () => {
    const { add, run, file } = setUp()
    add('app.jsonl', '1\n')
    await run()
    add('app.jsonl', '2\n')
    fs.renameSync(file('app.jsonl'), file('app.jsonl.1'))
    add('app.jsonl', 'Error: out of memory\n')
    expect(await run()).toMatchObject({ records: 1, rejected: 1, verified: true })
  })

  it('does not bind a file without records to its options', async () => {
    const { add, run } = setUp()
    add('a.ndjson', '{"n":1}\n')
    expect(await run({ key: 'm' })).toMatchObject({ records: 0, rejected: 1 })
    expect(await run({ key: 'o' })).toMatchObject({ records: 0, rejected: 1 })
    expect(await run({ key: 'n' })).toMatchObject({ records: 1, rejected: 0 })
  })

  it('that has stopped a strict run loses no later line, even if the file is then compressed', async () => {
    const { add, run, file, values } = setUp()
    add('app.jsonl', '1\nbad\n2\n')
    expect(await run({ strict: true })).toMatchObject({ records: 1, rejected: 1 })
    fs.writeFileSync(file('app.jsonl.1.gz'), gzipSync(fs.readFileSync(file('app.jsonl'))))
    fs.writeFileSync(file('app.jsonl'), '3\n')
    expect(await run()).toMatchObject({ records: 2, rejected: 1 })
    expect(await values()).toEqual(['1', '2', '3'])
  })
})

describe('NUL bytes at the start of a file', () => {
  it('are skipped, and the file is recognized once it is compressed', async () => {
    const { add, run, file, values } = setUp()
    add('app.jsonl', `${'\0'.repeat(600_001)}{"n":1}\n`)
    expect(await run()).toMatchObject({ records: 1, position: { line: 1, byte: 600_009 }, verified: true })
    fs.writeFileSync(file('app.jsonl.1.gz'), gzipSync(fs.readFileSync(file('app.jsonl'))))
    fs.writeFileSync(file('app.jsonl'), `${'\0'.repeat(600_009)}{"n":2}\n`)
    expect(await run()).toMatchObject({ records: 1, files: [file('app.jsonl')], verified: true })
    expect(await values()).toEqual(['{"n":1}', '{"n":2}'])
  })

  it('are skipped wherever a pipe passes them on', async () => {
    const { file } = setUp()
    const input = `${'\0'.repeat(70_000)}one\n${'\0'.repeat(200_000)}two\nth\0\0\0\0ree\n`
    const words = [
      'ingest',
      '-',
      '--partitions',
      '1',
      '--producers',
      '1',
      '--durability',
      'none',
      '--dir',
      file('data'),
    ]
    expect(await walrus(words, input)).toMatchObject({ code: 0 })
    expect(await valuesOf(file('data'), 'stdin')).toEqual(['one', 'two', 'th\0\0\0\0ree'])
  })

  it('do not make a shorter file look like a copy', async () => {
    const { add, run, file, values } = setUp()
    add('app.log', `${'\0'.repeat(9000)}one\n`)
    await run()
    fs.rmSync(file('app.log'))
    add('app.log.1', `${'\0'.repeat(5000)}two\n`)
    expect(await run()).toMatchObject({ records: 1, verified: true })
    expect(await values()).toEqual(['one', 'two'])
  })
})

it.each([true, false])('a file with several names is read once (resume: %s)', async (resume) => {
  const { add, run, file } = setUp({ resume })
  add('b.log', 'one\n')
  fs.symlinkSync('b.log', file('a.log'))
  fs.linkSync(file('b.log'), file('c.log'))
  const notes = [expect.stringContaining('is read once')]
  expect(await run()).toMatchObject({ records: 1, files: [file('b.log')], notes })
})

it.each([0, 1, 3000, 4990, 5000])('a run verifies what remains if %i of its records are trimmed', async (gone) => {
  const { add, run, topic } = setUp({ resume: false })
  add('app.log', Array.from({ length: 5000 }, (_, n) => `line ${n}\n`).join(''))
  const log = logOf()
  // Trim when the run asks for the offsets to verify, which is its second question.
  let questions = 0
  const trimming = async (name: string, options: object) => {
    const opened = await log.topic(name, options)
    const stats = async () => {
      if (++questions === 2) await opened.trim({ before: gone })
      return opened.stats()
    }
    return replacing(opened, { stats })
  }
  const summary = await run({ walrus: replacing(log, { topic: trimming }) })
  expect(summary).toMatchObject({ records: 5000, verified: true })
  expect((await (await log.topic(topic)).stats()).partitions[0].first).toBe(gone)
  expect(summary.verifiedRecords).toBeLessThanOrEqual(5000 - gone)
  expect(summary.verifiedRecords).toBeGreaterThanOrEqual((5000 - gone) * 0.96)
})

function replacing<Target extends object>(target: Target, members: object): Target {
  return new Proxy(target, {
    get(_, name) {
      const member = Reflect.get(members, name) ?? Reflect.get(target, name)
      return typeof member === 'function' ? member.bind(target) : member
    },
  })
}

it('each line arrives once and whole, while a log grows and rotates and runs are cut short', async () => {
  const { failed } = await runSeeds({ from: 1, seeds: 6, only: 'command/test/growing' }, async (seed, counts) => {
    const random = randomOf(seed)
    const name = ['app.log', 'nohup.out', 'app.jsonl'][seed % 3]
    const partitions = 1 + (seed % 2)
    const { add, run, file, names, values } = setUp({ partitions })
    const expected: string[] = []
    let [badLines, rejected, rotations] = [0, 0, 0]
    /** The unwritten end of the last line. */
    let rest = ''
    /** A log that no run has read may be refused for its bad lines. */
    let isKnown = false

    const write = (): void => {
      let text = rest
      for (let count = 1 + below(random, 4); count > 0; count--) {
        const words = `${expected.length} ${'x'.repeat(random() < 0.2 ? 150_000 : 30)}`
        const isBad = isKnown && random() < 0.2
        if (isBad) badLines++
        else expected.push(name === 'app.jsonl' ? JSON.stringify({ words }) : words)
        text += `${isBad ? `bad line ${badLines} caf\xe9` : expected.at(-1)}\n`
      }
      const end = text.length - (random() < 0.5 ? 0 : 1 + below(random, 8))
      add(name, text.slice(0, end))
      rest = text.slice(end)
    }
    const rotate = (): void => {
      add(name, rest)
      rest = ''
      for (let number = rotations++; number > 0; number--) {
        const old = names().find((other) => other.replace('.gz', '') === `${name}.${number}`)!
        fs.renameSync(file(old), file(old.replace(`.${number}`, `.${number + 1}`)))
      }
      const content = fs.readFileSync(file(name))
      const kind = below(random, 3)
      if (kind === 0) fs.renameSync(file(name), file(`${name}.1`))
      else if (kind === 1) fs.writeFileSync(file(`${name}.1.gz`), gzipSync(content))
      else fs.copyFileSync(file(name), file(`${name}.1`))
      // A writer that keeps its position leaves a hole.
      fs.writeFileSync(file(name), Buffer.alloc(kind === 2 ? content.length : 0))
    }
    const follow = async (ending: 'whole' | 'interrupted' | 'failed'): Promise<void> => {
      const stop = new AbortController()
      const onProgress = (): void => {
        if (ending === 'interrupted') stop.abort()
        // A run that fails stores no result, like one that is killed.
        if (ending === 'failed') throw new Error('cut short')
      }
      const summary = await run({}, { signal: stop.signal, onProgress }).catch((error) => {
        if (error.message !== 'cut short') throw error
      })
      counts.actions++
      if (summary === undefined) return
      expect(summary.verifyProblems).toEqual([])
      rejected += summary.rejected
      isKnown ||= summary.records > 0
    }

    write()
    if (random() < 0.5) fs.symlinkSync(name, file('current'))
    for (let step = 0; step < 16; step++) {
      const choice = random()
      if (choice < 0.4) write()
      else if (choice < 0.55) rotate()
      else await follow(choice < 0.75 ? 'whole' : choice < 0.85 ? 'interrupted' : 'failed')
    }
    add(name, rest)
    await follow('whole')
    expect(await run()).toMatchObject({ records: 0, rejected: 0, verified: true })
    expect(rejected).toBe(badLines)
    const short = (lines: string[]) => lines.map((line) => `${line.slice(0, 20)} ${line.length}`)
    const [found, wanted] = [short(await values()), short(expected)]
    expect(partitions === 1 ? found : found.sort()).toEqual(partitions === 1 ? wanted : wanted.sort())
  })
  expect(failed).toEqual([])
})
