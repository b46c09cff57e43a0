import { NodeFileSystem, type TopicConfig } from '@walrus-log/core'
import { expect, test } from 'vitest'
import type { Backend, BackendTopic } from '#kafka/backend.js'
import { ReadPace } from '#kafka/records/pacing.js'
import { trimmedGapStart } from '#kafka/records/trimmed-gap.js'
import { openLog, temporaryDirectory } from '../../../actors/test/log/fixture.js'

const SEGMENT_BYTES = 64 * 1024
const HIDDEN = { headers: { 'walrus-redriven': { topic: 't' } } }

/** Appends one record per segment, and waits until retention has removed all but the last two segments. */
async function gapStartAfterRetention(records: ('visible' | 'hidden')[]): Promise<number> {
  const directory = temporaryDirectory()
  // Without syncs, retention would wait ten seconds for the seal.
  const walrus = await openLog(directory, { durability: 'disk' })
  const topic = await walrus.topic('t', { codec: 'bytes', segmentBytes: SEGMENT_BYTES, retention: { records: 1 } })
  const producer = topic.producer()
  for (const kind of records) await producer.append(Buffer.alloc(SEGMENT_BYTES * 0.6), kind === 'hidden' ? HIDDEN : {})
  const offsets = { first: records.length - 2, end: records.length }
  const files = { fs: new NodeFileSystem(), directory: `${directory}/default/t/0` }
  await expect.poll(() => files.fs.list(files.directory).filter((name) => name.endsWith('.log'))).toHaveLength(2)
  const backend: Partial<Backend> = { filesOf: () => files }
  const described = { config: { name: 't' } as TopicConfig } as BackendTopic
  return trimmedGapStart(backend as Backend, described, 0, offsets, new ReadPace({ soon: setImmediate }))
}

test('a caught-up consumer can continue after retention removes its segment', async () => {
  expect(await gapStartAfterRetention(['visible', 'hidden', 'hidden', 'hidden'])).toBeLessThanOrEqual(1)
})

test('a lagging consumer is out of range after retention removes records that it has not read', async () => {
  expect(await gapStartAfterRetention(['visible', 'visible', 'visible', 'hidden'])).toBe(2)
})
