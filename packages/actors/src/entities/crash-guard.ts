// Finds the message that crashes its shard's thread or process. Inbox messages and reminders are redelivered after a crash, so such a
// message would stop all entities of that thread permanently. A state's `restore` or `apply` can crash the thread too, so loads are
// guarded like messages.
//
// A crash leaves no trace, so a shard writes crash marks to the checkpoint before it runs messages:
//
//   on open, the checkpoint         the shard
//   has no marks                    stores empty marks before its first message, runs at full speed, and removes them after `WATCH_MS`
//   has marks                       records each message before it starts, for `WATCH_MS`
//   lists a message as running      runs that suspect alone
//   says that a suspect ran alone   counts a crash against it, and refuses it at `CRASHES_MAX`
//
// A healthy shard therefore writes two records in total, and none per message.

import { createHash } from 'node:crypto'
import { WalrusError } from '@walrus-log/core'
import type { Alarm } from '../runtime/timer-queue.js'
import { queueMicrotask } from '../runtime/timers.js'
import type { KernelParts } from '../system/kernel/parts.js'
import { DueReminder } from './entity-reminders.js'
import { EntityMessage } from './routing/messages.js'
import type { EntityPartition } from './storage/entity-log.js'
import { hasCrashed } from './storage/reminder-set.js'
import type { CrashMarks } from './storage/states.js'

/** If a message takes longer than this to crash its thread, it is not identified as the cause. */
const WATCH_MS = 60_000
/** A message is refused after three crashes: one while other messages were running, and two while it ran alone. */
const CRASHES_MAX = 3
/** The most messages that may run at once; the rest wait. This bounds the size of the marks, which are rewritten for each turn's messages. */
const RUNNING_MAX = 1_000
/** Limits three waits: a suspect waiting for running messages, a message waiting for a suspect, and a message held by `RUNNING_MAX`. */
const HOLD_MS = 5_000
/** A shorter `HOLD_MS` for a suspect's first run. A thousand slow messages may become suspects at once, and their waits would add up. */
const FIRST_HOLD_MS = 50

/** If loading a key crashed, reminders and checkpoints do not load it again for this long, or until the partition is reopened. */
const REFUSED_LOAD_MS = 3_600_000
const LOAD_METHOD = 'restore or apply'

/** The entity that received a message. */
export interface GuardedEntity {
  start(message: EntityMessage): void
  refuse(message: EntityMessage, error: Error): void
}

interface GuardParts {
  readonly kernel: Pick<KernelParts, 'setAlarm' | 'services'>
  readonly log: EntityPartition
  /** Resolves when the marks are durable. If it rejects, the shard has failed. */
  store(marks: CrashMarks | undefined): Promise<void>
  onRefused(message: EntityMessage, error: Error): void
  /** Starts the loads that were deferred when the partition was opened. Returns false if there are none. */
  maybeLoadBacklog(): boolean
}

interface Held {
  readonly entity: GuardedEntity
  readonly message: EntityMessage
  /** Identifies the message across deliveries. */
  readonly token: number
}

/** A crash kills all shards of a thread, so they all wait while one of them runs a suspect. */
interface Thread {
  readonly guards: Set<EntityCrashGuard>
  /** The guard whose suspect is running or about to run. */
  holder: EntityCrashGuard | undefined
}

const threads = new WeakMap<object, Thread>()
/** Partitions whose previous shard in this thread could not remove its marks. Those marks do not indicate a crash. */
const staleMarks = new WeakSet<EntityPartition>()

/**
 * Owned by the shard.
 *
 * Invariants: the messages of one key start in the order of `maybeHold`; while `#isRecording`, a message starts only after marks that
 * list it as running are durable, except for a nested message when `#running` is full; `#queuedOf` and `#queue` hold the same messages.
 */
export class EntityCrashGuard {
  readonly #parts: GuardParts
  readonly #thread: Thread
  /** Whether messages have to pass through `#queue`. */
  #isOn = true
  #isRecording = false
  /** Whether the checkpoint has marks, or is about to. */
  #hasMarks = false
  readonly #queue = new Set<Held>()
  readonly #queuedOf = new Map<GuardedEntity, Held[]>()
  /** Messages that will start once the marks have next been written. */
  #starting: Held[] = []
  readonly #nested = new WeakSet<EntityMessage>()
  readonly #running = new Map<EntityMessage, number>()
  #alone: EntityMessage | undefined
  /** The crash count of each suspect, by token. */
  #crashes = new Map<number, number>()
  /** The loads that have not started. They must start even if the shard ends, because its checkpoint waits for them. */
  readonly #loads = new Set<() => void>()
  readonly #refusedLoads = new Map<string, { error: Error; untilMs: number }>()
  #watch: Alarm | undefined
  /** The deadline of the current wait. Either the head of `#queue` is waiting for its turn, or all messages are waiting for `#alone`. */
  #deadline: Alarm | undefined
  #hasWaited = false
  #isChanged = false
  #isBusy = false
  #isClosed = false

  constructor(parts: GuardParts) {
    this.#parts = parts
    this.#thread = threads.get(parts.kernel) ?? { guards: new Set(), holder: undefined }
    threads.set(parts.kernel, this.#thread)
  }

  /** `marks`: the marks that were in the checkpoint when the partition was opened. */
  open(marks: CrashMarks | undefined): void {
    const hasSurvived = staleMarks.delete(this.#parts.log)
    if (marks === undefined) return
    this.#hasMarks = true
    const crashes = new Map(marks.crashes)
    for (const token of hasSurvived ? [] : marks.running) {
      const before = crashes.get(token) ?? 0
      crashes.delete(token)
      crashes.set(token, token === marks.alone ? before + 1 : Math.max(before, 1))
    }
    this.#crashes = new Map([...crashes].slice(-2 * RUNNING_MAX))
    this.#isRecording = !hasSurvived || crashes.size > 0
  }

  /** Notes that an entity sent this message. Such a message must not wait for running messages, since one of them may be waiting for it. */
  noteNested(message: EntityMessage): void {
    if (this.#isRecording) this.#nested.add(message)
  }

  /** Returns false if the message may start immediately. */
  maybeHold(entity: GuardedEntity, message: EntityMessage): boolean {
    const isKnown = message instanceof DueReminder && hasCrashed(message.reminder)
    if (!(this.#isOn || isKnown) || this.#isClosed) return false
    if (isKnown) this.#isOn = this.#isRecording = true
    const held = { entity, message, token: this.#isRecording ? tokenOf(message) : 0 }
    if (isKnown) this.#crashes.set(held.token, Math.max(this.#crashesOf(held), CRASHES_MAX - 1))
    const queued = this.#queuedOf.getOrInsert(entity, [])
    queued.push(held)
    this.#queue.add(held)
    if (this.#nested.has(message) && this.#crashesOf(held) === 0) while (queued.length > 0) this.#admit(queued[0])
    this.#thread.guards.add(this)
    this.#hasMarks = true
    this.#watch ??= this.#parts.kernel.setAlarm(WATCH_MS, () => this.#endWatch())
    this.#proceedSoon()
    return true
  }

  /** Runs `load`, which restores a key's state outside any message. Fails with the error of `load`, or with `HANDLER_CRASHED`. */
  guardLoad(key: string, load: () => Promise<void> | undefined): Promise<void> | undefined {
    const { services } = this.#parts.kernel
    const refused = this.#refusedLoads.size > 0 ? this.#refusedLoads.get(key) : undefined
    if (refused !== undefined && services.nowMs() < refused.untilMs) throw refused.error
    if (!this.#isOn || this.#isClosed) return load()
    const message = new EntityMessage(key, LOAD_METHOD, [], LOAD_METHOD, 0, undefined, 0)
    return new Promise((resolve, reject) => {
      const start = (): void => {
        if (this.#loads.delete(start)) resolve((async () => load())().finally(() => this.onEnded(message)))
      }
      const refuse = (_: EntityMessage, error: Error): void => {
        this.#loads.delete(start)
        this.#refusedLoads.set(key, { error, untilMs: services.nowMs() + REFUSED_LOAD_MS })
        reject(error)
      }
      this.#loads.add(start)
      this.maybeHold({ start, refuse }, message)
    })
  }

  /** Called once the message's outcome is durable. */
  onEnded(message: EntityMessage): void {
    if (this.#running.size === 0 || !this.#running.has(message)) return
    // If `onStart` has replaced the reminder, the replacement fires next, and is still a suspect.
    if (!(message instanceof DueReminder && message.isSkipped)) this.#crashes.delete(this.#running.get(message)!)
    this.#running.delete(message)
    this.#isChanged = true
    if (message === this.#alone) {
      this.#alone = undefined
      this.#release()
    }
    for (const guard of this.#thread.guards) guard.#proceedSoon()
  }

  /** Called when the shard stops but its thread stays alive. The running messages must then not count as crashes. */
  close(): void {
    this.#stop()
    if (!this.#hasMarks) return
    const { log, store } = this.#parts
    staleMarks.add(log)
    store(this.#crashes.size > 0 ? { running: [], crashes: [...this.#crashes] } : undefined).then(
      () => staleMarks.delete(log),
      () => {},
    )
  }

  #stop(): void {
    this.#isClosed = true
    this.#watch?.cancel()
    this.#thread.guards.delete(this)
    this.#release()
    for (const start of this.#loads) start()
  }

  #endWatch(): void {
    const hasSuspect = this.#alone !== undefined || [...this.#queue].some((held) => this.#crashesOf(held) > 0)
    if (hasSuspect || this.#loads.size > 0 || this.#parts.maybeLoadBacklog()) {
      this.#watch = this.#parts.kernel.setAlarm(WATCH_MS, () => this.#endWatch())
      return
    }
    this.#watch = undefined
    this.#isRecording = this.#hasMarks = false
    this.#crashes.clear()
    this.#running.clear()
    this.#isChanged = true
    this.#release()
    this.#proceedSoon()
  }

  /** Defers `#proceed`, so that the messages of one turn are batched, as are those that arrive during a write. */
  #proceedSoon(): void {
    if (this.#isBusy) return
    this.#isBusy = true
    // The error needs no reporting here, because a failed write has already failed the shard.
    queueMicrotask(() => void this.#proceed().catch(() => this.#stop()))
  }

  async #proceed(): Promise<void> {
    while (!this.#isClosed) {
      const suspect = this.#admitQueued()
      if (this.#starting.length === 0 && !this.#isChanged) break
      const starting = this.#starting.splice(0)
      const holdMs = suspect && this.#holdMsOf(suspect)
      await Promise.all([this.#store(), ...(suspect === undefined ? [] : this.#unmarkOthers())])
      if (this.#isClosed) return
      if (holdMs !== undefined) this.#setDeadline(holdMs, () => this.#release())
      for (const { entity, message } of starting) entity.start(message)
      if (this.#isRecording) continue
      for (const held of this.#queue) this.#admit(held)
      for (const { entity, message } of this.#starting.splice(0)) entity.start(message)
      this.#isOn = false
    }
    this.#isBusy = false
  }

  /** Admits messages from the head of the queue until one has to wait. Stops after admitting a suspect, and returns it. */
  #admitQueued(): Held | undefined {
    const thread = this.#thread
    for (const held of this.#queue) {
      const crashes = this.#crashesOf(held)
      const isSuspect = crashes > 0 && crashes < CRASHES_MAX
      // Release the thread if it was reserved for a suspect that is no longer next in the queue.
      if (thread.holder === this && this.#alone === undefined && !isSuspect) this.#release()
      if (this.#isRecording && this.#mustWait(held, isSuspect)) return undefined
      this.#admit(held)
      if (!isSuspect) continue
      this.#alone = held.message
      return held
    }
    if (thread.holder === this && this.#alone === undefined) this.#release()
    return undefined
  }

  #mustWait(held: Held, isSuspect: boolean): boolean {
    const thread = this.#thread
    if (thread.holder !== undefined && (thread.holder !== this || this.#alone !== undefined)) return true
    if (isSuspect && thread.holder === undefined) {
      thread.holder = this
      // An earlier suspect that is still running is no longer alone.
      this.#alone = undefined
      this.#clearDeadline()
    }
    const isBlocked = isSuspect
      ? [...thread.guards].some((guard) => guard.#running.size > 0)
      : this.#running.size >= RUNNING_MAX
    if (isBlocked && !this.#hasWaited) {
      if (this.#deadline !== undefined) return true
      this.#setDeadline(isSuspect ? this.#holdMsOf(held) : HOLD_MS, () => {
        this.#hasWaited = true
        this.#proceedSoon()
      })
      return true
    }
    this.#clearDeadline()
    // Make room by no longer tracking the running messages. Having run this long, they are the least likely to crash the thread.
    if (this.#running.size >= RUNNING_MAX)
      for (const message of this.#running.keys()) if (message !== this.#alone) this.#running.delete(message)
    return false
  }

  /** `held` must be the first queued message of its entity. */
  #admit(held: Held): void {
    const { entity, message, token } = held
    const queued = this.#queuedOf.get(entity)!
    queued.shift()
    if (queued.length === 0) this.#queuedOf.delete(entity)
    this.#queue.delete(held)
    if (this.#crashesOf(held) < CRASHES_MAX) {
      if (this.#isRecording && this.#running.size < RUNNING_MAX) this.#running.set(message, token)
      this.#starting.push(held)
      return
    }
    // If the message is retried, let it run alone once more. A load gets no such chance, since it would be retried immediately.
    if (message.method !== LOAD_METHOD) this.#crashes.set(token, CRASHES_MAX - 1)
    this.#isChanged = true
    const error = crashError(message.method)
    this.#parts.onRefused(message, error)
    entity.refuse(message, error)
  }

  /** Clears `#alone` in the other guards, because only the suspect that started last counts as running alone. */
  #unmarkOthers(): Promise<void>[] {
    const others = [...this.#thread.guards].filter((guard) => guard !== this && guard.#alone !== undefined)
    return others.map((guard) => {
      guard.#alone = undefined
      return guard.#store().catch(() => {})
    })
  }

  #store(): Promise<void> {
    this.#isChanged = false
    if (!this.#hasMarks) return this.#parts.store(undefined)
    const alone = this.#alone && this.#running.get(this.#alone)
    return this.#parts.store({ running: [...this.#running.values()], alone, crashes: [...this.#crashes] })
  }

  /** Releases the thread, so that queued messages proceed. The other shards go first. */
  #release(): void {
    const thread = this.#thread
    this.#clearDeadline()
    if (thread.holder !== this) return
    thread.holder = undefined
    if (thread.guards.delete(this)) thread.guards.add(this)
    for (const guard of thread.guards) guard.#proceedSoon()
  }

  #setDeadline(ms: number, onPassed: () => void): void {
    this.#clearDeadline()
    this.#deadline = this.#parts.kernel.setAlarm(ms, onPassed)
  }

  #clearDeadline(): void {
    this.#deadline?.cancel()
    this.#deadline = undefined
    this.#hasWaited = false
  }

  #crashesOf({ token }: Held): number {
    return this.#crashes.get(token) ?? 0
  }

  #holdMsOf(suspect: Held): number {
    return this.#crashesOf(suspect) > 1 ? HOLD_MS : FIRST_HOLD_MS
  }
}

/** The token of a subscription's record, or of a message with an id, stays the same when another process resends it. */
function tokenOf(message: EntityMessage): number {
  const { key, source, position, id, call } = message
  const name = message instanceof DueReminder ? [message.name] : source === undefined ? id : [source, position!.offset]
  if (name === undefined) return call!
  return createHash('sha256')
    .update(JSON.stringify([key, name]))
    .digest()
    .readUIntBE(0, 6)
}

function crashError(method: string): WalrusError {
  return new WalrusError(
    'HANDLER_CRASHED',
    `the entity's process or thread ended repeatedly while only '${method}' was being handled; see that process's output for the cause`,
  )
}
