import { CURSOR_TOPIC, NodeFileSystem, TopicStore } from '@walrus-log/core'
import { expect, test } from 'vitest'
import type { Producer } from '#actors/index.js'
import { NAMED_PRODUCERS_MAX } from '../../../core/dist/limits.js'
import { errorOf, openLog, readValues, temporaryDirectory } from './fixture.js'
import { writerThreads } from './writer-threads.js'

test('new names replace idle ones, and no fenced producer returns when the writer restarts', async () => {
  const threads = writerThreads()
  const directory = temporaryDirectory()
  const walrus = await openLog(directory, { onEvent() {} })
  const topic = await walrus.topic<string>('t', { codec: 'utf8' })
  const open = async (producerId: string): Promise<Producer<string>> => {
    const producer = topic.producer({ producerId })
    await producer.ready()
    return producer
  }
  const [fenced, idle, busy] = [await open('fenced'), await open('idle'), await open('busy')]
  await fenced.append('fenced')
  await open('fenced')
  await idle.appendBatch(['idle 0', 'idle 1'])
  const store = new TopicStore(new NodeFileSystem(), walrus.directory)
  expect(store.has(CURSOR_TOPIC)).toBe(false)
  for (let from = 0; from < NAMED_PRODUCERS_MAX; from += NAMED_PRODUCERS_MAX / 4) {
    await busy.append('busy')
    const names = Array.from({ length: NAMED_PRODUCERS_MAX / 4 }, (_, at) => `host-${from + at}`)
    await Promise.all(names.map(async (name) => (await open(name)).close()))
  }
  expect(store.get(CURSOR_TOPIC).features).toEqual(['evicted-producers'])
  const again = await open('idle')
  expect(again.lastSequence).toBe(-1)

  await Promise.all(threads.alive().map((thread) => thread.terminate()))
  for (const old of [fenced, idle]) expect((await errorOf(old.append('refused'))).code).toBe('PRODUCER_FENCED')
  await again.append('again')
  await busy.append('busy')
  expect(await readValues(topic)).toEqual([
    'fenced',
    'idle 0',
    'idle 1',
    'busy',
    'busy',
    'busy',
    'busy',
    'again',
    'busy',
  ])
  await topic.alter({ partitions: 2 })
  for (const key of 'abcdefgh') await busy.append(key, { key })
  expect(await readValues(topic, 1)).not.toEqual([])

  await walrus.close()
  const reopened = (await (await openLog(directory)).topic('t')).producer({ producerId: 'idle' })
  await reopened.ready()
  expect(reopened.lastSequences[0]).toBe(0)
})
