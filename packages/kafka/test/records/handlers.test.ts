import { setImmediate as nextTurn } from 'node:timers/promises'
import { gzipSync } from 'node:zlib'
import { pack } from '@walrus-log/actors/internal/log/values/msgpack.js'
import { ATTRIBUTE_THINNED, BATCH_HEADER_BYTES, closeBatch, newKafkaProducerId, Region } from '@walrus-log/core'
import { describe, expect, test } from 'vitest'
import { BackendError } from '#kafka/backend.js'
import { type ClientRequest, ZERO_UUID } from '#kafka/wire/index.js'
import { below, randomOf, SEED } from '../../../core/test/support/random.js'
import { decodeBatches, encodeBatch } from '../support/batches.js'
import { errorName, versionsOf } from '../support/client.js'
import { MemoryLog, NOW_MS, TOPIC_ID } from './memory-log.js'

const MIB = 1024 * 1024
const text = (value: string, timestamp?: number) => ({ value: Buffer.from(value), timestamp })
const withHeaders = (headers: object, value: Buffer | null) => ({
  value,
  headers: Buffer.from(pack(headers, 'headers')),
})
const CONTROL = withHeaders({ 'walrus-control': true }, null)
const redriven = (topic: string) => withHeaders({ 'walrus-redriven': { topic, group: 'g' } }, Buffer.from('again'))

/** A batch without records, as left by a producer mark or by compaction. */
function mark(recordCount = 1): Region {
  const region = Region.allocate(BATCH_HEADER_BYTES)
  const rest = { timestampFirst: NOW_MS, timestampMax: NOW_MS, producerId: 0, producerEpoch: 0, sequenceFirst: 0 }
  closeBatch(region, 0, BATCH_HEADER_BYTES, { recordCount, attributes: ATTRIBUTE_THINNED, ...rest })
  return region
}

const produceRequest = (...batches: Buffer[]): ClientRequest<'Produce'> => ({
  acks: -1,
  topicData: [{ name: 't', partitionData: batches.map((records) => ({ index: 0, records })) }],
})

async function produce(log: MemoryLog, batch: Buffer, more: ClientRequest<'Produce'> = {}, version?: number) {
  const { responses, nodeEndpoints } = await log.send('Produce', { ...produceRequest(batch), ...more }, version)
  const [result] = responses[0].partitionResponses
  return { ...result, error: errorName(result.errorCode), nodeEndpoints }
}

interface FetchOptions extends ClientRequest<'Fetch'> {
  partitionMaxBytes?: number
  currentLeaderEpoch?: number
  version?: number
}

/** `offsets` has one fetch offset per partition. */
async function fetchMany(log: MemoryLog, offsets: number[], options: FetchOptions = {}) {
  const { partitionMaxBytes = MIB, currentLeaderEpoch = -1, version, ...more } = options
  const partitions = offsets.map((fetchOffset, partition) => ({
    partition,
    fetchOffset,
    partitionMaxBytes,
    currentLeaderEpoch,
  }))
  const topics = [{ topic: 't', topicId: TOPIC_ID.toString('base64url'), partitions }]
  const { responses, nodeEndpoints } = await log.send('Fetch', { minBytes: 1, topics, ...more }, version)
  return responses[0].partitions.map((result) => ({
    ...result,
    error: errorName(result.errorCode),
    offsets: decodeBatches(result.records).map(({ offset }) => offset),
    nodeEndpoints,
  }))
}

const fetch = async (log: MemoryLog, offset: number, options?: FetchOptions) =>
  (await fetchMany(log, [offset], options))[0]

async function listOffset(log: MemoryLog, timestamp: number, version?: number) {
  const { topics } = await log.send('ListOffsets', { topics: [{ name: 't', partitions: [{ timestamp }] }] }, version)
  const [result] = topics[0].partitions
  return { ...result, error: errorName(result.errorCode) }
}

async function deleteRecords(log: MemoryLog, offset: number) {
  const { topics } = await log.send('DeleteRecords', { topics: [{ name: 't', partitions: [{ offset }] }] })
  return [errorName(topics[0].partitions[0].errorCode), topics[0].partitions[0].lowWatermark]
}

async function epochEnd(log: MemoryLog, leaderEpoch: number) {
  const { topics } = await log.send('OffsetForLeaderEpoch', { topics: [{ topic: 't', partitions: [{ leaderEpoch }] }] })
  return [errorName(topics[0].partitions[0].errorCode), topics[0].partitions[0].endOffset]
}

describe('Produce', () => {
  test('stores records in every version, and every Fetch version returns them', async () => {
    const log = new MemoryLog()
    for (const [baseOffset, version] of versionsOf('Produce').entries()) {
      expect(await produce(log, encodeBatch(['v']), {}, version)).toMatchObject({ error: 'NONE', baseOffset })
    }
    const offsets = [...versionsOf('Produce').keys()]
    for (const version of versionsOf('Fetch')) {
      expect(await fetch(log, 0, { version })).toMatchObject({ offsets, highWatermark: offsets.length })
    }
  })

  test('identifies the invalid record, and stores none of its batch', async () => {
    const log = new MemoryLog({ codec: 'json' })
    expect(await produce(log, encodeBatch(['{}', '{']))).toMatchObject({
      error: 'INVALID_RECORD',
      recordErrors: [{ batchIndex: 1 }],
      errorMessage: expect.stringContaining("codec 'json'"),
    })
    expect(log.partition.end).toBe(0)
  })

  test("rejects batches that violate the request's or the topic's settings", async () => {
    const log = new MemoryLog({ cleanup: 'compact', kafka: { 'max.message.bytes': '100' } })
    const keyed = encodeBatch([{ key: 'k' }])
    expect((await produce(log, keyed, { acks: 2 })).error).toBe('INVALID_REQUIRED_ACKS')
    expect((await produce(log, encodeBatch(['v']))).error).toBe('INVALID_RECORD')
    expect((await produce(log, encodeBatch([{ key: 'k'.repeat(50) }]))).error).toBe('MESSAGE_TOO_LARGE')
    expect((await produce(log, encodeBatch(['v'], { attributes: 4 }), {}, 6)).error).toBe(
      'UNSUPPORTED_COMPRESSION_TYPE',
    )
    expect(log.partition.end).toBe(0)
  })

  test('sends no response with acks=0, and closes the connection on an error', async () => {
    const log = new MemoryLog()
    expect(await log.send('Produce', { ...produceRequest(encodeBatch(['v'])), acks: 0 })).toBe(null)
    expect([log.partition.end, log.hasHungUp]).toEqual([1, false])
    expect(await log.send('Produce', { ...produceRequest(Buffer.of(1)), acks: 0 })).toBe(null)
    expect([log.partition.end, log.hasHungUp]).toEqual([1, true])
  })

  test('preserves request order while yielding to the event loop, and limits decompressed bytes', {
    tags: 'deep',
  }, async () => {
    const log = new MemoryLog()
    let finishSync = (): void => {}
    log.partition.sync = new Promise((resolve) => {
      finishSync = resolve
    })
    const inflating = encodeBatch([{ value: Buffer.alloc(15 * MIB) }], { attributes: 1, compress: gzipSync })
    const large = log.send('Produce', produceRequest(...Array(19).fill(inflating)))
    const small = produce(log, encodeBatch(['v']))
    await nextTurn()
    expect(log.partition.end).toBe(1)
    for (let turn = 0; turn < 20; turn++) await nextTurn()
    expect(log.partition.end).toBe(9)
    finishSync()
    const results = (await large).responses[0].partitionResponses
    expect(results.map(({ baseOffset }) => baseOffset)).toEqual([...Array(18).keys(), -1])
    expect(errorName(results[18].errorCode)).toBe('MESSAGE_TOO_LARGE')
    expect((await small).baseOffset).toBe(18)
  })

  test('a transaction that is too large gets an error that clients neither retry nor split the batch for', async () => {
    const producerId = newKafkaProducerId(0, Buffer.alloc(6))
    const batch = encodeBatch(['v'], { producerId, producerEpoch: 0, baseSequence: 0, attributes: 0x10 })
    const errorIn = async (version: number) =>
      (await produce(new MemoryLog(), batch, { transactionalId: 'x' }, version)).error
    expect([await errorIn(10), await errorIn(11)]).toEqual(['RECORD_LIST_TOO_LARGE', 'TRANSACTION_ABORTABLE'])
  })
})

describe('Fetch', () => {
  test('respects the byte limits, except for the first record of the response', async () => {
    const log = new MemoryLog()
    for (const partition of log.partitions) partition.addRecords(...Array(5).fill(text('x'.repeat(1000))))
    const offsetsWith = async (options: FetchOptions) =>
      (await fetchMany(log, [1, 1], options)).map(({ offsets }) => offsets)
    expect(await offsetsWith({ partitionMaxBytes: 2500 })).toEqual([
      [1, 2],
      [1, 2],
    ])
    expect(await offsetsWith({ maxBytes: 5500 })).toEqual([[1, 2, 3, 4], [1]])
    expect(await offsetsWith({ partitionMaxBytes: 10 })).toEqual([[1], []])
    expect(await offsetsWith({ maxBytes: 0, minBytes: MIB, maxWaitMs: 500 })).toEqual([[1], []])
  })

  test('waits until the partitions have minBytes in total, and leaks no watchers or timers', async () => {
    const log = new MemoryLog()
    const fetched = fetchMany(log, [0, 0], { minBytes: 1500, maxWaitMs: 500 })
    for (const partition of log.partitions) {
      await nextTurn()
      partition.addRecords(text('x'.repeat(1000)))
    }
    expect((await fetched).map(({ offsets }) => offsets)).toEqual([[0], [0]])
    expect(log.partitions.map(({ reads, watchers }) => [reads, watchers.size])).toEqual([
      [1, 0],
      [1, 0],
    ])
    expect([log.clock.pending, log.closeListeners.size]).toEqual([0, 0])
  })

  test.each([
    ['maxWaitMs elapses', (log: MemoryLog) => log.clock.advance(500), 'NONE'],
    ['its connection closes', (log: MemoryLog) => [...log.closeListeners][0](), 'NONE'],
    [
      'the lease moves',
      (log: MemoryLog) => Object.assign(log, { leader: 2 }).partition.wake(),
      'NOT_LEADER_OR_FOLLOWER',
    ],
  ])('stops waiting when %s, but not when a hidden record is appended', async (_name, happen, error) => {
    const log = new MemoryLog()
    const fetched = fetch(log, 0, { maxWaitMs: 500 })
    await nextTurn()
    log.partition.addRecords(CONTROL)
    await nextTurn()
    expect(log.partition.watchers.size).toBe(1)
    happen(log)
    expect(await fetched).toMatchObject({ error, offsets: [] })
    expect([log.clock.pending, log.partition.watchers.size]).toEqual([0, 0])
  })

  test('reads ahead for a lagging consumer, but still enforces byte limits and the offset range', async () => {
    const log = new MemoryLog()
    const { partition } = log
    for (let left = 12; left > 0; left--) await produce(log, encodeBatch(['x'.repeat(100_000)]))
    const step = async (offset: number, partitionMaxBytes = 250_000) => {
      await nextTurn()
      await nextTurn()
      const before = partition.reads
      const { offsets, error } = await fetch(log, offset, { partitionMaxBytes })
      return { offsets, error, reads: partition.reads - before }
    }
    expect(await step(0)).toMatchObject({ offsets: [0, 1], reads: 1 })
    expect(await step(2)).toMatchObject({ offsets: [2, 3], reads: 0 })
    expect(await step(4, 150_000)).toMatchObject({ offsets: [4], reads: 1 })
    partition.leaderEpoch++
    expect((await step(5)).offsets).toEqual([5, 6])
    partition.first = 8
    expect((await step(7)).error).toBe('OFFSET_OUT_OF_RANGE')
    expect(await step(8)).toMatchObject({ offsets: [8, 9], reads: 1 })
    log.clock.advance(1000)
    expect(await step(10)).toMatchObject({ offsets: [10, 11], reads: 1 })
    expect(log.clock.pending).toBe(0)
  })

  test("reports OFFSET_OUT_OF_RANGE only after confirming that the partition's offsets are current", async () => {
    const log = new MemoryLog()
    log.partition.addRecords(text('a'), text('b'))
    log.partition.first = 1
    for (const offset of [-1, 0, 3]) expect((await fetch(log, offset)).error).toBe('OFFSET_OUT_OF_RANGE')
    log.partition.onConfirm = () => log.partition.addRecords(text('c'), text('d'))
    expect(await fetch(log, 3)).toMatchObject({ offsets: [3], logStartOffset: 1 })
  })

  test('refuses an unknown topic id, partition or session', async () => {
    const log = new MemoryLog()
    expect((await fetch(log, 0, { topics: [{ topicId: ZERO_UUID, partitions: [{}] }] })).error).toBe('UNKNOWN_TOPIC_ID')
    expect((await fetchMany(log, [0, 0, 0], { maxWaitMs: 500 }))[2].error).toBe('UNKNOWN_TOPIC_OR_PARTITION')
    const { errorCode } = await log.send('Fetch', { sessionId: 5, sessionEpoch: 1 })
    expect(errorName(errorCode)).toBe('FETCH_SESSION_ID_NOT_FOUND')
  })
})

describe('an offset without a visible record', () => {
  test('never stalls a reader or shows up as lag', async () => {
    for (let seed = SEED; seed < SEED + 30; seed++) {
      const random = randomOf(seed)
      const log = new MemoryLog()
      const visible: number[] = []
      for (let step = 0; step < 12; step++) {
        const kind = below(random, 6)
        if (kind < 2) visible.push(log.partition.end)
        if (kind === 0) await produce(log, encodeBatch([{ headers: [['walrus-control', 'true']] }]))
        else if (kind === 1) log.partition.addRecords(redriven('another'), CONTROL)
        else if (kind === 2) log.partition.addRecords(redriven('t'))
        else if (kind === 3) log.partition.add(mark(1 + below(random, 10_000)))
        else if (kind === 4) for (let left = 200; left > 0; left--) log.partition.add(mark())
        else log.partition.addRecords(CONTROL, CONTROL)
        if (random() < 0.5) continue
        const end = (visible.at(-1) ?? -1) + 1
        if (random() < 0.5) expect((await listOffset(log, -1)).offset, `seed ${seed}`).toBe(end)
        const read: number[] = []
        for (let offsets = [-1]; offsets.length > 0; read.push(...offsets)) {
          const fetched = await fetch(log, offsets.at(-1)! + 1, { partitionMaxBytes: 100 })
          expect(fetched.highWatermark, `seed ${seed}`).toBe(end)
          offsets = fetched.offsets
        }
        expect(read, `seed ${seed}`).toEqual(visible)
        expect((await fetch(log, log.partition.end)).error).toBe('NONE')
      }
    }
  })

  test('is excluded from the high watermark if compaction has removed the last record', async () => {
    const log = new MemoryLog({ cleanup: 'compact' })
    for (const key of 'ab') await produce(log, encodeBatch([{ key }]))
    log.partition.batches.pop()
    log.partition.end--
    log.partition.add(mark())
    expect(await fetch(log, 1)).toMatchObject({ offsets: [], highWatermark: 1 })
  })
})

describe('ListOffsets', () => {
  test('finds visible records by timestamp when timestamps are out of order', async () => {
    const log = new MemoryLog()
    expect(await listOffset(log, -3)).toMatchObject({ error: 'NONE', offset: -1 })
    log.partition.addRecords(text('a', 50), { ...CONTROL, timestamp: 9e8 }, text('b', 20), text('c', 7e8 + 1))
    log.partition.addRecords(text('d', 7e8 + 1), text('e', 7e8), text('f', 30))
    const found = async (time: number) => listOffset(log, time).then(({ offset, timestamp }) => [offset, timestamp])
    expect(await Promise.all([0, 51, 8e8, -3].map(found))).toEqual([
      [0, 50],
      [3, 7e8 + 1],
      [-1, -1],
      [3, 7e8 + 1],
    ])
    log.partition.first = 2
    expect(await Promise.all([0, -1, -2, -4, -5].map(found))).toEqual([
      [2, 20],
      [7, -1],
      [2, -1],
      [2, -1],
      [-1, -1],
    ])
    expect((await listOffset(log, -3, 6)).error).toBe('UNSUPPORTED_VERSION')
  })

  test('confirms that the offsets are current before reporting them, and so does OffsetForLeaderEpoch', async () => {
    const log = new MemoryLog()
    log.partition.onConfirm = () => log.partition.addRecords(text('a'))
    expect(await listOffset(log, -1)).toMatchObject({ offset: 1, leaderEpoch: 3 })
    expect([await epochEnd(log, 3), await epochEnd(log, 4)]).toEqual([
      ['NONE', 2],
      ['NONE', -1],
    ])
  })
})

test('DeleteRecords trims up to the end offset, but refuses a compact-only topic', async () => {
  const log = new MemoryLog()
  log.partition.addRecords(text('a'), text('b'))
  expect(await deleteRecords(log, 3)).toEqual(['OFFSET_OUT_OF_RANGE', -1])
  expect(await deleteRecords(log, 1)).toEqual(['NONE', 1])
  expect(await deleteRecords(log, -1)).toEqual(['NONE', 2])
  expect(await deleteRecords(new MemoryLog({ cleanup: 'compact' }), 0)).toEqual(['POLICY_VIOLATION', -1])
})

test('deleting all records does not put a caught-up consumer out of range', async () => {
  const log = new MemoryLog()
  log.partition.addRecords(text('a'), text('b'))
  log.partition.addRecords(CONTROL)
  expect(await deleteRecords(log, -1)).toEqual(['NONE', 2])
  log.partition.addRecords(text('c'))
  expect(await fetch(log, 2)).toMatchObject({ error: 'NONE', offsets: [3] })
})

test('if a request goes to the wrong broker or has an old epoch, the response names the current leader', async () => {
  const log = new MemoryLog()
  const fenced = { error: 'FENCED_LEADER_EPOCH', currentLeader: { leaderId: 1, leaderEpoch: 3 } }
  expect(await fetch(log, 0, { currentLeaderEpoch: 2 })).toMatchObject(fenced)
  expect((await fetch(log, 0, { currentLeaderEpoch: 4 })).error).toBe('UNKNOWN_LEADER_EPOCH')
  log.leader = 2
  const redirected = {
    error: 'NOT_LEADER_OR_FOLLOWER',
    currentLeader: { leaderId: 2, leaderEpoch: 3 },
    nodeEndpoints: [{ nodeId: 2, host: 'node2.invalid', port: 9002 }],
  }
  expect(await produce(log, encodeBatch(['v']))).toMatchObject(redirected)
  expect(await fetch(log, 0)).toMatchObject(redirected)
})

test('an unauthorized client can neither read nor change anything', async () => {
  const log = new MemoryLog()
  log.partition.addRecords(text('a'))
  log.isAllowed = false
  const refused = { error: 'TOPIC_AUTHORIZATION_FAILED' }
  expect(await produce(log, encodeBatch(['v']))).toMatchObject(refused)
  expect(await fetch(log, 0)).toMatchObject({ ...refused, offsets: [] })
  expect(await listOffset(log, -1)).toMatchObject({ ...refused, offset: -1 })
  expect([await deleteRecords(log, 1), await epochEnd(log, 3)]).toEqual(Array(2).fill([refused.error, -1]))
  expect([log.partition.first, log.partition.end]).toEqual([0, 1])
})

test.each(['unavailable', 'unknown-outcome'] as const)(
  "if a read fails with %s, the error code is one that Java's consumer retries",
  async (failure) => {
    const log = new MemoryLog()
    log.partition.end = 1
    log.partition.read = () => Promise.reject(new BackendError(failure, 'the thread has ended'))
    const { responses } = await log.send(
      'Fetch',
      { topics: [{ topic: 't', partitions: [{ partitionMaxBytes: 1000 }] }] },
      12,
    )
    expect(errorName(responses[0].partitions[0].errorCode)).toBe('NOT_LEADER_OR_FOLLOWER')
  },
)
