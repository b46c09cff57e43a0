import fs from 'node:fs'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'

/** Runs the operations that rename and delete files. @param {import('walrus-log').Walrus} log */
export async function maintain(log) {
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
  await reader.return?.()

  // Like a slow reader, this process keeps a segment open after its deletion.
  const trimmed = await filled('trimmed')
  const first = path.join(log.directory, 'trimmed', '0', `${'0'.repeat(20)}.log`)
  fs.openSync(first, 'r')
  await trimmed.trim({ partition: 0, before: 25 })
  while (fs.existsSync(first)) await setTimeout(20)
  await trimmed.trim({ partition: 0, before: 50 })
}

/** Opens, measures and reads what `maintain` has left of a topic. @param {import('walrus-log').Walrus} log */
export async function countTrimmed(log) {
  const topic = await log.topic('trimmed')
  await topic.stats()
  let count = 0
  for await (const batch of topic.read()) count += [...batch].length
  return count
}
