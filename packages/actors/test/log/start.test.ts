import { once } from 'node:events'
import type { Walrus } from '@walrus-log/actors'
import { expect, test } from 'vitest'
import { expectRefusal, openLog, readValues, temporaryDirectory } from './fixture.js'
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

test('new topics are created by the reader pool once the writer has a producer', async () => {
  const walrus = await openLog()
  await appendOne(walrus, 'first')
  expect(await poolTasks(walrus)).toBe(0)
  await walrus.topic('other')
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
