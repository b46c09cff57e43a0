import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { expect, test } from 'vitest'
import { commitParts } from '#store/protocol/fence.js'
import { encodeFrame } from '#store/protocol/frame.js'
import { extentsOf, isPath } from '#store/protocol/index.js'
import { commitKey } from '#store/protocol/keys.js'
import { Bench, content, fileOf, PARTITION, stored, writing } from './support.js'

const GOLDEN = join(import.meta.dirname, '../golden/bucket')

/** A file's name is its object's key, with `+` for `/`. */
function golden(): Bench {
  const bench = new Bench()
  for (const name of readdirSync(GOLDEN))
    bench.bucket.objects.set(name.replaceAll('+', '/'), readFileSync(join(GOLDEN, name)))
  return bench
}

/** Writes a log that has one object of each kind, a removed row, a clean close, and commits after the checkpoint. */
async function writeGolden(): Promise<Bench> {
  const bench = new Bench()
  const tuning = { dataBytes: 64, packBelowBytes: 32, looseFiles: 2, checkpointCommits: 2 }
  const first = await bench.writer({ owner: 'first', tuning })
  const sealed = [
    fileOf('0.log', 150, true),
    { ...fileOf('0.index', 10, true), meta: 'head' },
    fileOf('0.gaps', 5, true),
  ]
  await first.commit(
    { ...writing(...sealed, fileOf('7.log', 20)), state: [['orders/topic.json', '{}']] },
    { settle: true },
  )
  await bench.time.pass(1)
  await first.commit({ removeFiles: [{ partition: PARTITION, name: '0.gaps' }] })
  await first.close()
  const second = await bench.writer({ owner: 'second' })
  await second.commit({
    partitions: [{ partition: PARTITION, first: 2, next: 9, meta: 'm' }],
    files: [fileOf('7.log', 30)],
  })
  second.abort()
  return bench
}

test('a writer still writes the golden objects of version 1', async () => {
  const texts = ({ bucket }: Bench) =>
    bucket.keys().map((key) => [key, Buffer.from(bucket.objects.get(key)!).toString('latin1')])
  expect(texts(await writeGolden())).toEqual(texts(golden()))
})

test('the golden objects of version 1 are read back correctly', async () => {
  const bench = golden()
  const manifest = await bench.load()
  expect(manifest.tenure).toEqual({ logId: 'log', owner: 'second', graceMs: 600_000, leaseMs: 30_000 })
  expect([...manifest.state]).toEqual([['orders/topic.json', '{}']])
  expect(manifest.partitions.get(PARTITION)).toMatchObject({ first: 2, next: 9, meta: 'm' })
  expect(manifest.partitions.get(PARTITION)!.files.size).toBe(3)
  expect(stored(manifest, '0.index')).toMatchObject({ meta: 'head', isSettled: true })
  for (const [name, bytes] of [
    ['0.log', 150],
    ['0.index', 10],
    ['7.log', 30],
  ] as const)
    expect(await bench.read(stored(manifest, name))).toEqual(content(bytes))
})

test("a flipped bit or a truncation in any data that a reader uses is reported with the object's key", async () => {
  const bench = golden()
  const used = new Set<string>()
  bench.bucket.intercept = ({ method, key }) =>
    void (method === 'get' && bench.bucket.objects.has(key) && used.add(key))
  const readAll = async (): Promise<unknown> => {
    const manifest = await bench.load()
    const files = [...manifest.partitions.get(PARTITION)!.files.values()]
    return [manifest, await Promise.all(files.map((file) => bench.read(file)))]
  }
  const intact = await readAll()
  expect(new Set([...used].map((key) => key.split('/')[0])).size).toBe(5)
  for (const key of used) {
    const object = bench.bucket.objects.get(key)!
    let refusals = 0
    for (let position = 0; position < Math.min(object.length, 400); position += position < 24 ? 1 : 7) {
      for (const how of ['flip', 'cut'] as const) {
        bench.bucket.damage(key, how, position)
        await readAll().then(
          (read) => expect(read).toEqual(intact),
          (error) => {
            expect(error).toMatchObject({ code: 'SEGMENT_CORRUPT', file: key })
            refusals++
          },
        )
        bench.bucket.objects.set(key, object)
      }
    }
    expect(refusals, key).toBeGreaterThan(0)
  }
})

test('a newer format version is rejected with FORMAT_VERSION', async () => {
  const bench = golden()
  const [key] = bench.bucket.keys('checkpoints/')
  const object = bench.bucket.objects.get(key) as Buffer
  object.writeUInt32LE(2, 4)
  object.writeUInt32LE(crc32(object.subarray(0, 16)), 16)
  await expect(bench.load()).rejects.toMatchObject({ code: 'FORMAT_VERSION', file: key })
})

test('a missing object is named in the error', async () => {
  const page = golden()
  const [key] = page.bucket.keys('pages/')
  page.bucket.objects.delete(key)
  await expect(page.load()).rejects.toMatchObject({ code: 'SEGMENT_CORRUPT', file: key })

  const data = golden()
  const file = stored(await data.load(), '0.log')
  data.bucket.objects.delete(extentsOf(file)[1].key)
  await expect(data.read(file)).rejects.toMatchObject({ code: 'SEGMENT_CORRUPT', file: extentsOf(file)[1].key })
})

test('a commit with a valid checksum is rejected if it is foreign, misplaced, or has a path outside the directory', async () => {
  const bench = new Bench()
  const writer = await bench.writer()
  await writer.commit(writing(fileOf('0.log', 10)))
  const usual = { commit: 3, epoch: 1, writer: Reflect.get(writer.manifest, 'writer') }
  const load = (header: object) => {
    bench.bucket.objects.set(commitKey(3), Buffer.concat(commitParts(encodeFrame('commit', { ...usual, ...header }))))
    return bench.load()
  }
  const splice = { ...fileOf('0.log', 0), from: 10, locations: [0, 1, 0, 0, 5, 0], isSettled: false }
  expect(stored(await load({ splices: [splice] }), '0.log').bytes).toBe(15)
  for (const header of [
    { commit: 4 },
    { writer: 'another' },
    { epoch: 3, fence: { ...writer.manifest.tenure, logId: 'another' } },
    { state: [['../topic.json', '']] },
    { partitions: [{ partition: '/etc', first: 0, next: 0 }] },
    { splices: [{ ...splice, name: '..', from: 0 }] },
    { splices: [{ ...splice, from: 5 }] },
    { splices: [{ ...splice, from: 11 }] },
    { splices: [{ ...splice, partition: 'other/0', from: 0 }] },
    { splices: [{ ...splice, locations: [0, 1, '../x', 0, 5, 0] }] },
    { splices: [{ ...splice, locations: [0, 1, 0, 0, 2 ** 30, 0] }] },
  ])
    await expect(load(header), JSON.stringify(header)).rejects.toMatchObject({
      code: 'SEGMENT_CORRUPT',
      file: commitKey(3),
    })
})

test('a path may only contain plain names', () => {
  for (const path of ['a', '__cursors/0', 'a.b-/c', 'x'.repeat(200)]) expect(isPath(path, 2), path).toBe(true)
  for (const path of ['', '.', '..', 'a/..', '/a', 'a/', 'a/b/c', 'a\\b', 'c:', 'a.', '.a', 'a\n', 'x'.repeat(201)])
    expect(isPath(path, 2), path).toBe(false)
})
