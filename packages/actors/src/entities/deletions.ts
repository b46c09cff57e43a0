// Deletes entities. A deletion waits for the key's earlier messages, passivates its entity, and appends a control record (`deleted.ts`).
// Later messages to the key wait until it is answered, so a deletion that is sent again after a crash cannot erase what they did.

import { isDenial } from '@walrus-log/core'
import { stoppedError, toError } from '../runtime/kernel/errors.js'
import type { Alarm } from '../runtime/timer-queue.js'
import { cutOffError } from './cut-off.js'
import type { Entity, Home } from './entity.js'
import { isOutage } from './entity-errors.js'
import { encodeValue } from './entity-type.js'
import type { Entry } from './entry.js'
import type { Message } from './messages.js'

/** An entity that answers nothing for so long is killed. Its handlers may be waiting for the deletion, or for a message after it. */
const STALLED_MS = 10_000
const OUTAGE_PAUSE_MS = 100

/** What deletions need of their shard. */
interface Target extends Home {
  take(message: Message): void
}

interface Deletion {
  readonly message: Message
  readonly entry: Entry
  readonly later: Message[]
  step: 'passivating' | 'loading' | 'writing'
  alarm: Alarm | undefined
}

/** Owned by the shard. Invariant: from the step `loading` on, the key has no entity. */
export class Deletions {
  readonly #shard: Target
  readonly #byKey = new Map<string, Deletion>()

  constructor(shard: Target) {
    this.#shard = shard
  }

  get size(): number {
    return this.#byKey.size
  }

  has(key: string): boolean {
    return this.#byKey.has(key)
  }

  /** Keeps the message if its key is being deleted. */
  maybeHold(message: Message): boolean {
    return this.#byKey.get(message.key)?.later.push(message) !== undefined
  }

  begin(message: Message): void {
    const entry = this.#shard.store.entries.pin(message.key)
    const deletion: Deletion = { message, entry, later: [], step: 'passivating', alarm: undefined }
    this.#byKey.set(entry.key, deletion)
    const entity = entry.holder as Entity | undefined
    if (entity === undefined) return void this.#delete(deletion)
    this.#watch(deletion, entity)
    entity.retire()
  }

  onPassivated(key: string): void {
    const deletion = this.#byKey.get(key)
    if (deletion?.step === 'passivating') void this.#delete(deletion)
  }

  /** The shard ends. What has not begun goes to the next one. */
  close(): void {
    for (const { message, later, step, alarm } of this.#byKey.values()) {
      alarm?.cancel()
      for (const waiting of step === 'writing' ? later.splice(0) : [message, ...later.splice(0)])
        if (waiting.envelope !== undefined) this.#shard.answers.refuse(waiting, stoppedError(waiting.method))
    }
    this.#byKey.clear()
  }

  #watch(deletion: Deletion, entity: Entity): void {
    const { kernel, store } = this.#shard
    const { open } = entity
    deletion.alarm = kernel.setAlarm(STALLED_MS, async () => {
      // Handlers that wait for the log have not stalled.
      await store.settled()
      if (deletion.step !== 'passivating' || this.#shard.isClosing) return
      this.#watch(deletion, entity)
      if (entity.open === open) entity.kill()
    })
  }

  async #delete(deletion: Deletion): Promise<void> {
    const shard = this.#shard
    const { message, entry } = deletion
    deletion.step = 'loading'
    deletion.alarm?.cancel()
    // It is loaded only to recognize a repeat. A state that cannot be loaded is one of the reasons for a deletion.
    try {
      await shard.store.entries.loadGuarded(entry)
    } catch (error) {
      if (isDenial(error)) return shard.fail(toError(error))
      if (isOutage(error) && !shard.isClosing) {
        deletion.alarm = shard.kernel.setAlarm(OUTAGE_PAUSE_MS, () => void this.#delete(deletion))
        return
      }
    }
    if (shard.isClosing) return
    deletion.step = 'writing'
    const isRepeat = message.call !== undefined && entry.memory?.begunOf(message.call) !== undefined
    const error = isRepeat ? undefined : await shard.store.appendDeletion(entry, message.call)
    await this.#reply(deletion, error)
    if (entry.memory === undefined) await (async () => shard.store.entries.load(entry))().catch(() => {})
    shard.store.entries.unpin(entry)
    // `close` hands the later messages back.
    if (shard.isClosing) return
    this.#byKey.delete(entry.key)
    for (const later of deletion.later) shard.take(later)
  }

  #reply({ message, entry }: Deletion, error: Error | undefined): Promise<unknown> | undefined {
    const { answers, store } = this.#shard
    if (message.envelope !== undefined) {
      if (error === undefined) answers.answer(message, undefined)
      else answers.refuse(message, cutOffError('delete', 'partition', error))
      return undefined
    }
    // Its sender sends it to the next shard, which knows whether it was done.
    if (error !== undefined) return undefined
    const headers = { epoch: store.epoch, call: message.call }
    return new Promise((resolve) => store.appendAnswer(entry, encodeValue(undefined), headers, resolve))
  }
}
