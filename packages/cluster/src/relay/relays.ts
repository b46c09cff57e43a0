import { isRelayRequest, type RelayReply } from '@walrus-log/actors/internal/log/forward/protocol/relay.js'
import { type Clock, type PoolGauge, type PoolGauges, type Timer, WalrusError } from '@walrus-log/core'
import { RELAY_BYTES_MAX, type RelayUsage } from './mailbox.js'
import { type Confirm, PartitionRelay } from './partition-relay.js'

const TICK_MS = 1000

/** The relays of an owner or a node, by partition. One exists from a shard's offer until that shard is gone. Pure. */
export class Relays {
  readonly usage: RelayUsage = { bytes: 0 }
  readonly #clock: Pick<Clock, 'after'>
  readonly #confirm: Confirm | undefined
  readonly #relays = new Map<string, PartitionRelay>()
  #timer: Timer | undefined
  #gauge: PoolGauge | undefined

  constructor(clock: Pick<Clock, 'after'>, confirm?: Confirm) {
    this.#clock = clock
    this.#confirm = confirm
  }

  measure(pools: PoolGauges): void {
    this.#gauge = pools.add({
      name: 'relay_bytes',
      what: 'bytes for relayed messages and answers of entities',
      max: RELAY_BYTES_MAX,
      used: () => this.usage.bytes,
      users: () => [],
      remedy:
        'look for blocked processes that run or ask entities. Further messages go through the log, which is slower',
    })
  }

  call(partition: string, request: unknown): Promise<RelayReply> | null {
    if (!isRelayRequest(request))
      throw new WalrusError('INVALID_ARGUMENT', 'this is not a request to a relay; run the same version of walrus')
    if (request[0] === 'offer' && !this.#relays.has(partition) && this.usage.bytes < RELAY_BYTES_MAX) {
      this.#relays.set(partition, new PartitionRelay(this.usage, this.#confirm))
      this.#timer ??= this.#clock.after(TICK_MS, this.#tick)
    }
    return this.#relays.get(partition)?.call(request) ?? null
  }

  /** Ends all sessions of the partition. See `PartitionRelay.fence`. */
  fence(partition: string): void {
    this.#relays.get(partition)?.fence()
    this.#relays.delete(partition)
  }

  fenceWhere(isFenced: (partition: string) => boolean): void {
    for (const partition of this.#relays.keys()) if (isFenced(partition)) this.fence(partition)
  }

  readonly #tick = (): void => {
    this.#gauge?.check()
    for (const [partition, relay] of this.#relays) {
      relay.tick()
      if (relay.isIdle) this.#relays.delete(partition)
    }
    this.#timer = this.#relays.size === 0 ? undefined : this.#clock.after(TICK_MS, this.#tick)
  }

  /** No call may follow. */
  close(): void {
    this.fenceWhere(() => true)
    this.#timer?.cancel()
  }
}
