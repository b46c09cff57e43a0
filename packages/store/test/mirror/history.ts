// The ordered history of everything that a simulated log has acknowledged. Each step may have caused all later ones, so a cut is consistent
// if and only if it equals the log at one moment. Only trims and compaction may be missing from it, because nothing depends on them.

import assert from 'node:assert/strict'
import type { TopicConfig } from '@walrus-log/core'
import type { Keyed } from '../../../core/test/support/keyed.js'
import type { Restored, RestoredPartition } from './mirrored-host.js'

interface PartitionHistory {
  /** By offset. Undefined if the record was removed before this history began. */
  records: ((Keyed & { moment: number }) | undefined)[]
  /** The moment of each trim, by its first offset. */
  trims: Map<number, number>
}

export interface TopicHistory {
  config: TopicConfig
  created: number
  deleted: number
  /** The moment at which the producer first wrote with each epoch. */
  epochs: Map<number, number>
  partitions: PartitionHistory[]
}

export class History {
  /** The number of steps so far. */
  moment = 0
  /** All steps up to this one are guaranteed to be in the bucket. */
  promised = 0
  readonly #topics: TopicHistory[] = []

  constructor(restored: Restored = new Map()) {
    for (const { config, partitions } of restored.values()) {
      const topic = this.create(config, 0)
      for (const [partition, { offsetFirst, offsetNext, records }] of partitions.entries()) {
        const history = topic.partitions[partition]
        history.records.length = offsetNext
        history.trims.set(offsetFirst, 0)
        for (const { offset, key, value } of records) history.records[offset] = { key, value, moment: 0 }
      }
    }
  }

  live(name: string): TopicHistory | undefined {
    return this.#topics.find(({ config, deleted }) => config.name === name && deleted === Infinity)
  }

  create(config: TopicConfig, created = ++this.moment): TopicHistory {
    const partitions = Array.from({ length: config.partitions }, () => ({ records: [], trims: new Map([[0, 0]]) }))
    const topic = { config, created, deleted: Infinity, epochs: new Map(), partitions }
    this.#topics.push(topic)
    return topic
  }

  /** Checks that `found` lacks nothing except records of `'os'` topics that were not in the bucket yet. Returns how many were lost. */
  checkSurvivors(found: Restored, stored: Restored): number {
    const live = this.#topics.filter(({ deleted }) => deleted === Infinity)
    const identities = (topics: Iterable<{ config: TopicConfig }>) =>
      new Set([...topics].map(({ config }) => config.createdMs))
    assert.deepEqual(identities(found.values()), identities(live), 'a power failure has changed the topics')
    let lost = 0
    for (const topic of live) {
      const { name, createdMs, durability } = topic.config
      const inBucket = stored.get(name)?.config.createdMs === createdMs ? stored.get(name) : undefined
      for (const [index, partition] of found.get(name)!.partitions.entries()) {
        const { records, trims } = topic.partitions[index]
        const offsetMin = durability === 'os' ? (inBucket?.partitions[index].offsetNext ?? 0) : records.length
        assert(
          partition.offsetNext >= offsetMin,
          `${name}/${index} ends at ${partition.offsetNext}, before ${offsetMin}`,
        )
        assert.equal(
          partition.offsetFirst,
          Math.min(Math.max(...trims.keys()), partition.offsetNext),
          `${name}/${index} has lost a trim`,
        )
        checkRecords(topic, index, partition)
        lost += records.length - partition.offsetNext
      }
    }
    return lost
  }

  /** Throws unless `restored` equals the log at some moment at or after `promised`. */
  check(restored: Restored, promised: number): void {
    let [from, to] = [
      { moment: promised, why: 'what was promised' },
      { moment: Infinity, why: '' },
    ]
    const has = (moment: number, why: string): void => {
      if (moment > from.moment) from = { moment, why }
    }
    const lacks = (moment: number, why: string): void => {
      if (moment < to.moment) to = { moment, why }
    }
    const topics = [...restored.values()].map((found) => {
      const topic = this.#topics.find(({ config }) => config.createdMs === found.config.createdMs)
      assert(topic !== undefined, `${found.config.name} has never existed`)
      return { topic, found }
    })
    for (const { topic, found } of topics) {
      const { name } = topic.config
      has(topic.created, `the creation of ${name}`)
      lacks(topic.deleted, `the deletion of ${name}`)
      for (const [epoch, moment] of topic.epochs)
        if (epoch > found.producerEpoch) lacks(moment, `a producer of ${name}`)
      for (const [index, partition] of found.partitions.entries()) {
        const { records, trims } = topic.partitions[index]
        const { offsetFirst, offsetNext } = partition
        assert(offsetNext <= records.length, `${name}/${index} has records that were never acknowledged`)
        has(records[offsetNext - 1]?.moment ?? 0, `${name}/${index} up to ${offsetNext}`)
        lacks(records[offsetNext]?.moment ?? Infinity, `${name}/${index} from ${offsetNext}`)
        has(trims.get(offsetFirst) ?? Infinity, `the trim of ${name}/${index} at ${offsetFirst}`)
        for (const [offset, moment] of trims)
          assert(moment > promised || offset <= offsetFirst, `${name}/${index} lacks the promised trim at ${offset}`)
        checkRecords(topic, index, partition)
      }
    }
    // Check the oldest topic first, because its deletion may prove that the cut was taken after the next topic was created.
    const absent = this.#topics.filter((topic) => !topics.some((present) => present.topic === topic))
    for (const { config, created, deleted } of absent.sort((left, right) => left.created - right.created))
      if (created <= from.moment) has(deleted, `no ${config.name}`)
    assert(from.moment < to.moment, `the cut has ${from.why} (${from.moment}), but not ${to.why} (${to.moment})`)
  }
}

function checkRecords({ config, partitions }: TopicHistory, index: number, found: RestoredPartition): void {
  const { records } = partitions[index]
  const name = `${config.name}/${index}`
  for (const { offset, key, value } of found.records)
    assert(
      records[offset]?.key === key && records[offset].value === value,
      `${name} has a different record at ${offset}`,
    )
  if (config.cleanup !== 'compact') {
    assert.equal(found.records.length, found.offsetNext - found.offsetFirst, `${name} has a hole`)
    return
  }
  const stateOf = (all: readonly (Keyed | undefined)[]): Map<unknown, unknown> => {
    const latest = new Map(all.flatMap((record) => (record ? [[record.key, record.value] as const] : [])))
    return new Map([...latest].filter(([, value]) => value !== null))
  }
  assert.deepEqual(stateOf(found.records), stateOf(records.slice(0, found.offsetNext)), `${name} has different values`)
}
