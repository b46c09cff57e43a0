// Pauses processes at exactly those requests where a pause matters. Random simulations rarely hit these cases.

import { expect, test } from 'vitest'
import { commitKey } from '#store/protocol/keys.js'
import { Bench, content, fileOf, GRACE_MS, stored, writing } from './support.js'

const QUIET = { idleMs: Infinity }

/** Pauses a new writer just before it writes its fence as commit 2, so that the current writer's commit 2 can be collected first. */
async function falseFence(bench: Bench) {
  const writer = await bench.writer({ tuning: QUIET })
  const held = bench.hold(({ method, client }) => method === 'put' && client === 'late')
  const opened = bench.writer({ tuning: QUIET }, 'late')
  const release = await held
  const collect = async (): Promise<void> => {
    await writer.commit({ state: [['kept', 'yes']] })
    await writer.commit({})
    await bench.time.pass(1.5 * GRACE_MS)
    expect(bench.bucket.objects.has(commitKey(2))).toBe(false)
    release()
  }
  return { writer, opened, collect }
}

test('a new writer writes a second fence at the end of the log if its first one reused the number of a collected commit', async () => {
  const { writer, opened, collect } = await falseFence(new Bench())
  await collect()
  const late = await opened
  expect(late.epoch).toBe(4)
  expect(late.manifest.state.get('kept')).toBe('yes')
  await expect(writer.commit({})).rejects.toMatchObject({ code: 'STORE_FENCED' })
})

test('a follower whose clock has stopped is not misled by a fence that reuses the number of a collected commit', async () => {
  const bench = new Bench()
  const { opened, collect } = await falseFence(bench)
  const follower = bench.follower('', { ...bench.clock, nowMs: () => 0 })
  await follower.poll()
  await collect()
  await opened
  await follower.poll()
  expect(follower.manifest).toMatchObject({ commit: 4, epoch: 4 })
})

test('a follower that pauses during a poll still reaches the last commit', async () => {
  const bench = new Bench()
  const writer = await bench.writer({ tuning: QUIET })
  const follower = bench.follower('reader')
  await follower.poll()
  await writer.commit({})
  const held = bench.hold(({ client }) => client === 'reader')
  const polled = follower.poll()
  const release = await held
  await bench.time.pass(1.5 * GRACE_MS)
  release()
  expect(await polled).toMatchObject({ isReloaded: true })
  expect(follower.manifest.commit).toBe(2)
})

test("a writer that is unaware of being fenced does not delete its successor's objects", async () => {
  const bench = new Bench()
  await bench.writer({ tuning: QUIET })
  const successor = await bench.writer({ tuning: QUIET })
  await successor.commit(writing(fileOf('0.log', 10, true)), { settle: true })
  await bench.time.pass(2 * GRACE_MS)
  expect(await bench.read(stored(await bench.load(), '0.log'))).toEqual(content(10))
})

test('moving a file to a pack does not bring back a version that was replaced in the meantime', async () => {
  const bench = new Bench()
  const writer = await bench.writer()
  await writer.commit(writing(fileOf('0.log', 10, true, 'old')))
  const held = bench.hold(({ key }) => key.startsWith('packs/'))
  const settled = writer.settle()
  const release = await held
  await writer.commit(writing(fileOf('0.log', 10, true, 'new')))
  release()
  await settled
  expect(stored(await bench.load(), '0.log').id).toBe('new')
})
