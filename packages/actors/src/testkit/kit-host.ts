import type { StoreCalls, TrimmedPartition, TrimRequest } from '../log/client/calls.js'
import type { LogClient } from '../log/client/log-client.js'
import type { TopicPlace } from '../log/client/place.js'
import { SharedPartition } from '../log/common/shared-partition.js'
import { ForwardingHost } from '../log/host/remote/forwarding-host.js'
import {
  COUNTER_BATCHES,
  COUNTER_BYTES,
  COUNTER_RECORDS,
  HEADER_STORE_AT,
  STORE_OPEN,
  WRITER_COUNTERS_AT,
  writerAt,
} from '../runtime/memory/layout.js'

/** The position of the only writer's counters among the doubles. */
const COUNTERS_AT = (writerAt(0) + WRITER_COUNTERS_AT) >>> 1

/** Makes a cluster's client behave like a plain log, with an object store that always has every record. */
export class KitHost extends ForwardingHost implements StoreCalls {
  #client!: LogClient

  override begin(client: LogClient): void {
    super.begin(client)
    this.#client = client
    this.memory.words[HEADER_STORE_AT] = STORE_OPEN
  }

  protected override checkRequest(): void {}

  protected override onConfigured({ config, partitions }: TopicPlace): void {
    for (const place of partitions) {
      const shared = new SharedPartition(this.memory, place.slot)
      shared.setAwaitsStore(config.durability === 'store' ? place.writer : undefined)
      // This keeps the end current, so `offsets()` includes transactions and scheduled records.
      this.#client.followByForwarder(place)
    }
  }

  /** Nothing polls in the kit, so every change of the log checks its buffers. */
  protected override bufferPacing() {
    return { clock: undefined, isRemote: false }
  }

  override trim(request: TrimRequest): Promise<TrimmedPartition[]> {
    return super.trim(request).finally(() => this.buffers.watch?.checkAll())
  }

  override deleteTopic(name: string): Promise<void> {
    return super.deleteTopic(name).finally(() => this.buffers.watch?.checkAll())
  }

  async stored(): Promise<void> {}

  /** Counts a stored batch, as a segment writer does. */
  count(records: number, bytes: number): void {
    const { doubles } = this.memory
    doubles[COUNTERS_AT + COUNTER_RECORDS] += records
    doubles[COUNTERS_AT + COUNTER_BYTES] += bytes
    doubles[COUNTERS_AT + COUNTER_BATCHES]++
    this.buffers.watch?.checkAll()
  }
}
