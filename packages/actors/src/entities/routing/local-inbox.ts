// Hands a subscription's records to a shard in the same thread, in place of the inbox of a shared log.
//
// The inbox only transports messages: a new shard never reads what was sent to an earlier one. So a record that skips it is as safe, and
// saves a replicated append. It saves a second one if it leads to an event: the event proves that the shard was not fenced, and every later
// shard finds it. All other outcomes are appended to the answers as usual, because a fenced shard may have decided on an outdated state.
//
// Other messages keep to the inbox. A failed append tells their senders that nothing was done. A record follows them there while its key has one.

import { whenAborted } from '@walrus-log/core'
import type { Origin } from './messages.js'

/** A subscription's record, as its route has it. */
export interface LocalRecord {
  readonly key: string
  /** An encoded `InboxValue`. */
  readonly value: Uint8Array
  readonly number: number
  readonly isNested: boolean
  readonly origin: Origin | undefined
  /** Its events are durable, and no answer follows. */
  onStored(): void
}

/** By kernel, and then by the partition's `id`. */
const inboxes = new WeakMap<object, Map<string, LocalInbox>>()

/** Owned by a shard whose greeting is durable, so that no other shard has its epoch. */
export class LocalInbox {
  /** The shard's. */
  readonly epoch: number
  #records: LocalRecord[] = []
  #wake: (() => void) | undefined

  constructor(epoch: number) {
    this.epoch = epoch
  }

  static find(kernel: object, id: string): LocalInbox | undefined {
    return inboxes.get(kernel)?.get(id)
  }

  /** If the shard ends first, the route sends the record again when it reads the next epoch, as it does with those in the inbox. */
  add(record: LocalRecord): void {
    if (this.#records.push(record) === 1) this.#wake?.()
  }

  /** Can be found until `signal` aborts. `take` runs in the caller's asynchronous context, not in the sender's. */
  async serve(kernel: object, id: string, signal: AbortSignal, take: (record: LocalRecord) => void): Promise<void> {
    if (signal.aborted) return
    const ofKernel = inboxes.get(kernel) ?? new Map<string, LocalInbox>()
    inboxes.set(kernel, ofKernel.set(id, this))
    whenAborted(signal, () => {
      if (ofKernel.get(id) === this) ofKernel.delete(id)
      this.#wake?.()
    })
    while (!signal.aborted) {
      const records = this.#records
      this.#records = []
      for (const record of records) take(record)
      if (this.#records.length > 0 || signal.aborted) continue
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
  }
}

/** Tells a partition from those of other entity types, and of an entity type whose topics were deleted. */
export const partitionId = (log: { readonly id: string }, partition: number): string => `${log.id} ${partition}`
