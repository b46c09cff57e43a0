// What a log needs from its process, and what it leaves there.

import { createHook } from 'node:async_hooks'
import { expect, test } from 'vitest'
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
