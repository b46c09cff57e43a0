// Simulates the coordinator of one host on logs in memory, with transactions in their worst shapes, a stuck target and crashes.

import {
  CursorRounds,
  type Cursors,
  CursorTable,
  RECORD_HEADER_BYTES,
  Region,
  stampBatch,
  type TopicConfig,
  TRANSACTION_BATCHES_MAX,
  WalrusError,
} from '@walrus-log/core'
import { expect, test } from 'vitest'
import type { TopicPlace } from '#actors/log/client/place.js'
import { closedBatches } from '#actors/log/transaction/closed-batches.js'
import { TransactionCoordinator } from '#actors/log/transaction/coordinator.js'
import { PendingRecords } from '#actors/log/transaction/pending-records.js'
import type { EncodedRecords, TransactionPort } from '#actors/log/transaction/protocol.js'
import { ROUND_BYTES } from '#actors/log/transaction/staging.js'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { below, type Random, randomBytes, randomOf } from '../../../core/test/support/random.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'

const YEAR_MS = 365 * 86_400_000
const TRIM_BYTES = 2000
/** More batches than a call can take arguments. */
const IMPORT_RECORDS = 140_000
const RECORD_BYTES = RECORD_HEADER_BYTES + 8
const [HEALTHY, STUCK] = ['healthy', 'stuck'].map(
  (name, slot) => ({ config: { name, createdMs: 1 }, partitions: [{ slot, partition: 0 }] }) as TopicPlace,
)

const numbersIn = ({ records, recordCount }: EncodedRecords): number[] =>
  Array.from({ length: recordCount }, (_, index) =>
    Buffer.from(records.buffer, records.byteOffset).readDoubleLE(index * RECORD_BYTES + RECORD_HEADER_BYTES),
  )

class Host {
  readonly clock = new VirtualClock()
  readonly topics: Record<string, number[]> = { healthy: [], stuck: [] }
  readonly staged: Uint8Array[] = []
  first = 0
  isStuck = false
  areTrimsFailing = false
  /** How many appends the stuck topic takes nevertheless. */
  appendsLeft = 0
  /** The process dies at this write, before or after it takes effect. */
  writesLeft = Number.POSITIVE_INFINITY
  readonly #random: Random
  readonly #table = new CursorTable()
  #version = 0
  #run!: { isDead: boolean; coordinator: TransactionCoordinator }

  constructor(random: Random) {
    this.#random = random
    this.clock.randomBytes = (count) => randomBytes(random, count)
    this.#start()
  }

  get coordinator(): TransactionCoordinator {
    return this.#run.coordinator
  }

  crash(): void {
    this.#run.isDead = true
    this.coordinator.close()
    this.writesLeft = Number.POSITIVE_INFINITY
    this.#start()
  }

  #start(): void {
    const life = { isDead: false }
    const write = async <Result>(change: () => Result): Promise<Result> => {
      await new Promise<void>((resolve) => this.clock.after(this.#random() * 5, resolve))
      const dies = !life.isDead && this.writesLeft-- === 0
      const result = life.isDead || (dies && this.#random() < 0.5) ? undefined : change()
      if (dies) this.crash()
      if (life.isDead) throw new WalrusError('CLOSED', 'the process has died')
      return result!
    }
    const log: Cursors = {
      table: this.#table,
      catchUp: async () => {},
      write: (entries) =>
        write(() => {
          for (const entry of entries) this.#table.maybeTake({ ...entry, version: this.#version++ })
        }),
    }
    const stage = (batch: EncodedRecords): number => {
      const bytes = closedBatches([batch], { producerId: 1, producerEpoch: 0, sequenceFirst: 0 })
      const stamp = { baseOffset: this.staged.length, acknowledgedOffset: 0, leaseEpoch: 0, segmentId: 0 }
      stampBatch(new Region(bytes.buffer, bytes.byteOffset, bytes.length), 0, stamp)
      return this.staged.push(bytes) - 1
    }
    const port: TransactionPort = {
      clock: this.clock,
      hasRemoteClients: false,
      sooner: () => TRIM_BYTES,
      openStaging: async () => ({
        sequenceFirst: 0,
        first: this.first,
        next: this.staged.length,
        lossId: 0,
        append: (batches) => write(() => batches.map(stage)),
        read: async (from) => (from < this.first ? new Uint8Array() : this.staged[from]),
        trim: (before) =>
          write(() => {
            if (this.areTrimsFailing) throw new WalrusError('DISK_FULL', 'the disk is full')
            this.first = Math.max(this.first, before)
          }),
      }),
      openWriter: async ({ topic }) => ({
        sequenceFirst: this.topics[topic].length,
        append: (batches, sequenceFirst) =>
          write(() => {
            if (this.isStuck && topic === 'stuck' && this.appendsLeft-- <= 0)
              throw new WalrusError('DISK_FULL', 'the disk is full')
            expect(sequenceFirst).toBe(this.topics[topic].length)
            for (const number of batches.flatMap(numbersIn)) this.topics[topic].push(number)
            return []
          }),
      }),
      configOf: async () => ({}) as TopicConfig,
      onFailed() {},
    }
    const coordinator = new TransactionCoordinator({ port, log, writes: new CursorRounds(log) })
    this.#run = Object.assign(life, { coordinator })
  }
}

async function story(seed: number): Promise<void> {
  const random = randomOf(seed)
  const host = new Host(random)
  /** Each transaction's numbers, by topic, and its error. */
  const sent: { numbers: Record<string, number[]>; code?: string }[] = []
  let next = 0
  const send = async (count: number, places: TopicPlace[]): Promise<string | undefined> => {
    const records = new PendingRecords({ isForwarded: false })
    const noted: (typeof sent)[number] = { numbers: { healthy: [], stuck: [] }, code: 'no answer' }
    for (let index = 0; index < count; index++) {
      const place = places[index % places.length]
      noted.numbers[place.config.name].push(next)
      const value = new Uint8Array(Float64Array.of(next++).buffer)
      records.add(place, 0, undefined, undefined, value, (index % 3) * YEAR_MS)
    }
    const request = { name: String(sent.push(noted)), number: 0, dateMs: 0, batches: records.batches(0) }
    host.coordinator.commit({ ...request, source: null, cursors: [], awaitsRecords: true }).then(
      () => delete noted.code,
      (error) => Object.assign(noted, { code: error.code }),
    )
    await host.clock.pass(3000)
    return noted.code
  }
  const hasImport = seed % 20 === 1
  host.isStuck = true
  for (let count = 0; count < (hasImport ? 3 : 30); count++) {
    if (random() < 0.3) host.writesLeft = below(random, 8)
    await send(1 + below(random, 20), random() < 0.3 ? [HEALTHY, STUCK] : [HEALTHY])
  }
  host.writesLeft = Number.POSITIVE_INFINITY
  const end = host.staged.length
  for (let count = 0; count < 60 && host.first < end; count++) expect(await send(20, [HEALTHY])).toBeUndefined()
  expect(host.first, 'rule 9: stuck records keep no later ones').toBeGreaterThanOrEqual(end)
  if (hasImport) {
    host.writesLeft = 3 + below(random, 20)
    await send(IMPORT_RECORDS, [HEALTHY])
  }
  host.isStuck = false
  if (random() < 0.5) host.crash()
  await host.clock.pass(3000)
  host.writesLeft = Number.POSITIVE_INFINITY
  expect(await send(2, [HEALTHY, STUCK]), 'later transactions commit').toBeUndefined()
  const present = new Set(Object.values(host.topics).flat())
  const committed = sent.filter(({ numbers, code }) => code === undefined || present.has(numbers['healthy'][0]))
  expect(committed.filter(({ code }) => code !== undefined && code !== 'UNKNOWN_OUTCOME')).toEqual([])
  for (const [topic, found] of Object.entries(host.topics))
    expect(found.join(), `rule 1 in ${topic}`).toBe(committed.flatMap(({ numbers }) => numbers[topic]).join())
  host.coordinator.close()
}

test('recovery takes whatever was committed, and copies of stuck records change nothing', {
  tags: 'deep',
}, async () => {
  const { failed } = await runSeeds({ from: 1, seeds: 20, only: 'transaction/shapes' }, story)
  expect(failed).toEqual([])
})

test('a transaction whose first value was copied behind its last keeps its plan until both are applied', async () => {
  const host = new Host(randomOf(1))
  const done = async <Result>(call: Promise<Result>): Promise<Result | string> => {
    const outcome = call.catch(({ code }) => code)
    await host.clock.pass(3000)
    return outcome
  }
  const batchesOf = (place: TopicPlace, number: number, bytes = 8) => {
    const records = new PendingRecords({ isForwarded: false })
    const value = Buffer.alloc(bytes)
    value.writeDoubleLE(number)
    records.add(place, 0, undefined, undefined, value, 0)
    return records.batches(0)
  }
  const kafka = () => host.coordinator.kafka
  const sender = { name: 'sink', producerId: -1, epoch: -1 }
  Object.assign(sender, await done(kafka().init(sender, 60_000)))
  const other = { name: 'other', number: 0, dateMs: 0, source: null, cursors: [], awaitsRecords: true }
  host.isStuck = true
  await done(kafka().produce(sender, 0, batchesOf(STUCK, 1, ROUND_BYTES), true))
  await done(host.coordinator.commit({ ...other, batches: batchesOf(HEALTHY, 0, ROUND_BYTES + 2 * TRIM_BYTES) }))
  await done(kafka().produce(sender, 1, batchesOf(STUCK, 2), true))
  await done(kafka().end(sender, 'commit', null, false))
  await host.clock.pass(60_000)
  expect([host.first, host.staged.length], 'only the first value was copied').toEqual([2, 4])

  host.crash()
  host.appendsLeft = 1
  await done(kafka().produce(sender, 0, batchesOf(HEALTHY, 3), true))
  await done(kafka().end(sender, 'commit', null, false))
  host.crash()
  host.isStuck = false
  await host.clock.pass(3000)
  expect(host.topics['stuck']).toEqual([1, 2])
  host.coordinator.close()
})

test('an idle staging topic is trimmed within seconds, and a failed trim is repeated', async () => {
  const host = new Host(randomOf(1))
  const commit = async (number: number): Promise<void> => {
    const records = new PendingRecords({ isForwarded: false })
    records.add(HEALTHY, 0, undefined, undefined, Buffer.alloc(8), 0)
    const request = { name: 'idle', number, dateMs: 0, source: null, cursors: [], awaitsRecords: true }
    await Promise.all([host.coordinator.commit({ ...request, batches: records.batches(0) }), host.clock.pass(5000)])
  }
  await commit(0)
  expect([host.first, host.staged.length]).toEqual([1, 1])
  host.areTrimsFailing = true
  await commit(1)
  expect([host.first, host.staged.length]).toEqual([1, 2])
  host.areTrimsFailing = false
  await host.clock.pass(60_000)
  expect(host.first).toBe(2)
  host.coordinator.close()
})

test("in a cluster, a stage's commit stays within the limit on batches, although each of its calls has only one", () => {
  const [open, call] = [0, 1].map(() => new PendingRecords({ isForwarded: true }))
  const fill = (timestampOf: (index: number) => number | undefined): number => {
    open.clear()
    for (let count = 0; count < 2 * TRANSACTION_BATCHES_MAX; count++) {
      call.add(HEALTHY, 0, undefined, undefined, new Uint8Array(), timestampOf(count))
      if (!open.canTake(call)) break
      open.take(call, call)
    }
    call.clear()
    return open.batches(YEAR_MS).length
  }
  expect(fill((index) => (index % 2 === 0 ? 0 : undefined))).toBe(TRANSACTION_BATCHES_MAX)
  fill(() => undefined)
  expect(open.bytes).toBe(2 * TRANSACTION_BATCHES_MAX * RECORD_HEADER_BYTES)
})
