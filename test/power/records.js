// Appends and reads records, marks them, and compares a topic with its marks.

import assert from 'node:assert'
import { keyOf } from './promises.js'
import { below } from './random.js'

/** @import { Promises, Topic, Walrus } from './promises.js' */

/** How many of a partition's last records a new reader reads. They include those that a killed writer has not synced. */
const TAIL_RECORDS = 8

/** Runs `count` calls at once. @template Result @param {number} count @param {(index: number) => Promise<Result>} call */
export const times = (count, call) => Promise.all(Array.from({ length: count }, (_, index) => call(index)))

/** Segments are small, so that seals are frequent. @param {Walrus} walrus @param {string} name @param {object} [options] @returns {Promise<Topic>} */
export const openTopic = (walrus, name, options) =>
  walrus.topic(name, { codec: 'json', segmentBytes: 128 * 1024, segmentEntries: 25, ...options })

/** @param {Promises} promises @param {Topic} topic @param {string} writer @param {{ partition?: number, durability?: 'disk' }} options */
export async function appendSome(promises, topic, writer, { partition, ...options } = {}) {
  const values = Array.from({ length: 1 + below(3) }, () => promises.nextValue(writer))
  const target = partition === undefined ? topic : topic.producer({ partition })
  for (const [index, ack] of (await target.appendBatch(values, options)).entries())
    promises.markRecord(topic, ack, values[index].id)
}

/** Marks the last records that a reader is shown, because showing a record promises it too. @param {Promises} promises @param {Topic} topic */
export async function markShown(promises, topic, { follow = false } = {}) {
  const { partitions } = await topic.stats()
  await times(partitions.length, async (partition) => {
    const { first, next } = partitions[partition]
    for await (const batch of topic.read({ partition, from: Math.max(first, next - TAIL_RECORDS), follow }))
      for (const record of batch) promises.markRecord(topic, record, record.value.id)
  })
}

/** @param {Topic} topic @returns {Promise<{ partition: number, offset: number, key: unknown, id: string }[]>} `id` is '' for a tombstone */
export async function readAll(topic) {
  const records = []
  try {
    for await (const batch of topic.read())
      for (const { partition, offset, keyText, value } of batch)
        records.push({ partition, offset, key: keyText, id: value?.id ?? '' })
  } catch (error) {
    // Retention has overtaken the read.
    if (Object(error).code === 'OFFSET_OUT_OF_RANGE') return readAll(topic)
    throw error
  }
  return records
}

/**
 * Requires that every marked record is at its offset, that none is stored twice, that each writer's records are in order, and that no
 * cursor is past the end.
 *
 * @param {Promises} promises
 * @param {Topic} topic
 */
export async function audit(promises, topic, { mayBeTrimmed = false, isOrdered = true } = {}) {
  const records = await readAll(topic)
  const { partitions, groups } = await topic.stats()
  /** @type {Set<string>} */
  const ids = new Set()
  const [idAt, lastOf] = [new Map(), new Map()]
  for (const { partition, offset, id } of records) {
    const [writer, number] = `${partition}/${id}`.split('.')
    assert(!ids.has(id), `${topic.name} has ${id} twice`)
    assert(!isOrdered || Number(number) > (lastOf.get(writer) ?? -1), `${topic.name} has ${id} out of order`)
    ids.add(id)
    idAt.set(`${partition}/${offset}`, id)
    lastOf.set(writer, Number(number))
  }
  for (const [partition, offset, id] of promises.marked('record', keyOf(topic))) {
    const found = idAt.get(`${partition}/${offset}`)
    const isTrimmed = mayBeTrimmed && Number(offset) < partitions[Number(partition)].first
    assert(
      found === id || isTrimmed,
      `${topic.name}/${partition} has ${found} at offset ${offset}, but ${id} was promised`,
    )
  }
  for (const { group, partitions: cursors } of groups)
    for (const { partition, cursor } of cursors)
      assert(cursor <= partitions[partition].next, `${group} is past the end of ${topic.name}/${partition}`)
  return { ids, partitions, groups }
}
