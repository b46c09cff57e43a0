import { Duplex } from 'node:stream'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { WorldNode } from '../world/world.js'
import { append, ConnectedProgram, type Topic } from './connected-program.js'
import { networkScene } from './network-scene.js'
import { settingOf } from './programs.js'
import { watchCalls } from './stub-node.js'

// Tests of the `follow` call, which waits at the end of a partition and returns the new batches.

async function scene(size = 1, threads = 1) {
  const base = await networkScene(size, 30_000, threads)
  const { world, done, leader } = base
  const other = new ConnectedProgram(settingOf(world, 30_000))
  onTestFinished(() => other.log.kill())
  const elsewhere = (await done(other.open('jobs'))).producer()
  const node = world.at(leader)
  const key = `${(await done(node.whereIs('jobs'))).id}/0`
  return { ...base, elsewhere, node, key, calls: watchCalls() }
}

/** Starts a reader that follows the topic. Returns an array that collects the values that the reader receives. */
function follow(topic: Topic): string[] {
  const values: string[] = []
  const read = async (): Promise<void> => {
    for await (const batch of topic.read({ follow: true })) for (const { value } of batch) values.push(value)
  }
  read().catch((error) => values.push(String(error)))
  return values
}

const numbered = (count: number): string[] => Array.from({ length: count }, (_, index) => `value ${index}`)

test.each([
  ['another process', 0],
  ['the same process', 0],
  ['the same process', 1],
])(
  'caught-up readers and consumers need no read calls to receive records appended by %s (replicas on thread %i)',
  async (who, thread) => {
    const { world, topic, elsewhere, key, calls, done } = await scene(3, 2)
    await world.moveAll(key, thread)
    const producer = who === 'the same process' ? topic.producer() : elsewhere
    const consumer = topic.consumer('g', { checkpoint: 'manual' })
    const readers = [follow(topic), follow(topic)]
    const pass = async (value: string): Promise<void> => {
      const consumed = consumer.read({ wait: true })
      await world.pass(20)
      await done(append(producer, value))
      expect((await done(consumed)).map((record) => record.value)).toEqual([value])
      await world.until('all have read it', () => readers.every((values) => values.at(-1) === value))
    }
    await pass('first')
    await pass('second')
    const before = calls('read').length
    for (const value of numbered(20)) await pass(value)
    expect(readers).toEqual(Array(2).fill(['first', 'second', ...numbered(20)]))
    // Cached batches expire once a second, which may cost each of the three readers one read call.
    expect(calls('read').length - before).toBeLessThanOrEqual(3)
  },
)

test('fetching stops while a reader does not pull records, and resumes once the reader has caught up', async () => {
  const { world, client, topic, elsewhere, calls, done } = await scene()
  const values = follow(topic)
  await world.pass(500)
  const opener = { id: 0, program: client.program } as WorldNode
  world.pause(opener)
  for (const value of numbered(30)) await done(append(elsewhere, value))
  const paused = calls('follow').length
  expect(paused).toBeLessThanOrEqual(10)
  world.unpause(opener)
  await world.until('it has caught up', () => values.length === 30)
  await done(append(elsewhere, 'last'))
  await world.pass(100)
  expect(values).toEqual([...numbered(30), 'last'])
  expect(calls('follow').length).toBeGreaterThan(paused)
})

test('a reader does not reuse batches requested before it started, because a rescue may have replaced them', async () => {
  const { world, client, topic, elsewhere, calls, done } = await scene()
  const values = follow(topic)
  await world.pass(500)
  await done(client.read(topic, 0))
  await done(append(elsewhere, 'in flight'))
  await world.pass(50)
  expect(calls('read')).toHaveLength(1)
  await done(append(elsewhere, 'kept'))
  await world.pass(50)
  expect([values, calls('read').length]).toEqual([['in flight', 'kept'], 1])
  await done(topic.read({ from: 1 }).next())
  expect(calls('read')).toHaveLength(2)
})

test('a follow reply contains all new batches or none, and never more than 64 KiB', async () => {
  const { topic, node, key, done } = await scene()
  const producer = topic.producer()
  for (const value of ['a', 'b']) await done(append(producer, value))
  const { batches } = await done(node.follow(key, 0, 1000))
  const read = (await done(node.read(key, 0)))!
  expect(batches).toEqual({ first: 0, next: 2, bytes: Buffer.from(read.bytes) })
  expect(await done(node.follow(key, 0, batches!.bytes.length - 1))).toEqual({ first: 0, next: 2, divergences: [] })
  await done(append(producer, 'x'.repeat(70_000)))
  expect(await done(node.follow(key, 2, 2 ** 30))).toEqual({ first: 0, next: 3, divergences: [] })
})

test('a follow reply contains no trimmed records', async () => {
  const { topic, node, key, done } = await scene()
  const producer = topic.producer()
  for (const value of ['a', 'b']) await done(append(producer, value))
  await done(node.trim(key, 1))
  expect(await done(node.follow(key, 0, 1000))).toEqual({ first: 1, next: 2, divergences: [] })
})

test('a record that only the leader has is not returned', async () => {
  const { world, topic, leader, elsewhere, done } = await scene(3)
  const values = follow(topic)
  await world.pass(500)
  const followers = world.nodes.filter((node) => node !== leader)
  for (const node of followers) world.pause(node)
  const appended = append(elsewhere, 'a')
  await world.pass(500)
  expect(values).toEqual([])
  for (const node of followers) world.unpause(node)
  await done(appended)
  await world.until('it is read', () => values.length > 0)
  expect(values).toEqual(['a'])
})

test("a thousand waiting follow calls all receive the new end offset, but their batches stay within the connection's byte limit", async () => {
  const { world, client, topic, elsewhere, done } = await scene()
  const place = { topic: 'jobs', createdMs: topic.config.createdAt, partition: 0 }
  const followed = Promise.all(Array.from({ length: 1000 }, () => client.destination.follow(place, 0, 65_536)))
  await world.pass(200)
  await done(append(elsewhere, 'x'.repeat(65_000)))
  const answers = await done(followed)
  expect(new Set(answers.map(({ next }) => next))).toEqual(new Set([1]))
  const bytes = answers.reduce((sum, { batches }) => sum + (batches?.byteLength ?? 0), 0)
  expect(bytes).toBeGreaterThan(0)
  expect(bytes).toBeLessThanOrEqual(17 * 1024 * 1024)
})

test('the follow calls of a turn share a socket write, and so do their answers, which wait for no idle partition', async () => {
  const { world, client, topic, elsewhere, done } = await scene()
  const idle = await done(client.open('idle'))
  const placeOf = ({ config }: Topic) => ({ topic: config.name, createdMs: config.createdAt, partition: 0 })
  const held = { calls: 0, answers: 0 }
  const { write } = Duplex.prototype
  const spy = vi.spyOn(Duplex.prototype, 'write').mockImplementation(function (this: Duplex, ...args) {
    const frame = Buffer.from(args[0])
    if (this.writableCorked > 0 && frame.includes('answerer') && frame.includes('follow')) held.calls++
    if (this.writableCorked > 0 && frame.includes('asker') && frame.includes('new record')) held.answers++
    return write.apply(this, args)
  })
  onTestFinished(() => spy.mockRestore())
  let isIdleAnswered = false
  void client.destination.follow(placeOf(idle), 0, 1000).then(
    () => (isIdleAnswered = true),
    () => {},
  )
  const followed = Promise.all(Array.from({ length: 20 }, () => client.destination.follow(placeOf(topic), 0, 1000)))
  await world.pass(200)
  await done(append(elsewhere, 'new record'))
  expect((await done(followed)).map(({ next }) => next)).toEqual(Array(20).fill(1))
  // The first message of each turn is sent at once.
  expect([held, isIdleAnswered]).toEqual([{ calls: 20, answers: 19 }, false])
})

test('a read that the leader never answers is retried at the next leader when the lease moves', async () => {
  const { world, client, topic, leader, elsewhere, key, done } = await scene(3, 2)
  await done(append(elsewhere, 'a'))
  await world.moveAll(key, 1)
  const leaderNow = async () => (await done(world.at(leader).leaders([key])))[0]!.holder
  const old = world.nodes[(await leaderNow()) - 1]
  const place = { topic: 'jobs', createdMs: topic.config.createdAt, partition: 0 }
  await done(client.destination.ends(place))
  world.hangThread(old.program!.threads[0])
  let answers = 0
  for (const call of [client.destination.read(place, 0, 1000, 1), client.destination.follow(place, 0, 1000)])
    void call.then(() => answers++)
  await world.until('the lease has moved', async () => (await leaderNow()) !== old.id)
  await world.pass(1500)
  expect(answers).toBe(2)
})
