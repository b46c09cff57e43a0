import { checkName, isDenial, processWarning, WalrusError } from '@walrus-log/core'
import { performance } from '../runtime/timers.js'
import { toError } from '../system/kernel/errors.js'
import type { AnyContext } from './command-context.js'
import { initialStateOf } from './initial-state.js'
import { JournalLog } from './journal-log.js'
import type { CommandEvents, JournalStore, Recovery } from './journal-store.js'
import type { AnyOptions } from './journaled-options.js'
import { applyAt, recover } from './recovery.js'
import { isNewerVersion, migrateStored } from './versions.js'

/** The default number of events between snapshots. */
const SNAPSHOT_EVERY = 1_000

/** The first search for the newest snapshot covers one snapshot interval plus this many records. */
const WINDOW_RECORDS = 256

/** Trim failures are reported only after this long without a success, because some are expected during a failover or while a replica lags. */
const FAILED_TRIMS_MS = 60_000

/** The journal of an actor with its own topic, in which snapshots are stored among the events. Serves one incarnation. */
export class OwnJournal implements JournalStore {
  readonly isEntity = false
  readonly #options: AnyOptions
  readonly #context: AnyContext
  #opening: Promise<JournalLog> | undefined
  #log: JournalLog | undefined
  #apply: ((state: unknown, event: unknown, offset: number) => unknown) | undefined
  #isClosed = false
  #sinceSnapshot = 0
  #trimsFailSinceMs: number | undefined
  #hasWarnedOfTrim = false

  constructor(options: AnyOptions, context: AnyContext) {
    this.#options = options
    this.#context = context
  }

  async recover(): Promise<Recovery> {
    try {
      return await this.#recover()
    } catch (error) {
      // A restart would fail in the same way, so the actor ends at once, and its messages are refused with the reason.
      if (isDenial(error) || isNewerVersion(error)) this.#context.fail(toError(error), 'stop')
      throw error
    }
  }

  async #recover(): Promise<Recovery> {
    const { snapshotEvery = SNAPSHOT_EVERY, restore = same, apply } = this.#options
    this.#opening = this.#open()
    const log = await this.#opening
    this.#log = log
    this.#apply = applyAt(log.name, apply)
    const recovered = await recover(log.records(), {
      initial: () => initialStateOf(this.#options, this.#context.args),
      restore,
      apply: this.#apply,
      migrate: (what, value, version) => migrateStored(this.#options, what, value, version),
      window: Number.isFinite(snapshotEvery) ? snapshotEvery + WINDOW_RECORDS : WINDOW_RECORDS,
      onLost: (from, to) =>
        processWarning(
          `journal ${log.name} has lost offsets ${from} to ${to - 1}, so its actor continues without those events; restore a backup if you need them`,
          'WALRUS_SNAPSHOT',
        ),
    })
    this.#sinceSnapshot = recovered.events
    return recovered
  }

  apply(state: unknown, event: unknown, ahead: number): unknown {
    return this.#apply!(state, event, this.#log!.offsetNext + ahead)
  }

  currentCause(): undefined {}

  onRefused(): void {}

  mayBeReplaced(): boolean {
    return this.#log!.takeover.isNeeded
  }

  append(decision: CommandEvents): void {
    const { snapshotEvery = SNAPSHOT_EVERY } = this.#options
    const log = this.#log!
    if (decision.events.length === 0) return log.takeover.add(decision)
    const appended = log.append(decision.events)
    log.takeover.onAppending(appended, decision.events.length)
    appended.then(
      () => decision.settle(undefined),
      (error) => decision.settle(toError(error)),
    )
    this.#sinceSnapshot += decision.events.length
    if (this.#sinceSnapshot >= snapshotEvery) this.#snapshot(decision.state)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    const log = this.#log ?? (await this.#opening?.catch(() => undefined))
    await log?.close()
  }

  /** The state may include events that are not durable yet. That is safe, because the snapshot is appended after them. */
  #snapshot(state: unknown): void {
    const { snapshot = same, keepEvents = true, snapshotEvery = SNAPSHOT_EVERY } = this.#options
    const log = this.#log!
    this.#sinceSnapshot = 0
    let stored: unknown
    try {
      stored = log.storable(snapshot(state))
    } catch (error) {
      processWarning(`no snapshot of journal ${log.name} could be written: ${String(error)}`, 'WALRUS_SNAPSHOT')
      return
    }
    const offset = log.offsetNext
    log.snapshot(stored).then(
      () => {
        const events = keepEvents === true ? Number.POSITIVE_INFINITY : Number(keepEvents)
        // Allow for earlier snapshots, which also occupy offsets.
        const kept = events + Math.floor(events / snapshotEvery)
        // If the trim fails, the next snapshot retries it.
        if (offset - kept > 0) void this.#trim(log, offset - kept)
      },
      // Ignore a failed snapshot: the actor can continue without it. If the log is not writable, the next event will fail.
      ignore,
    )
  }

  async #trim(log: JournalLog, before: number): Promise<void> {
    try {
      await log.trim(before)
      this.#trimsFailSinceMs = undefined
      this.#hasWarnedOfTrim = false
    } catch (error) {
      this.#trimsFailSinceMs ??= performance.now()
      if (this.#hasWarnedOfTrim || this.#isClosed) return
      if (!isDenial(error) && performance.now() - this.#trimsFailSinceMs < FAILED_TRIMS_MS) return
      this.#hasWarnedOfTrim = true
      const message = `journal ${log.name} keeps growing, because it cannot be trimmed: ${toError(error).message}`
      processWarning(message, 'WALRUS_SNAPSHOT')
    }
  }

  #open(): Promise<JournalLog> {
    const { name } = this.#context
    const given = this.#options.journal?.(this.#context) ?? {}
    const topic = given.topic ?? (name.startsWith('$') ? undefined : `journal.${name}`)
    if (topic === undefined) {
      throw new WalrusError(
        'INVALID_ARGUMENT',
        'a journaled actor needs a name to find its journal; spawn it with a name, or set a topic in the option `journal`',
        { field: 'name' },
      )
    }
    if (this.#context.loop === 'blocking') {
      throw new WalrusError(
        'INVALID_ARGUMENT',
        "a journaled actor waits for the log, whose answers never reach a blocking thread; spawn it with loop: 'evented'",
        { field: 'loop' },
      )
    }
    this.#checkTopic(topic)
    const onLost = (error: Error): void => void (this.#isClosed || this.#context.fail(error, 'restart'))
    return JournalLog.open(this.#context.walrus, { ...given, topic }, this.#options, onLost)
  }

  /** Stops the actor if the topic name is invalid, because a restart cannot fix that. Its messages are refused with the reason. */
  #checkTopic(topic: string): void {
    try {
      checkName('topic', topic)
    } catch (cause) {
      const error = new WalrusError(
        'INVALID_ARGUMENT',
        `the actor cannot open its journal: ${toError(cause).message}. Give it another name, or set a topic in the option \`journal\``,
        { cause, field: 'topic' },
      )
      this.#context.fail(error, 'stop')
      throw error
    }
  }
}

function same(value: unknown): unknown {
  return value
}

function ignore(): void {}
