import { expect, test, vi } from 'vitest'
import { append } from './connected-program.js'
import { batchWith, networkScene } from './network-scene.js'

// Tests that a timeout counts only the time during which the process is running and the call makes no progress.

const TIMEOUT_MS = 5000
/** This value takes 40 s to transfer at `SLOW`, which is longer than any client or node timeout. */
const LARGE = 'x'.repeat(200_000)
const SLOW = 5

test('a record whose upload takes longer than every timeout is acknowledged', async () => {
  const { world, host, leader, topic, done } = await networkScene(1, TIMEOUT_MS)
  world.net.slow.set(`${host}>${leader.host}`, SLOW)
  expect(await done(append(topic.producer(), LARGE))).toBe(0)
})

test('a record whose download takes longer than every timeout is read', async () => {
  const { world, host, leader, topic, done } = await networkScene(1, TIMEOUT_MS)
  await done(append(topic.producer(), LARGE))
  world.net.slow.set(`${leader.host}>${host}`, SLOW)
  const read = async (): Promise<unknown> => {
    for await (const batch of topic.read()) for (const { value } of batch) return value.length
    return undefined
  }
  expect(await done(read())).toBe(LARGE.length)
})

test('a record whose replication takes longer than every timeout is uploaded once and acknowledged', async () => {
  const { world, client, leader, topic, done } = await networkScene(3, TIMEOUT_MS)
  const [large, small] = [topic.producer(), topic.producer()]
  await done(append(small, 'first'))
  for (const { host } of world.nodes) if (host !== leader.host) world.net.slow.set(`${leader.host}>${host}`, SLOW)
  const attempts = vi.spyOn(client.destination, 'append')
  const first = append(large, LARGE)
  await world.pass(15_000)
  expect(await done(Promise.all([first, append(small, 'behind it')]))).toEqual([1, 2])
  expect(attempts).toHaveBeenCalledTimes(2)
})

test('a transfer that stalls halfway times out', async () => {
  const { world, host, leader, topic, done } = await networkScene(1, TIMEOUT_MS)
  world.net.slow.set(`${host}>${leader.host}`, SLOW)
  const appended = append(topic.producer(), LARGE)
  await world.pass(20_000)
  world.net.cut.add(`${host}>${leader.host}`)
  const cutMs = world.clock.nowMs()
  expect(await done(appended)).toMatchObject({ code: 'UNKNOWN_OUTCOME' })
  expect(world.clock.nowMs() - cutMs).toBeGreaterThan(TIMEOUT_MS - 1000)
  expect(world.clock.nowMs() - cutMs).toBeLessThan(TIMEOUT_MS + 1000)
})

test('reads on a slow link do not extend the timeout of an append that cannot be committed', async () => {
  const { world, client, host, leader, topic, done } = await networkScene(3, TIMEOUT_MS)
  const producer = topic.producer()
  await done(append(producer, 'x'.repeat(5000)))
  world.net.slow.set(`${leader.host}>${host}`, SLOW)
  for (const node of world.nodes) if (node !== leader) node.isHanging = true
  const place = { topic: 'jobs', createdMs: topic.config.createdAt, partition: 0 }
  let reads = 0
  const readOn = async (): Promise<never> => {
    for (; ; reads++) await client.destination.read(place, 0, 1, 1)
  }
  readOn().catch(() => {})
  const sinceMs = world.clock.nowMs()
  expect(await done(append(producer, 'in vain'))).toMatchObject({ code: 'UNKNOWN_OUTCOME' })
  expect(reads).toBeGreaterThan(3)
  expect(world.clock.nowMs() - sinceMs).toBeLessThan(2 * TIMEOUT_MS)
})

test("a batch that is larger than a reader's window is downloaded once", async () => {
  const { client, topic, done } = await networkScene(1, TIMEOUT_MS)
  const place = { topic: 'jobs', createdMs: topic.config.createdAt, partition: 0 }
  await done(client.destination.append(place, { batch: batchWith(1_100_000), isFirst: true }))
  const reads = vi.spyOn(client.destination, 'read')
  expect((await done(client.read(topic, 0)))[0]).toHaveLength(1_100_000)
  expect(reads).toHaveBeenCalledTimes(1)
})

test('an append and a call succeed although the process is suspended for longer than their timeout', async () => {
  const { world, client, leader, topic, done, freeze } = await networkScene(1, TIMEOUT_MS)
  const producer = topic.producer()
  await done(append(producer, 'first'))
  // The timers fire before the answers are read, as they do in a real process.
  world.pause(leader)
  const calls = Promise.all([append(producer, 'second'), client.destination.topics()])
  await world.pass(100)
  const wake = freeze()
  await world.pass(60_000)
  wake()
  await world.pass(500)
  world.unpause(leader)
  expect(await done(calls)).toMatchObject([1, [{ name: 'jobs' }]])
})
