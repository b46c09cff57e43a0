import type { LogClient } from '../client/log-client.js'
import type { Following, PushedWindow } from '../client/shortcut.js'
import type { DirectPartition } from './direct-partition.js'
import { type KnownEnds, WANTS_BATCHES, WANTS_ENDS, WANTS_NOTHING } from './frames.js'

/** Limits on the pushes that wait for their readers: in all partitions, and in each. */
const PUSHED_BYTES_MAX = 8 * 1024 * 1024
const PUSHES_MAX = 1024
/** An older push is not used, because compaction may have removed its records since. */
const PUSH_MS_MAX = 1000
/** What a push costs beyond its bytes: a region, with its views. */
const PUSH_OVERHEAD_BYTES = 1024

export interface FollowsLink {
  /** The key of the session, or 0 without a connection. */
  readonly key: number
  /** Tells the owner the partition's `wants`. */
  sendFollow(partition: DirectPartition): void
}

/**
 * The partitions for which the main thread waits. The owner pushes their new records. Whenever it does not, the forwarding thread follows them.
 *
 * Invariant: a partition with `wakes` is either in `#subscribed` or in `#forwarded`; `#bytes` is the cost of all `pushed`.
 */
export class DirectFollows {
  readonly #client: LogClient
  readonly #link: FollowsLink
  /** By id. */
  readonly #subscribed = new Map<number, DirectPartition>()
  readonly #forwarded = new Map<DirectPartition, Following>()
  #ids = 0
  #bytes = 0

  constructor(client: LogClient, link: FollowsLink) {
    this.#client = client
    this.#link = link
  }

  follow(partition: DirectPartition, wake: () => void): Following {
    if (partition.wakes.add(wake).size === 1 && !this.#maybeSubscribe(partition)) this.#forward(partition)
    return {
      renew: () =>
        void (partition.wants === WANTS_NOTHING && partition.wakes.size > 0 && this.#maybeSubscribe(partition)),
      close: () => {
        if (!partition.wakes.delete(wake) || partition.wakes.size > 0) return
        this.#stopForwarding(partition)
        if (partition.wants === WANTS_NOTHING) return
        this.#forget(partition)
        this.#link.sendFollow(partition)
      },
    }
  }

  #maybeSubscribe(partition: DirectPartition): boolean {
    const { key } = this.#link
    const losses = key === 0 ? -1 : partition.checkedLosses(key)
    if (losses < 0) return false
    this.#stopForwarding(partition)
    partition.id = ++this.#ids
    partition.losses = losses
    this.#subscribed.set(partition.id, partition)
    this.#ask(partition, WANTS_BATCHES)
    return true
  }

  #ask(partition: DirectPartition, wants: number): void {
    partition.wants = wants
    this.#link.sendFollow(partition)
  }

  #forward(partition: DirectPartition): void {
    this.#forwarded.set(partition, this.#client.followByForwarder(partition.place))
  }

  #stopForwarding(partition: DirectPartition): void {
    this.#forwarded.get(partition)?.close()
    this.#forwarded.delete(partition)
  }

  #forget(partition: DirectPartition): void {
    this.#subscribed.delete(partition.id)
    partition.wants = WANTS_NOTHING
    this.#drop(partition)
  }

  #drop(partition: DirectPartition): void {
    this.#bytes -= costOf(partition)
    partition.drop()
  }

  /** Returns the partition, unless this thread has ended the subscription. */
  onTail(
    id: number,
    ends: KnownEnds,
    batches: Uint8Array,
    generation: number | undefined,
  ): DirectPartition | undefined {
    const partition = this.#subscribed.get(id)
    if (partition === undefined) return undefined
    if (this.#bytes + batches.length > PUSHED_BYTES_MAX)
      for (const each of this.#subscribed.values()) this.#fallBehind(each)
    else if (partition.pushed.length >= PUSHES_MAX) this.#fallBehind(partition)
    if (batches.length > 0 && partition.wants === WANTS_BATCHES) {
      const { baseOffset, position, offset } = ends
      const next =
        generation === undefined ? { baseOffset, position, offset } : { baseOffset, position, offset, generation }
      this.#bytes -= costOf(partition)
      partition.keep(batches, next, this.#client.machine.nowMs())
      this.#bytes += costOf(partition)
    }
    partition.advance(ends, partition.losses)
    return partition
  }

  /** The partition's readers use the files until one of them has caught up. */
  #fallBehind(partition: DirectPartition): void {
    if (partition.pushed.length === 0) return
    this.#drop(partition)
    this.#ask(partition, WANTS_ENDS)
  }

  caughtUp(partition: DirectPartition): void {
    if (partition.wants === WANTS_ENDS) this.#ask(partition, WANTS_BATCHES)
  }

  take(partition: DirectPartition, offset: number, highWatermark: number): PushedWindow | undefined {
    if (partition.pushed.length === 0) return undefined
    this.#bytes -= costOf(partition)
    partition.dropBefore(this.#client.machine.nowMs() - PUSH_MS_MAX)
    const window = partition.take(offset, highWatermark)
    this.#bytes += costOf(partition)
    return window
  }

  onEnd(id: number): void {
    const partition = this.#subscribed.get(id)
    if (partition === undefined) return
    this.#forget(partition)
    this.#forward(partition)
  }

  onDisconnected(): void {
    for (const id of [...this.#subscribed.keys()]) this.onEnd(id)
  }
}

const costOf = ({ pushed, pushedBytes }: DirectPartition): number => pushedBytes + pushed.length * PUSH_OVERHEAD_BYTES
