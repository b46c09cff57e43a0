// Tests the coordinator's limits, on a virtual clock and logs that discard their records.

import { TransactionCoordinator } from '@walrus-log/actors/internal/log/transaction/coordinator.js'
import { storedNames } from '@walrus-log/actors/internal/log/transaction/ledger.js'
import type { TargetedRecords, TransactionPort } from '@walrus-log/actors/internal/log/transaction/protocol.js'
import {
  type Cursors,
  CursorTable,
  KafkaGroups,
  newTopicConfig,
  RECORD_HEADER_BYTES,
  Region,
  writeRecordHeader,
} from '@walrus-log/core'
import { expect, test, vi } from 'vitest'
import { randomBytes, randomOf } from '../../../core/test/support/random.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'

const DAY_MS = 86_400_000
const MIB = 1024 * 1024
const NEW = { name: 'writer', producerId: -1, epoch: -1 }
const NO_MEMBER = { memberId: '', instanceId: null, generation: -1 }

function batchOf(topic: string, bytes = RECORD_HEADER_BYTES): TargetedRecords[] {
  const region = Region.allocate(bytes)
  writeRecordHeader(region, 0, bytes - RECORD_HEADER_BYTES, -1, -1, 0)
  return [{ topic, createdMs: 1, partition: 0, records: region.u8, recordCount: 1, timestampFirst: 0, timestampMax: 0 }]
}

async function start() {
  const clock = new VirtualClock()
  const random = randomOf(1)
  clock.randomBytes = (count) => randomBytes(random, count)
  const counts = { version: 0, offset: 0, stored: 0 }
  const table = new CursorTable()
  const log: Cursors = {
    table,
    catchUp: async () => {},
    async write(entries) {
      for (const entry of entries) table.maybeTake({ ...entry, version: counts.version++ })
    },
  }
  const writer = { sequenceFirst: 0, append: async (batches: readonly unknown[]) => batches.map(() => counts.offset++) }
  const staging = { ...writer, first: 0, next: 0, lossId: 0, read: async () => new Uint8Array(), trim: async () => {} }
  const port: TransactionPort = {
    clock,
    hasRemoteClients: false,
    openStaging: async () => staging,
    openWriter: async () => writer,
    configOf: async ({ topic }) =>
      newTopicConfig(topic, {}, { durability: topic === 'safe' ? 'store' : 'disk', createdMs: 1 }),
    stored: async () => void counts.stored++,
    onFailed: (_what, error) => expect.fail(error.message),
  }
  const options = { log, nativeMembers: () => [], deadKeys: async () => () => false, ownerOf: async () => undefined }
  const groups = new KafkaGroups(options)
  const { kafka } = new TransactionCoordinator({
    port,
    log,
    writes: groups.writes,
    kafka: groups,
    limits: { batches: 10_000 },
  })
  const init = async (sender = NEW) => ({ ...sender, ...((await kafka.init(sender, 3_600_000)) as object) })
  return { clock, counts, table, kafka, init, port, log, staging }
}

test('an idle transactional id expires after 7 days, and its producer can then start again', async () => {
  const { clock, table, kafka, init } = await start()
  const sender = await init()
  await clock.pass(7 * DAY_MS - 60_000)
  expect([...storedNames(table)]).toHaveLength(1)
  await clock.pass(120_000)
  expect([...storedNames(table)]).toEqual([])
  expect(await kafka.begin(sender, [])).toBe('unknown')
  const next = await init(sender)
  expect([next.producerId === sender.producerId, await kafka.begin(next, [])]).toEqual([false, null])
})

test('an abandoned transaction delays the trimming of later ones only until its timeout', async () => {
  const { clock, counts, kafka, init, staging } = await start()
  const trim = vi.spyOn(staging, 'trim')
  const [abandoned, other] = [await init(), await init({ ...NEW, name: 'other' })]
  await kafka.produce(other, 0, batchOf('a'), true)
  await kafka.produce(abandoned, 0, batchOf('a'), true)
  await kafka.produce(other, 1, batchOf('a'), true)
  const end = counts.offset
  await kafka.end(other, 'commit', null, false)
  await clock.pass(3_540_000)
  expect(trim).toHaveBeenLastCalledWith(1)
  await clock.pass(180_000)
  expect(trim).toHaveBeenLastCalledWith(end)
})

test('after the last epoch, the producer gets a new id, also if it repeats its request', async () => {
  const { kafka, init } = await start()
  let sender = await init()
  while (sender.epoch < 32_766) sender = await init(sender)
  await kafka.produce(sender, 0, batchOf('a'), true)
  const next = await kafka.end(sender, 'commit', null, true)
  expect(next).toMatchObject({ epoch: 0 })
  expect(next).not.toMatchObject({ producerId: sender.producerId })
  expect(await kafka.end(sender, 'commit', null, true)).toEqual(next)
  expect(await kafka.produce(sender, 1, batchOf('a'), true)).toBe('fenced')
})

test('a transaction holds at most 1 GiB of records and 4 MiB of offsets', async () => {
  const { kafka, init } = await start()
  const sender = await init()
  const cursors = Array.from({ length: 600 }, (_, partition) => ({ topic: 'a', createdMs: 1, partition, offset: 1 }))
  const add = (topic: string) => {
    const large = cursors.map((cursor) => ({ ...cursor, topic, metadata: 'm'.repeat(4096) }))
    return kafka.addOffsets(sender, { group: 'g', member: NO_MEMBER, cursors: large }, true, true)
  }
  expect([await add('a'), await add('b')]).toEqual([cursors.map(() => null), 'size'])
  const batch = batchOf('a', 8 * MIB)
  let sequence = 0
  while ((await kafka.produce(sender, sequence, batch, true)) === sequence && sequence < 200) sequence++
  expect([sequence, await kafka.produce(sender, sequence, batch, true)]).toEqual([127, 'size'])
  expect(await kafka.end(sender, 'abort', null, true)).toMatchObject({ epoch: 1 })
})

test('a transaction of very many batches leaves room for the others', async () => {
  const { kafka, init } = await start()
  const [large, small] = [await init(), await init({ ...NEW, name: 'small' })]
  const [batch] = batchOf('a')
  const batches = new Array<TargetedRecords>(9).fill(batch)
  for (let count = 0; count < 1000; count++) await kafka.produce(large, 9 * count, batches, true)
  await expect(kafka.produce(large, 9000, [batch], true)).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' })
  expect(await kafka.produce(small, 0, [batch], true)).toBe(0)
})

test("a transaction waits for the object store from its first use of a 'store' topic on", async () => {
  const { counts, kafka, init } = await start()
  const sender = await init()
  const waits = async (call: Promise<unknown>, before = counts.stored): Promise<boolean> =>
    call.then(() => counts.stored > before)
  expect(await waits(kafka.produce(sender, 0, batchOf('a'), true))).toBe(false)
  expect(await waits(kafka.end(sender, 'commit', null, false))).toBe(false)
  expect(await waits(kafka.produce(sender, 0, batchOf('safe'), true))).toBe(true)
  expect(await waits(kafka.produce(sender, 1, batchOf('a'), true))).toBe(true)
  expect(await waits(kafka.end(sender, 'commit', null, false))).toBe(true)
  expect(await waits(kafka.end(sender, 'commit', null, false))).toBe(true)
  const cursors = [{ topic: 'safe', createdMs: 1, partition: 0, offset: 1, metadata: '' }]
  expect(await waits(kafka.addOffsets(sender, { group: 'g', member: NO_MEMBER, cursors }, true, true))).toBe(true)
  expect(await waits(kafka.end(sender, 'commit', 'g', false))).toBe(true)
})

test('a deposed coordinator neither refuses a call nor confirms an outcome from its stale state', async () => {
  const { kafka, init, port, log } = await start()
  const sender = await init()
  await kafka.produce(sender, 0, batchOf('a'), true)
  await kafka.end(sender, 'commit', null, false)
  // Like a node that was frozen, it learns of its successor only when it asks.
  port.refresh = async () => {
    log.catchUp = () => Promise.reject(new Error('deposed'))
  }
  const later = { ...sender, epoch: sender.epoch + 1 }
  const calls = [
    () => kafka.end(sender, 'commit', null, false),
    () => kafka.end(sender, 'commit', null, true),
    () => kafka.end(later, 'commit', null, true),
    () => kafka.init(later, 1000),
    () => kafka.begin({ ...sender, name: 'other' }, []),
    () => kafka.produce(later, 0, batchOf('a'), true),
    () => kafka.produce(sender, 5, batchOf('a'), true),
    () => kafka.addOffsets(later, { group: 'g', member: NO_MEMBER, cursors: [] }, true, true),
    () => kafka.unstable('g'),
  ]
  const answers = []
  for (const call of calls) {
    log.catchUp = async () => {}
    answers.push(await call().catch(({ message }) => message))
  }
  expect(answers).toEqual(calls.map(() => 'deposed'))
})

test('a transaction that waited for an object store continues in a log that has none', async () => {
  const { kafka, init, port } = await start()
  const sender = await init()
  await kafka.produce(sender, 0, batchOf('safe'), true)
  Reflect.deleteProperty(port, 'stored')
  expect(await kafka.produce(sender, 0, batchOf('a'), true)).toBe(0)
})
