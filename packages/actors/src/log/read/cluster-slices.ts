// Divides the partitions of a cluster's topic into slices for the threads of a scan.

import type { LogClient } from '../client/log-client.js'
import type { PartitionPlace } from '../client/place.js'
import { ClusterSource } from './cluster-source.js'
import { highWatermark } from './reader.js'
import type { ScanSlice } from './scan-task.js'

/** The size of a slice. It is smaller than for local files, because each thread of a scan holds a whole slice in memory. */
const SLICE_BYTES = 4 * 1024 * 1024

/** The offsets that a scan reads in one partition. */
export interface ScanRange {
  place: PartitionPlace
  offsetFrom: number
  offsetTo: number
}

/** Each slice is fetched on demand. */
export async function* clusterSlices(client: LogClient, ranges: readonly ScanRange[]): AsyncGenerator<ScanSlice> {
  for (const { place, offsetFrom, offsetTo } of ranges) yield* slicesOf(client, place, offsetFrom, offsetTo)
}

async function* slicesOf(
  client: LogClient,
  place: PartitionPlace,
  first: number,
  next: number,
): AsyncGenerator<ScanSlice> {
  const { slot, partition, directory } = place
  const source = new ClusterSource(client, slot)
  try {
    for (let offset = first; offset < next;) {
      const from = { baseOffset: 0, position: 0, offset }
      const pieces: Uint8Array[] = []
      for (let bytes = 0; bytes < SLICE_BYTES && offset < next;) {
        const window = await source.fill({ offset }, Math.max(next, highWatermark(client, place)))
        pieces.push(window.region.u8.slice(0, window.bytes))
        bytes += window.bytes
        offset = window.next.offset
      }
      const offsetTo = Math.min(offset, next)
      yield { partition, directory, from, offsetFrom: from.offset, offsetTo, fetched: Buffer.concat(pieces) }
    }
  } finally {
    source.close(true)
  }
}
