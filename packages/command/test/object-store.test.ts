import { existsSync, readdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { type OpenOptions, Walrus } from '@walrus-log/actors'
import { type Finding, NodeFileSystem, readStub, type StubExtent, segmentFileName } from '@walrus-log/core'
import { expect, onTestFinished, test } from 'vitest'
import { openStore } from '#store/s3/s3-store.js'
import { storeSettings } from '#store/settings.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { startFaultProxy } from '../../store/test/support/fault-proxy.js'
import { testStore } from '../../store/test/support/s3-server.js'
import { startWalrus, valuesOf } from './support/walrus-command.js'

const VALUES = Array.from({ length: 40 }, (_, index) => String(index).padEnd(100_000, '.'))

const segmentOf = (dir: string, base: number) => path.join(dir, 'default', 'trips', '0', segmentFileName(base))

/** An empty bucket prefix, and helpers that run the command against it in an empty working directory. */
async function emptyBucket() {
  const server = await testStore()
  const cwd = temporaryDirectory()
  const runWith = (env: NodeJS.ProcessEnv, ...words: string[]) =>
    startWalrus(words, { cwd, env: { ...server.env, ...env } }).ended
  const run = (...words: string[]) => runWith({}, ...words)
  const json = async (...words: string[]) => {
    const { code, stdout, stderr } = await run(...words, '--json')
    expect(code, stderr).toBe(0)
    return JSON.parse(stdout)
  }
  return { server, cwd, url: server.options.url, dir: path.join(cwd, 'data'), run, runWith, json }
}

/** A log with the topic `trips`, whose oldest segments are stubs. */
async function mirroredLog(options: OpenOptions = {}) {
  const bucket = await emptyBucket()
  const walrus = await Walrus.open(bucket.dir, { store: { ...bucket.server.options, everyMs: 20 }, ...options })
  onTestFinished(() => walrus.close())
  const settings = { durability: 'store', segmentEntries: 10, localRetention: { bytes: 0 } } as const
  const trips = await walrus.topic('trips', { codec: 'utf8', ...settings })
  const producer = trips.producer()
  for (const value of VALUES) await producer.append(value)
  await expect.poll(async () => (await trips.stats()).localBytes).toBeLessThan(2_500_000)
  return { ...bucket, walrus }
}

test('read, stats, topics, verify and backup work on a bucket with read-only credentials, and on a directory with stubs', async () => {
  const { server, cwd, url, dir, walrus, runWith, json } = await mirroredLog()
  const beside = await json('stats', '--dir', dir)
  expect(beside.store).toMatchObject({ lagBytes: expect.any(Number), lagSeconds: expect.any(Number) })
  expect(beside.topics[0].localBytes).toBeLessThan(beside.topics[0].storedBytes)
  await walrus.close()

  const { accessKeyId, secretAccessKey } = server.readerCredentials
  const asReader = async (...words: string[]) => {
    const keys = { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey }
    const { code, stdout, stderr } = await runWith(keys, ...words)
    expect(code, stderr).toBe(0)
    return stdout
  }
  for (const [location, copy] of [
    [url, 'of-bucket'],
    [dir, 'of-directory'],
  ]) {
    expect((await asReader('read', 'trips', '--values', '--dir', location)) === `${VALUES.join('\n')}\n`).toBe(true)
    expect(await asReader('topics', '--dir', location)).toMatch(/trips\W+1\W+utf8\W+store\W+40/)
    expect((await asReader('stats', '--dir', location)).includes('local')).toBe(location === dir)
    expect(await asReader('verify', '--dir', location)).toMatch(/^intact +trips: 40 records/m)
    await asReader('backup', copy, '--dir', location)
    expect(await valuesOf(path.join(cwd, copy), 'trips')).toEqual(VALUES)
    const alone = await Walrus.open(path.join(cwd, copy))
    onTestFinished(() => alone.close())
    const trips = await alone.topic('trips')
    expect(trips.config.durability).toBe('disk')
    expect(trips.config).not.toHaveProperty('localRetention')
    expect((await trips.producer().append('more')).offset).toBe(40)
  }
  expect((await asReader('dump', segmentOf(dir, 0), '--json')).match(/"type":"record"/g)).toHaveLength(10)
})

test('verify reports every segment whose object is corrupt or missing', async () => {
  const { server, url, dir, walrus, run } = await mirroredLog()
  await walrus.close()
  const store = openStore(storeSettings(server.options))
  onTestFinished(() => store.close())
  const [first, second] = [0, 10].map((base) => readStub(new NodeFileSystem(), segmentOf(dir, base))!.extents.at(-1)!)
  const damage = async (location: string) => {
    const { code, stdout } = await run('verify', '--dir', location, '--json')
    expect(code).toBe(1)
    return (JSON.parse(stdout).damage as Finding[]).filter(({ file }) => file.endsWith('.log'))
  }
  const naming = (file: string, { key }: StubExtent) =>
    expect.objectContaining({ kind: 'object', file, what: expect.stringContaining(key) })

  const bytes = (await store.get(second.key, { bytesMax: 16 * 2 ** 20 }))!
  bytes[second.position + (second.length >> 1)] ^= 1
  await store.put(second.key, [bytes])
  expect(await damage(dir)).toEqual([naming(segmentOf(dir, 10), second)])

  await store.delete(first.key)
  const inLog = (base: number) => path.join('trips', '0', segmentFileName(base))
  expect(await damage(url)).toEqual(expect.arrayContaining([naming(inLog(0), first), naming(inLog(10), second)]))
})

test('long transfers show their progress on standard error', async () => {
  const { server, cwd, url, walrus } = await mirroredLog()
  await walrus.close()
  const watch = async (words: string[]) => {
    const proxy = await startFaultProxy(server.endpoint)
    onTestFinished(() => proxy.close())
    const env = { ...server.env, AWS_ENDPOINT_URL: proxy.endpoint }
    const command = startWalrus([...words, '--dir', url], { cwd, env })
    const shown = command.waitForStderr(new RegExp(`^${words[0]}: \\d+ %`, 'm'))
    // Until progress is shown, delay each download by more than the interval between progress lines.
    let turn: Promise<unknown> = Promise.resolve()
    proxy.decide = async ({ headers }): Promise<'pass'> => {
      if (headers.range === undefined) return 'pass'
      turn = turn.then(() => Promise.race([pause(2000), shown])).catch(() => {})
      await turn
      return 'pass'
    }
    await shown
    expect(await command.ended).toHaveProperty('code', 0)
  }
  await Promise.all([['verify'], ['backup', 'copy'], ['read', 'trips']].map(watch))
})

test("a command's changes to a mirrored directory reach the bucket", async () => {
  const { cwd, url, dir, walrus, json } = await mirroredLog({ namespace: 'shop' })
  await walrus.close()
  writeFileSync(path.join(cwd, 'notes.txt'), 'one\ntwo\n')
  const at = (location: string) => ['--dir', location, '--namespace', 'shop']
  await json('trim', 'trips', '--before', '25', ...at(dir))
  await json('ingest', 'notes.txt', ...at(dir))
  expect((await json('topics', ...at(url))).topics).toMatchObject([
    { name: 'notes', records: 2 },
    { name: 'trips', records: 15 },
  ])
  await json('delete', 'trips', ...at(dir))
  expect((await json('topics', ...at(url))).topics).toMatchObject([{ name: 'notes' }])
})

test('ingest writes to a URL, and resumes there', async () => {
  const { cwd, url, run, json } = await emptyBucket()
  const file = path.join(cwd, 'notes.txt')
  writeFileSync(file, 'one\ntwo\n')
  await json('ingest', file, '--partitions', '1', '--dir', url)
  writeFileSync(file, 'three\n', { flag: 'a' })
  await json('ingest', file, '--resume', '--dir', url)
  await json('trim', 'notes', '--before', '1', '--dir', url)
  expect((await run('read', 'notes', '--values', '--dir', url)).stdout).toBe('two\nthree\n')
  expect(readdirSync(cwd)).toEqual(['notes.txt'])
})

test('a command cannot take over the log from its running host', async () => {
  const { url, walrus, run } = await mirroredLog()
  const { code, stderr } = await run('delete', 'trips', '--dir', url)
  expect(code, stderr).toBe(1)
  expect((await (await walrus.topic('trips')).producer().append('more')).offset).toBe(40)
})

test('commands that cannot work with an object store are rejected, and create nothing', async () => {
  const { cwd, url, dir, walrus, run } = await mirroredLog()
  await walrus.close()
  const refusals: [string[], string][] = [
    ...[url, dir].flatMap((location): [string[], string][] => [
      [['verify', '--repair', 'skip', '--dir', location], 'cannot be repaired'],
      [['cluster', 'adopt', '--dir', location], 'walrus backup TARGET'],
      [['restore', 'trips', '--cluster', '127.0.0.1:1', '--dir', location], `'walrus backup TARGET --dir ${location}'`],
    ]),
    [['backup', `${url}/copy`, '--dir', dir], 'directory'],
    [['backup', dir, '--dir', url], 'mirrored'],
    [['delete', 'trips', '--dir', `${url}-other`], 'there is no log'],
    [['topics', '--dir', `${url}-other`], 'there is no log'],
    [['ingest', '--dir', 's3:/bucket/shop'], 's3://bucket/prefix'],
    [['ingest', '--dir', 'https://name:password@127.0.0.1/shop'], 'AWS_ENDPOINT_URL'],
  ]
  for (const [words, advice] of refusals) {
    const { code, stderr } = await run(...words)
    expect({ code, stderr }, words.join(' ')).toEqual({ code: 2, stderr: expect.stringContaining(advice) })
    expect(stderr).not.toContain('password')
  }
  expect(readdirSync(cwd)).toEqual(['data'])
  expect(existsSync(path.join(dir, 'node-1'))).toBe(false)
})

test('store check succeeds for a working store, and reports wrong credentials', async () => {
  const { url, runWith, json } = await emptyBucket()
  expect(await json('store', 'check', url)).toMatchObject({ url, ok: true })
  const { code, stdout } = await runWith({ AWS_SECRET_ACCESS_KEY: 'made-up-and-wrong' }, 'store', 'check', url)
  expect(code).toBe(1)
  expect(stdout).toMatch(/^FAILED.*\n.*cannot keep a log$/m)
  expect(stdout).not.toContain('made-up-and-wrong')
})
