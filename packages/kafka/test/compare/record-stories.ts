import { gzipSync } from 'node:zlib'
import type { ClientRequest } from '#kafka/wire/index.js'
import { type BatchOptions, encodeBatch, TIMESTAMP_DEFAULT as TIME, withChecksum } from '../support/batches.js'
import { versionsOf } from '../support/client.js'
import type { Broker } from './broker.js'

const UNKNOWN_ID = 'BBBBBBBBBBBBBBBBBBBBBA'
/** The test records have timestamps from years ago, so retention must be off. */
const FOREVER = { 'retention.ms': '-1' }

const produce = (name: string, records: Buffer | null, index = 0, acks = -1): ClientRequest<'Produce'> => ({
  acks,
  timeoutMs: 30_000,
  topicData: [{ name, partitionData: [{ index, records }] }],
})

const fetch = (topic: string, topicId: string, wanted: object = {}): ClientRequest<'Fetch'> => ({
  topics: [{ topic, topicId, partitions: [{ partitionMaxBytes: 2 ** 20, ...wanted }] }],
})

const offsets = (name: string, timestamp: number, wanted: object = {}): ClientRequest<'ListOffsets'> => ({
  replicaId: -1,
  topics: [{ name, partitions: [{ timestamp, ...wanted }] }],
})

export const RECORD_STORIES: Record<string, (broker: Broker) => Promise<void>> = {
  async 'records at every version'(broker) {
    const id = await broker.createTopic('versions', 1, FOREVER)
    const headers = [
      ['twice', '1'],
      ['twice', Buffer.from([255, 0])],
      ['null', null],
      ['', ''],
    ] as const
    for (const version of versionsOf('Produce')) {
      const records = [
        { key: '', value: null, timestamp: TIME + version },
        { key: null, value: '', headers },
      ]
      await broker.ask(`v${version}`, 'Produce', produce('versions', encodeBatch(records)), { version })
    }
    for (const version of versionsOf('Fetch')) {
      await broker.ask(`v${version}`, 'Fetch', fetch('versions', id, { fetchOffset: 14 }), { version })
      await broker.ask(`unknown topic v${version}`, 'Fetch', fetch('missing', UNKNOWN_ID), { version })
    }
    for (const version of versionsOf('ListOffsets'))
      for (const time of [-2, -1, 0, TIME + 5, TIME + 99])
        await broker.ask(`time ${time} v${version}`, 'ListOffsets', offsets('versions', time), { version })
    for (const version of versionsOf('InitProducerId'))
      await broker.ask(`v${version}`, 'InitProducerId', {}, { version })
    for (const version of versionsOf('OffsetForLeaderEpoch')) {
      const topics = [{ topic: 'versions', partitions: [{ leaderEpoch: 0 }] }]
      await broker.ask(`v${version}`, 'OffsetForLeaderEpoch', { topics }, { version })
    }
  },

  async 'batches that are refused'(broker) {
    await broker.createTopic('refused', 1, { ...FOREVER, 'max.message.bytes': '1000' })
    await broker.createTopic('compacted', 1, { 'cleanup.policy': 'compact' })
    const good = encodeBatch(['one', 'two'])
    const changed = (change: (batch: Buffer) => unknown): Buffer => {
      const batch = Buffer.from(good)
      change(batch)
      return batch
    }
    const batches = {
      'wrong checksum': changed((batch) => batch.writeUInt32BE(1, 17)),
      'wrong count': withChecksum(changed((batch) => batch.writeInt32BE(3, 57))),
      'wrong last offset': withChecksum(changed((batch) => batch.writeInt32BE(5, 23))),
      'old format': changed((batch) => batch.writeInt8(1, 16)),
      'cut short': good.subarray(0, -1),
      'two batches': Buffer.concat([good, good]),
      'no records': encodeBatch([]),
      'no bytes': Buffer.alloc(0),
      'too large': encodeBatch(['x'.repeat(1000)]),
      'unknown compression': encodeBatch(['one'], { attributes: 5 }),
      'not gzip': encodeBatch(['one'], { attributes: 1 }),
      'control batch': encodeBatch(['one'], { attributes: 32 }),
      'negative sequence': encodeBatch(['one'], { producerId: 7, producerEpoch: 0, baseSequence: -1 }),
      'next year': encodeBatch([{ timestamp: Date.now() + 365 * 86_400_000 }]),
    }
    for (const [label, batch] of Object.entries(batches)) await broker.try(label, 'Produce', produce('refused', batch))
    await broker.try('zstd too early', 'Produce', produce('refused', encodeBatch(['one'], { attributes: 4 })), 6)
    await broker.try('acks 2', 'Produce', produce('refused', good, 0, 2))
    await broker.try('unknown partition', 'Produce', produce('refused', good, 1))
    await broker.try('unknown topic', 'Produce', produce('missing', good))
    await broker.try('no key', 'Produce', produce('compacted', encodeBatch([{ key: 'k' }, { key: null }])))
    const small = encodeBatch(['x'.repeat(5000)], { attributes: 1, compress: gzipSync })
    await broker.createTopic('small', 1, { ...FOREVER, 'max.message.bytes': '1000' })
    await broker.try('small when compressed', 'Produce', produce('small', small))
  },

  async 'an idempotent producer'(broker) {
    await broker.createTopic('idempotent', 2, FOREVER)
    const { producerId } = await broker.ask('new', 'InitProducerId', {})
    const send = (label: string, options: BatchOptions, partition = 0) =>
      broker.ask(
        label,
        'Produce',
        produce('idempotent', encodeBatch(['a', 'b'], { producerId, ...options }), partition),
      )
    await send('first', { producerEpoch: 0, baseSequence: 0 })
    await send('second', { producerEpoch: 0, baseSequence: 2 })
    await send('first again', { producerEpoch: 0, baseSequence: 0 })
    await send('gap', { producerEpoch: 0, baseSequence: 6 })
    await send('overlap', { producerEpoch: 0, baseSequence: 3 })
    await send('new epoch, not from 0', { producerEpoch: 1, baseSequence: 4 })
    await send('new epoch', { producerEpoch: 1, baseSequence: 0 })
    await send('old epoch', { producerEpoch: 0, baseSequence: 4 })
    await send('unknown, not from 0', { producerEpoch: 0, baseSequence: 2 }, 1)
    await broker.ask('again', 'InitProducerId', { producerId, producerEpoch: 1 })
    await broker.ask('end', 'ListOffsets', offsets('idempotent', -1))
  },

  async 'the limits of a partition'(broker) {
    const id = await broker.createTopic('limits', 1, FOREVER)
    const ask = (label: string, wanted: object, request: object = {}) =>
      broker.ask(label, 'Fetch', { ...fetch('limits', id, wanted), ...request })
    await ask('empty', {})
    for (const time of [-2, -1, 0]) await broker.ask(`empty, time ${time}`, 'ListOffsets', offsets('limits', time))
    for (const value of ['one', 'two', 'three']) await broker.send('Produce', produce('limits', encodeBatch([value])))
    await ask('at the end', { fetchOffset: 3 })
    await ask('after the end', { fetchOffset: 4 })
    await ask('negative offset', { fetchOffset: -5 })
    await ask('one byte of a partition', { partitionMaxBytes: 1 })
    await ask('one byte in all', {}, { maxBytes: 1 })
    await ask('read committed', { fetchOffset: 2 }, { isolationLevel: 1 })
    await ask('unknown partition', { partition: 1 })
    await ask('future epoch', { currentLeaderEpoch: 9 })
    await ask('unknown session', {}, { sessionId: 5, sessionEpoch: 1 })
    await broker.ask('unknown partition', 'ListOffsets', offsets('limits', -1, { partitionIndex: 1 }))
    await broker.ask('unknown topic', 'ListOffsets', offsets('missing', -1))
    await broker.ask('future epoch', 'ListOffsets', offsets('limits', -1, { currentLeaderEpoch: 9 }))
    await broker.ask('future epoch', 'OffsetForLeaderEpoch', {
      topics: [{ topic: 'limits', partitions: [{ leaderEpoch: 9 }] }],
    })

    const trim = (label: string, name: string, offset: number, version?: number) =>
      broker.ask(
        label,
        'DeleteRecords',
        { timeoutMs: 30_000, topics: [{ name, partitions: [{ offset }] }] },
        { version },
      )
    await trim('after the end', 'limits', 9)
    await trim('unknown topic', 'missing', 0)
    for (const version of versionsOf('DeleteRecords')) await trim(`v${version}`, 'limits', 2, version)
    await trim('backwards', 'limits', 1)
    await ask('deleted', { fetchOffset: 1 })
    await ask('after the deleted', { fetchOffset: 2 })
    for (const time of [-2, 0]) await broker.ask(`deleted, time ${time}`, 'ListOffsets', offsets('limits', time))
    await trim('all', 'limits', -1)
  },
}
