import { expect, onTestFinished, test } from 'vitest'
import { laneUses } from '#actors/log/lanes/lane-table.js'
import { replaceTimers } from '#actors/runtime/timers.js'
import { Walrus } from '#actors/walrus/walrus.js'
import { expectRefusal, openLog, readAll, readValues, temporaryDirectory } from './fixture.js'

const MIB = 2 ** 20
/** An inline writer settles nothing before the event loop runs, so the lanes in use can be counted. */
const INLINE = { writers: 'inline', writerThreadsMax: undefined }
const numbers = (count: number, from = 0) => Array.from({ length: count }, (_, index) => from + index)
const sorted = (values: number[]) => values.toSorted((one, other) => one - other)

async function scene(options = {}, partitions = 1, directory = temporaryDirectory()) {
  const walrus = await openLog(directory, options, Walrus)
  const topic = await walrus.topic<number>('numbers', { codec: 'json', partitions })
  const { client } = topic.parts
  const held = () => ({ lanes: [...laneUses(client.memory)].length, producers: client.producers.size })
  /** Makes the next producers short-lived. */
  const createMany = () => numbers(64).map(() => topic.producer())
  return { walrus, topic, client, held, createMany }
}

/** Returns a function that fires the pool's timer. */
function captureSweeps() {
  const due: (() => void)[] = []
  const real = replaceTimers({} as never)
  const setTimeout = (action: () => void, ms: number) => {
    if (ms !== 30_000) return real.setTimeout(action, ms)
    due.push(action)
    return real.setTimeout(() => {})
  }
  replaceTimers({ ...real, setTimeout: setTimeout as never })
  onTestFinished(() => void replaceTimers(real))
  return () => {
    for (const action of due.splice(0)) action()
  }
}

function collectWarnings() {
  const warnings: string[] = []
  const listener = (warning: Error & { code?: string }) =>
    void (warning.code === 'WALRUS_POOL' && warnings.push(warning.message))
  process.on('warning', listener)
  onTestFinished(() => void process.off('warning', listener))
  return warnings
}

test('topic.append uses one lane per partition for all handles of a topic, and keeps the order of the calls', async () => {
  const { walrus, topic, held } = await scene()
  const handles = await Promise.all(numbers(100).map(() => walrus.topic<number>('numbers')))
  await Promise.all(numbers(5000).map((n) => (n % 7 ? handles[n % 100].append(n) : handles[n % 100].appendBatch([n]))))
  expect(await readValues(topic)).toEqual(numbers(5000))
  expect(held()).toEqual({ lanes: 1, producers: 1 })
})

test('topic.append follows the durability of the topic, and a topic that is created again', async () => {
  const { walrus, topic } = await scene()
  expect(await topic.append(0)).toMatchObject({ durability: 'os' })
  await topic.alter({ durability: 'disk' })
  expect(await topic.append(1)).toMatchObject({ durability: 'disk' })
  await walrus.topic('numbers', { durability: 'os' })
  expect(await topic.append(2)).toMatchObject({ durability: 'os' })
  await walrus.deleteTopic('numbers')
  const again = await walrus.topic<number>('numbers', { codec: 'json' })
  expect(await again.append(3)).toMatchObject({ offset: 0 })
  await expectRefusal(topic.append(4), 'UNKNOWN_TOPIC')
  expect(await readValues(again)).toEqual([3])
})

test('closing the log stores the appends that wait for a turn, and later calls reject', async () => {
  const directory = temporaryDirectory()
  const { walrus, topic, createMany } = await scene({}, 1, directory)
  const [unused] = createMany()
  const handle = await walrus.topic<number>('numbers')
  const appends = [topic.append(0), ...numbers(999, 1).map((n) => topic.producer().append(n))]
  await walrus.close()
  await Promise.all(appends)
  for (const late of [topic.append(0), handle.appendBatch([0]), unused.append(0), unused.flush()])
    await expectRefusal(late, 'CLOSED')
  const reader = await (
    await openLog(directory, { readOnly: true, durability: undefined, writerThreadsMax: undefined })
  ).topic<number>('numbers')
  expect(sorted(await readValues(reader))).toEqual(numbers(1000))
  await expectRefusal(reader.append(0), 'READ_ONLY')
})

test('a burst of producers that append once needs few lanes and ids, spreads over the partitions, and leaves nothing', async () => {
  const { topic, held, createMany } = await scene(INLINE, 4)
  createMany()
  const appends = numbers(8000).map((n) => topic.producer().append(n))
  expect(held().lanes).toBe(256)
  await Promise.all(appends)
  expect(held()).toEqual({ lanes: 0, producers: 0 })
  expect(sorted((await readAll(topic)).map(({ value }) => value))).toEqual(numbers(8000))
  expect(topic.offsets().map(({ next }) => next)).toEqual([2000, 2000, 2000, 2000])
  const ids = new Set<number>()
  for await (const batch of topic.read()) if (!batch.gap) ids.add(batch.producerId)
  expect(ids.size).toBeLessThanOrEqual(256)
})

test('a first append that is refused or aborted passes its turn on, and later appends keep their order', async () => {
  const { topic, held, createMany } = await scene(INLINE)
  createMany()
  const abort = new AbortController()
  const refused = numbers(300).map(() => topic.producer().append(0, { timestamp: -1 }))
  const aborted = numbers(300).map(() => topic.producer().append(0, { signal: abort.signal }))
  const kept = topic.producer()
  const appends = numbers(10).map((n) => kept.append(n))
  abort.abort()
  const results = await Promise.allSettled([...refused, ...aborted])
  expect(results.filter(({ status }) => status === 'fulfilled')).toEqual([])
  await Promise.all(appends)
  expect(await readValues(topic)).toEqual(numbers(10))
  expect(held().producers).toBeLessThanOrEqual(1)
  const next = numbers(300).map((n) => topic.producer().append(n))
  expect(held().lanes).toBe(256)
  await Promise.all(next)
})

test('idle producers give their lanes to new ones without a warning, and continue where they were', async () => {
  const warnings = collectWarnings()
  const { topic } = await scene({ laneBytesMax: 4 * MIB })
  const named = topic.producer({ producerId: 'kept' })
  await named.append(0)
  for (const n of numbers(200, 1)) {
    const producer = topic.producer()
    expect(producer.send(n)).toBe(true)
    await topic.producer().append(-n)
    await producer.flush()
  }
  expect(named.lastSequence).toBe(0)
  expect(await named.append(0, { sequence: 0 })).toMatchObject({ offset: 0, duplicate: true })
  expect(await named.append(201)).toMatchObject({ offset: 401 })
  expect(named.lastSequence).toBe(1)
  expect(warnings).toEqual([])
})

test('a lane that stays unused is released, and its producer is forgotten until it is used again', async () => {
  const sweep = captureSweeps()
  const { walrus, topic, held } = await scene()
  const [busy, idle] = [topic.producer(), topic.producer({ producerId: 'idle' })]
  await Promise.all([busy.append(0), idle.append(1)])
  sweep()
  await busy.append(2)
  sweep()
  expect(held()).toEqual({ lanes: 1, producers: 1 })
  sweep()
  expect(held()).toEqual({ lanes: 0, producers: 0 })
  const last = idle.append(3)
  await walrus.close()
  expect(await last).toMatchObject({ offset: 3 })
})

test('one topic cannot take the last lanes from the others, and the warning names it', async () => {
  const warnings = collectWarnings()
  const { walrus, topic } = await scene({ laneBytesMax: 8 * MIB, ...INLINE })
  const other = await walrus.topic<number>('other', { codec: 'json' })
  let sent = 0
  const flood = () => {
    for (; ; sent++) topic.producer().sendWithoutYielding(sent, {})
  }
  expect(flood).toThrow(
    expect.objectContaining({ code: 'MAILBOX_FULL', message: expect.stringContaining("'numbers'") }),
  )
  const appended = other.append(1)
  expect((await walrus.inspect()).log?.pools).toContainEqual(expect.objectContaining({ pool: 'lane_memory' }))
  expect(await appended).toMatchObject({ offset: 0 })
  await expect.poll(() => warnings).toEqual([expect.stringContaining("the largest user is topic 'numbers'")])
  expect(warnings[0]).toContain(`with ${Number.parseInt(warnings[0], 10)};`)
  await expect.poll(() => topic.offsets()[0].next).toBe(sent)
  expect(await topic.append(sent)).toMatchObject({ offset: sent })
})

test('a burst of topic.append over too many partitions is refused with advice that helps', async () => {
  const { topic } = await scene({ laneBytesMax: 4 * MIB, ...INLINE }, 96)
  const results = await Promise.allSettled(numbers(96).map((n) => topic.append(n)))
  expect(results.find((result) => result.status === 'rejected')?.reason).toMatchObject({
    code: 'MAILBOX_FULL',
    message: expect.stringContaining('await earlier appends first'),
  })
  for (const n of numbers(96)) await topic.append(n)
})
