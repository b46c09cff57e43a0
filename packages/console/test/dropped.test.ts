// Records that retention or a trim removes before a group has handled them, on every kind of log and in every place that shows them.

import { describe, expect, onTestFinished, test, vi } from 'vitest'
import {
  Cluster,
  defineActor,
  defineJournaledActor,
  listenConsole,
  listenKafka,
  type TestKit,
  type Topic,
  Walrus,
  withTestKit,
} from 'walrus-log'
import { hasChromium } from '../../../examples/support/chromium.js'
import { measurementsOf } from '../../actors/dist/views/measurements.js'
import { reservePort } from '../../cluster/test/support/ports.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { walrus as command } from '../../command/test/support/walrus-command.js'
import { groupDrops } from '../../core/dist/cursor/group-cursors.js'
import { groupRequests } from '../../kafka/test/offsets/requests.js'
import { KafkaClient } from '../../kafka/test/support/client.js'
import { sharedBrowser, shows, visit } from './support/browser.js'

const browse = sharedBrowser()

/** Returns a function that lists the group and the count of each warning about dropped records, in order. */
function catchWarnings(): () => string[] {
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => spy.mockRestore())
  return () =>
    spy.mock.calls
      .filter(([, options]) => (options as { code?: string })?.code === 'WALRUS_RECORDS_DROPPED')
      .map(([words]) => countIn(String(words)))
}

const countIn = (words: string): string => words.replace(/.* removed (\d+) records? that group "(.*)" had.*/s, '$2 $1')

async function topicWith(walrus: Walrus, name: string, count: number): Promise<Topic<number>> {
  const topic = await walrus.topic<number>(name, { codec: 'json' })
  await topic.appendBatch(Array.from({ length: count }, (_, index) => index))
  return topic
}

/** Reads and commits one record. */
async function start(topic: Topic<number>, group: string): Promise<void> {
  await using consumer = topic.consumer(group)
  await consumer.read(1)
  await consumer.commit()
}

const countsOf = async (topic: Topic<number>): Promise<Record<string, number>> =>
  Object.fromEntries((await topic.groups()).map(({ group, dropped = 0 }) => [group, dropped]))

/** Runs the same story on any log. `restart` returns the log after a restart. */
async function loseRecords(first: Walrus, restart: () => Promise<Walrus>, kit?: TestKit): Promise<void> {
  async function eventually(read: () => unknown, expected: unknown): Promise<void> {
    if (kit === undefined) return expect.poll(read).toEqual(expected)
    await kit.settle()
    expect(await read()).toEqual(expected)
  }
  const warnings = catchWarnings()
  let topic = await topicWith(first, 'events', 20)
  const base = topic.offsets()[0].next - 20
  for (const group of ['stopped', 'stage', 'reset', 'sought']) await start(topic, group)
  await topic.resetGroup('reset', { to: 'end' })
  const [running, sought] = ['running', 'sought'].map((group) => topic.consumer(group, { checkpoint: 'manual' }))
  const ahead = topic.consumer('ahead', { checkpoint: 'manual' })
  await running.seek(base + 2)
  await running.commit()
  await sought.seek(base + 15)
  await ahead.read(20)

  await topic.trim({ before: base + 10 })
  const none = { reset: 0, sought: 0, ahead: 0 }
  expect(await countsOf(topic)).toEqual({ ...none, stopped: 9, stage: 9, running: 0 })
  expect((await running.read(1))[0].value).toBe(10)
  await start(topic, 'new')
  const counts = { ...none, new: 0, stopped: 9, stage: 9, running: 8 }
  await eventually(() => countsOf(topic), counts)
  for (const consumer of [sought, ahead]) await consumer.commit()
  // `running` does not commit, so its next consumer meets the same gap.
  for (const consumer of [running, sought, ahead]) await consumer.close()
  await eventually(warnings, ['running 8'])

  const walrus = await restart()
  topic = await walrus.topic<number>('events')
  expect(await countsOf(topic)).toEqual(counts)
  const handled: number[] = []
  await topic.consumer('stopped', { follow: false }).each(({ value }) => void handled.push(value!))
  await topic.consumer('stage', { follow: false }).transform(() => {})
  await start(topic, 'running')
  expect(handled).toEqual([10, 11, 12, 13, 14, 15, 16, 17, 18, 19])
  expect(await countsOf(topic)).toEqual(counts)
  expect(warnings()).toEqual(['running 8', 'stopped 9', 'stage 9'])

  // A second loss adds to the first.
  await using again = topic.consumer('running')
  await again.lag()
  await topic.trim({ before: base + 14 })
  await again.read(1)
  await eventually(() => countsOf(topic), { ...counts, running: 11, new: 3 })
  expect(await topic.describeGroup('running')).toMatchObject({
    droppedAt: expect.any(Number),
    partitions: [{ dropped: 11 }],
  })

  await topic.resetGroup('stopped', { to: 'start' })
  await topic.deleteGroup('stage')
  await start(topic, 'stage')
  expect(await countsOf(topic)).toMatchObject({ stopped: 0, stage: 0 })
}

const join = (dataDir: string, options = {}) =>
  Cluster.join({ dataDir, raftPort: 0, clientPort: 0, threads: 1, onLog() {}, ...options })

describe('each record that a group has lost is counted and reported once, also across a restart', () => {
  async function on(open: (directory: string) => Promise<Walrus>): Promise<void> {
    const directory = temporaryDirectory()
    let walrus = await open(directory)
    onTestFinished(() => walrus.close())
    await loseRecords(walrus, async () => {
      await walrus.close()
      walrus = await open(directory)
      return walrus
    })
  }

  test('on a plain log', () => on((directory) => Walrus.open(directory, { writers: 'inline' })))
  test('on a shared log', () => on((directory) => Walrus.open(directory, { shared: true })))
  test('in a cluster', { tags: 'deep' }, () => on(join))
  test('in the test kit', () =>
    withTestKit((kit) =>
      loseRecords(
        kit.walrus,
        async () => {
          await kit.restart()
          return kit.walrus
        },
        kit,
      ),
    ))
})

async function openLog(): Promise<{ walrus: Walrus; dir: string }> {
  const dir = temporaryDirectory()
  const walrus = await Walrus.open(dir, { writers: 'inline' })
  onTestFinished(() => walrus.close())
  return { walrus, dir }
}

test('records that `each` had handled out of order do not count', async () => {
  const warnings = catchWarnings()
  const topic = await topicWith((await openLog()).walrus, 'events', 10)
  const consumer = topic.consumer('g')
  const options = { order: 'none', retryMs: [3_600_000] } as const
  const handling = consumer.each(
    ({ value }) => (value! % 5 === 1 ? Promise.reject(new Error('no')) : undefined),
    options,
  )
  await expect.poll(async () => (await topic.describeGroup('g')).lag).toBe(2)
  await consumer.close()
  await handling
  await topic.appendBatch([10, 11])
  await topic.trim({ before: 11 })
  expect(await countsOf(topic)).toEqual({ g: 3 })
  await start(topic, 'g')
  expect([await countsOf(topic), warnings()]).toEqual([{ g: 3 }, ['g 3']])
})

test('a running `each` counts the records that retention removes while it is paused', async () => {
  const warnings = catchWarnings()
  const { walrus } = await openLog()
  const topic = await walrus.topic<number>('events', { codec: 'json', segmentEntries: 10, retention: { records: 20 } })
  await using consumer = topic.consumer('g')
  await consumer.lag()
  for (let index = 0; index < 60; index++) await topic.append(index)
  await expect.poll(() => topic.offsets()[0].first).toBeGreaterThan(0)
  const handled: number[] = []
  void consumer.each(({ value }) => void handled.push(value!))
  await expect.poll(() => handled.at(-1)).toBe(59)
  await expect.poll(() => countsOf(topic)).toEqual({ g: 60 - handled.length })
  expect(warnings()[0]).toBe(`g ${handled[0]}`)
})

test('a stopped group loses the records of a partition that was added later', async () => {
  const warnings = catchWarnings()
  const topic = await topicWith((await openLog()).walrus, 'events', 1)
  await start(topic, 'g')
  await topic.alter({ partitions: 2 })
  await topic.producer({ partition: 1 }).appendBatch([0, 1, 2])
  await topic.trim({ partition: 1, before: 2 })
  expect(await countsOf(topic)).toEqual({ g: 2 })
  await start(topic, 'g')
  expect([await countsOf(topic), warnings()]).toEqual([{ g: 2 }, ['g 2']])
})

test('subscriptions of actors and entities report their losses', async () => {
  const warnings = catchWarnings()
  const { walrus } = await openLog()
  const topic = await walrus.topic<number>('events', { codec: 'json' })
  for (let index = 0; index < 5; index++) await topic.append(index, { key: 'a' })
  for (const group of ['actor', 'entity']) await start(topic, group)
  await topic.trim({ before: 3 })
  await walrus.subscribe('events', await walrus.spawn(defineActor(() => ({ onRecords() {} }))), { group: 'actor' })
  const definition = defineJournaledActor<{ onRecords(): void }, number, number>({
    initial: 0,
    apply: (state) => state,
    commands: () => ({ onRecords() {} }),
  })
  await walrus.subscribe('events', await walrus.entities(definition, { topic: 'things' }), { group: 'entity' })
  await expect.poll(() => warnings().sort()).toEqual(['actor 2', 'entity 2'])
  expect(await countsOf(topic)).toEqual({ actor: 2, entity: 2 })
})

async function loseKafkaRecords(walrus: Walrus, port: number): Promise<void> {
  const topic = await topicWith(walrus, 'events', 20)
  const base = topic.offsets()[0].next - 20
  const client = KafkaClient.to(port)
  // A cluster creates its cursor log for this request.
  const find = () => client.send('FindCoordinator', { key: 'slow', keyType: 0 }, 3)
  await expect.poll(find).toMatchObject({ errorCode: 0 })
  const [slow, buffered] = ['slow', 'buffered'].map((group) => groupRequests(client, group, 'events'))
  for (const group of [slow, buffered]) await expect.poll(() => group.commit({ offset: base + 2 })).toBe('NONE')
  await topic.trim({ before: base + 10 })
  expect(await countsOf(topic)).toEqual({ slow: 8, buffered: 8 })
  for (const offset of [12, 13]) await slow.commit({ offset: base + offset })
  await buffered.commit({ offset: base + 7 })
  expect(await countsOf(topic)).toEqual({ slow: 8, buffered: 3 })
}

test("an inbox that is trimmed ahead of its entities' commits is no loss", () => {
  const lostBy = (topic: string): number => {
    const key = { group: 'entities', topic, createdMs: 1 }
    const cursor = { ...key, partition: 0, offset: 1, generation: 1, version: 1 }
    return groupDrops({ ...key, members: 0, cursors: [cursor] }, [5]).get(0)?.dropped ?? 0
  }
  expect(['carts.inbox', 'carts'].map(lostBy)).toEqual([0, 4])
})

test('a Kafka group reports its loss when it commits past it', async () => {
  const warnings = catchWarnings()
  const { walrus } = await openLog()
  await using kafka = await listenKafka(walrus, { port: 0 })
  await loseKafkaRecords(walrus, kafka.port)
  expect(warnings()).toEqual(['slow 8'])
})

test("a node logs a Kafka group's loss, and has it in its metrics", { tags: 'deep' }, async () => {
  const lines: string[] = []
  const httpPort = await reservePort()
  const onLog = (line: unknown): void => void lines.push(JSON.stringify(line).replaceAll('\\', ''))
  await using walrus = await join(temporaryDirectory(), { kafkaPort: 0, httpPort, onLog })
  await loseKafkaRecords(walrus, Number(walrus.addresses.kafka!.split(':')[1]))
  expect(lines.filter((line) => line.includes('had not handled')).map(countIn)).toEqual(['slow 8'])
  const metrics = await (await fetch(`http://127.0.0.1:${httpPort}/metrics`)).text()
  expect(metrics).toContain('walrus_group_dropped_records_total{topic="events",group="slow"} 8')
})

async function openWithLoss(): ReturnType<typeof openLog> {
  const opened = await openLog()
  const topic = await topicWith(opened.walrus, 'events', 10)
  await start(topic, 'sink')
  await topic.trim({ before: 8 })
  return opened
}

test('the metrics and the command name the group and the number of records', async () => {
  const { walrus, dir } = await openWithLoss()
  expect(measurementsOf(await walrus.inspect()).get('walrus_group_dropped_records_total')).toEqual([
    { value: 7, labels: { topic: 'events', group: 'sink' } },
  ])
  for (const words of [['list'], ['describe', 'events', 'sink']])
    expect((await command(['group', ...words, '--dir', dir])).stdout).toContain(
      'removed 7 records of events that group sink had not',
    )
})

test.skipIf(!hasChromium)('the console names the group and the number of records', async () => {
  await using server = await listenConsole((await openWithLoss()).walrus)
  const page = await browse(server.url)
  await shows(page.getByRole('region', { name: 'Needs attention' }), /sink has lost 7 records\s+Retention or a trim/)
  await visit(page, 'group?topic=events&group=sink')
  await shows(page, /Dropped unread\s*7|7\s*Dropped unread/)
})
