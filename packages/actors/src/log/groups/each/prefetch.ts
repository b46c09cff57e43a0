// Prefetch for `consumer.each`: reads records from the consumer's partitions in turn, and offers them to its
// `RetryScheduler`.

import type { OpenRecords, RetryScheduler } from '@walrus-log/core'
import type { LogRecord } from '../../read/batch.js'
import type { AssignedPartition } from '../assigned-partition.js'

/** The number of records read from one partition before moving to the next. */
const TURN_RECORDS = 64
/** If more than this many handled records must be skipped, an index lookup is faster than reading them. */
const SEEK_RECORDS_MIN = 4096

export class Prefetcher {
  readonly deliveries: RetryScheduler<LogRecord>
  readonly #hasKeys: boolean
  /** For each partition, the number of bytes offered since the last time that its open records were copied out of their batches. */
  readonly #offered = new WeakMap<OpenRecords<LogRecord>, number>()
  #turn = 0

  /** `hasKeys` is set if the scheduler needs the keys. */
  constructor(deliveries: RetryScheduler<LogRecord>, hasKeys: boolean) {
    this.deliveries = deliveries
    this.#hasKeys = hasKeys
  }

  canOffer(partition: AssignedPartition<unknown>): boolean {
    return partition.hasMore && this.deliveries.hasRoom(this.deliveries.of(partition.place.partition))
  }

  /** Offers records from the partitions round-robin until the scheduler has enough. `fill` reads more of a partition into memory. */
  async offer(
    partitions: readonly AssignedPartition<unknown>[],
    fill: (partition: AssignedPartition<unknown>) => Promise<unknown>,
  ): Promise<void> {
    // Handlers keep running during a `fill`, and ask for more records. Limit the number of fills, so that the consumer can still rebalance.
    let fills = partitions.length
    for (let idle = 0; idle < partitions.length && this.deliveries.wantsMore;) {
      this.#turn = (this.#turn + 1) % partitions.length
      const partition = partitions[this.#turn]
      idle = this.canOffer(partition) ? 0 : idle + 1
      if (idle > 0 || this.#offerFromMemory(partition) > 0 || !partition.hasMore) continue
      await fill(partition)
      // Let a rule that chooses among the keys see all that was read, before any call starts.
      while (this.#offerFromMemory(partition) > 0 && this.deliveries.looksAhead);
      if (--fills === 0) return
    }
  }

  /** Returns the number of records offered. */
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
    // Copy the open records out of their batches. Otherwise a few long-waiting records could pin a thousand times their own size in memory.
    // Waiting for as many bytes as are open bounds the copying, however small the share is.
    const isCopyDue = offered >= Math.max(deliveries.shareBytes, open.bytes)
    if (isCopyDue) open.replaceItems((record) => record.alone())
    this.#offered.set(open, isCopyDue ? 0 : offered)
    return count
  }
}
