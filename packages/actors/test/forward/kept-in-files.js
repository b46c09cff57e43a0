import fs from 'node:fs'
import path from 'node:path'
import {
  ADMIT,
  batchLength,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  batchSequenceFirst,
  NAMED_PRODUCER_ID_MIN,
  NodeFileSystem,
  newTopicConfig,
  PartitionLog,
  Region,
  SegmentReader,
  WalrusError,
} from '@walrus-log/core'

/**
 * A destination that stores one partition in files, and so outlives the forwarding thread. The thread exits after writing, but before
 * acknowledging, each batch whose number is in `endsAt`. The appends numbered in `refusesAt`, counted from each start of the thread, are
 * rejected.
 *
 * @type {import('#actors/log/forward/protocol/destination.js').MakeDestination}
 */
export default function keptInFiles(data) {
  const { directory, endsAt, refusesAt } = /** @type {{ directory: string, endsAt: number[], refusesAt: number[] }} */ (
    data
  )
  const files = new NodeFileSystem()
  const partition = path.join(directory, '0')
  const counter = path.join(directory, 'written')
  let appendCount = 0
  fs.mkdirSync(partition, { recursive: true })
  const log = PartitionLog.open({
    fs: files,
    directory: partition,
    partition: 0,
    segmentBytes: 1024 * 1024,
    segmentEntries: 1000,
    recovery: 'strict',
    now: Date.now,
    producersSince: 0,
  })
  const countWritten = () => {
    const written = Number(fs.existsSync(counter) ? fs.readFileSync(counter, 'utf8') : 0) + 1
    fs.writeFileSync(counter, String(written))
    return written
  }
  const unsupported = () => Promise.reject(new Error('this destination only appends and reads'))
  const ends = async () => ({ first: 0, next: log.offsetNext })
  return {
    timeoutMs: 600_000,
    missing: () => [],
    ends,
    attend: async () => undefined,
    checkBuffer: async () => null,
    leave: async () => {},
    groups: async () => [],
    shortenCursors: async () => 0,
    changeGroup: unsupported,
    askMembers: unsupported,
    answerQuestion: unsupported,
    alterTopic: unsupported,
    schedule: unsupported,
    transact: unsupported,
    queue: unsupported,
    scheduledCount: unsupported,
    scheduledRecords: unsupported,
    histories: unsupported,
    topics: async () => [],
    deleteTopic: async () => {},
    trim: ends,
    offsetOfTime: async () => 0,
    openTopic: async (name, request) => ({
      config: newTopicConfig(name, request, { durability: 'disk', createdMs: 1 }),
      ends: [await ends()],
    }),
    openProducer: async () => ({
      id: NAMED_PRODUCER_ID_MIN,
      epoch: 1,
      lastSequences: [log.producers.lastSequence(NAMED_PRODUCER_ID_MIN)],
    }),
    async append(_partition, { batch }) {
      const region = Region.allocate(batch.length)
      region.u8.set(batch)
      if (refusesAt.includes(++appendCount)) throw new WalrusError('ASK_TIMEOUT', 'nobody answers; ask again')
      const records = batchRecordCount(region, 0)
      const [producer, epoch] = [batchProducerId(region, 0), batchProducerEpoch(region, 0)]
      const answer = log.producers.check(producer, epoch, batchSequenceFirst(region, 0), records)
      if (answer >= 0) return answer
      if (answer !== ADMIT) throw new WalrusError('OUT_OF_SEQUENCE', 'something is missing; send it first')
      if (!log.fits(batchLength(region, 0), records)) log.roll()
      log.stage(region, 0)
      log.writeStagedSpan(region.u8, 0, batch.length)
      if (endsAt.includes(countWritten())) process.exit(1)
      return log.offsetNext - records
    },
    cluster: {
      async read(_partition, offset, bytesMax) {
        const reader = new SegmentReader(files, partition)
        const written = { baseOffset: log.openBaseOffset, position: log.positionWritten }
        /** @type {(windowBytes: number) => Uint8Array} */
        const fill = (windowBytes) => {
          const window = Region.allocateHashed(windowBytes)
          const { bytes, bytesNeeded } = reader.fill(reader.locate(offset), window, log.offsetNext, true, written)
          return bytesNeeded === undefined ? window.u8.slice(0, bytes) : fill(bytesNeeded)
        }
        const batches = fill(bytesMax)
        reader.close()
        return batches
      },
      sizeOf: async () => ({ bytes: 0, storedBytes: 0, segments: 0 }),
      backupTask: () => Promise.reject(new Error('this destination has no backups')),
      resumeProducer: unsupported,
    },
    async close() {
      log.close()
    },
  }
}
