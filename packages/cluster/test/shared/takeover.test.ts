import fs from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { defineJournaledActor, Slots, Walrus } from '@walrus-log/actors'
import { NAMED_PRODUCERS_MAX } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { takeValues } from '../../../../test/face/groups.js'
import { until } from '../../../core/test/support/waiting.js'
import { appendNumbers, numbers, valuesOf } from '../support/numbers.js'
import { temporaryDirectory } from '../support/temporary.js'
import { kill, openShared, startSharer } from './sharers.js'

const JSON_VALUES = { codec: 'json' } as const

test.each([undefined, 'named'])(
  'batches that a killed owner has stored but not acknowledged keep their offsets (producerId: %s)',
  async (producerId) => {
    const directory = temporaryDirectory()
    const release = path.join(directory, 'release')
    const fileSystem = `${new URL('./held-syncs.js', import.meta.url)}?${encodeURIComponent(release)}`
    fs.writeFileSync(release, '')
    const owner = await startSharer(directory, { fileSystem })
    const walrus = await openShared(directory)
    const topic = await walrus.topic<string>('t', { codec: 'utf8' })
    const producer = topic.producer({ producerId })
    await producer.append('first')
    fs.rmSync(release)
    // Far more batches than the producer table remembers. The first is too large for the writer to sync it itself, so it goes on writing.
    const values = numbers(0, 200).map((number) => `value ${number}.`.padEnd(number === 0 ? 300_000 : 200))
    const appends = values.map((value) => producer.appendBatch([value]))
    const segment = path.join(directory, 'default/t/0', `${'0'.repeat(20)}.log`)
    await until(() => fs.readFileSync(segment).includes('value 99.'))
    await kill(owner)
    expect((await Promise.all(appends)).map(([{ offset }]) => offset)).toEqual(numbers(1, 201))
    expect(await valuesOf(topic)).toEqual(['first', ...values])
    await until(() => walrus.events.some(({ type }) => type === 'owner-changed'))
    expect(walrus.events).toContainEqual({ type: 'owner-changed', pid: process.pid, isThisProcess: true })
  },
)

test('calls time out while the owner is frozen, name it, and succeed once it is gone', async () => {
  const directory = temporaryDirectory()
  const owner = await startSharer(directory)
  const patient = await openShared(directory)
  await patient.topic('t', JSON_VALUES)
  const insist = <Result>(call: () => Promise<Result>): Promise<Result> =>
    call().catch((error) => (error.code === 'NO_QUORUM' ? insist(call) : Promise.reject(error)))
  const walrus = await insist(() => openShared(directory, { shared: { timeoutMs: 1000 } }))
  const topic = await insist(() => walrus.topic('t', { create: false }))
  owner.kill('SIGSTOP')
  await until(() => /\) T /.test(fs.readFileSync(`/proc/${owner.pid}/stat`, 'latin1')))
  const [append, list] = await Promise.all(
    [topic.append('during'), walrus.topics()].map((call) => call.catch((e) => e)),
  )
  expect(append.message).toMatch(new RegExp(`^UNKNOWN_OUTCOME: an append to t/0 .* process ${owner.pid}, `))
  expect(list.message).toMatch(new RegExp(`^NO_QUORUM: listing the topics .* process ${owner.pid}, `))
  await kill(owner)
  await (await patient.topic('t')).append('patient')
  await topic.append('after')
  expect(await valuesOf(topic)).toEqual(['patient', 'after'])
})

test("an entity's ask outlasts a takeover that takes longer than a plain log's timeout", async () => {
  const directory = temporaryDirectory()
  const owner = await startSharer(directory)
  const counter = defineJournaledActor<{ add(): number }, number, 'added'>({
    initial: 0,
    apply: (count) => count + 1,
    commands: (_context, { persist }) => ({ add: () => persist('added', (count) => count) }),
  })
  const walrus = await openShared(directory, { shared: { timeoutMs: 300_000 } })
  const { ask } = (await walrus.entities(counter, { topic: 'counters', partitions: 1 })).get('a')
  expect(await ask.add()).toBe(1)
  owner.kill('SIGSTOP')
  await until(() => /\) T /.test(fs.readFileSync(`/proc/${owner.pid}/stat`, 'latin1')))
  const [count] = await Promise.all([ask.add(), sleep(5500).then(() => kill(owner))])
  expect(count).toBe(2)
})

test('a consumer whose commit waits for a frozen owner leaves its slots to a lower priority in another log', async () => {
  const directory = temporaryDirectory()
  const owner = await startSharer(directory)
  const high = await (await openShared(directory, { shared: { timeoutMs: 300_000 } })).topic<number>('t', JSON_VALUES)
  const low = await (await openShared(temporaryDirectory())).topic<number>('t', JSON_VALUES)
  for (const topic of [high, low]) await appendNumbers(topic, 0, 5)
  const slots = new Slots(1)
  let isFrozen = false
  const freeze = async (): Promise<void> => {
    if (isFrozen) return
    owner.kill('SIGSTOP')
    await until(() => /\) T /.test(fs.readFileSync(`/proc/${owner.pid}/stat`, 'latin1')))
    isFrozen = true
  }
  const stalled = high.consumer('g', { follow: false }).each(freeze, { slots, priority: 1 })
  await until(() => isFrozen)
  const handled: number[] = []
  await low.consumer('g', { follow: false }).each(({ value }) => handled.push(value), { slots })
  expect(handled).toEqual(numbers(0, 5))
  await kill(owner)
  await stalled
})

test('a fence outlasts its owner, and a takeover fences no rightful producer', async () => {
  const directory = temporaryDirectory()
  const [owner, walrus] = [await openShared(directory), await openShared(directory)]
  const topic = await walrus.topic('t', { ...JSON_VALUES, partitions: 2 })
  const old = topic.producer({ producerId: 'moved', partition: 0 })
  await old.append('old')
  const [fresh, left, right] = [
    ['moved', 0],
    ['split', 0],
    ['split', 1],
  ].map(([producerId, partition]) => topic.producer({ producerId, partition } as never))
  await Promise.all([fresh, left, right].map((producer) => producer.ready()))
  await owner.close()
  await expect(old.append('fenced')).rejects.toMatchObject({ code: 'PRODUCER_FENCED' })
  for (const [value, producer] of Object.entries({ fresh, left, right })) await producer.append(value)
  expect(await valuesOf(topic)).toEqual(['old', 'fresh', 'left', 'right'])
})

test('a producerId outlasts thousands of others and a takeover, and an evicted one begins again', {
  tags: 'deep',
}, async () => {
  const directory = temporaryDirectory()
  const [owner, walrus] = [await openShared(directory), await openShared(directory)]
  const topic = await walrus.topic('t', JSON_VALUES)
  const [steady, idle] = ['steady', 'idle'].map((producerId) => topic.producer({ producerId }))
  await idle.append('idle')
  const step = 500
  for (let first = 0; first < 1.5 * NAMED_PRODUCERS_MAX; first += step) {
    await steady.append(first)
    const others = numbers(first, first + step).map((number) => topic.producer({ producerId: `job ${number}` }))
    await Promise.all(others.map((producer) => producer.ready().then(() => producer.close())))
  }
  const reopened = topic.producer({ producerId: 'idle' })
  await reopened.ready()
  expect(reopened.lastSequence).toBe(-1)
  await owner.close()
  await steady.append('steady')
  await reopened.append('reopened')
  await expect(idle.append('fenced')).rejects.toMatchObject({ code: 'PRODUCER_FENCED' })
  expect((await valuesOf(topic)).slice(-2)).toEqual(['steady', 'reopened'])
})

test('a consumer keeps its partitions and its cursor through a takeover', async () => {
  const directory = temporaryDirectory()
  const owner = await startSharer(directory)
  const topic = await (await openShared(directory)).topic<number>('t', JSON_VALUES)
  await appendNumbers(topic, 0, 10)
  await using consumer = topic.consumer('g', { checkpoint: 'manual' })
  expect(await takeValues(consumer, 4)).toEqual(numbers(0, 4))
  await kill(owner)
  await appendNumbers(topic, 10, 12)
  expect(await takeValues(consumer, 8)).toEqual(numbers(4, 12))
  await consumer.commit()
  expect((await topic.stats()).groups).toMatchObject([{ group: 'g', members: 1, lag: 0 }])
})

test("each process has its own default durability, and sees the others' changes and the owner's statistics", async () => {
  const directory = temporaryDirectory()
  const [owner, other] = [await openShared(directory), await openShared(directory, { durability: 'os' })]
  const topic = await other.topic('t', JSON_VALUES)
  expect(topic.config.durability).toBe('os')
  await topic.append(1)
  await until(() => other.stats().records === 1)
  const theirs = await owner.topic('t')
  await theirs.alter({ partitions: 2 })
  await theirs.producer({ partition: 1 }).append(2)
  expect(await valuesOf(topic)).toEqual([1, 2])
  const following = valuesOf(topic, { follow: true }).catch((error) => error.code)
  await owner.deleteTopic('t')
  await (await owner.topic('t', JSON_VALUES)).append(3)
  expect(await following).toBe('UNKNOWN_TOPIC')
  await expect(topic.append(4)).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
  expect(await valuesOf(await other.topic('t'))).toEqual([3])
})

test('a reader that has not heard of a deletion never reads the next topic of that name', async () => {
  const directory = temporaryDirectory()
  const topic = await (await openShared(directory)).topic<number>('t', JSON_VALUES)
  await appendNumbers(topic, 0, 10)
  // The owner is not told, so no news can arrive.
  const other = temporaryDirectory()
  await using plain = await Walrus.open(other)
  await appendNumbers(await plain.topic('t', JSON_VALUES), 10, 20)
  await plain.close()
  fs.renameSync(path.join(directory, 'default/t'), path.join(other, 'old'))
  fs.renameSync(path.join(other, 'default/t'), path.join(directory, 'default/t'))
  await expect(valuesOf(topic)).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
})

test('another process appends more than the owner keeps unsettled, in full batches and in large records', async () => {
  const directory = temporaryDirectory()
  await openShared(directory)
  const topic = await (await openShared(directory)).topic<Uint8Array>('t', { durability: 'os' })
  const sizes = [...Array(40_000).fill(1000), 16_000_000, 1, 3_000_000]
  const producer = topic.producer()
  for (const [at, size] of sizes.entries()) while (!producer.send(Buffer.alloc(size, at))) await producer.ready()
  await producer.flush()
  let intact = 0
  for await (const batch of topic.read())
    for (const { offset, value } of batch) if (Buffer.alloc(sizes[offset], offset).equals(value)) intact++
  expect(intact).toBe(sizes.length)
})

test('a backup from any process is an ordinary log', async () => {
  const [directory, target] = [temporaryDirectory(), temporaryDirectory()]
  await startSharer(directory)
  const walrus = await openShared(directory)
  await appendNumbers(await walrus.topic('t', JSON_VALUES), 0, 100)
  await walrus.backup(target)
  await using restored = await Walrus.open(target)
  expect(await valuesOf(await restored.topic('t'))).toEqual(numbers(0, 100))
  expect(fs.readdirSync(path.join(target, 'default'))).not.toContain('.shared')
})
