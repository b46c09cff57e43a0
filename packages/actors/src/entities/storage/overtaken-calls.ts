// A message that stores no event is known to be handled only once its answer is durable. If a later event of its key is stored first, that
// event *overtakes* the message, and lists its number. After a crash the resent message then runs on the state before that event, as it
// did the first time, and cannot undo what its sender asked for afterwards.

import { unpack } from '../../log/values/msgpack.js'
import type { ReminderChange } from './reminder-set.js'

/** Limit on the remembered names of reminders. Beyond it, the earlier states are dropped with them. */
const NAMES_MAX = 10_000

/** What the messages that one event has overtaken have in common. */
interface Overtaking {
  readonly timeMs: number
  /** `#changes` before the event. */
  readonly changes: number
  /** Undefined if the state was too large to keep, or has been deleted. */
  past: { readonly before: unknown } | undefined
}

/** What an overtaken message needs to run again. */
export interface OvertakenPast {
  readonly before: unknown
  /** Whether this reminder has been set or cancelled since. */
  hasChanged(name: string): boolean
}

export interface StoredOvertaken {
  calls: [calls: number[], timeMs: number, changes: number, before?: Uint8Array][]
  reminders: [name: string, change: number][]
}

/** One entity's overtaken messages that have no durable answer. Pure. */
export class OvertakenCalls {
  readonly #calls = new Map<number, Overtaking>()
  /** The number of each reminder's last change. */
  #reminders = new Map<string, number>()
  #changes = 0

  static restore({ calls, reminders }: StoredOvertaken, restoreState: (bytes: Uint8Array) => unknown): OvertakenCalls {
    const restored = new OvertakenCalls()
    restored.#reminders = new Map(reminders)
    restored.#changes = reminders.reduce((last, [, change]) => Math.max(last, change), 0)
    for (const [numbers, timeMs, changes, before] of calls) {
      const overtaking = { timeMs, changes, past: before && { before: restoreState(before) } }
      for (const call of numbers) restored.#calls.set(call, overtaking)
    }
    return restored
  }

  get size(): number {
    return this.#calls.size
  }

  has(call: number): boolean {
    return this.#calls.has(call)
  }

  /** The first event that lists a call counts. */
  add(calls: readonly number[], before: unknown, timeMs: number): void {
    const overtaking = { timeMs, changes: this.#changes, past: { before } }
    for (const call of calls) if (!this.#calls.has(call)) this.#calls.set(call, overtaking)
  }

  delete(call: number): boolean {
    return this.#calls.delete(call)
  }

  /** `packed` is an event's header `reminders`. */
  noteReminders(packed: Uint8Array): void {
    this.#changes++
    for (const [name] of unpack(packed) as ReminderChange[]) this.#reminders.set(name, this.#changes)
    if (this.#reminders.size > NAMES_MAX) this.dropStates()
  }

  dropStates(): void {
    for (const overtaking of this.#calls.values()) overtaking.past = undefined
    this.#reminders.clear()
    this.#changes = 0
  }

  dropBefore(timeMs: number): void {
    for (const [call, overtaking] of this.#calls) if (overtaking.timeMs < timeMs) this.#calls.delete(call)
  }

  pastOf(call: number): OvertakenPast | undefined {
    const { past, changes } = this.#calls.get(call)!
    return past && { before: past.before, hasChanged: (name) => (this.#reminders.get(name) ?? 0) > changes }
  }

  /** `encodeState` returns undefined if there is no room. */
  store(encodeState: (state: unknown) => Uint8Array | undefined): StoredOvertaken {
    const stored = new Map<Overtaking, StoredOvertaken['calls'][number]>()
    for (const [call, overtaking] of this.#calls) {
      const { timeMs, changes, past } = overtaking
      if (!stored.has(overtaking)) {
        const before = past && encodeState(past.before)
        stored.set(overtaking, before === undefined ? [[], timeMs, changes] : [[], timeMs, changes, before])
      }
      stored.get(overtaking)![0].push(call)
    }
    return { calls: [...stored.values()], reminders: [...this.#reminders] }
  }
}
