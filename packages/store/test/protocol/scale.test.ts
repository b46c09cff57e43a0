import { expect, test } from 'vitest'
import { download, extentsOf, type StoredFile } from '#store/protocol/index.js'
import { Bench, content, fileOf, GRACE_MS, PARTITION, stored, writing } from './support.js'

async function costsWith(segments: number) {
  const bench = new Bench()
  const writer = await bench.writer({ tuning: { checkpointCommits: 3 } })
  const files = Array.from({ length: segments }, (_, at) =>
    ['log', 'index', 'producers'].map((ending) => fileOf(`${at}.${ending}`, 1, true)),
  )
  await writer.commit(writing(...files.flat()), { settle: true })
  await writer.commit({})
  await bench.time.pass(1)
  const changes = { ...writing(fileOf('open.log', 10)), removeFiles: files[0] }
  const commit = await bench.cost(() => writer.commit(changes))
  const close = await bench.cost(() => writer.close())
  const opening = await bench.cost(async () => {
    expect((await bench.writer()).manifest.partitions.get(PARTITION)!.files.size).toBe(3 * segments - 2)
  })
  return { commit, close, opening }
}

test('with ten times as many segments, commits and checkpoints cost the same, and opening needs one more request', async () => {
  const [small, large] = [await costsWith(1000), await costsWith(10_000)]
  expect(large.commit).toEqual(small.commit)
  expect(large.close.up).toBeLessThan(small.close.up + 100)
  expect(small.opening).toMatchObject({ get: 3, list: 3, put: 1 })
  expect(large.opening).toMatchObject({ get: 4, list: 3, put: 1 })
})

test('opening a log does not download the data stored in commits, and a restore needs one request per commit', async () => {
  const bench = new Bench()
  const writer = await bench.writer()
  for (let count = 1; count <= 10; count++)
    await writer.commit(writing(...['a', 'b', 'c'].map((name) => fileOf(name, count * 10_000))))
  expect((await bench.cost(() => bench.load())).down).toBe(11 * 4096)
  const ranges = ['a', 'b', 'c'].map((name) => ({ file: stored(writer.manifest, name) }))
  const restore = await bench.cost(() => download(bench.bucket.open(), ranges, () => {}))
  expect(restore).toMatchObject({ get: 10, down: 300_000 })
})

test('a file that grows with each commit keeps few extents, and its bytes are moved only a few times', async () => {
  const bench = new Bench()
  let moved = 0
  const readLocal = (_: StoredFile, position: number, into: Uint8Array): boolean => {
    moved += into.length
    into.set(content(into.length, position))
    return true
  }
  const writer = await bench.writer({ readLocal, tuning: { checkpointCommits: 5 } })
  let extentsMax = 0
  for (let bytes = 1; bytes <= 1500; bytes++) {
    await writer.commit(writing(fileOf('0.log', bytes)))
    await bench.time.pass(1000)
    extentsMax = Math.max(extentsMax, extentsOf(stored(writer.manifest, '0.log')).length)
  }
  expect(extentsMax).toBeLessThan(5 + Math.log2(1500))
  expect(moved).toBeLessThan(1500 * Math.log2(1500))
  expect(bench.bucket.counts.get).toBe(1)
  expect(await bench.read(stored(await bench.load(), '0.log'))).toEqual(content(1500))
})

test('an idle log keeps a bounded number of objects, and rarely lists the bucket', async () => {
  const bench = new Bench()
  await bench.writer()
  let objectsMax = 0
  bench.bucket.onChange = () => {
    objectsMax = Math.max(objectsMax, bench.bucket.objects.size)
  }
  const cost = await bench.cost(() => bench.time.pass(6 * 3_600_000))
  expect(objectsMax).toBeLessThan(380)
  expect(cost.put).toBeLessThan(6 * 360 + 10)
  expect(cost.list).toBeLessThan(8)
})

test('garbage is collected even if each writer runs for less than the grace period', async () => {
  const bench = new Bench()
  const runs = 60
  for (let run = 0; run < runs; run++) {
    const writer = await bench.writer({ tuning: { idleMs: Infinity } })
    await writer.commit(writing(fileOf('0.log', 10, true, `run ${run}`)))
    await bench.time.pass(GRACE_MS / 12)
    await writer.close()
  }
  expect(bench.bucket.keys('packs/').length).toBeLessThan(16)
  expect(bench.bucket.keys('checkpoints/').length).toBeLessThan(16)
  expect(bench.bucket.keys('commits/').length).toBeLessThan(runs + 3 * 16)
})
