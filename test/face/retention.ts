import { readdirSync } from 'node:fs'
import path from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { Topic } from 'walrus-log'
import { appendNumbers, numbers, valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { TextConnection } from '../../packages/cluster/test/support/text-connection.js'
import { walrus as command } from '../../packages/command/test/support/walrus-command.js'
import { EVENTUALLY } from '../../packages/core/test/support/waiting.js'
import type { ClusterHost, Host } from './hosts.js'

const SMALL = { codec: 'json', segmentEntries: 10 } as const
const UNKNOWN = { code: 'UNKNOWN_TOPIC' }

const until = (check: () => Promise<void> | void): Promise<void> => vi.waitFor(check, EVENTUALLY)

/** Appends in batches of ten, so that each batch fills a segment. */
async function appendTens(topic: Topic<number>, from: number, to: number, keys = 0): Promise<void> {
  const producer = topic.producer()
  for (let number = from; number < to; number++) {
    producer.send(number, keys === 0 ? {} : { key: `key ${number % keys}` })
    if (number % 10 === 9) await producer.flush()
  }
  await producer.close()
}

export function retentionTests(host: Host): void {
  test('a trim removes the records before an offset, a time or the end', async () => {
    const topic = await (await host.walrus({ admin: ['trimmed'] })).topic<number>('trimmed', SMALL)
    const producer = topic.producer()
    for (const number of numbers(0, 8)) producer.send(number, { timestamp: 1000 * number })
    await producer.close()
    await expect(topic.trim({ before: 9 })).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
    expect(await topic.trim({ before: 3 })).toEqual([{ partition: 0, first: 3, next: 8 }])
    expect(await valuesOf(topic)).toEqual(numbers(3, 8))
    expect(await valuesOf(topic, { from: new Date(0) })).toEqual(numbers(3, 8))
    await expect(valuesOf(topic, { from: 2 })).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
    expect(await topic.trim({ before: 1 })).toEqual([{ partition: 0, first: 3, next: 8 }])
    expect(await topic.trim({ before: new Date(4500) })).toEqual([{ partition: 0, first: 5, next: 8 }])
    await topic.trim({ before: 'end' })
    expect(topic.offsets()).toEqual([{ partition: 0, first: 8, next: 8 }])
    await appendNumbers(topic, 8, 10)
    expect(await valuesOf(topic)).toEqual([8, 9])
  })

  test('adding retention to an existing topic removes old segments, and the stats show what remains', async () => {
    const walrus = await host.walrus({ admin: ['retained'], group: ['late'] })
    const topic = await walrus.topic<number>('retained', SMALL)
    await appendTens(topic, 0, 100)
    const consumer = topic.consumer('late')
    await consumer.read(1)
    await consumer.close()
    expect(await topic.stats()).toMatchObject({
      records: 100,
      partitions: [{ segments: 10 }],
      groups: [{ group: 'late' }],
    })
    await walrus.topic('retained', { retention: { records: 30 } })
    await until(async () => expect((await topic.stats()).partitions).toMatchObject([{ first: 70, segments: 3 }]))
    expect(await valuesOf(topic)).toEqual(numbers(70, 100))
    await walrus.topic('retained', { retention: { ms: 1 } })
    // The last sealed segment stays.
    await until(async () => expect((await topic.stats()).partitions).toMatchObject([{ first: 90, next: 100 }]))
  })

  test('compaction keeps the last record of each key, and compression preserves all records', async () => {
    const walrus = await host.walrus({ produce: ['compacted', 'compressed'], consume: ['compacted', 'compressed'] })
    const compacted = await walrus.topic<number>('compacted', { ...SMALL, cleanup: 'compact' })
    const compressed = await walrus.topic<string>('compressed', { ...SMALL, compression: 'lz4' })
    await appendTens(compacted, 0, 100, 5)
    await until(async () => expect((await valuesOf(compacted)).length).toBeLessThanOrEqual(50))
    expect((await valuesOf(compacted)).slice(-20)).toEqual(numbers(80, 100))
    const texts = numbers(0, 10).map((number) => `${number}`.repeat(1000))
    const producer = compressed.producer()
    for (let segment = 0; segment < 5; segment++) await producer.appendBatch(texts)
    await until(async () => {
      const { bytes, storedBytes } = await compressed.stats()
      expect(storedBytes).toBeLessThan(bytes / 2)
    })
    expect(await valuesOf(compressed, { from: 5 })).toEqual([texts.slice(5), texts, texts, texts, texts].flat())
  })

  test('deleting a topic makes its readers and producers fail, and a new topic with the same name starts empty', async () => {
    const walrus = await host.walrus({ admin: ['doomed'], group: ['readers'] })
    const topic = await walrus.topic<number>('doomed', SMALL)
    const producer = topic.producer({ producerId: 'meter' })
    await producer.append(1)
    const consumer = topic.consumer('readers')
    await consumer.read(1)
    const ended = [valuesOf(topic, { follow: true }), consumer.read({ wait: true })]
    const refused = ended.map((use) => expect(use).rejects.toMatchObject(UNKNOWN))
    await walrus.deleteTopic('doomed')
    await Promise.all(refused)
    await expect(producer.append(2)).rejects.toMatchObject(UNKNOWN)
    await expect(walrus.deleteTopic('doomed')).rejects.toMatchObject(UNKNOWN)
    const again = await walrus.topic<string>('doomed', { codec: 'utf8', partitions: 2 })
    await expect(topic.stats()).rejects.toMatchObject(UNKNOWN)
    expect(await again.stats()).toMatchObject({ records: 0, groups: [] })
    const named = again.producer({ producerId: 'meter', partition: 0 })
    await named.ready()
    expect(named.lastSequence).toBe(-1)
    await named.append('new')
    const next = again.consumer('readers')
    expect((await next.read({ wait: true })).map(({ value }) => value)).toEqual(['new'])
    await Promise.allSettled([next.close(), consumer.close(), producer.close(), named.close()])
  })
}

export function clusterRetentionTests(cluster: ClusterHost): void {
  test('other clients, including text protocol clients, see a trim and a deletion', async () => {
    const [walrus, other, nodes] = await Promise.all([cluster.walrus(), cluster.connect(), cluster.nodes()])
    const text = new TextConnection(nodes.places.get(2)!.clientPort)
    onTestFinished(() => void text.socket.destroy())
    const topic = await walrus.topic<number>('heard', SMALL)
    const theirs = await other.topic<number>('heard')
    await appendTens(topic, 0, 50)
    expect(await text.ask('GET heard')).toEqual(['OK 0'])
    await topic.trim({ before: 45 })
    expect(await valuesOf(theirs)).toEqual(numbers(45, 50))
    await until(async () => expect((await text.ask('FETCH heard 1 0'))[0]).toMatch(/46\D+45/))
    expect(await text.ask('GET heard')).toEqual(['OK 45'])
    const refused = expect(valuesOf(theirs, { follow: true })).rejects.toMatchObject(UNKNOWN)
    await walrus.deleteTopic('heard')
    await refused
    await until(async () => expect(await text.ask('GET heard')).toEqual(['ERR unknown topic heard']))
    for (const [request, answer] of [
      ['REGISTER heard', 'OK'],
      ['PUT heard anew', 'OK'],
      ['GET heard', 'OK anew'],
    ])
      expect(await text.ask(request)).toEqual([answer])
    await expect(theirs.producer().append(1)).rejects.toMatchObject(UNKNOWN)
    expect(await valuesOf(await other.topic('heard'))).toEqual(['anew'])
  })

  test('a restarted node applies the trims and deletions that it missed, and its files pass verification', async () => {
    const [walrus, nodes] = await Promise.all([cluster.walrus(), cluster.nodes()])
    const topic = await walrus.topic<number>('missed', { ...SMALL, cleanup: 'compact' })
    await appendTens(await walrus.topic<number>('missed-whole', SMALL), 0, 10)
    const named = topic.producer({ producerId: 'early' })
    await named.append(-1)
    const folder = nodes.folderOf(3)
    await until(() => expect(readdirSync(folder)).toContain('missed-whole'))
    await nodes.stop(3)
    // Every segment keeps a record, so only the trim removes files.
    await appendTens(topic, 0, 100, 95)
    await topic.trim({ before: 50 })
    await walrus.deleteTopic('missed-whole')
    await nodes.start(3)
    await until(() => {
      expect(readdirSync(folder).filter((name) => name.includes('missed-whole'))).toEqual([])
      const bases = readdirSync(path.join(folder, 'missed', '0')).filter((name) => name.endsWith('.log'))
      expect(bases.length).toBeGreaterThan(4)
      expect(Math.min(...bases.map((name) => Number.parseInt(name, 10)))).toBeGreaterThan(30)
    })
    const verified = await command(['verify', 'missed', '--dir', path.dirname(folder), '--namespace', 'node-3'])
    expect(verified).toMatchObject({ code: 0 })
    const copy = temporaryDirectory()
    const locationFlags = ['--dir', path.dirname(folder), '--namespace', 'node-3']
    expect(await command(['backup', copy, ...locationFlags])).toMatchObject({ code: 0 })
  })
}
