import { once } from 'node:events'
import type { OpenOptions } from '@walrus-log/actors'
import { expect, onTestFinished, test } from 'vitest'
import { openFilesBelow, openLog, readValues, temporaryDirectory } from './fixture.js'
import { type WriterThreads, writerThreads } from './writer-threads.js'

const idsOf = (threads: WriterThreads): number[] => threads.alive().map(({ threadId }) => threadId)

/** Returns the threads that were alive while the log was open. */
async function useLog(
  threads: WriterThreads,
  {
    value = 'one',
    directory = temporaryDirectory(),
    ...options
  }: OpenOptions & { value?: string; directory?: string } = {},
) {
  const walrus = await openLog(directory, { durability: 'disk', ...options })
  await (await walrus.topic<string>('t', { codec: 'utf8' })).append(value)
  const ids = idsOf(threads)
  await walrus.close()
  return ids
}

async function withSpares(): Promise<WriterThreads> {
  const threads = writerThreads({ reuses: true })
  await useLog(threads)
  expect(threads.alive()).toEqual([])
  expect(await useLog(threads)).toEqual(idsOf(threads))
  expect(threads.alive()).toHaveLength(2)
  return threads
}

test("from a process's second log on, the next log gets the same threads, which keep none of its files open", async () => {
  const threads = await withSpares()
  const [spares, directory] = [idsOf(threads), temporaryDirectory()]
  for (const value of ['a', 'b', 'c']) {
    expect(await useLog(threads, { value, directory })).toEqual(spares)
    expect(openFilesBelow(directory) ?? []).toEqual([])
  }
  expect(await readValues(await (await openLog(directory)).topic('t'))).toEqual(['a', 'b', 'c'])
})

test('spare threads end by themselves', { tags: 'deep' }, async () => {
  const threads = await withSpares()
  await Promise.all(threads.alive().map((thread) => once(thread, 'exit')))
  expect(await useLog(threads)).toHaveLength(2)
})

test('two open logs share no thread, and leave one set of spares', async () => {
  const threads = await withSpares()
  const logs = await Promise.all([openLog(), openLog()])
  expect(threads.alive()).toHaveLength(4)
  for (const walrus of logs) {
    const topic = await walrus.topic<string>('t', { codec: 'utf8' })
    await topic.append(walrus.directory)
    expect(await readValues(topic)).toEqual([walrus.directory])
  }
  await Promise.all(logs.map((walrus) => walrus.close()))
  expect(threads.alive()).toHaveLength(2)
})

test('the threads of a log that has written much end with it', async () => {
  const threads = await withSpares()
  await useLog(threads, { value: 'x'.repeat(2 * 1024 * 1024) })
  expect(threads.alive()).toEqual([])
})

test('a thread serves at most 16 logs', async () => {
  const threads = await withSpares()
  for (let logs = 2; logs < 16; logs++) await useLog(threads, { durability: 'os' })
  expect(threads.alive()).toHaveLength(2)
  await useLog(threads)
  expect(threads.alive()).toEqual([])
})

test('a log gets new threads after the environment has changed', async () => {
  const threads = await withSpares()
  const spares = idsOf(threads)
  process.env['WALRUS_TEST_CHANGED'] = '1'
  onTestFinished(() => void delete process.env['WALRUS_TEST_CHANGED'])
  expect((await useLog(threads)).filter((id) => !spares.includes(id))).toHaveLength(2)
})

test.each(['as a spare', 'in its next log'])('a thread that dies %s is replaced', async (when) => {
  const threads = await withSpares()
  const events: string[] = []
  if (when === 'as a spare') await threads.alive()[0].terminate()
  const walrus = await openLog(undefined, { onEvent: ({ type }) => void events.push(type) })
  const topic = await walrus.topic<string>('t', { codec: 'utf8' })
  await topic.append('before')
  if (when !== 'as a spare') await threads.alive()[0].terminate()
  await topic.append('after')
  expect(await readValues(topic)).toEqual(['before', 'after'])
  expect(events.includes('writer-restarted')).toBe(when !== 'as a spare')
})
