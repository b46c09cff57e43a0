import { join } from 'node:path'
import { encodeBatch, NodeFileSystem, type OpenFile, PartitionLog, SEGMENT_BYTES_MIN } from '@walrus-log/core'
import { Walrus } from 'walrus-log'
import type { FaultProxy, Place } from './server.js'

const TOPIC = 'segments'

/** Skips all syncs. The log exists only to be uploaded, and syncing it would take minutes. */
class UnsyncedFileSystem extends NodeFileSystem {
  override open(file: string, mode: 'read' | 'write' | 'create'): OpenFile {
    return Object.assign(super.open(file, mode), { sync() {} })
  }

  override syncDirectory(): void {}
}

/** Uploads a log with `segments` sealed segments of one record each. */
export async function storeSegments(directory: string, place: Place, segments: number): Promise<void> {
  const local = await Walrus.open(directory)
  await local.topic(TOPIC, { segmentBytes: SEGMENT_BYTES_MIN })
  await local.close()
  const log = PartitionLog.open({
    fs: new UnsyncedFileSystem(),
    directory: join(directory, 'default', TOPIC, '0'),
    partition: 0,
    segmentBytes: SEGMENT_BYTES_MIN,
    segmentEntries: 1000,
    recovery: 'strict',
    now: Date.now,
  })
  for (let sequenceFirst = 0; sequenceFirst < segments; sequenceFirst++) {
    const origin = { producerId: 1, producerEpoch: 0, sequenceFirst, timestampMs: Date.now() }
    log.appendBatch(encodeBatch([{ value: new Uint8Array(1000) }], origin).region, 0)
    log.roll()
  }
  log.close()
  await using walrus = await Walrus.open(directory, { store: place })
  await walrus.stored()
}

/** Counts the requests from `Walrus.open` until the last record is read. Opens the log read-only, or as a new host if `directory` is set. */
export async function requestsToOpen(
  proxy: FaultProxy,
  place: Place,
  segments: number,
  directory?: string,
): Promise<number> {
  let requests = 0
  proxy.decide = () => {
    requests++
    return 'pass'
  }
  const store = { ...place, endpoint: proxy.endpoint }
  await using walrus = await Walrus.open(directory ?? place.url, { store, readOnly: directory === undefined })
  const topic = await walrus.topic(TOPIC)
  let found = 0
  for await (const batch of topic.read({ from: segments - 1 })) found += batch.count
  if (found !== 1) throw new Error(`read ${found} records instead of 1 from offset ${segments - 1}`)
  return requests
}
