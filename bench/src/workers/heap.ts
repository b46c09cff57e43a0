import { getHeapStatistics } from 'node:v8'
import { type Topic, Walrus, type WalrusHandle } from 'walrus-log'
import { makeValues } from '../values.js'

export interface HeapOfSends {
  handle: WalrusHandle
  topic: string
  recordBytes: number
  windows: number
  windowRecords: number
}

/** Fraction of the windows that is discarded as JIT warm-up. */
const WARM_UP_SHARE = 0.25

/**
 * Returns this thread's heap allocation per record, for each window of `windowRecords` sends, including waits under backpressure.
 * `used_heap_size` only grows between collections, so windows in which it shrank are discarded.
 */
export async function heapOfSends({
  handle,
  topic,
  recordBytes,
  windows,
  windowRecords,
}: HeapOfSends): Promise<number[]> {
  const walrus = await Walrus.attach(handle)
  const log: Topic<Uint8Array> = await walrus.topic(topic)
  const producer = log.producer()
  const values = makeValues(recordBytes)
  const mask = values.length - 1
  const used = new Float64Array(windows + 1)
  used[0] = getHeapStatistics().used_heap_size
  for (let window = 1; window <= windows; window++) {
    for (let index = 0; index < windowRecords; index++)
      while (!producer.send(values[index & mask])) producer.readySync()
    used[window] = getHeapStatistics().used_heap_size
  }
  const ownBytes = bytesPerSample()
  const perRecord: number[] = []
  for (let window = Math.ceil(windows * WARM_UP_SHARE); window <= windows; window++) {
    const bytes = used[window] - used[window - 1] - ownBytes
    if (used[window] >= used[window - 1]) perRecord.push(Math.max(bytes, 0) / windowRecords)
  }
  await producer.close()
  await walrus.close()
  return perRecord
}

/** The number of heap bytes allocated by taking one sample. */
export function bytesPerSample(): number {
  const samples: number[] = []
  let before = getHeapStatistics().used_heap_size
  for (let sample = 0; sample < 50; sample++) {
    const after = getHeapStatistics().used_heap_size
    if (after >= before) samples.push(after - before)
    before = after
  }
  return samples.sort((left, right) => left - right)[samples.length >>> 1]
}
