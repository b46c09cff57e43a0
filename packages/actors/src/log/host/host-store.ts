import { MessageChannel, type MessagePort } from 'node:worker_threads'
import { isWalrusError, type TopicConfig, WalrusError } from '@walrus-log/core'
import { KeepAlive } from '../../runtime/lanes/doorbell.js'
import {
  HEADER_SCRATCH_AT,
  HEADER_STORE_AT,
  HEADER_STORE_WAIT_MS_AT,
  STORE_NONE,
  STORE_OPEN,
} from '../../runtime/memory/layout.js'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import { bundleOf } from '../../runtime/threads/bundle.js'
import { clearInterval, performance, setInterval } from '../../runtime/timers.js'
import { CURSOR_TOPIC } from '../groups/coordinator/cursor-log.js'
import { storeFencedError } from '../shared/errors.js'
import { SharedPartition } from '../shared/shared-partition.js'
import type { LinkPlace, LogNotice, OpenStore } from '../shared/store.js'
import { hasLocalLimits } from '../shared/store-options.js'
import { type LogLocation, openStore } from './store-opening.js'
import { StoreWaits } from './store-waits.js'

/** A new host downloads the open segments before it can append. */
export const STORE_SEGMENT_BYTES = 128 * 1024 * 1024
/** A scratch directory keeps the open segment, and the one before it for readers that lag a little. */
const SCRATCH_RETENTION = { bytes: 1 }
/** How often time limits are checked, at most. */
const LOOK_MS_MAX = 500
/** The last commit gets one attempt, even if closing has used up the time limit. */
const LAST_COMMIT_MS_MIN = 1000

const WAIT_MS_MAX = 2 ** 31 - 1

/** Brings the notices to the store thread, and to the next one if that is replaced. */
class Notices {
  count = 0
  /** The last `opened` of each open topic. */
  readonly #opened = new Map<string, LogNotice>()
  #port: MessagePort | undefined

  newLink({ buffers }: SharedMemory): LinkPlace {
    this.close()
    const { port1, port2 } = new MessageChannel()
    this.#port = port1
    for (const notice of this.#opened.values()) port1.postMessage(notice)
    return { module: bundleOf(new URL('../commit/store-link.js', import.meta.url)).href, port: port2, buffers }
  }

  post(notice: LogNotice): void {
    this.count++
    if (notice.type === 'opened') this.#opened.set(notice.topic, notice)
    else if (notice.type === 'closed') this.#opened.delete(notice.topic)
    this.#port?.postMessage(notice)
  }

  close(): void {
    this.#port?.close()
  }
}

/** A writing log's object store, as its host uses it: tells it of changes, waits for it, and ends waits that take too long. */
export class HostStore {
  readonly store: OpenStore
  readonly isScratch: boolean
  /** Called after a commit that has settled segments. */
  onSettled: () => void = () => {}
  /** The slots of the open partitions with `durability: 'store'`. */
  readonly awaiting = new Set<number>()
  readonly #memory: SharedMemory
  readonly #notices: Notices
  readonly #waits: StoreWaits
  readonly #lookMs: number
  readonly #timer: NodeJS.Timeout
  readonly #keepAlive = new KeepAlive()
  /** Since when appends have been waiting for the store without a break. */
  #laggingSinceMs: number | undefined
  /** The changes for which `beforeExit` has last waited. */
  #changesAtExit = 0

  private constructor(store: OpenStore, isScratch: boolean, memory: SharedMemory, notices: Notices) {
    this.store = store
    this.isScratch = isScratch
    this.#memory = memory
    this.#notices = notices
    this.#waits = new StoreWaits(store.url, store.timeoutMs)
    this.#lookMs = Math.ceil(Math.min(store.timeoutMs / 4, LOOK_MS_MAX))
    this.#timer = setInterval(() => this.#look(), this.#lookMs).unref()
    Atomics.store(memory.words, HEADER_STORE_WAIT_MS_AT, Math.min(store.timeoutMs, WAIT_MS_MAX))
    Atomics.store(memory.words, HEADER_SCRATCH_AT, Number(isScratch))
    // The store thread may have been fenced already.
    Atomics.compareExchange(memory.words, HEADER_STORE_AT, STORE_NONE, STORE_OPEN)
  }

  /** The directory is locked, and not recovered yet. */
  static async open(location: LogLocation, memory: SharedMemory, lockWaitMs: number): Promise<HostStore | undefined> {
    const notices = new Notices()
    let opened: HostStore | undefined
    try {
      const store = await openStore(location, {
        newLink: () => notices.newLink(memory),
        lockWaitMs,
        onEvent: ({ type }) => {
          if (type === 'store-fenced' && opened !== undefined) opened.#look()
        },
        onSettled: () => opened?.onSettled(),
      })
      opened = store && new HostStore(store, location.scratch !== undefined, memory, notices)
      return opened
    } finally {
      if (opened === undefined) notices.close()
    }
  }

  /** The settings that hold on this host. A scratch directory outlives nothing, so there every durability but `'none'` means the bucket. */
  effective(config: TopicConfig): TopicConfig {
    if (!this.isScratch || config.name === CURSOR_TOPIC) return config
    return { ...config, durability: config.durability === 'none' ? 'none' : 'store' }
  }

  /** The same for maintenance: a scratch directory does not keep the whole log. */
  maintained(config: TopicConfig): TopicConfig {
    return this.isScratch && !hasLocalLimits(config) ? { ...config, localRetention: SCRATCH_RETENTION } : config
  }

  readonly notify = (notice: LogNotice): void => this.#notices.post(notice)

  /** Resolves when all that has its local durability is in the bucket. See `StoreWaits.limit` and `OpenStore.stored`. */
  async stored(isPatient: boolean, topic?: string): Promise<void> {
    if (this.#memory.isFenced) throw storeFencedError()
    this.#keepAlive.hold()
    try {
      await this.#waits.limit(this.store.stored(topic), isPatient, performance.now())
    } catch (error) {
      throw this.#withCause(error)
    } finally {
      this.#keepAlive.release()
    }
  }

  /** The same after a change of `topic`. The change is made and will be uploaded, so a failure does not say that nothing has happened. */
  async changeStored(isPatient: boolean, topic: string): Promise<void> {
    await this.stored(isPatient, topic).catch((cause: Error) => {
      const message = `the change is made on this host, but the object store has not confirmed it; check whether it holds before you repeat it (${cause.message})`
      throw new WalrusError('UNKNOWN_OUTCOME', message, { cause })
    })
  }

  /** A time limit does not know why the store has made no progress. */
  #withCause(error: unknown): unknown {
    const { failure: cause } = this.store.health()
    if (!isWalrusError(error) || error.code !== 'STORE_UNAVAILABLE' || error.cause !== undefined || cause === undefined)
      return error
    const message = `${error.message.replace(`${error.code}: `, '')}. The cause: ${cause.message}`
    return new WalrusError(error.code, message, { cause })
  }

  /** The process is about to end by itself. Keeps it alive for one more commit if the log has changed. `records`: written so far. */
  beforeExit(records: number): void {
    const changes = records + this.#notices.count
    if (changes === this.#changesAtExit) return
    this.#changesAtExit = changes
    this.stored(false).catch((error: Error) => {
      process.emitWarning(`the process ends with changes that may not be in ${this.store.url}: ${error.message}`, {
        code: 'WALRUS_NOT_STORED',
      })
    })
  }

  beginClosing(): void {
    this.#waits.beginClosing(performance.now())
  }

  /** Rejects unless everything is in the bucket. No append waits for the store afterwards. */
  async close(): Promise<void> {
    const { timeoutMs } = this.store
    try {
      await this.store.close(Math.max(this.#waits.leftMs(performance.now()), Math.min(timeoutMs, LAST_COMMIT_MS_MIN)))
    } catch (error) {
      if (!this.isScratch || !isWalrusError(error) || error.code !== 'STORE_UNAVAILABLE') throw this.#withCause(error)
      // The store's advice is to keep the directory, which is about to be removed.
      throw this.#withCause(
        new WalrusError(
          'STORE_UNAVAILABLE',
          `${this.store.url} makes no progress, and may lack the last changes. It has every append acknowledged with 'store'; open the log again and check the others`,
        ),
      )
    } finally {
      Atomics.store(this.#memory.words, HEADER_STORE_WAIT_MS_AT, 0)
      clearInterval(this.#timer)
      this.#notices.close()
    }
  }

  #look(): void {
    const lagging = [...this.awaiting]
      .map((slot) => new SharedPartition(this.#memory, slot))
      .filter((shared) => shared.localOffset > shared.durableOffset)
    const nowMs = performance.now()
    const { progress, hasDamage } = this.store.health()
    this.#waits.look({ ...this.store.stats(), progress }, nowMs, lagging.length > 0)
    this.#laggingSinceMs = lagging.length > 0 ? (this.#laggingSinceMs ?? nowMs) : undefined
    // Appends wait for as long as an upload advances, unless they may be those of a topic that is left out of it.
    const isExtended = this.#waits.hasRecentProgress(nowMs) && !hasDamage
    const waitMs =
      this.store.timeoutMs + (isExtended ? Math.ceil(nowMs - (this.#laggingSinceMs ?? nowMs)) + this.#lookMs : 0)
    Atomics.store(
      this.#memory.words,
      HEADER_STORE_WAIT_MS_AT,
      this.#waits.hasGivenUp ? 0 : Math.min(waitMs, WAIT_MS_MAX),
    )
    // The writers end the appends that have waited too long.
    for (const shared of lagging) shared.callForStore()
  }
}
