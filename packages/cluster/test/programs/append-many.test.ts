import { expect, test } from 'vitest'
import type { NodeCalls } from '#cluster/net/calls/node-calls.js'
import { append } from './connected-program.js'
import { batchWith, networkScene } from './network-scene.js'
import { watchCalls } from './stub-node.js'

// Tests of the `appendMany` call against complete nodes.

const PARTITIONS = 8

async function scene(size = 1, timeoutMs = 30_000) {
  const base = await networkScene(size, timeoutMs)
  const { world, client, done } = base
  const topic = await done(client.open('many', { partitions: PARTITIONS }))
  const producers = Array.from({ length: PARTITIONS }, (_, partition) => topic.producer({ partition }))
  const appendToAll = (value: string) => Promise.all(producers.map((producer) => append(producer, value)))
  const node = world.at(world.nodes[0])
  const { id } = await done(node.whereIs('many'))
  return { ...base, topic, producers, appendToAll, node, id }
}

const all = (offset: number): number[] => Array(PARTITIONS).fill(offset)

test('batches for many partitions share one appendMany call, and a single batch uses appendAll', async () => {
  const { producers, appendToAll, done } = await scene()
  const calls = watchCalls()
  expect(await done(appendToAll('a'))).toEqual(all(0))
  expect([calls('appendMany').length, calls('appendAll').length]).toEqual([1, 0])
  expect(await done(append(producers[0], 'b'))).toBe(1)
  expect([calls('appendMany').length, calls('appendAll').length]).toEqual([1, 1])
})

test('an append waits while writes are held for a backup, even if its batch shares an appendMany call', async () => {
  const { world, node, appendToAll, done } = await scene()
  await done(node.holdWrites(1, 5000))
  let isAnswered = false
  const appended = appendToAll('a').finally(() => (isAnswered = true))
  await world.pass(3000)
  expect(isAnswered).toBe(false)
  await done(node.holdWrites(1, 0))
  expect(await done(appended)).toEqual(all(0))
})

test('an appendMany call does not time out as long as slow replication makes progress', async () => {
  const { world, appendToAll, done } = await scene(3, 5000)
  await done(appendToAll('first'))
  const [from, ...others] = world.nodes
  for (const to of others) world.net.slow.set(`${from.host}>${to.host}`, 4)
  const calls = watchCalls()
  const sinceMs = world.clock.nowMs()
  expect(await done(appendToAll('x'.repeat(30_000)))).toEqual(all(1))
  expect(world.clock.nowMs() - sinceMs).toBeGreaterThan(12_000)
  const sent = calls('appendMany').flatMap(([partitions]) => partitions)
  expect(sent.length + calls('appendAll').length).toBe(PARTITIONS)
  expect(sent).not.toEqual([])
})

test('a refused part of appendMany does not affect the other parts', async () => {
  const { node, id, done } = await scene()
  const batch = batchWith(10)
  const parts = [batch, batch, Buffer.alloc(batch.length), batch]
  const partitions = [`${id}/0`, 'unknown/0', `${id}/1`, `${id}/2`]
  const lengths = parts.map(({ length }) => length)
  await done(node.appendMany(partitions, Array(4).fill([true]), lengths, Buffer.concat(parts)))
  const ends = await done(Promise.all([0, 1, 2].map((partition) => node.ends(`${id}/${partition}`, null))))
  expect(ends.map(({ next }) => next)).toEqual([1, 0, 1])
})

test('an appendMany call with inconsistent arguments appends nothing', async () => {
  const { node, id, done } = await scene()
  const batch = batchWith(10)
  const { length } = batch
  const [keys, firsts, batches] = [[`${id}/0`, `${id}/1`], [[true], [true]], Buffer.concat([batch, batch])]
  const lengths = [length, length]
  const malformed = [
    [],
    [keys, firsts, lengths],
    [keys, firsts, lengths, batches, 'more'],
    [keys, firsts, lengths, 'text'],
    [[], [], [], Buffer.alloc(0)],
    [keys[0], firsts, lengths, batches],
    [[keys[0], 7], firsts, lengths, batches],
    [keys, [[true]], lengths, batches],
    [keys, [[true], [1]], lengths, batches],
    [keys, [[true], true], lengths, batches],
    [keys, firsts, [length], batches],
    [keys, firsts, [length, length + 8], batches],
    [keys, firsts, [length, length - 8], batches],
    [keys, firsts, [2 * length + 8, -8], batches],
    [keys, firsts, [length + 0.5, length - 0.5], batches],
    [Array(1025).fill(keys[0]), Array(1025).fill([true]), [length, ...Array(1024).fill(0)], batch],
  ]
  for (const args of malformed) {
    const call = node.appendMany(...(args as Parameters<NodeCalls['appendMany']>))
    await expect(done(call)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  }
  expect(await done(node.ends(keys[0], null))).toMatchObject({ next: 0 })
})

test('a node returns the leaders of known partitions, and refuses a request for too many partitions', async () => {
  const { node, id, done } = await scene()
  expect(await done(node.leaders([`${id}/3`, `${id}/${PARTITIONS}`, '', 'unknown/0']))).toEqual([
    { holder: 1, followers: [], lease: 1 },
    null,
    null,
    null,
  ])
  for (const partitions of [[7], Array(4097).fill(`${id}/0`)])
    await expect(done(node.leaders(partitions))).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
})
