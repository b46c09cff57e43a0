import { getEventListeners } from 'node:events'
import { expect, test } from 'vitest'
import { type ActorRef, defineActor, type LogRecord } from '#actors/index.js'
import { openLog, temporaryDirectory } from './fixture.js'

// Node warns of a leak if a signal has more than ten listeners.
test('a signal shared by many calls aborts them all through one listener, which is then removed', async () => {
  const walrus = await openLog()
  const topic = await walrus.topic<string>('t', { codec: 'utf8' })
  const end = new AbortController()
  const ended = new Promise<void>((resolve) => end.signal.addEventListener('abort', () => resolve(), { once: true }))
  const ref: ActorRef<{ onRecords(records: LogRecord[]): void; wait(): Promise<void> }> = await walrus.spawn(
    defineActor(() => ({ onRecords: (_records: LogRecord[]) => {}, wait: () => ended })),
  )
  const { signal } = end
  const waiting: Promise<unknown>[] = []
  for (let count = 0; count < 12; count++) {
    waiting.push(topic.consumer(`loop-${count}`, { signal })[Symbol.asyncIterator]().next())
    waiting.push(topic.consumer(`read-${count}`).read({ wait: true, signal }))
    waiting.push(topic.read({ follow: true, signal }).next())
    waiting.push(walrus.watch(ref, { signal }))
    waiting.push(ref.ask.with({ signal }).wait())
    waiting.push((await walrus.subscribe(topic, ref, { group: `actor-${count}`, signal })).ended)
    waiting.push(walrus.backup(temporaryDirectory(), { signal }))
  }
  // The other listener is the test's own.
  expect(getEventListeners(signal, 'abort')).toHaveLength(2)
  end.abort(new Error('enough'))
  const ends = await Promise.allSettled(waiting)
  const reasons = ends.map((one) => (one.status === 'rejected' ? one.reason.message : JSON.stringify(one.value)))
  expect(new Set(reasons)).toEqual(new Set(['enough', '{"reason":"stopped"}']))
  await walrus.close()
  expect(getEventListeners(signal, 'abort')).toEqual([])
})
