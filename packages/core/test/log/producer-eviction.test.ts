import path from 'node:path'
import { expect, test } from 'vitest'
import { isBatchOfNamed } from '#core/format/batch.js'
import { NAMED_PRODUCER_ID_MIN, UNNAMED_PRODUCER_ID_MIN } from '#core/format/layout.js'
import { decodeProducers, encodeProducers } from '#core/format/producers-file.js'
import { ADMIT, ProducerTable } from '#core/log/producers/idempotence.js'
import { kafkaEpoch } from '#core/log/producers/kafka-producers.js'
import { EVICTOR, fenceOf, producerIdOf } from '#core/log/producers/producer-names.js'
import { noteBatch } from '#core/log/producers/producer-recovery.js'
import { openSegmentFile } from '#core/segment/segment-file.js'
import { segmentFileName } from '#core/segment/segment-name.js'
import { walkHeaders } from '#core/segment/walk.js'
import { appendKeyed, compact } from '../support/keyed.js'
import { openPartition } from '../support/partition.js'
import { temporaryDirectory } from '../support/temporary.js'
import { UnsyncedFileSystem } from '../support/unsynced-file-system.js'

const LIMITS = { named: 8, unnamed: 8, kafka: 8 }

/** A replica's table, which gets fences and batches as a cluster writes them. */
class Replica {
  table: ProducerTable
  offset = 0

  constructor(readonly limits = LIMITS) {
    this.table = new ProducerTable(true, limits)
  }

  add(id: number, epoch: number, sequence = this.table.lastSequence(id) + 1, acknowledged = this.offset): void {
    this.table.add(id, epoch, sequence, 1, this.offset++, acknowledged)
  }

  openAndWrite(name: string, epoch = 1): number {
    const id = producerIdOf(name)
    this.add(fenceOf(id), epoch)
    this.add(id, epoch)
    if (this.table.isFullOfNames) this.add(fenceOf(EVICTOR), 1)
    return id
  }

  restart(): void {
    const bytes = encodeProducers({ segmentId: 1, baseOffset: 0, offsetEnd: 0, producers: this.table.states() })
    this.table = new ProducerTable(true, this.limits)
    this.table.restore(decodeProducers(bytes, 'file').producers)
  }
}

test('idle names make room, while names in use and those of Walrus itself keep their sequences', () => {
  const replica = new Replica()
  const own = ['__walrus_scheduled/3', '__walrus_staged/4095', 'walrus-ingest-0'].map((name) =>
    replica.openAndWrite(name),
  )
  const [idle, busy] = [replica.openAndWrite('idle', 5), replica.openAndWrite('busy')]
  for (let start = 0; start < 100; start++) {
    replica.openAndWrite(`host-${start}`)
    replica.add(busy, 1)
    if (start % 7 === 0) replica.restart()
    expect(replica.table.states().length).toBeLessThanOrEqual(2 * (LIMITS.named + own.length) + 2)
  }
  const { table } = replica
  expect([...own, busy].map((id) => table.lastSequence(id))).toEqual([0, 0, 0, 100])
  expect([table.epochOf(fenceOf(busy)), table.knows(idle), table.epochForgotten]).toEqual([1, false, 5])
})

test('a fence evicts other names only once the table is full', () => {
  const table = new ProducerTable(true, LIMITS)
  const evictions = Array.from({ length: LIMITS.named }, (_, n) => table.fence(producerIdOf(`host-${n}`), 1))
  expect(evictions.indexOf(true)).toBe(LIMITS.named - 1)
})

test('replicas evict the same names, whenever they restart and whatever they know to be acknowledged', () => {
  const [steady, restarted] = [new Replica(), new Replica()]
  for (let step = 0; step < 200; step++) {
    const id = producerIdOf(`host-${(step * step) % 23}`)
    const written = steady.table.isFullOfNames ? fenceOf(EVICTOR) : step % 3 === 0 ? id : fenceOf(id)
    steady.add(written, step + 1)
    restarted.add(written, step + 1, undefined, 0)
    restarted.restart()
    expect(new Set(restarted.table.states())).toEqual(new Set(steady.table.states()))
  }
  expect(steady.table.epochForgotten).toBeGreaterThan(0)
})

test('a replica that is filled from a compacted segment evicts the same names', () => {
  const directory = temporaryDirectory()
  const log = openPartition(directory, { segmentEntries: 1000 })
  const leader = new Replica()
  const write = (producerId: number, producerEpoch: number): void => {
    const sequenceFirst = leader.table.lastSequence(producerId) + 1
    appendKeyed(log, [{ key: 'a', value: '' }], { producerId, producerEpoch, sequenceFirst })
    leader.add(producerId, producerEpoch)
  }
  const reopened = producerIdOf('reopened')
  write(reopened, 1)
  for (let start = 1; start <= 12; start++) {
    write(producerIdOf(`host-${start}`), 1)
    if (leader.table.isFullOfNames) write(fenceOf(EVICTOR), start)
    write(fenceOf(reopened), start)
  }
  for (let count = 0; count < 3; count++) appendKeyed(log, new Array(1000).fill({ key: 'a', value: '' }))
  expect(compact(directory, log).rewritten).toBeGreaterThan(0)
  log.close()

  const follower = new Replica()
  const file = openSegmentFile(new UnsyncedFileSystem(), path.join(directory, segmentFileName(0)), 'read')
  walkHeaders(file, 0, leader.offset, (region, at) => {
    if (isBatchOfNamed(region, at)) noteBatch(follower.table, region, at, 0)
  })
  file.close()
  const summaryOf = ({ table }: Replica) => new Set(table.states().map((state) => ({ ...state, recent: [] })))
  expect(follower.table.lastSequence(reopened)).toBe(0)
  expect(summaryOf(follower)).toEqual(summaryOf(leader))
})

test('a table that still has an evicted name lets it begin again', () => {
  const replica = new Replica()
  const [fenced, written, opened] = ['fenced', 'written', 'opened'].map((name) => replica.openAndWrite(name))
  for (const id of [fenced, written, opened]) replica.add(id, 1)
  replica.add(fenceOf(fenced), 2, 0)
  replica.add(written, 2, 0)
  replica.table.restoreFence(opened, 2, true)
  const { table } = replica
  expect([table.check(fenced, 2, 0, 1), table.check(written, 2, 1, 1), table.check(opened, 2, 0, 1)]).toEqual([
    ADMIT,
    ADMIT,
    ADMIT,
  ])
})

test.each([
  ['unnamed', 0],
  ['kafka', kafkaEpoch(0)],
] as const)('%s producers level off without displacing names or unacknowledged batches', (kind, epoch) => {
  const replica = new Replica()
  replica.add(NAMED_PRODUCER_ID_MIN, 1)
  for (let at = 0; at < 100; at++) {
    replica.add(UNNAMED_PRODUCER_ID_MIN + at, epoch)
    if (at % 7 === 0) replica.restart()
  }
  expect(replica.table.states().length).toBeLessThanOrEqual(LIMITS[kind] + 1)
  expect(replica.table.lastSequence(NAMED_PRODUCER_ID_MIN)).toBe(0)
  const acknowledged = replica.offset
  for (let at = 100; at < 120; at++) replica.add(UNNAMED_PRODUCER_ID_MIN + at, epoch, 0, acknowledged)
  expect(replica.table.check(UNNAMED_PRODUCER_ID_MIN + 100, epoch, 0, 1)).toBe(acknowledged)
})
