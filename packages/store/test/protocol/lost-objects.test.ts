// Objects that someone else deletes while the writer runs.

import { expect, test } from 'vitest'
import { extentsOf } from '#store/protocol/keys.js'
import { Bench, fileOf, GRACE_MS, stored, writing } from './support.js'

async function mirrored(bench: Bench) {
  const reports: unknown[] = []
  const writer = await bench.writer({
    tuning: { idleMs: Infinity },
    onFailure: (error) => reports.push(error),
    onRecovered: () => reports.push('recovered'),
  })
  await writer.commit(writing(fileOf('a.log', 1000, true)), { settle: true })
  const [{ key }] = extentsOf(stored(writer.manifest, 'a.log'))
  return { writer, reports, key }
}

test('a sweep reports a named object that is gone, and its return', async () => {
  const bench = new Bench()
  const { reports, key } = await mirrored(bench)
  await bench.time.pass(GRACE_MS / 2)
  expect(reports).toEqual([])

  const object = bench.bucket.objects.get(key)!
  bench.bucket.objects.delete(key)
  await bench.time.pass(GRACE_MS)
  expect(reports).toMatchObject([{ code: 'SEGMENT_CORRUPT', message: expect.stringContaining(key) }])

  bench.bucket.objects.set(key, object)
  await bench.time.pass(GRACE_MS)
  expect(reports.slice(1)).toEqual(['recovered'])
})

test('an object that a successor has collected is not reported as lost', async () => {
  const bench = new Bench()
  const { writer, reports, key } = await mirrored(bench)
  const successor = await bench.writer({ tuning: { idleMs: Infinity } }, 'successor')
  await successor.commit({ removeFiles: [stored(successor.manifest, 'a.log')] })
  await bench.time.pass(5 * GRACE_MS)
  expect(bench.bucket.objects.has(key)).toBe(false)
  expect([writer.isFenced, reports]).toEqual([true, []])
})
