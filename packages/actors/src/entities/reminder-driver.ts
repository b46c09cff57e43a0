// Turns a partition's due reminders into messages to their entities. It loads a key's state first, so that only a reminder that is really
// due activates an entity.

import { isDenial, isPromise } from '@walrus-log/core'
import { DueAlarm, thisClock } from '../runtime/due-alarm.js'
import { toError } from '../system/kernel/errors.js'
import type { Home } from './entity.js'
import { isOutage } from './entity-errors.js'
import { Firing } from './entity-reminders.js'
import { warn } from './entity-type.js'
import type { Entry } from './storage/entry.js'
import { SKEW_MS_MAX } from './storage/reminder-set.js'

/** So many keys are looked at before other messages get their turn, and the disk has to catch up. */
const LOOKS_AT_ONCE = 256
/** A state that could not be read is tried again after this time. */
const AGAIN_MS = 5_000
/** A fault in a handler may hit a million reminders. */
const WARNING_PAUSE_MS = 1_000

/** What the driver needs of its shard. */
interface Target extends Home {
  /** Also while `runReminder` changes the key. */
  isDeleting(key: string): boolean
  take(firing: Firing): void
}

/** Owned by the shard. Invariant: the alarm is set to the first item, unless `#isPaused`. */
export class ReminderDriver {
  readonly #shard: Target
  readonly #alarm = new DueAlarm(
    thisClock,
    () => void this.#run().catch((error) => this.#shard.fail(toError(error))),
    (byMs) => {
      if (byMs > SKEW_MS_MAX) this.#shard.store.entries.due.bringForward(byMs)
    },
  )
  /** Reminders that were given to their entities and are not over. `awakeMax` bounds them, because each keeps its entity active. */
  #running = 0
  #isLooking = false
  #isClosed = false
  #warnedMs = Number.NEGATIVE_INFINITY

  constructor(shard: Target) {
    this.#shard = shard
  }

  /** The partition is open. */
  start(): void {
    this.#shard.store.entries.due.onChange = () => this.#arm()
    this.#arm()
  }

  /** What is due from now on is left to the next shard. */
  close(): void {
    this.#isClosed = true
    this.#alarm.cancel()
  }

  get #isFull(): boolean {
    return this.#isClosed || this.#running >= this.#shard.kind.settings.awakeMax
  }

  get #isPaused(): boolean {
    return this.#isLooking || this.#isFull
  }

  #arm(): void {
    if (!this.#isPaused) this.#alarm.set(this.#shard.store.entries.due.nextMs)
  }

  async #run(): Promise<void> {
    if (this.#isLooking) return
    const { store } = this.#shard
    this.#isLooking = true
    await store.eventsSettled()
    const nowMs = thisClock.dateMs()
    const looks: (Promise<void> | undefined)[] = []
    while (looks.length < LOOKS_AT_ONCE && !this.#isFull) {
      const item = store.entries.due.take(nowMs, nowMs + AGAIN_MS)
      if (item === undefined) break
      looks.push(typeof item === 'string' ? this.#look(item) : this.#lookAtState(item))
    }
    await Promise.all(looks)
    this.#isLooking = false
    this.#arm()
  }

  #lookAtState(number: number): Promise<void> | undefined {
    const { store } = this.#shard
    const look = (key: string | undefined): Promise<void> | undefined => {
      // A newer state has taken its place and its item, or else it is tried again.
      if (key === undefined) return undefined
      store.entries.due.setState(number, Number.POSITIVE_INFINITY)
      store.entries.due.lowerKey(key, thisClock.dateMs() + AGAIN_MS)
      return this.#look(key)
    }
    const failed = (error: unknown): undefined => this.#report('a state with reminders could not be read', error)
    try {
      const key = store.entries.keyOfState(number)
      return isPromise(key) ? key.then(look, failed) : look(key)
    } catch (error) {
      return failed(error)
    }
  }

  #look(key: string): Promise<void> | undefined {
    const { store } = this.#shard
    if (this.#isClosed || this.#shard.isDeleting(key)) return undefined
    const entry = store.entries.pin(key)
    const loaded = (): undefined => {
      this.#fire(entry)
      store.entries.unpin(entry)
    }
    const failed = (error: unknown): undefined => {
      store.entries.due.postpone(key, thisClock.dateMs())
      store.entries.unpin(entry)
      this.#report(`the reminders of ${JSON.stringify(key)} wait, because its state could not be loaded`, error)
    }
    let loading: Promise<void> | undefined
    try {
      loading = store.entries.loadGuarded(entry)
    } catch (error) {
      return failed(error)
    }
    return loading === undefined ? loaded() : loading.then(loaded, failed)
  }

  /** One reminder at a time, so that those of other keys that were due earlier come between. */
  #fire(entry: Entry): void {
    const shard = this.#shard
    if (entry.memory!.maybeExpire(thisClock.dateMs())) entry.isChanged = true
    const next = entry.memory!.reminders?.next(entry.busyReminders)
    const mayFire = !this.#isClosed && !shard.isClosing && !shard.isDeleting(entry.key)
    if (next !== undefined && next.dueMs <= thisClock.dateMs() && mayFire) {
      this.#running++
      shard.take(new Firing(entry.key, next.reminder, this.#onOver))
    }
    shard.store.entries.trackReminders(entry)
  }

  readonly #onOver = ({ key, name }: Firing, error: Error | undefined): void => {
    this.#running--
    this.#arm()
    if (error !== undefined) this.#report(`the reminder '${name}' of ${JSON.stringify(key)} has failed`, error)
  }

  #report(words: string, error: unknown): undefined {
    const { kernel, kind } = this.#shard
    if (this.#shard.isClosing || isOutage(error)) return
    if (isDenial(error)) return void this.#shard.fail(toError(error))
    const nowMs = kernel.services.nowMs()
    if (nowMs - this.#warnedMs < WARNING_PAUSE_MS) return
    this.#warnedMs = nowMs
    warn(`entities of ${kind.log.name}: ${words}`, (error as Error).cause ?? error)
  }
}
