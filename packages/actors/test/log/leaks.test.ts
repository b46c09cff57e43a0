import { expect, test } from 'vitest'
import { measured } from '../../../core/test/support/measured.js'
import { timesOf } from '../../../core/test/support/stride.js'
import { runProcess, temporaryDirectory } from './fixture.js'

interface Held {
  heap: number
  rss: number
  descriptors: number
  threads: number
  listeners: number
  resources: number
}
type Message = { part: string; times: number; before: Held; after: Held } | { part: 'end'; warnings: string[] }

/** `WALRUS_TEST_LEAKS=200 npx vitest run <file>` opens 200 logs, and runs 20 times as many rounds of everything else. */
const OPENS = Number(process.env['WALRUS_TEST_LEAKS'] ?? timesOf(3, 5))

/** Heap growth allowed per opened and closed object. It covers garbage collection noise, and is far below the object's size. */
const HEAP_BYTES_MAX = 2048
/** A log uses several MB, which are not released at a predictable time. */
const HEAP_BYTES_MAX_OF_LOG = 500_000
/** Each reader has a 1 MiB window, so RSS exceeds this if windows are not reused. */
const RSS_BYTES_MAX = 100 * 1024 * 1024
/** For each partition, reader pool threads keep some files open for a few seconds. */
const DESCRIPTORS_MAX = 64

test('repeated opening and closing leaks no memory, descriptors, listeners or threads', async () => {
  const argument = { directory: temporaryDirectory(), opens: OPENS, rounds: OPENS * 20 }
  const { messages, code } = await runProcess<Message>('leaks', argument, ['--expose-gc'])
  expect(code).toBe(0)
  for (const message of messages) {
    if (!('before' in message)) {
      // Too many listeners would cause a warning.
      expect(message.warnings).toEqual([])
      continue
    }
    const { part, times, before, after } = message
    const isWhole = ['log', 'attachment', 'topic'].includes(part)
    const heapMax = isWhole ? HEAP_BYTES_MAX_OF_LOG : HEAP_BYTES_MAX
    measured(`heap bytes left by each ${part}`, (after.heap - before.heap) / times, heapMax)
    if (!isWhole) measured(`resident bytes left by ${times} of ${part}`, after.rss - before.rss, RSS_BYTES_MAX)
    expect([part, after.descriptors - before.descriptors]).toEqual([
      part,
      expect.toSatisfy((count) => count <= DESCRIPTORS_MAX),
    ])
    // The count may drop, because the first sample can include resources that were just closing.
    for (const kind of ['listeners', 'resources'] as const)
      expect([part, kind, after[kind]]).toEqual([part, kind, expect.toSatisfy((count) => count <= before[kind])])
    expect([part, after.threads]).toEqual([part, expect.toSatisfy((count) => count <= before.threads + 4)])
  }
  expect(messages.at(-1)).toMatchObject({ part: 'end' })
})
