import { once } from 'node:events'
import { cpSync, existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import type { Walrus } from '@walrus-log/actors'
import { describe, expect, test } from 'vitest'
import { EarlyThreads } from '#actors/log/common/thread-entries.js'
import { errorOf, expectRefusal, openLog, readValues, temporaryDirectory } from './fixture.js'
import { writerThreads } from './writer-threads.js'

const poolTasks = async (walrus: Walrus): Promise<number | undefined> => (await walrus.inspect()).log?.readerPool.done

async function appendOne(walrus: Walrus, value: string): Promise<void> {
  const topic = await walrus.topic<string>('t', { codec: 'utf8' })
  await topic.producer().append(value)
}

test('the first append to a new or a reopened log needs only the two threads of its writer', async () => {
  const threads = writerThreads()
  const directory = temporaryDirectory()
  for (const value of ['new', 'reopened']) {
    const walrus = await openLog(directory, { durability: 'disk' })
    const early = threads.alive()
    expect(early).toHaveLength(2)
    await appendOne(walrus, value)
    expect(threads.alive()).toEqual(early)
    expect((await walrus.inspect()).log?.readerPool).toEqual({ threads: 0, waiting: 0, done: 0 })
    await walrus.close()
  }
  expect(await readValues(await (await openLog(directory)).topic('t'))).toEqual(['new', 'reopened'])
})

test('an idle writer creates topics, and the reader pool does so while the writer is busy', async () => {
  const walrus = await openLog()
  await appendOne(walrus, 'first')
  await walrus.topic('other')
  expect(await poolTasks(walrus)).toBe(0)
  await Promise.all([walrus.topic('third'), walrus.topic('fourth')])
  expect(await poolTasks(walrus)).toBeGreaterThan(0)
})

test('a failed open stops the threads that it started', async () => {
  const directory = temporaryDirectory()
  await openLog(directory)
  const threads = writerThreads()
  await expectRefusal(openLog(directory, { lockWaitMs: 0 }), 'LOCKED')
  expect(threads.alive()).toEqual([])
  await expectRefusal(openLog(directory, { lockWaitMs: -1 }), 'INVALID_ARGUMENT')
  await Promise.all(threads.alive().map((thread) => once(thread, 'exit')))
  expect(threads.alive()).toEqual([])
})

test.each(['walrus-writer-0', 'walrus-sync-0'])(
  'a log opens even if the thread %s cannot be started in advance',
  async (name) => {
    writerThreads().refuse(name)
    const walrus = await openLog()
    await appendOne(walrus, 'first')
    expect(await readValues(await walrus.topic('t'))).toEqual(['first'])
  },
)

test('a topic is created even if the writer that was creating it dies', async () => {
  const threads = writerThreads()
  const events: string[] = []
  const walrus = await openLog(undefined, { onEvent: ({ type }) => void events.push(type) })
  void threads.alive()[0].terminate()
  await appendOne(walrus, 'first')
  expect(events).toContain('writer-restarted')
  expect(await readValues(await walrus.topic('t'))).toEqual(['first'])
})

test.each([
  [2, 1],
  [3, 2],
])('with %i cores, %i of the threads start in advance', async (cores, count) => {
  const threads = writerThreads()
  const early = new EarlyThreads()
  early.maybeStart({}, cores)
  const started = threads.alive()
  const writer = early.take('writer')
  early.discard()
  await writer?.terminate()
  expect(writer).toBeDefined()
  expect(started).toHaveLength(count)
})

describe('a log with inline writers', () => {
  const inline = { writers: 'inline', durability: 'disk' } as const

  /** Returns the directories of a closed log with one record, and of its namespace. */
  async function closedLog(partitions = 1): Promise<[string, string]> {
    const directory = temporaryDirectory()
    const walrus = await openLog(directory, inline)
    await (await walrus.topic<string>('t', { codec: 'utf8', partitions })).append('first')
    await walrus.close()
    return [directory, walrus.directory]
  }

  test('needs no pool thread for its first append, whether it is new or reopened', async () => {
    const directory = temporaryDirectory()
    for (const value of ['new', 'reopened']) {
      const walrus = await openLog(directory, inline)
      await appendOne(walrus, value)
      expect((await walrus.inspect()).log?.readerPool).toEqual({ threads: 0, waiting: 0, done: 0 })
      await walrus.close()
    }
    expect(await readValues(await (await openLog(directory)).topic('t'))).toEqual(['new', 'reopened'])
  })

  test('creates topics in the reader pool once it has a producer', async () => {
    const walrus = await openLog(undefined, inline)
    await appendOne(walrus, 'first')
    await walrus.topic('other')
    expect(await poolTasks(walrus)).toBeGreaterThan(0)
  })

  test('lists and measures its topics without a pool thread if it is read-only', async () => {
    const [directory] = await closedLog(3)
    const [inThread, inPool] = await Promise.all(
      [inline, {}].map((how) => openLog(directory, { ...how, readOnly: true })),
    )
    const look = async (walrus: Walrus) => [
      await walrus.topics(),
      await (await walrus.topic('t')).stats(),
      (await errorOf(walrus.topic('missing'))).message,
    ]
    expect(await look(inThread)).toEqual(await look(inPool))
    expect(await poolTasks(inThread)).toBe(0)
    expect(await poolTasks(inPool)).toBeGreaterThan(0)
  })

  test('lets the event loop run while a caller polls for a topic', async () => {
    const walrus = await openLog(undefined, inline)
    let hasTurned = false
    setImmediate(() => {
      hasTurned = true
    })
    await expectRefusal(walrus.topic('missing', { create: false }), 'UNKNOWN_TOPIC')
    expect(hasTurned).toBe(true)
  })

  test.each(['.deleted-old', '.next'])('leaves the removal of the folder %s to the reader pool', async (name) => {
    const [directory, namespace] = await closedLog()
    mkdirSync(path.join(namespace, name))
    expect(await poolTasks(await openLog(directory, inline))).toBeGreaterThan(0)
    expect(existsSync(path.join(namespace, name))).toBe(false)
  })

  test('leaves the replay of a write-ahead log to the reader pool', async () => {
    const [directory, copy] = [temporaryDirectory(), temporaryDirectory()]
    const running = await openLog(directory, inline)
    const topics = await Promise.all([...'abcdefgh'].map((name) => running.topic<string>(name, { codec: 'utf8' })))
    const wal = path.join(running.directory, '.wal')
    let rounds = 0
    for (; !existsSync(wal) || !readdirSync(wal).some((name) => name.startsWith('0-')); rounds++)
      await Promise.all(topics.map((topic) => topic.append('record')))
    cpSync(directory, copy, { recursive: true, filter: (file) => !/stats|\.tmp$/.test(path.basename(file)) })
    const walrus = await openLog(copy, inline)
    expect(await poolTasks(walrus)).toBeGreaterThan(0)
    expect(await readValues(await walrus.topic('a'))).toHaveLength(rounds)
  })

  test('leaves the check of many partitions to the reader pool', async () => {
    const [directory] = await closedLog(65)
    expect(await poolTasks(await openLog(directory, inline))).toBeGreaterThan(0)
  })

  test('reports an unusable directory as a log with writer threads does', async () => {
    const file = path.join(temporaryDirectory(), 'file')
    writeFileSync(file, '')
    const { code, message, field } = await errorOf(openLog(file))
    expect(code).toBe('INVALID_ARGUMENT')
    expect(await errorOf(openLog(file, inline))).toMatchObject({ code, message, field })
  })
})
