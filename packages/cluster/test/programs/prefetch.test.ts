import { expect, test, vi } from 'vitest'
import type { WorldNode } from '../world/world.js'
import { append } from './connected-program.js'
import { batchWith, networkScene } from './network-scene.js'

// Tests of prefetching: a reader that follows one partition asks for the next records before they exist.

/** The reader has just received the record at offset 0, and waits for the next one. */
async function followingScene() {
  const scene = await networkScene(1, 5000)
  const { client, topic, done, world } = scene
  const aborter = new AbortController()
  const batches = topic.read({ follow: true, signal: aborter.signal })
  await done(Promise.all([batches.next(), append(topic.producer(), 'first')]))
  const reads = vi.spyOn(client.destination, 'read')
  const next = batches.next().then(({ value }) => [...value!].map((record) => record.value))
  await world.pass(10)
  const place = { topic: 'jobs', createdMs: topic.config.createdAt, partition: 0 }
  const appendElsewhere = (bytes: number) =>
    done(client.destination.append(place, { batch: batchWith(bytes), isFirst: true }))
  return { ...scene, aborter, reads, next, appendElsewhere }
}

test("the next record is fetched once, even while the reader's thread is blocked", async () => {
  const { world, client, reads, next, appendElsewhere, done } = await followingScene()
  const opener = { id: 0, program: client.program } as WorldNode
  world.pause(opener)
  await appendElsewhere(70_000)
  await world.pass(500)
  expect(reads).toHaveBeenCalledTimes(1)
  world.unpause(opener)
  expect((await done(next))[0]).toHaveLength(70_000)
  expect(reads).toHaveBeenCalledTimes(1)
})

test('a batch that is too large for the prefetch is downloaded once', async () => {
  const { reads, next, appendElsewhere, done } = await followingScene()
  await appendElsewhere(70_000)
  expect((await done(next))[0]).toHaveLength(70_000)
  expect(reads).toHaveBeenCalledTimes(1)
})

test('a record that arrives long after the prefetch has expired is still read', async () => {
  const { world, reads, next, appendElsewhere, done } = await followingScene()
  await world.pass(20_000)
  expect(reads).not.toHaveBeenCalled()
  await appendElsewhere(3)
  expect(await done(next)).toEqual(['xxx'])
})

test('a reader that is aborted during a prefetch does not disturb the next reader', async () => {
  const { world, client, topic, aborter, next, appendElsewhere, done } = await followingScene()
  aborter.abort(new Error('enough'))
  await expect(done(next)).rejects.toThrow('enough')
  const { value: batch } = await done(topic.read().next())
  await appendElsewhere(3)
  await world.pass(500)
  expect([...batch!].map(({ value }) => value)).toEqual(['first'])
  expect(await done(client.read(topic, 0))).toEqual(['first', 'xxx'])
})
