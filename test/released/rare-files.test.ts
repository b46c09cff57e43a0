import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, onTestFinished, test } from 'vitest'
import { Cluster, ingest, Walrus } from 'walrus-log'
import { NodeProcesses } from '../../packages/cluster/test/nodes/node-processes.js'
import { numbers, valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { walrus as runWalrus, valuesOf as textsOf } from '../../packages/command/test/support/walrus-command.js'
import { isAtLeast } from '../../scripts/release/releases.mjs'
import { Bucket } from '../runbook/bucket.js'
import { FOLDERS, releasesFrom } from './folders.js'

// `rare-files.tar.gz` contains the kinds of file that the other archives lack. release-data/rare-files.ts writes it.
//
// | folder       | from  | content |
// | ------------ | ----- | ------- |
// | `ingested`   | 0.1.0 | the files of `INGESTED`, and a log with a topic and an `ingest.json` for each |
// | `stubs`      | 0.4.0 | a log with its bucket (`objects.json`): `cold` has 0 to 39, partly as stubs, and `paid` has the durability `'store'` |
// | `gap`        | 0.4.0 | `holed` has records 0 to 10, of which recovery has skipped record 4 |
// | `tombstones` | 0.6.0 | `prices` is compacted, and keeps the tombstone of `deleted` for a century |
// | `backup`     | 0.4.0 | a cluster's backup: `orders` has 0 to 24 from a named producer, a group has read 12, and an entity has 500 cents |

/** These archives were written after their releases, by the releases' builds, so they are outside the releases' folders. */
const ADDED_LATER = ['0.1.0', '0.2.0', '0.4.0', '0.9.0']
const RELEASES = [...ADDED_LATER, ...releasesFrom('0.10.0')]
const from = (first: string): string[] => RELEASES.filter((release) => isAtLeast(release, first))

function unpack(release: string, folder: string): string {
  const name = ADDED_LATER.includes(release) ? `rare-files-${release}.tar.gz` : `${FOLDERS[release]}/rare-files.tar.gz`
  const directory = temporaryDirectory()
  execFileSync('tar', ['-xzf', fileURLToPath(new URL(name, import.meta.url)), '-C', directory, folder])
  return path.join(directory, folder)
}

const readJson = (...names: string[]) => JSON.parse(fs.readFileSync(path.join(...names), 'utf8'))
const FIRST_SEGMENT = '0'.repeat(20)

async function closedAtEnd(opening: Promise<Walrus>): Promise<Walrus> {
  const walrus = await opening
  onTestFinished(() => walrus.close())
  return walrus
}

async function expectSound(directory: string): Promise<void> {
  expect(await runWalrus(['verify', '--dir', directory])).toMatchObject({ code: 0 })
}

const city = (id: number, name: string): string => JSON.stringify({ id: String(id), city: name })

/** For each file: the first release that has it, its stored records, and a line to append with the record that it becomes. */
const INGESTED: Record<string, [first: string, stored: string[], line: Buffer, record: string]> = {
  'orders.csv': ['0.1.0', [city(1, 'Tromsø'), city(2, 'Köln, Deutz')], Buffer.from('3,Åre\r\n'), city(3, 'Åre')],
  'events.ndjson': ['0.1.0', ['{"n":1}', '{"n":2}'], Buffer.from('{"n":3}\n'), '{"n":3}'],
  'stray.log': ['0.1.0', ['café crème', 'déjà vu'], Buffer.from('voilà\n'), 'voilà'],
  'stray.csv': ['0.1.0', [city(1, 'Tromsø'), city(3, 'Köln')], Buffer.from('4,Åre\n'), city(4, 'Åre')],
  'latin.csv': ['0.2.0', [city(1, 'Tromsø'), city(2, 'Köln')], Buffer.from('3,Åre\n', 'latin1'), city(3, 'Åre')],
  'wide.log': ['0.2.0', ['Tromsø', 'Köln'], Buffer.from('Åre\r\n', 'utf16le'), 'Åre'],
  'damaged.log': ['0.2.0', ['東京', '大阪'], Buffer.from('8b9e93730a', 'hex'), '京都'],
}

/** Early releases did not store a file's encoding. */
const ENCODINGS: Record<string, string> = { 'latin.csv': 'latin1', 'wide.log': 'utf-16le', 'damaged.log': 'shift_jis' }

describe.each(RELEASES)('the ingests of release %s', (release) => {
  const files = Object.entries(INGESTED).filter(([, [first]]) => isAtLeast(release, first))

  test.each(files)('%s resumes with its next line', async (name, [, records, line, record]) => {
    const folder = unpack(release, 'ingested')
    const [dir, file] = [path.join(folder, 'data'), path.join(folder, name)]
    expect(readJson(dir, 'default', name, 'ingest.json').version).toBe({ '0.1.0': 3, '0.2.0': 4 }[release] ?? 5)
    // Up to 0.9.0, invalid bytes in an encoding other than UTF-8 were replaced.
    const isReplaced = name === 'damaged.log' && !isAtLeast(release, '0.10.0')
    const stored = isReplaced ? records.toSpliced(1, 0, 'stray \ufffd') : records
    const encoding = isAtLeast(release, '0.9.0') ? undefined : ENCODINGS[name]
    const key = name === 'orders.csv' ? 'id' : undefined
    const resume = () => ingest({ dir, files: [file], topic: name, resume: true, key, encoding })

    expect(await resume()).toMatchObject({ records: 0, resumed: stored.length, verified: true })
    fs.appendFileSync(file, line)
    expect(await resume()).toMatchObject({ records: 1, resumed: stored.length, verified: true })
    expect(await textsOf(dir, name)).toEqual([...stored, record])
  })
})

test('a file in which 0.9.0 replaced invalid bytes has its later damage rejected, in every run', async () => {
  const folder = unpack('0.9.0', 'ingested')
  const [dir, file] = [path.join(folder, 'data'), path.join(folder, 'damaged.log')]
  for (const line of ['one', 'two']) {
    fs.appendFileSync(file, `\xff\n${line}\n`, 'latin1')
    const summary = await ingest({ dir, files: [file], topic: 'damaged.log', resume: true })
    expect(summary).toMatchObject({ records: 1, rejected: 1, verified: true })
  }
  expect(await textsOf(dir, 'damaged.log')).toEqual(['東京', 'stray \ufffd', '大阪', 'one', 'two'])
})

describe.each(from('0.4.0'))('the files of release %s', (release) => {
  test("stubs are read from the bucket, and a 'store' topic keeps its durability", async () => {
    const folder = unpack(release, 'stubs')
    const namespace = path.join(folder, 'data/default')
    const stubFile = path.join(namespace, `cold/0/${FIRST_SEGMENT}.log`)
    const stub = fs.readFileSync(stubFile)
    expect([stub.readUInt32LE(4), stub.toString('latin1', 64, 70)]).toEqual([3, 'WLSTUB'])
    expect(readJson(namespace, 'paid/topic.json').version).toBe(2)
    const bucket = await new Bucket().listen(onTestFinished)
    for (const [key, bytes] of Object.entries<string>(readJson(folder, 'objects.json')))
      bucket.objects.set(key, Buffer.from(bytes, 'base64'))

    const store = bucket.optionsFor('s3://bucket/shop')
    const walrus = await closedAtEnd(Walrus.open(path.join(folder, 'data'), { store }))
    const [cold, paid] = await Promise.all(['cold', 'paid'].map((name) => walrus.topic(name, { create: false })))
    expect(await valuesOf(cold)).toEqual(numbers(0, 40))
    expect(await cold.append(40)).toMatchObject({ offset: 40 })
    expect(paid.config.durability).toBe('store')
    await paid.append('receipt')
    expect(await valuesOf(paid)).toEqual(['invoice', 'receipt'])
    // The log was not replaced by a restore from the bucket.
    expect(fs.readdirSync(namespace).filter((name) => name.startsWith('.aside'))).toEqual([])
    expect(fs.readFileSync(stubFile)).toEqual(stub)
  })

  test('a strict open accepts a gap, and readers skip it', async () => {
    const directory = unpack(release, 'gap')
    expect(fs.readdirSync(path.join(directory, 'default/holed/0'))).toContain(`${FIRST_SEGMENT}.gaps`)
    await expectSound(directory)
    const holed = await (await closedAtEnd(Walrus.open(directory))).topic('holed', { create: false })
    await holed.append('record 11')
    expect(await valuesOf(holed)).toEqual(numbers(0, 12).flatMap((n) => (n === 4 ? [] : `record ${n}`)))
  })

  test("a cluster's backup is adopted with its producer, group and entity", async () => {
    const dataDir = unpack(release, 'backup')
    await expectSound(dataDir)
    expect(await runWalrus(['cluster', 'adopt', '--dir', dataDir])).toMatchObject({ code: 0 })
    const nodes = new NodeProcesses()
    await nodes.start(1, { dataDir })
    const walrus = await closedAtEnd(Cluster.connect(nodes.addresses(), { timeoutMs: 120_000 }))

    const orders = await walrus.topic('orders', { create: false })
    const importer = orders.producer({ producerId: 'importer' })
    await importer.append(24, { sequence: 24 })
    await importer.append(25, { sequence: 25 })
    expect(await valuesOf(orders)).toEqual(numbers(0, 26))
    const unread = await Array.fromAsync(orders.consumer('billing', { follow: false }), ({ value }) => value)
    expect(unread).toEqual(numbers(12, 26))

    const module = new URL('./customer.actor.js', import.meta.url)
    const customers = await walrus.entities<typeof import('./customer.actor.js')>(module, { topic: 'customers' })
    expect(await customers.get('alice').ask.with({ timeoutMs: 120_000 }).pay(1)).toBe(501)
  })
})

test.each(from('0.6.0'))('a tombstone of release %s still waits for its grace period', async (release) => {
  const directory = unpack(release, 'tombstones')
  const partition = path.join(directory, 'default/prices/0')
  const mark = fs.readFileSync(path.join(partition, 'tombstones.state'))
  await expectSound(directory)
  const walrus = await closedAtEnd(Walrus.open(directory))
  const prices = await walrus.topic('prices', { create: false })
  for (const n of numbers(20, 40)) await prices.append(n, { key: `k${n % 2}` })
  await expect.poll(() => valuesOf(prices)).not.toContain(19)
  const values = await valuesOf(prices)
  expect([values[0], ...values.slice(-2)]).toEqual([null, 38, 39])
  // A mark that could not be read would have been replaced.
  expect(fs.readFileSync(path.join(partition, 'tombstones.state'))).toEqual(mark)
})
