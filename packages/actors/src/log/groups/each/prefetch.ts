// Prefetch for `consumer.each`: reads records from the consumer's partitions in turn, and offers them to its
// `RetryScheduler`.

import { OPEN_BYTES_MAX, type OpenRecords, type RetryScheduler } from '@walrus-log/core'
import type { LogRecord } from '../../read/batch.js'
import type { AssignedPartition } from '../assigned-partition.js'

/** Records read from one partition before the next has its turn. */
const TURN_RECORDS = 64
/** To skip more handled records than this, an index lookup is faster than reading them. */
const SEEK_RECORDS_MIN = 4096

export class Prefetcher {
  readonly deliveries: RetryScheduler<LogRecord>
  readonly #hasKeys: boolean
  /** For each partition, the bytes that were offered since its open records were last copied out of their batches. */
  readonly #offered = new WeakMap<OpenRecords<LogRecord>, number>()
  #turn = 0

  /** `hasKeys`: the order depends on them. */
  constructor(deliveries: RetryScheduler<LogRecord>, hasKeys: boolean) {
    this.deliveries = deliveries
    this.#hasKeys = hasKeys
  }

  canOffer(partition: AssignedPartition<unknown>): boolean {
    return partition.hasMore && this.deliveries.hasRoom(this.deliveries.of(partition.place.partition))
  }

  /** Offers records of the partitions in turn, as many as are wanted now. `fill` brings more of one into memory. */
  async offer(
    partitions: readonly AssignedPartition<unknown>[],
    fill: (partition: AssignedPartition<unknown>) => Promise<unknown>,
  ): Promise<void> {
    // Calls continue during a `fill` and ask for more. Limiting the fills lets the consumer rebalance in between.
    let fills = partitions.length
    for (let idle = 0; idle < partitions.length && this.deliveries.wantsMore; ) {
      this.#turn = (this.#turn + 1) % partitions.length
      const partition = partitions[this.#turn]
      idle = this.canOffer(partition) ? 0 : idle + 1
      if (idle > 0 || this.#offerFromMemory(partition) > 0 || !partition.hasMore) continue
      await fill(partition)
      this.#offerFromMemory(partition)
      if (--fills === 0) return
    }
  }

  /** Returns how many records it has offered. */
  #offerFromMemory(partition: AssignedPartition<unknown>): number {
    const { deliveries } = this
    const open = deliveries.of(partition.place.partition)
    if (open.wanted - partition.next >= SEEK_RECORDS_MIN) partition.seek(open.wanted)
    let offered = this.#offered.get(open) ?? 0
    let count = 0
    // Always peek at the next record: only then does `hasMore` include the rest of its batch.
    for (let record = partition.currentOwned(); record !== undefined; record = partition.currentOwned(), count++) {
      if (count === TURN_RECORDS || !deliveries.hasRoom(open)) break
      const { storedBytes } = record
      partition.advance()
      deliveries.offer(open, record.offset, this.#hasKeys ? record.keyId : undefined, record, storedBytes)
      offered += storedBytes
    }
    // A record keeps its whole batch in memory, so a few that wait for long would keep a thousand times their size.
    if (offered >= OPEN_BYTES_MAX) open.replaceItems((record) => record.alone())
    this.#offered.set(open, offered >= OPEN_BYTES_MAX ? 0 : offered)
    return count
  }
}
