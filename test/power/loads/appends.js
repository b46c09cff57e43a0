// The loads that only append.

import assert from 'node:assert'
import { setTimeout as sleep } from 'node:timers/promises'
import { keyOf } from '../promises.js'
import { anyOf, oneIn } from '../random.js'
import { appendSome, audit, markShown, openTopic, times } from '../records.js'

/** @import { Load } from './load.js' */

/** @type {Load} */
export async function append({ walrus, promises, forever }) {
  const topic = await openTopic(walrus, 'append')
  return {
    async run() {
      // Leave time for a cut between showing the recovered records and the first sync of a new one.
      await markShown(promises, topic)
      promises.mark('hot')
      await sleep(30)
      const writing = times(2, (writer) => forever(() => appendSome(promises, topic, `a${writer}`)))
      await Promise.all([writing, markShown(promises, topic, { follow: true })])
    },
    check: () => audit(promises, topic),
  }
}

/** Keeps enough partitions busy that they share the write-ahead log. @type {Load} */
export async function wal({ walrus, promises, forever }) {
  const topics = await times(4, (index) => openTopic(walrus, `wal${index}`, { partitions: 3, segmentEntries: 60 }))
  const write = (/** @type {number} */ writer) => forever(() => appendSome(promises, topics[writer % 4], `w${writer}`))
  return {
    run: () => Promise.all([times(12, write), markShown(promises, topics[0], { follow: true })]),
    check: () => Promise.all(topics.map((topic) => audit(promises, topic))),
  }
}

/** Topics that are not synced, on which a few appends ask for the disk. @type {Load} */
export async function unsynced({ walrus, promises, forever }) {
  const durabilities = [{ everyMs: 50 }, 'os']
  const topics = await times(2, (index) => openTopic(walrus, `unsynced${index}`, { durability: durabilities[index] }))
  const step = (/** @type {import('../promises.js').Topic} */ topic) =>
    oneIn(20) ? appendSome(promises, topic, 'u', { durability: 'disk' }) : topic.append(promises.nextValue('u'))
  return {
    run: () => Promise.all(topics.map((topic) => forever(() => step(topic)))),
    check: () => Promise.all(topics.map((topic) => audit(promises, topic))),
  }
}

/** Topics whose first record after an opening must save their epoch. A position in a lost epoch would be refused. @type {Load} */
export async function epochs({ walrus, promises, forever }) {
  const topics = await times(6, (index) => openTopic(walrus, `epochs${index}`))
  /** @param {import('../promises.js').Topic} topic */
  async function readOn(topic) {
    const positions = promises.marked('position', keyOf(topic)).at(-1)?.map(String) ?? []
    let last
    for await (const { position } of topic.read({ positions })) last = position
    if (last !== undefined) promises.mark('position', keyOf(topic), last)
  }
  async function step() {
    const topic = anyOf(topics)
    await appendSome(promises, topic, 'e')
    await readOn(topic)
    promises.mark('hot')
  }
  return {
    run: () => forever(step),
    check: () => Promise.all(topics.map((topic) => readOn(topic).then(() => audit(promises, topic)))),
  }
}

/** An idempotent producer, which begins by repeating its last two sequences. @type {Load} */
export async function idempotent({ walrus, promises, job, forever }) {
  const topic = await openTopic(walrus, `sequences${job.seat}`, { retention: { records: 60 } })
  const producer = topic.producer({ producerId: 'import', partition: 0 })
  await producer.ready()
  const stored = producer.lastSequence + 1
  let next = Math.max(stored - 2, 0)
  async function step() {
    const sequence = next++
    const ack = await producer.append({ id: `s.${sequence}` }, { sequence })
    const outcome = `sequence ${sequence}, after ${stored} stored ones, got ${JSON.stringify(ack)}`
    assert(Boolean(ack.duplicate) === sequence < stored, outcome)
    // A cluster may not know a duplicate's offset.
    assert(job.scenario.isCluster || ack.offset === sequence, outcome)
    if (ack.offset >= 0) promises.markRecord(topic, ack, `s.${sequence}`)
  }
  return {
    run: () => forever(step),
    async check() {
      await audit(promises, topic, { mayBeTrimmed: true })
      for (let count = 0; count < 3; count++) await step()
    },
  }
}
