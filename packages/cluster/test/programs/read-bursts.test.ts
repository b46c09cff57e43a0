import { WalrusError } from '@walrus-log/core'
import { expect, test, vi } from 'vitest'
import { append } from './connected-program.js'
import { networkScene } from './network-scene.js'

/** The client's memory for lanes has room for 16 fetches. */
const READS = 40

test('more concurrent reads than fit into the memory for lanes all succeed', async () => {
  const { client, topic, done } = await networkScene(1, 5000)
  await done(append(topic.producer(), 'a'))
  const { chunks } = topic.parts.client.memory
  const freeBytes = chunks.free()
  const reads = Array.from({ length: READS }, () => client.read(topic, 0))
  expect(await done(Promise.all(reads))).toEqual(reads.map(() => ['a']))
  expect(chunks.free()).toBe(freeBytes)
})

test('the reads of an unavailable partition leave room for other topics, and time out together', async () => {
  const { world, client, topic, done } = await networkScene(1, 5000)
  await done(append(topic.producer(), 'a'))
  const failures: ((error: Error) => void)[] = []
  const read = vi.spyOn(client.destination, 'read')
  read.mockImplementation(() => new Promise((_resolve, reject) => failures.push(reject)))
  const reads = Promise.allSettled(Array.from({ length: READS }, () => topic.read().next()))
  await world.pass(1000)
  read.mockRestore()
  const other = await done(client.open('other'))
  expect(await done(append(other.producer(), 'b'))).toBe(0)
  expect(await done(client.read(other, 0))).toEqual(['b'])
  for (const fail of failures) fail(new WalrusError('NO_QUORUM', 'no answer'))
  expect(await done(reads)).toMatchObject(Array(READS).fill({ reason: { code: 'NO_QUORUM' } }))
})
