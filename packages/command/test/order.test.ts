import fs from 'node:fs'
import path from 'node:path'
import { crc32 } from 'node:zlib'
import { Walrus } from '@walrus-log/actors'
import { describe, expect, it } from 'vitest'
import { ingest } from '#cluster/index.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { valuesOf, walrusIngest } from './support/walrus-command.js'

const CHUNK_BYTES = 256 * 1024

/** Numbered lines, padded so that they fill several chunks. */
const lines = (count: number): string[] =>
  Array.from({ length: count }, (_, n) => `line ${String(n).padStart(6, '0')} ${'.'.repeat(60)}`)

function setUp(source: string[]) {
  const directory = temporaryDirectory()
  const file = path.join(directory, 'app.log')
  fs.writeFileSync(file, source.map((line) => `${line}\n`).join(''))
  return { dir: path.join(directory, 'data'), file }
}

const isRising = (values: string[]): boolean => values.every((value, index) => index === 0 || value > values[index - 1])

describe('ingest preserves the order of lines', () => {
  it.each([1, 3])('in a topic of one partition, with %d producers', async (producers) => {
    const source = lines(20_000)
    const { dir, file } = setUp(source)
    const summary = await ingest({ files: [file], dir, partitions: 1, producers, durability: 'os' })
    expect(summary).toMatchObject({ records: 20_000, verified: true, ordered: true })
    expect(await valuesOf(dir, 'app')).toEqual(source)
  })

  it('in each of several partitions, with more producers than partitions', async () => {
    const { dir, file } = setUp(lines(20_000))
    await ingest({ files: [file], dir, partitions: 2, producers: 3, durability: 'os' })
    const log = await Walrus.open(dir, { readOnly: true })
    try {
      for (const partition of [0, 1]) {
        const values: string[] = []
        for await (const batch of (await log.topic<string>('app')).read({ partition }))
          for (const { value } of batch) values.push(value!)
        expect(values.length).toBeGreaterThan(5_000)
        expect(isRising(values)).toBe(true)
      }
    } finally {
      await log.close()
    }
  })

  it('when they come through a pipe', async () => {
    const source = lines(20_000)
    const { dir } = setUp([])
    const options = ['--dir', dir, '--partitions', '1', '--producers', '2', '--durability', 'os']
    expect((await walrusIngest(['-', ...options], source.join('\n'))).summary.verified).toBe(true)
    expect(await valuesOf(dir, 'stdin')).toEqual(source)
  })
})

/** Groups the lines into the chunks in which ingest reads the file. */
function chunksOf(source: string[]): string[][] {
  const chunks: string[][] = [[]]
  let bytes = 0
  for (const line of source) {
    bytes += line.length + 1
    if (bytes > CHUNK_BYTES) {
      chunks.push([])
      bytes = line.length + 1
    }
    chunks.at(-1)!.push(line)
  }
  return chunks
}

it('resuming an old run that had several producers per partition appends the rest in order, but reports the topic as unordered', async () => {
  const source = lines(20_000)
  const { dir, file } = setUp(source)
  const chunks = chunksOf(source)
  // The old run distributed the chunks over three streams, and was killed after two of them had sent records.
  const sent = [[...chunks[0], ...chunks[3].slice(0, 10)], chunks[1].slice(0, 100), []]
  const log = await Walrus.open(dir, { durability: 'os' })
  const topic = await log.topic<string>('app', { partitions: 1, codec: 'utf8' })
  for (const [stream, values] of sent.entries()) {
    const producer = topic.producer({ partition: 0, producerId: `walrus-ingest-${stream}` })
    for (const value of values) while (!producer.send(value)) await producer.ready()
    await producer.close()
  }
  await log.close()
  const { size } = fs.statSync(file)
  const sources = [
    {
      files: [{ path: file, bytes: size, fingerprint: fingerprintOf(file) }],
      mapping: { formats: ['lines'], delimiters: [','], key: null, streams: 3 },
      offsets: [0],
      runs: [{ firsts: [0, 0, 0], counts: null }],
    },
  ]
  const journal = { version: 3, check: crc32(JSON.stringify(sources)), sources }
  fs.writeFileSync(path.join(dir, 'default/app/ingest.json'), `${JSON.stringify(journal)}\n`)

  const { summary, stderr } = await walrusIngest([file, '--resume', '--dir', dir, '--producers', '4'])
  const resumed = sent.flat().length
  expect(summary).toMatchObject({ records: 20_000 - resumed, resumed, verified: true, ordered: false })
  expect(stderr).toContain('The order does not')
  const values = await valuesOf(dir, 'app')
  expect([...values].sort()).toEqual(source)
  expect(isRising(values.slice(resumed))).toBe(true)
})

function fingerprintOf(file: string): number {
  const bytes = fs.readFileSync(file)
  const length = 64 * 1024
  return crc32(bytes.subarray(-length), crc32(bytes.subarray(0, length)))
}
