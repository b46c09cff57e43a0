// What a simulated log has acknowledged, in order. Each step may have caused all later ones, so a cut is consistent exactly if it is
// the log as it was at one moment. Only trims and compaction may be missing from it, because they cause nothing.

import assert from 'node:assert/strict'
import type { TopicConfig } from '@walrus-log/core'
import type { Keyed } from '../../../core/test/support/keyed.js'
import type { Restored, RestoredPartition } from './mirrored-host.js'

interface PartitionHistory {
  /** By offset. Undefined: it was gone when this history began. */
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
  /** Counts the steps. */
  moment = 0
  /** All steps up to this one are promised to be in the bucket. */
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

  /** Throws unless `found` has lost only records of `'os'` topics, and none that `stored` has. Returns how many it has lost. */
  checkSurvivors(found: Restored, stored: Restored): number {
    const live = this.#topics.filter(({ deleted }) => deleted === Infinity)
    const identities = (topics: Iterable<{ config: TopicConfig }>) =>
      new Set([...topics].map(({ config }) => config.createdMs))
    assert.deepEqual(identities(found.values()), identities(live), 'a power failure has changed the topics')
    let lost = 0
    for (const topic of live) {
      const { name, createdMs, durability } = topic.config
      const inBucket = stored.get(name)?.config.createdMs === createdMs ? stored.get(name) : undefined
      for (const [place, partition] of found.get(name)!.partitions.entries()) {
        const { records, trims } = topic.partitions[place]
        const offsetMin = durability === 'os' ? (inBucket?.partitions[place].offsetNext ?? 0) : records.length
        assert(
          partition.offsetNext >= offsetMin,
          `${name}/${place} ends at ${partition.offsetNext}, before ${offsetMin}`,
        )
        assert.equal(
          partition.offsetFirst,
          Math.min(Math.max(...trims.keys()), partition.offsetNext),
          `${name}/${place} has lost a trim`,
        )
        checkRecords(topic, place, partition)
        lost += records.length - partition.offsetNext
      }
    }
    return lost
  }

  /** Throws unless `restored` is the log at one moment, from `promised` on. */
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
      for (const [place, partition] of found.partitions.entries()) {
        const { records, trims } = topic.partitions[place]
        const { offsetFirst, offsetNext } = partition
        assert(offsetNext <= records.length, `${name}/${place} has records that were never acknowledged`)
        has(records[offsetNext - 1]?.moment ?? 0, `${name}/${place} up to ${offsetNext}`)
        lacks(records[offsetNext]?.moment ?? Infinity, `${name}/${place} from ${offsetNext}`)
        has(trims.get(offsetFirst) ?? Infinity, `the trim of ${name}/${place} at ${offsetFirst}`)
        for (const [offset, moment] of trims)
          assert(moment > promised || offset <= offsetFirst, `${name}/${place} lacks the promised trim at ${offset}`)
        checkRecords(topic, place, partition)
      }
    }
    // Oldest first: the deletion of one may show that the cut is later than the creation of the next.
    const absent = this.#topics.filter((topic) => !topics.some((present) => present.topic === topic))
    for (const { config, created, deleted } of absent.sort((left, right) => left.created - right.created))
      if (created <= from.moment) has(deleted, `no ${config.name}`)
    assert(from.moment < to.moment, `the cut has ${from.why} (${from.moment}), but not ${to.why} (${to.moment})`)
  }
}

function checkRecords({ config, partitions }: TopicHistory, place: number, found: RestoredPartition): void {
  const { records } = partitions[place]
  const name = `${config.name}/${place}`
  for (const { offset, key, value } of found.records)
    assert(records[offset]?.key === key && records[offset].value === value, `${name} has another record at ${offset}`)
  if (config.cleanup !== 'compact') {
    assert.equal(found.records.length, found.offsetNext - found.offsetFirst, `${name} has a hole`)
    return
  }
  const stateOf = (all: readonly (Keyed | undefined)[]): Map<unknown, unknown> => {
    const latest = new Map(all.flatMap((record) => (record ? [[record.key, record.value] as const] : [])))
    return new Map([...latest].filter(([, value]) => value !== null))
  }
  assert.deepEqual(stateOf(found.records), stateOf(records.slice(0, found.offsetNext)), `${name} has other values`)
}
