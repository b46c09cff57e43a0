import { describe, expect, onTestFinished, test, vi } from 'vitest'
import type { Durability, Topic, WalrusEvent } from '#actors/index.js'
import { memoryOf } from '#actors/log/host/attach/log-handle.js'
import { loadWriterWord, nextWriterIn, writerOfSlot } from '#actors/runtime/memory/writer-word.js'
import { timesOf } from '../../../core/test/support/stride.js'
import { EVENTUALLY, until } from '../../../core/test/support/waiting.js'
import { Faults } from './faults.js'
import { errorOf, openFilesBelow, openLog, readValues, TestThread, temporaryDirectory, workerUrl } from './fixture.js'
import { MovableLog } from './movable-log.js'

const faults = new Faults()
const UTF8 = { codec: 'utf8' } as const
const MOVES = timesOf(60, 600)

/** Runs an anonymous and an idempotent sender for each partition of topic `t`, each in a thread, until `isEnough`. Checks what they stored. */
async function sendUntil(log: MovableLog, topic: Topic<string>, isEnough: () => Promise<unknown>): Promise<void> {
  const stop = new Int32Array(new SharedArrayBuffer(4))
  const handle = log.walrus.handle()
  const senders = [0, 1].flatMap((partition) =>
    [undefined, `named-${partition}`].map((producerId) => {
      const name = producerId ?? `anonymous-${partition}`
      return {
        name,
        partition,
        thread: new TestThread('numbered-sender', { handle, name, partition, producerId, stop }),
      }
    }),
  )
  await Promise.all(senders.map(({ thread }) => thread.next()))
  await isEnough()
  Atomics.store(stop, 0, 1)
  const counts = await Promise.all(senders.map(({ thread }) => thread.next<number>()))
  const stored = await Promise.all([0, 1].map((partition) => readValues(topic, partition)))
  for (const [index, { name, partition }] of senders.entries()) {
    const numbers = stored[partition].filter((value) => value.startsWith(name)).map((value) => value.split(' ')[1])
    expect([numbers.length, numbers.findIndex((number, at) => Number(number) !== at)]).toEqual([counts[index], -1])
  }
}

describe('while partitions keep moving between three writers', () => {
  test.each<Durability>(['none', 'os', { everyMs: 2 }, 'disk'])(
    'every record of other threads is stored once and in order, with durability %j',
    async (durability) => {
      const directory = temporaryDirectory()
      const events: WalrusEvent[] = []
      const log = await MovableLog.open(directory, { durability, writerThreadsMax: 3, onEvent: (e) => events.push(e) })
      const topic = await log.walrus.topic<string>('t', { ...UTF8, partitions: 2, segmentBytes: 256 * 1024 })
      const moreMoves = (from = log.moves) => until(() => log.moves >= from + MOVES)
      await log.moveDuring(sendUntil(log, topic, moreMoves), 3)
      const offsets = topic.offsets()
      await log.walrus.close()
      expect([events, openFilesBelow(directory) ?? []]).toEqual([[], []])
      const again = await openLog(directory)
      expect((await again.topic('t')).offsets()).toEqual(offsets)
    },
  )

  test('that holds when writers die', async () => {
    const options = { durability: 'disk', writerThreadsMax: 3, fileSystem: Faults.fileSystem, onEvent() {} } as const
    const log = await MovableLog.open(undefined, options)
    const topic = await log.walrus.topic<string>('t', { ...UTF8, partitions: 2, segmentBytes: 256 * 1024 })
    const kill = async (): Promise<void> => {
      for (let deaths = 1; deaths <= 6; deaths++) {
        faults.inject({ action: 'exit 1', at: deaths, when: deaths % 2 === 0 ? 'before' : 'after' })
        await until(() => log.writers.all.reduce((sum, { restarts }) => sum + restarts, 0) >= deaths)
        const { moves } = log
        await until(() => log.moves >= moves + 4)
      }
    }
    await log.moveDuring(sendUntil(log, topic, kill), 3)
  })

  test('each job of a queue runs once, and a group commits its cursors', async () => {
    const log = await MovableLog.open(undefined, { durability: 'disk', writerThreadsMax: 3 })
    const { walrus } = log
    const [queue, done] = [await walrus.queue<number>('jobs'), await walrus.topic<number>('done', { codec: 'json' })]
    const handled: number[] = []
    queue.work(async (number) => void (await done.append(number)))
    const consumed = errorOf(done.consumer('g').each(({ value }) => void handled.push(value)))
    let count = 0
    const work = async (): Promise<void> => {
      while (log.moves < MOVES) await queue.add(count++)
      await until(async () => (await queue.counts()).done === count && handled.length >= count)
    }
    await log.moveDuring(work(), 3)
    expect(handled).toEqual([...Array(count).keys()])
    await walrus.close()
    expect(await consumed).toMatchObject({ code: 'CLOSED' })
  })
})

describe('a move that waits for a sync', () => {
  /** Begins to move `t/0` from writer 0 to writer 1, and holds its sync thread in a sync until `faults.unblock`. */
  async function heldMove() {
    const directory = temporaryDirectory()
    const log = await MovableLog.open(directory, { fileSystem: Faults.fileSystem, onEvent() {} })
    const topic = await log.walrus.topic<string>('t', { ...UTF8, durability: { everyMs: 3_600_000 } })
    const other = await log.walrus.topic<string>('other', UTF8)
    const producer = topic.producer()
    await producer.append('before')
    const { words } = memoryOf(log.walrus.handle())
    const { slot } = log.find('t/0')
    faults.block(['sync'], ['sync'])
    const moved = log.move('t/0', 1)
    await faults.blocked()
    expect(nextWriterIn(loadWriterWord(words, slot))).toBe(1)
    return { directory, log, topic, other, producer, moved, writerNow: () => writerOfSlot(words, slot, 0) }
  }

  test("does not delay the writer's other partitions", async () => {
    const { other, moved } = await heldMove()
    expect(await other.append('a')).toMatchObject({ offset: 0 })
    faults.unblock()
    expect(await moved).toBe(true)
  })

  test("ends while the host's thread is blocked", async () => {
    const { topic, producer, writerNow } = await heldMove()
    producer.send('during')
    await new Promise((resolve) => setImmediate(resolve))
    expect(topic.offsets()[0].next).toBe(1)
    faults.unblock()
    const never = new Int32Array(new SharedArrayBuffer(4))
    const untilMs = performance.now() + EVENTUALLY.timeout
    while (topic.offsets()[0].next === 1 && performance.now() < untilMs) Atomics.wait(never, 0, 0, 1)
    expect([topic.offsets()[0].next, writerNow()]).toEqual([2, 1])
    expect(await readValues(topic)).toEqual(['before', 'during'])
  })

  test('ends before the log closes', async () => {
    const { directory, log, producer } = await heldMove()
    const appended = producer.append('during')
    const closed = log.walrus.close()
    faults.unblock()
    await Promise.all([appended, closed])
    expect(await readValues(await (await openLog(directory)).topic('t'))).toEqual(['before', 'during'])
  })

  test('ends before its topic is deleted, and later appends fail', async () => {
    const { directory, log, producer, writerNow } = await heldMove()
    const appended = producer.append('during')
    const deleted = log.walrus.deleteTopic('t')
    faults.unblock()
    await Promise.all([appended, deleted])
    expect(await errorOf(producer.append('after'))).toMatchObject({ code: 'UNKNOWN_TOPIC' })
    expect(writerNow()).toBe(0)
    await until(() => !openFilesBelow(directory)?.some((file) => file.includes('/t/')))
  })

  test('ends before an idempotent producer opens, which then fences the former one', async () => {
    const { log, topic, moved } = await heldMove()
    const former = topic.producer({ producerId: 'p' })
    const appended = former.append('first')
    faults.unblock()
    await Promise.all([appended, moved])
    const later = topic.producer({ producerId: 'p' })
    await later.ready()
    expect(await log.move('t/0', 0)).toBe(true)
    expect(await errorOf(former.append('stale'))).toMatchObject({ code: 'PRODUCER_FENCED' })
    expect(await later.append('first', { sequence: 0 })).toMatchObject({ offset: 1, duplicate: true })
  })

  test.each([
    ['fails', 'EIO'],
    ['kills its thread', 'exit 1'],
  ] as const)('loses no append if that sync %s', async (_what, action) => {
    const { topic, producer, moved } = await heldMove()
    const appended = producer.append('during')
    faults.inject({ action, at: 1, kinds: ['sync'], roles: ['sync'] })
    faults.unblock()
    // After a failed sync the partition stays. A restarted writer repeats the move.
    await appended
    if (action === 'EIO') expect(await moved).toBe(false)
    else await moved
    await producer.append('after')
    expect([faults.fired, await readValues(topic)]).toEqual([1, ['before', 'during', 'after']])
  })
})

test('a move writes and syncs nothing, so it also works on a full disk', async () => {
  const log = await MovableLog.open(undefined, { fileSystem: Faults.fileSystem })
  const topic = await log.walrus.topic<string>('t', UTF8)
  await topic.append('before')
  faults.inject({ action: 'ENOSPC', at: 1, times: 1000 })
  expect([await log.move('t/0', 1), faults.calls]).toEqual([true, 0])
  faults.heal()
  expect(await topic.append('after')).toMatchObject({ offset: 1 })
})

test('a queue stays with its writer while its reserve pays for it', async () => {
  const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warnings.mockRestore())
  const log = await MovableLog.open(undefined, { fileSystem: Faults.fileSystem })
  const queue = await log.walrus.queue<string>('jobs')
  await queue.add('small')
  faults.inject({ action: 'ENOSPC', at: 1, times: 1e6, kinds: ['write'] })
  await errorOf(queue.add('large'.repeat(100_000)))
  expect(await log.move('jobs/0', 1)).toBe(false)
  faults.heal()
  await until(() => queue.add('again').then(Boolean, () => false))
  expect(await log.move('jobs/0', 1)).toBe(true)
})

test('the writers together stay within openFilesMax', { tags: 'linux' }, async () => {
  const directory = temporaryDirectory()
  const log = await MovableLog.open(directory, { openFilesMax: 36 })
  const topic = await log.walrus.topic<string>('t', { ...UTF8, partitions: 40 })
  const appendToAll = () =>
    Promise.all(topic.offsets().map((_, partition) => topic.producer({ partition }).append('a')))
  const segmentCount = (): number => openFilesBelow(directory)!.filter((file) => file.endsWith('.log')).length
  await appendToAll()
  // A third is for the writers, and the rest for their sync threads.
  expect(segmentCount()).toBe(12)
  for (let partition = 0; partition < 20; partition++) await log.move(`t/${partition}`, 1)
  await appendToAll()
  await until(() => segmentCount() <= 12)
})

test('busy partitions get writers of their own, and idle ones keep sharing the first', async () => {
  const walrus = await openLog(undefined, { writerThreadsMax: 8, fileSystem: workerUrl('slow-writes') })
  await walrus.topic('idle', { partitions: 8 })
  const busy = await walrus.topic<Uint8Array>('busy', { partitions: 2 })
  const isAlone = (name: string): boolean => walrus.stats().writers.some(({ partitions }) => partitions.join() === name)
  const value = new Uint8Array(4000)
  await Promise.all(
    [0, 1].map(async (partition) => {
      const producer = busy.producer({ partition })
      while (!isAlone('busy/0') || !isAlone('busy/1')) {
        while (producer.send(value));
        await producer.ready()
      }
    }),
  )
  expect(walrus.stats().writers[0].partitions).toEqual(Array.from({ length: 8 }, (_, partition) => `idle/${partition}`))
})
