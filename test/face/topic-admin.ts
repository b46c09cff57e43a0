import { expect, onTestFinished, test } from 'vitest'
import { partitionOfKey, type Topic } from 'walrus-log'
import { until } from '../../packages/cluster/test/nodes/node-processes.js'
import { appendNumbers, numbers, sorted, valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { walrus } from '../../packages/command/test/support/walrus-command.js'
import { takeValues } from './groups.js'
import { type ClusterHost, type Host, uses } from './hosts.js'

const administers = (topic: string, ...groups: string[]) => ({ ...uses(topic, ...groups), admin: [topic] })
const codeOf = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'done',
    (error) => error.code,
  )

/** Collects the values from a tailing reader until the test ends. */
function follow(topic: Topic<number>, from: 'start' | 'end'): number[] {
  const values: number[] = []
  const stop = new AbortController()
  const reading = (async () => {
    for await (const batch of topic.read({ follow: true, from, signal: stop.signal }))
      for (const { value } of batch) values.push(value)
  })()
  onTestFinished(async () => {
    stop.abort()
    await expect(reading).rejects.toBe(stop.signal.reason)
  })
  return values
}

export function topicAdminTests(host: Host): void {
  test('create: false opens an existing topic and never creates one, even during its deletion', async () => {
    const walrus = await host.walrus(administers('optional'))
    expect(await codeOf(walrus.topic('optional', { create: false }))).toBe('UNKNOWN_TOPIC')
    await walrus.topic('optional', { codec: 'json' })
    const opened = await walrus.topic('optional', { create: false, segmentEntries: 9 })
    expect(opened.config).toMatchObject({ codec: 'json', segmentEntries: 9 })
    expect(await codeOf(walrus.topic('optional', { create: false, codec: 'utf8' }))).toBe('TOPIC_MISMATCH')
    const racing = [walrus.deleteTopic('optional'), walrus.topic('optional', { create: false, segmentEntries: 8 })]
    expect(await Promise.all(racing.map(codeOf))).toEqual(['done', 'UNKNOWN_TOPIC'])
    expect(await codeOf(opened.alter({ segmentEntries: 7 }))).toBe('UNKNOWN_TOPIC')
    expect((await walrus.topics()).map(({ name }) => name)).not.toContain('optional')
  })

  test('alter changes settings, and the topic can still be opened with its original partition count', async () => {
    const walrus = await host.walrus(administers('altered'))
    const topic = await walrus.topic('altered', { partitions: 2, retention: { records: 5 } })
    const wanted = { partitions: 4, initialPartitions: 2, retention: { records: 5 }, compression: 'lz4' }
    expect(await topic.alter({ partitions: 4, compression: 'lz4' })).toMatchObject(wanted)
    expect(topic.config).toMatchObject(wanted)
    expect((await walrus.topics()).find(({ name }) => name === 'altered')).toEqual(topic.config)
    expect((await walrus.topic('altered', { partitions: 2 })).offsets()).toHaveLength(4)
    for (const partitions of [1, 5])
      expect(await codeOf(walrus.topic('altered', { partitions }))).toBe('TOPIC_MISMATCH')
    for (const options of [{ partitions: 3 }, { codec: 'json' }, { partitions: 5, cleanup: 'compact' }])
      expect(await codeOf(topic.alter({ segmentEntries: 3, ...options } as never))).toBe('INVALID_ARGUMENT')
    // Compaction is refused because keys now map to other partitions, so a tombstone would not remove their old values.
    for (const compacting of [
      () => topic.alter({ cleanup: 'compact' }),
      () => walrus.topic('altered', { cleanup: 'compact' }),
    ])
      await expect(compacting()).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', field: 'cleanup' })
    expect((await walrus.topic('altered')).config).toEqual(topic.config)
  })

  test('partitions cannot be added to a topic that stores entity events', async () => {
    const walrus = await host.walrus(administers('held'))
    const topic = await walrus.topic('held', { codec: 'msgpack', owner: 'events' })
    await expect(topic.alter({ partitions: 2 })).rejects.toThrow('holds the events of entities')
    expect(await codeOf(topic.alter({ retention: { ms: 1 } }))).toBe('INVALID_ARGUMENT')
  })

  test('running producers, groups and readers pick up added partitions without missing a record', async () => {
    const walrus = await host.walrus(administers('growing', 'g*'))
    const topic = await walrus.topic<number>('growing', { codec: 'json' })
    const stopped = topic.consumer('g-stopped', { from: 'end' })
    await stopped.lag()
    await stopped.close()
    await using running = topic.consumer('g-running', { from: 'end' })
    await running.lag()
    const handled: number[] = []
    const worker = topic.consumer('g-each', { from: 'end' })
    await worker.lag()
    const working = worker.each(({ value }) => void handled.push(value))
    const followed = follow(topic, 'start')
    const producer = topic.producer()
    await producer.append(0, { key: '0' })

    await (await walrus.topic('growing')).alter({ partitions: 3 })
    for (const number of numbers(1, 20)) {
      const { partition } = await producer.append(number, { key: String(number) })
      expect(partition).toBe(partitionOfKey(Buffer.from(String(number)), 3))
    }
    expect(sorted(await takeValues(running, 20))).toEqual(numbers(0, 20))
    await until('each() and the reader have all records', async () => handled.length >= 20 && followed.length >= 20)
    await worker.close()
    await working
    expect([sorted(handled), sorted(followed)]).toEqual([numbers(0, 20), numbers(0, 20)])
    await using restarted = topic.consumer('g-stopped', { from: 'end' })
    expect(sorted(await takeValues(restarted, 20))).toEqual(numbers(0, 20))
  })

  test('an idempotent producer uses added partitions, unless it is fenced or sets explicit sequences', async () => {
    const walrus = await host.walrus(administers('resumed'))
    const topic = await walrus.topic<number>('resumed', { codec: 'json' })
    const zombie = topic.producer({ producerId: 'p' })
    await zombie.append(0)
    const [live, counting] = ['p', 'counting'].map((producerId) => topic.producer({ producerId }))
    await live.append(1)
    await counting.append(2, { sequence: 0 })

    await topic.alter({ partitions: 2 })
    const key = numbers(0, 9)
      .map(String)
      .find((text) => partitionOfKey(Buffer.from(text), 2) === 1)
    expect(await codeOf(zombie.append(-1, { key }))).toBe('PRODUCER_FENCED')
    await zombie.close().catch(() => {})
    expect(await counting.append(3, { key })).toMatchObject({ partition: 0 })
    let next = 4
    while ((await live.append(next++, { key })).partition === 0);
    await live.append(next++, { key })
    const successor = topic.producer({ producerId: 'p' })
    await successor.ready()
    expect(successor.lastSequences).toEqual(live.lastSequences)
    expect(successor.lastSequences[1]).toBe(1)
    expect(await valuesOf(topic)).toEqual(numbers(0, next))
  })
}

export function clusterTopicAdminTests(host: ClusterHost): void {
  test('other processes pick up added partitions without reopening the topic', async () => {
    const topic = await (await host.walrus()).topic<number>('widened', { codec: 'json' })
    const [read, tailed, consumed, written] = await Promise.all(
      numbers(0, 4).map(async () => (await host.connect()).topic<number>('widened')),
    )
    await using consumer = consumed.consumer('g', { from: 'end' })
    await consumer.lag()
    await appendNumbers(topic, 0, 1)
    const followed = follow(tailed, 'start')
    await until('the reader has begun', async () => followed.length === 1)

    await topic.alter({ partitions: 3 })
    await appendNumbers(topic, 1, 9)
    expect(sorted(await valuesOf(read))).toEqual(numbers(0, 9))
    expect(sorted(await takeValues(consumer, 9))).toEqual(numbers(0, 9))
    await until('the reader has all records', async () => followed.length === 9)
    const producer = written.producer()
    await until('the producer uses the last partition', async () => (await producer.append(9)).partition === 2)
  })

  test('the command creates, alters, describes, lists and deletes a topic', async () => {
    const flags = ['--cluster', (await host.addresses()).join()]
    const run = (words: string) => walrus(['topic', ...words.split(' '), ...flags])
    const json = async (words: string) => JSON.parse((await run(`${words} --json`)).stdout)
    expect(await json('create managed --codec json --retention-bytes 9')).toMatchObject({ created: true })
    expect(await json('create managed --if-not-exists')).toMatchObject({ created: false })
    const { config } = await json('alter managed --partitions 2 --retention-bytes none --retention-records 7')
    expect([config.partitions, config.retention]).toEqual([2, { records: 7 }])
    expect(await json('describe managed')).toMatchObject({ config, partitions: { length: 2 }, groups: [] })
    expect((await json('list')).topics).toContainEqual(expect.objectContaining({ name: 'managed', partitions: 2 }))
    expect((await run('delete managed')).stdout).toBe('Deleted topic managed\n')
    for (const words of ['describe managed', 'alter managed --partitions 3'])
      expect(await run(words)).toMatchObject({ code: 2, stderr: expect.stringMatching(/^UNKNOWN_TOPIC/) })
  })
}
