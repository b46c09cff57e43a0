import { once } from 'node:events'
import { describe, expect, test } from 'vitest'
import type { Ack, ActorSystemSnapshot, OpenOptions, Topic, Walrus, WalrusEvent } from '#actors/index.js'
import { strideOf } from '../../../core/test/support/stride.js'
import { type Fault, Faults } from './faults.js'
import { expectRefusal, openLog, randomOf, readValues, runProcess, sendAll, temporaryDirectory } from './fixture.js'
import { writerThreads } from './writer-threads.js'

const faults = new Faults()

interface FaultyLog {
  walrus: Walrus
  events: WalrusEvent[]
  directory: string
}

async function openFaulty(options: OpenOptions = {}): Promise<FaultyLog> {
  const events: WalrusEvent[] = []
  const directory = temporaryDirectory()
  const onEvent = (event: WalrusEvent): void => void events.push(event)
  const walrus = await openLog(directory, { writerThreadsMax: 1, fileSystem: Faults.fileSystem, onEvent, ...options })
  return { walrus, events, directory }
}

interface Done {
  acks: [string, Ack][]
  sent: string[]
}

/** Runs two producers on one partition with tiny segments, mixing appends, batches and sends across several rolls. */
async function work(topic: Topic<string>, rounds = 2): Promise<Done> {
  const producers = [topic.producer(), topic.producer()]
  const done: Done = { acks: [], sent: [] }
  const jobs = producers.map(async (producer, number) => {
    for (let round = 0; round < rounds; round++) {
      const name = (index: number): string =>
        `${number} ${String(round * 10 + index).padStart(6, '0')} ${'x'.repeat(300)}`
      await sendAll(producer, [name(0), name(1)])
      done.sent.push(name(0), name(1))
      done.acks.push([name(2), await producer.append(name(2))])
      const values = [name(3), name(4), name(5)]
      const batch = await producer.appendBatch(values)
      for (const [index, value] of values.entries()) done.acks.push([value, batch[index]])
    }
    await producer.close()
  })
  await Promise.all(jobs)
  return done
}

/** Checks that every record is stored once, at its acknowledged offset and in its producer's order. */
async function expectIntact(topic: Topic<string>, { acks, sent }: Done): Promise<void> {
  const short = (value: string): string => value.slice(0, 8)
  const values = (await readValues(topic)).map(short)
  expect([...values].sort()).toEqual([...sent, ...acks.map(([value]) => value)].map(short).sort())
  for (const [value, ack] of acks) expect(values[ack.offset]).toBe(short(value))
  for (const number of ['0', '1']) {
    const own = values.filter((value) => value.startsWith(number))
    expect(own).toEqual([...own].sort())
  }
}

/** How often a log's writer can die before the restart backoff becomes long. */
const DEATHS_PER_LOG = 5
/** The step between sampled calls. It is odd, so that the two exit codes alternate. */
const STRIDE = strideOf(9)

/** Returns a sample of the call numbers, or all of them in an exhaustive run. */
const someOf = (callNumbers: number[]): number[] => callNumbers.filter((_call, index) => index % strideOf(3) === 0)

/** Runs the workload on a new topic for each fault, until a fault no longer fires. Returns the number of writer deaths. */
async function dieInTurn(planned: Fault[], options: OpenOptions): Promise<number> {
  const { walrus, events, directory } = await openFaulty(options)
  const all: Done[] = []
  let deaths = 0
  for (const [index, fault] of planned.entries()) {
    const topic = await walrus.topic<string>(`t${index}`, { codec: 'utf8', segmentBytes: 4096 })
    faults.inject(fault)
    const done = await work(topic)
    faults.heal()
    await expectIntact(topic, done)
    all.push(done)
    deaths += faults.fired
    if (faults.fired === 0) break
  }
  await walrus.close()
  const again = await openLog(directory, { writerThreadsMax: 1 })
  for (const [index, done] of all.entries()) await expectIntact(await again.topic<string>(`t${index}`), done)
  await again.close()
  expect(events.filter(({ type }) => type === 'writer-restarted')).toHaveLength(deaths)
  return deaths
}

describe("a writer's death leaves no gap, duplicate or hung call", () => {
  for (const [number, durability] of (['os', 'disk'] as const).entries()) {
    for (const when of ['before', 'after'] as const) {
      // Each of these tests samples different calls.
      const start = 1 + ((number * 2 + (when === 'after' ? 1 : 0)) % STRIDE)
      test(`when it dies ${when} any file system call that modifies the disk, with durability ${durability}`, async () => {
        let deaths = 0
        for (let first = start; deaths % DEATHS_PER_LOG === 0; first += DEATHS_PER_LOG * STRIDE) {
          const planned = Array.from({ length: DEATHS_PER_LOG }, (_none, index): Fault => {
            const at = first + index * STRIDE
            return { action: at % 2 ? 'exit 0' : 'exit 1', at, when, roles: ['writer'] }
          })
          const more = await dieInTurn(planned, { durability })
          if (more === 0) break
          deaths += more
        }
        expect(deaths * STRIDE).toBeGreaterThan(10)
      })
    }
  }

  test('when short-lived producers keep reusing the lanes', async () => {
    const { walrus } = await openFaulty()
    const topic = await walrus.topic<number>('t', { codec: 'json', partitions: 3 })
    const acknowledged: number[][] = [[], [], []]
    let sent = 0
    const serve = async (): Promise<void> => {
      for (let request = 0; request < 20; request++) {
        const value = sent++
        const { partition, offset } = await topic.producer().append(value)
        acknowledged[partition][offset] = value
      }
    }
    for (const when of ['after', 'before', 'after'] as const) {
      faults.inject({ action: 'exit 1', at: 12, when, kinds: ['write'], roles: ['writer'] })
      await Promise.all(Array.from({ length: 20 }, serve))
      expect(faults.fired).toBe(1)
    }
    const stored: number[][] = [[], [], []]
    for await (const batch of topic.read()) for (const { partition, value } of batch) stored[partition].push(value)
    expect(stored).toEqual(acknowledged)
    expect(stored.flat()).toHaveLength(sent)
  })

  test('when its sync thread dies', async () => {
    for (const [callNumbers, writers] of [
      [[1, 2, 5, 6], 'threads'],
      [[2, 3], 'inline'],
    ] as const) {
      const planned = callNumbers.map(
        (at, index): Fault => ({ action: 'exit 1', at, when: index % 2 ? 'before' : 'after', roles: ['sync'] }),
      )
      await dieInTurn(planned, { durability: 'disk', writers })
    }
  })

  test('when it is terminated repeatedly under load', async () => {
    const random = randomOf('terminate')
    const threads = writerThreads()
    let onRestart = (): void => {}
    const onEvent = ({ type }: WalrusEvent): void => {
      if (type === 'writer-restarted') onRestart()
    }
    const { walrus } = await openFaulty({ durability: 'disk', fileSystem: undefined, onEvent })
    const topic = await walrus.topic<string>('t', { codec: 'utf8', segmentBytes: 16 << 10 })
    let isDone = false
    const working = work(topic, 100).finally(() => {
      isDone = true
    })
    for (let deaths = 0; deaths < 4; deaths++) {
      const records = walrus.stats().records
      const until = records + Math.floor(random() * 200)
      while (!isDone && walrus.stats().records < until) await new Promise((resolve) => setImmediate(resolve))
      const isRestarted = new Promise<void>((resolve) => {
        onRestart = resolve
      })
      const alive = threads.alive()
      void alive[Math.floor(random() * alive.length)].terminate()
      await isRestarted
    }
    await expectIntact(topic, await working)
  })

  test('when it dies while the log is being closed', async () => {
    const directory = temporaryDirectory()
    const options = { writerThreadsMax: 1, fileSystem: Faults.fileSystem, durability: { everyMs: 3_600_000 } }
    let walrus = await openLog(directory, options)
    for (const at of someOf([1, 2, 3, 5, 8, 13, 21, 34, 55])) {
      const topic = await walrus.topic<string>(`t${at}`, { codec: 'utf8', segmentBytes: 4096 })
      const done = await work(topic, 2)
      faults.inject({ action: 'exit 1', at })
      await walrus.close()
      const isOver = faults.fired === 0
      faults.heal()
      walrus = await openLog(directory, options)
      await expectIntact(await walrus.topic<string>(topic.name), done)
      if (isOver) break
    }
  })

  test('when it runs out of memory', async () => {
    const { messages, code } = await runProcess('out-of-memory', { directory: temporaryDirectory() }, [
      '--max-old-space-size=40',
    ])
    expect(messages).toEqual(['out-of-memory', { appended: 60, read: 60 }])
    expect(code).toBe(0)
  })

  test('when it throws an unexpected error, and each append is either stored or refused', async () => {
    const { walrus, directory } = await openFaulty()
    const keptOf = new Map<string, string[]>()
    for (const at of someOf([1, 2, 3, 4, 5, 7, 10, 14, 19, 25])) {
      const topic = await walrus.topic<string>(`t${at}`, { codec: 'utf8', segmentBytes: 4096 })
      const producer = topic.producer()
      faults.inject({ action: 'throw', at, kinds: ['create', 'write', 'truncate', 'look'], roles: ['writer'] })
      const kept: string[] = []
      for (let index = 0; index < 20; index++) {
        const value = `${index}`.padEnd(500)
        await producer.append(value).then(
          () => kept.push(value),
          () => {},
        )
      }
      faults.heal()
      expect(kept.length).toBeGreaterThanOrEqual(19)
      expect(await readValues(topic)).toEqual(kept)
      keptOf.set(topic.name, kept)
    }
    await walrus.close().catch(() => {})
    const again = await openLog(directory)
    for (const [name, kept] of keptOf) expect(await readValues(await again.topic<string>(name))).toEqual(kept)
  })
})

test.each(['walrus-writer-0', 'walrus-sync-0'])(
  'a writer is restarted even if the first attempt to start thread %s fails',
  async (name) => {
    const threads = writerThreads()
    const { walrus, events } = await openFaulty({ fileSystem: undefined, writerThreadsMax: 1 })
    const topic = await walrus.topic<string>('t', { codec: 'utf8' })
    const producer = topic.producer()
    await producer.append('before')
    threads.refuse(name)
    const [writer] = threads.alive()
    const ended = once(writer, 'exit')
    void writer.terminate()
    await ended
    await producer.append('after')
    expect(await readValues(topic)).toEqual(['before', 'after'])
    expect(events.filter(({ type }) => type === 'writer-ended')).toHaveLength(2)
    await walrus.close()
    expect(threads.alive()).toEqual([])
  },
)

test('inspect shows a dead writer as restarting, and then as running', async () => {
  const threads = writerThreads()
  let inspected: Promise<ActorSystemSnapshot> | undefined
  const walrus = await openLog(undefined, {
    writerThreadsMax: 1,
    onEvent({ type }) {
      if (type === 'writer-ended') inspected = walrus.inspect()
    },
  })
  const producer = (await walrus.topic<string>('t', { codec: 'utf8' })).producer()
  await producer.append('before')
  void threads.alive()[0].terminate()
  await producer.append('after')
  const shown = (state: string, restarts: number) => [
    {
      name: '$log',
      children: [{ name: 'writer-0', state, restarts, children: [{ name: 'sync-0', state, restarts }] }, {}],
    },
  ]
  expect((await inspected)?.actors).toMatchObject(shown('restarting', 0))
  expect((await walrus.inspect()).actors).toMatchObject(shown('running', 1))
})

test('a writer is restarted and the log closes even if onEvent throws', async () => {
  const thrown: unknown[] = []
  const listeners = process.listeners('uncaughtException')
  process.removeAllListeners('uncaughtException')
  process.on('uncaughtException', (error) => thrown.push(error))
  try {
    const threads = writerThreads()
    const walrus = await openLog(undefined, {
      writerThreadsMax: 1,
      onEvent: ({ type }) => {
        throw new Error(type)
      },
    })
    const producer = (await walrus.topic<string>('t', { codec: 'utf8' })).producer()
    await producer.append('before')
    void threads.alive()[0].terminate()
    await producer.append('after')
    await walrus.close()
  } finally {
    process.removeAllListeners('uncaughtException')
    for (const listener of listeners) process.on('uncaughtException', listener)
  }
  expect(thrown).toEqual([new Error('writer-ended'), new Error('writer-restarted')])
})

test('a writer that dies too often fails permanently: waiting calls are rejected, and close completes', async () => {
  const { walrus, events } = await openFaulty()
  const topic = await walrus.topic<string>('t', { codec: 'utf8' })
  const producer = topic.producer()
  await producer.append('before')
  faults.inject({ action: 'exit 1', at: 1, times: 1_000_000, kinds: ['look', 'write'], roles: ['writer'] })
  const waiting = [producer.append('a'), producer.appendBatch(['b', 'c'])]
  producer.send('d')
  const refused = waiting.map((append) => expectRefusal(append, 'WRITER_FAILED'))
  const flushed = expectRefusal(producer.flush(), 'WRITER_FAILED', { unacknowledged: 4 })
  await Promise.all([...refused, flushed])
  expect(events.at(-1)).toMatchObject({ type: 'writer-failed' })
  faults.heal()
  expect((await walrus.inspect()).actors).toMatchObject([{ name: '$log', children: [{ name: 'reader-pool' }] }])
  await expectRefusal(producer.append('late'), 'WRITER_FAILED')
  await expectRefusal(() => producer.send('late'), 'WRITER_FAILED')
  await expectRefusal(topic.producer().append('late'), 'WRITER_FAILED')
  await producer.close()
  await walrus.close()
})
