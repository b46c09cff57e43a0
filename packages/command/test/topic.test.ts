import fs from 'node:fs'
import path from 'node:path'
import { Walrus } from '@walrus-log/actors'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { walrus } from './support/walrus-command.js'

test('walrus topic sets and removes bufferBytes, and describes how full the topic is', async () => {
  const dir = path.join(temporaryDirectory(), 'new')
  const run = (words: string) => walrus(['topic', ...words.split(' '), '--dir', dir])
  const json = async (words: string) => JSON.parse((await run(`${words} --json`)).stdout)
  expect((await json('create rows --buffer-bytes 4096')).config).toMatchObject({ bufferBytes: 4096 })
  expect((await json('describe rows')).buffer).toEqual({ bytesMax: 4096, bytes: 0, fill: 0, slowestGroup: null })
  expect((await run('describe rows')).stdout).toContain('The buffer is 0% full, and has no group')
  expect(await run('alter rows --retention-ms 1')).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('bufferBytes and retention'),
  })
  expect((await json('alter rows --buffer-bytes none --retention-ms 1')).config).toMatchObject({ bufferBytes: null })
})

test('walrus topic creates, alters, describes, lists and deletes a topic', async () => {
  const dir = path.join(temporaryDirectory(), 'new')
  const run = (words: string) => walrus(['topic', ...words.split(' '), '--dir', dir])
  const json = async (words: string) => JSON.parse((await run(`${words} --json`)).stdout)
  expect(await json('create trips --codec json --retention-ms 5000 --retention-bytes 9')).toMatchObject({
    dir,
    created: true,
    config: { name: 'trips', partitions: 1, codec: 'json' },
  })
  expect(await json('create trips --partitions 2 --if-not-exists')).toMatchObject({ created: false })
  const { config } = await json('alter trips --partitions 3 --retention-bytes none --retention-records 7')
  expect([config.partitions, config.retention]).toEqual([3, { ms: 5000, records: 7 }])
  for (const [words, message] of [
    ['create trips', 'exists already'],
    ['alter trips', 'no setting'],
    ['alter trips --partitions 2', 'none can be removed'],
    ['alter nope --partitions 2', 'UNKNOWN_TOPIC'],
  ])
    expect(await run(words)).toMatchObject({ code: 2, stderr: expect.stringContaining(message) })
  expect(await json('describe trips')).toMatchObject({ topic: 'trips', config, partitions: { length: 3 }, groups: [] })
  expect((await run('describe trips')).stdout).toMatch(/retention\s+│ 5,000 ms, 7 records/)
  expect((await json('list')).topics).toMatchObject([{ name: 'trips', partitions: 3 }])
  expect((await run('delete trips')).stdout).toBe('Deleted topic trips\n')
})

test('an ingest by key cannot be resumed after partitions were added to its topic', async () => {
  const dir = temporaryDirectory()
  const file = path.join(dir, 'trips.ndjson')
  const ingest = () => walrus(['ingest', file, '--dir', dir, '--key', 'id', '--partitions', '2', '--resume'])
  fs.writeFileSync(file, '{"id":"a"}\n{"id":"b"}\n{"id":"c"}\n')
  expect((await ingest()).code).toBe(0)
  await walrus(['topic', 'alter', 'trips', '--partitions', '3', '--dir', dir])
  expect(await ingest()).toMatchObject({ code: 2, stderr: expect.stringContaining('had 2 partitions') })
})

test('an attempt to change a log that an application has locked fails with advice meant for command-line users', async () => {
  const dir = temporaryDirectory()
  await using running = await Walrus.open(dir, { writers: 'inline' })
  await running.topic('trips')
  expect(await walrus(['topic', 'alter', 'trips', '--partitions', '3', '--dir', dir])).toMatchObject({
    code: 1,
    stderr: `LOCKED: process ${process.pid} writes the log; stop it first, or call listenConsole(walrus) in that application, and run this as its user\n`,
  })
})

test('--replicas is set by create and alter, and shown by describe', async () => {
  const dir = temporaryDirectory()
  const run = (words: string) => walrus(['topic', ...words.split(' '), '--dir', dir])
  const jsonOf = async (words: string) => JSON.parse((await run(`${words} --json`)).stdout)
  expect(await jsonOf('create trips --replicas 2')).toMatchObject({ replicas: 2, config: { replicas: 2 } })
  expect(await jsonOf('alter trips --replicas 1')).toMatchObject({ replicas: 1, config: { replicas: 1 } })
  const { stdout } = await run('describe trips')
  expect(stdout.match(/(replicas|copies)\s+│ \d/g)).toEqual([expect.stringMatching(/^replicas.*1$/)])
})
