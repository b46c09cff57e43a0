// Runs the operations that rename files, and fails if any of them fails.
import assert from 'node:assert/strict'
import { setTimeout } from 'node:timers/promises'
import { Walrus } from '@walrus-log/actors'

const dir = process.argv[2]
const log = await Walrus.open(dir, { onEvent: (event) => assert.ok(!('error' in event), event.type) })

/** @param {string} name */
async function filled(name, options = {}) {
  const topic = await log.topic(name, { codec: 'utf8', segmentBytes: 16_384, ...options })
  const producer = topic.producer()
  for (let n = 0; n < 100; n++) await producer.append('x'.repeat(1000), { key: `k${n % 3}` })
  await producer.close()
  return topic
}

for (const [name, options] of Object.entries({
  compressed: { compression: 'lz4' },
  compacted: { cleanup: 'compact' },
})) {
  const topic = await filled(name, options)
  while ((await topic.stats()).storedBytes > 60_000) await setTimeout(20)
}

const reader = (await filled('followed')).read({ follow: true })[Symbol.asyncIterator]()
await reader.next()
await log.deleteTopic('followed')
await reader.return()

await assert.rejects(Walrus.open(dir), { code: 'LOCKED' })
await log.close()
