import fs from 'node:fs'
import path from 'node:path'
import { gzipSync } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { type IngestOptions, ingest } from '#cluster/index.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { valuesOf } from './support/walrus-command.js'

function setUp() {
  const directory = temporaryDirectory()
  const dir = path.join(directory, 'data')
  const file = (name: string) => path.join(directory, name)
  return {
    dir,
    write: (name: string, content: string | Buffer) => fs.writeFileSync(file(name), content),
    remove: (name: string) => fs.rmSync(file(name)),
    run: (names: string[], options: IngestOptions = {}, hooks: Parameters<typeof ingest>[1] = {}) =>
      ingest({ files: names.map(file), dir, topic: 't', partitions: 1, durability: 'os', ...options }, hooks),
    values: () => valuesOf(dir, 't'),
  }
}

/** Lines that barely compress, so that even the gzip file takes several reads. */
const linesOf = (count: number): string[] =>
  Array.from({ length: count }, (_, n) => `${n} ${Math.sin(n)} ${Math.cos(n)}`)
const textOf = (lines: string[]): string => `${lines.join('\n')}\n`
const resume = { resume: true }

describe('ingest decompresses a gzip file:', () => {
  it.each<[string, Buffer, string[], IngestOptions?]>([
    ['a.csv.gz', gzipSync('id;name\r\n1;Tea\r\n'), ['{"id":"1","name":"Tea"}']],
    ['a.json.gz', gzipSync('[1,\n2]'), ['1', '2']],
    ['no-extension', gzipSync('{"a":1}\n'), ['{"a":1}']],
    ['no-last-newline.log.gz', gzipSync('a\nb'), ['a', 'b']],
    ['members.log.gz', Buffer.concat([gzipSync('a\nb'), gzipSync('c\n')]), ['a', 'bc']],
    ['padded.log.gz', Buffer.concat([gzipSync('a\n'), Buffer.alloc(600_000)]), ['a']],
    ['not-compressed.log.gz', Buffer.from('a\n'), ['a']],
    ['empty.log.gz', gzipSync(''), []],
    ['latin.txt.gz', gzipSync(Buffer.from('Zoë\n', 'latin1')), ['Zoë'], { encoding: 'windows-1252' }],
  ])('%s', async (name, content, expected, options) => {
    const { write, run, values } = setUp()
    write(name, content)
    expect(await run([name], options)).toMatchObject({ records: expected.length, rejected: 0, verified: true })
    expect(await values()).toEqual(expected)
  })
})

describe('ingest writes nothing from a gzip file', () => {
  const intact = gzipSync(textOf(linesOf(30_000)))
  const flipped = (at: number): Buffer => Buffer.from(intact).fill(intact[at] ^ 1, at, at + 1)
  it.each([
    ['that is truncated', intact.subarray(0, -20_000), 'truncated'],
    ['that lacks its trailer', intact.subarray(0, -8), 'truncated'],
    ['with an incomplete header', intact.subarray(0, 5), 'truncated'],
    ['with a flipped bit', flipped(400_000), 'corrupt'],
    ['with a wrong checksum', flipped(intact.length - 8), 'corrupt'],
    ['with text after it', Buffer.concat([intact, Buffer.from('one more line\n')]), 'corrupt'],
    ['with a member after zeros', Buffer.concat([intact, Buffer.alloc(4), gzipSync('a\n')]), 'corrupt'],
  ])('%s', async (_, content, word) => {
    const { write, run, dir } = setUp()
    write('a.log.gz', content)
    const message = expect.stringContaining(`a.log.gz is a ${word} gzip file`)
    await expect(run(['a.log.gz'])).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', message })
    expect(fs.existsSync(dir)).toBe(false)
  })
})

describe('--resume', () => {
  it('ingests the rest of a file that was compressed after the last run, and ingests nothing on the next run', async () => {
    const { write, remove, run, values } = setUp()
    const lines = linesOf(30_000)
    write('export.txt', textOf(lines.slice(0, 12_345)))
    await run(['export.txt'], { partitions: 3 })
    remove('export.txt')
    write('export.txt.gz', gzipSync(textOf(lines)))
    const again = () => run(['export.txt.gz'], { ...resume, partitions: 3 })
    expect(await again()).toMatchObject({ records: 17_655, resumed: 12_345, verified: true })
    expect(await again()).toMatchObject({ records: 0, resumed: 30_000, verified: true })
    expect((await values()).sort()).toEqual(lines.sort())
  })

  it('continues in the middle of a gzip file after an interruption', { tags: 'deep' }, async () => {
    const { write, run, values } = setUp()
    const lines = linesOf(100_000)
    write('a.log.gz', gzipSync(textOf(lines)))
    const stop = new AbortController()
    const first = await run(['a.log.gz'], { producers: 1 }, { signal: stop.signal, onProgress: () => stop.abort() })
    expect(first.interrupted).toBe(true)
    // The file has many more chunks than one producer takes before its first progress.
    expect(first.records).toBeGreaterThan(0)
    expect(first.records).toBeLessThan(lines.length)
    expect(await run(['a.log.gz'], resume)).toMatchObject({ resumed: first.records, verified: true })
    expect(await values()).toEqual(lines)
  })

  it('reads rotated logs oldest first, and skips compressed files that are fully ingested', async () => {
    const { write, run, values } = setUp()
    write('app.log', 'the fourth day\n')
    write('app.log.1', 'the third day\n')
    write('app.log.10.gz', gzipSync('the first day\n'))
    write('app.log.2.gz', gzipSync('the second day\n'))
    const names = ['app.log', 'app.log.1', 'app.log.10.gz', 'app.log.2.gz']
    expect(await run(names, resume)).toMatchObject({ records: 4, verified: true })
    expect(await run(names, resume)).toMatchObject({ records: 0, resumed: 2, verified: true })
    expect(await run(names.slice(2), resume)).toMatchObject({ records: 0, verified: true })
    expect(await values()).toEqual(['first', 'second', 'third', 'fourth'].map((day) => `the ${day} day`))
  })

  it('does not skip a multi-member gzip file whose last member matches a file that was already ingested', async () => {
    const { write, run } = setUp()
    write('old.txt', 'an old line\n')
    write('other.txt', 'another line\n')
    await run(['old.txt'])
    write('both.txt.gz', Buffer.concat([gzipSync('a new line\n'), gzipSync('an old line\n')]))
    expect(await run(['both.txt.gz', 'other.txt'], resume)).toMatchObject({ records: 3, verified: true })
  })

  it('rejects a run that is given both the compressed and the uncompressed version of a file', async () => {
    const { write, run } = setUp()
    write('app.log.1', 'the first day\n')
    write('app.log.1.gz', gzipSync('the first day\n'))
    await expect(run(['app.log.1', 'app.log.1.gz'], resume)).rejects.toThrow('have the same records')
  })
})
