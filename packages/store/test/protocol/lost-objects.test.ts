// Objects that are deleted externally while the writer runs.

import { expect, test } from 'vitest'
import { extentsOf } from '#store/protocol/keys.js'
import { Bench, content, fileOf, GRACE_MS, stored, writing } from './support.js'

/** A writer that has no local copy of its file. */
async function mirrored(bench: Bench) {
  const reports: unknown[] = []
  const writer = await bench.writer({
    tuning: { idleMs: Infinity },
    onFailure: (error) => reports.push(error),
    onRecovered: () => reports.push('recovered'),
    onLost: () => void writer.repair().catch(() => {}),
  })
  await writer.commit(writing(fileOf('a.log', 1000, true)), { settle: true })
  const [{ key }] = extentsOf(stored(writer.manifest, 'a.log'))
  return { writer, reports, key }
}

test('a sweep reports a missing object, and a repair reports recovery once the object is back', async () => {
  const bench = new Bench()
  const { writer, reports, key } = await mirrored(bench)
  await bench.time.pass(GRACE_MS / 2)
  expect(reports).toEqual([])

  const object = bench.bucket.objects.get(key)!
  bench.bucket.objects.delete(key)
  await bench.time.pass(GRACE_MS)
  expect(reports).toMatchObject([{ code: 'SEGMENT_CORRUPT', message: expect.stringContaining(key) }])
  expect(await writer.repair()).toMatchObject([{ key }])

  bench.bucket.objects.set(key, object)
  expect(await writer.repair()).toEqual([])
  expect(reports.slice(1)).toEqual(['recovered'])
})

test.each(['data/', 'packs/', 'pages/', 'checkpoints/', 'commits/', ''])(
  "a sweep detects the loss of the last object under '%s', and the repair restores the bucket",
  async (prefix) => {
    const bench = new Bench()
    const { bucket, time } = bench
    const writer = await bench.writer({
      tuning: { idleMs: Infinity, dataBytes: 1000, packBelowBytes: 500, looseFiles: 1 },
      readLocal(_file, position, into) {
        into.set(content(into.length, position))
        return true
      },
    })
    await writer.commit(writing(fileOf('a.log', 3000, true), fileOf('b.log', 100, true)), { settle: true })
    await time.pass(GRACE_MS / 2)
    await writer.commit(writing(fileOf('c.log', 100)))
    for (const key of bucket.keys(prefix).slice(prefix === '' ? 0 : -1)) bucket.objects.delete(key)
    await time.pass(GRACE_MS)
    expect(writer.isRepairDue).toBe(true)
    expect(await writer.repair()).toEqual([])
    const manifest = await bench.load()
    for (const [name, bytes] of Object.entries({ 'a.log': 3000, 'b.log': 100, 'c.log': 100 }))
      expect(await bench.read(stored(manifest, name))).toEqual(content(bytes))
  },
)

test('an object that a successor has collected is not reported as lost', async () => {
  const bench = new Bench()
  const { writer, reports, key } = await mirrored(bench)
  const successor = await bench.writer({ tuning: { idleMs: Infinity } }, 'successor')
  await successor.commit({ removeFiles: [stored(successor.manifest, 'a.log')] })
  await bench.time.pass(5 * GRACE_MS)
  expect(bench.bucket.objects.has(key)).toBe(false)
  expect([writer.isFenced, reports]).toEqual([true, []])
})
