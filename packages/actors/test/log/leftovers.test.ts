// What a log needs from its process, and what it leaves there.

import { createHook } from 'node:async_hooks'
import { expect, onTestFinished, test } from 'vitest'
import type { ActorDefinition } from '#actors/index.js'
import { openLog, readValues, runProcess, temporaryDirectory } from './fixture.js'

test.skipIf(process.platform === 'win32')(
  "a new topic, the first consumer and the first transaction do not need libuv's pool",
  async () => {
    expect(await runProcess('blocked-pool', { directory: temporaryDirectory() })).toEqual({ messages: [[1]], code: 0 })
  },
)

test('closing a log whose reader pool has run leaves no timer', async () => {
  const walrus = await openLog()
  const topic = await walrus.topic('trips', { codec: 'json' })
  await topic.append(1)
  await Promise.all([readValues(topic), walrus.topics()])
  const timers: { _destroyed: boolean }[] = []
  const hook = createHook({
    init: (_id, type, _trigger, timer) => void (type === 'Timeout' && timers.push(timer as never)),
  }).enable()
  await walrus.close().finally(() => hook.disable())
  expect(timers.length).toBeGreaterThan(0)
  expect(timers.filter((timer) => !timer._destroyed)).toEqual([])
})

test('closing a log reports the records that its producers dropped', async () => {
  const walrus = await openLog()
  const producer = (await walrus.topic('trips', { codec: 'json' })).producer()
  for (let km = 0; producer.send(km); km++);
  await expect(walrus.close()).rejects.toMatchObject({ field: 'onFull', unacknowledged: 1 })
})

test.each([true, false])('a program without close fails if it has dropped a record: %s', async (drops) => {
  const outcome = await runProcess('unclosed-sender', { directory: temporaryDirectory(), drops })
  expect(outcome).toEqual(drops ? { messages: ['onFull'], code: 1 } : { messages: [], code: 0 })
})

test.each(['this', 'another'])('the records that an actor dropped in %s thread are reported', async (thread) => {
  const warned: string[] = []
  const note = ({ code, message }: Error & { code?: string }) =>
    code === 'WALRUS_RECORDS_DROPPED' && warned.push(message)
  process.on('warning', note)
  onTestFinished(() => void process.off('warning', note))
  const walrus = await openLog()
  const url = new URL('../workers/log-dropping-actor.js', import.meta.url)
  const module = thread === 'this' ? (await import(url.href)).default : url
  const actor = await walrus.spawn<{ default: ActorDefinition<{ load(): void }, undefined> }>(module)
  await actor.ask.load()
  await walrus.stop(actor)
  await expect.poll(() => warned).toEqual([expect.stringContaining('false 2 times for topic trips')])
  await expect(walrus.close()).rejects.toMatchObject({ field: 'onFull', unacknowledged: 2 })
})
