import { MessageChannel, type MessagePort } from 'node:worker_threads'
import {
  decodeWatermark,
  isWalrusError,
  loadWatermarks,
  NodeFileSystem,
  processWarning,
  STAGING_TOPIC,
  TIMER_MS_MAX,
  type TopicConfig,
  WalrusError,
  watermarkKey,
  watermarkPositions,
} from '@walrus-log/core'
import { entryUrl } from '../../../runtime/entries.js'
import { KeepAlive } from '../../../runtime/lanes/doorbell.js'
import {
  HEADER_SCRATCH_AT,
  HEADER_STORE_AT,
  HEADER_STORE_WAIT_MS_AT,
  STORE_NONE,
  STORE_OPEN,
} from '../../../runtime/memory/layout.js'
import type { SharedMemory } from '../../../runtime/memory/shared-memory.js'
import { clearInterval, performance, setInterval } from '../../../runtime/timers.js'
import type { TopicPlace } from '../../client/place.js'
import { storeFencedError } from '../../common/errors.js'
import { SharedPartition } from '../../common/shared-partition.js'
import { CURSOR_TOPIC } from '../../groups/coordinator/cursor-log.js'
import type { LinkPlace, LogNotice, OpenStore } from '../../store/store.js'
import { hasLocalLimits } from '../../store/store-options.js'
import { directoryOf, type LogLocation, openStore } from './store-opening.js'
import { StoreWaits } from './store-waits.js'

/** The default segment size with an object store. It is small because a new host must download the open segments before appending. */
export const STORE_SEGMENT_BYTES = 128 * 1024 * 1024
/** A scratch directory keeps the open segment, plus the previous one for readers that lag slightly. */
const SCRATCH_RETENTION = { bytes: 1 }
/** The longest interval between two timeout checks. */
const CHECK_MS_MAX = 500
/** The minimum time allowed for the last commit, so that it is attempted even if closing has used up the time limit. */
const LAST_COMMIT_MS_MIN = 1000
/** How long the owner of a shared log waits for the store before it leaves the files to its successor. All appends wait meanwhile. */
const HANDOVER_MS = 1000

/** Delivers notices to the store thread, and replays the open topics to its replacement after a restart. */
class Notices {
  count = 0
  /** The last `opened` notice of each open topic. */
  readonly #opened = new Map<string, LogNotice>()
  #port: MessagePort | undefined

  newLink({ buffers }: SharedMemory): LinkPlace {
    this.close()
    const { port1, port2 } = new MessageChannel()
    this.#port = port1
    for (const notice of this.#opened.values()) port1.postMessage(notice)
    return { module: entryUrl('store-link').href, port: port2, buffers }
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

/** The host's side of a writable log's object store. Notifies the store of changes, waits for its commits, and times out those waits. */
export class HostStore {
  readonly store: OpenStore
  readonly isScratch: boolean
  /** Called after a commit that makes more segments eligible for offloading. */
  onSettled: () => void = () => {}
  onFenced: () => void = () => {}
  /** The slots of the open partitions with `durability: 'store'`. */
  readonly awaiting = new Set<number>()
  readonly #location: LogLocation
  readonly #memory: SharedMemory
  readonly #notices: Notices
  readonly #waits: StoreWaits
  readonly #checkMs: number
  readonly #timer: NodeJS.Timeout
  readonly #keepAlive = new KeepAlive()
  /** When the current wait for the store began. Undefined while no append is waiting. */
  #laggingSinceMs: number | undefined
  /** The number of changes that the log had when `beforeExit` last waited for a commit. */
  #changesAtExit = 0
  #isHandover = false

  private constructor(store: OpenStore, location: LogLocation, memory: SharedMemory, notices: Notices) {
    this.store = store
    this.isScratch = location.scratch !== undefined
    this.#location = location
    this.#memory = memory
    this.#notices = notices
    this.#waits = new StoreWaits(store.url, store.timeoutMs)
    this.#checkMs = Math.ceil(Math.min(store.timeoutMs / 4, CHECK_MS_MAX))
    this.#timer = setInterval(() => this.#checkTimeouts(), this.#checkMs).unref()
    Atomics.store(memory.words, HEADER_STORE_WAIT_MS_AT, Math.min(store.timeoutMs, TIMER_MS_MAX))
    Atomics.store(memory.words, HEADER_SCRATCH_AT, Number(this.isScratch))
    // Use compare-and-swap, because the store thread may already have been fenced.
    Atomics.compareExchange(memory.words, HEADER_STORE_AT, STORE_NONE, STORE_OPEN)
  }

  /** The directory must be locked, and not yet recovered. */
  static async open(location: LogLocation, memory: SharedMemory, lockWaitMs: number): Promise<HostStore | undefined> {
    const notices = new Notices()
    let opened: HostStore | undefined
    try {
      const store = await openStore(location, {
        newLink: () => notices.newLink(memory),
        lockWaitMs,
        onEvent: ({ type }) => {
          if (type !== 'store-fenced' || opened === undefined) return
          opened.#checkTimeouts()
          opened.onFenced()
        },
        onSettled: () => opened?.onSettled(),
      })
      opened = store && new HostStore(store, location, memory, notices)
      return opened
    } finally {
      if (opened === undefined) notices.close()
    }
  }

  /** Returns the settings that apply on this host. A scratch directory is temporary, so every durability except `'none'` becomes `'store'`. */
  effective(config: TopicConfig): TopicConfig {
    if (!this.isScratch || config.name === CURSOR_TOPIC || config.name === STAGING_TOPIC) return config
    return { ...config, durability: config.durability === 'none' ? 'none' : 'store' }
  }

  /** Returns the settings for maintenance. A scratch directory does not keep the whole log. */
  maintained(config: TopicConfig): TopicConfig {
    return this.isScratch && !hasLocalLimits(config) ? { ...config, localRetention: SCRATCH_RETENTION } : config
  }

  readonly notify = (notice: LogNotice): void => this.#notices.post(notice)

  /** Resolves when everything that has reached its local durability is in the bucket. See `StoreWaits.limit` and `OpenStore.stored`. */
  async stored(waitsForever: boolean, topic?: string): Promise<void> {
    if (this.#memory.isFenced) throw storeFencedError()
    this.#keepAlive.hold()
    try {
      await this.#waits.limit(this.store.stored(topic), waitsForever, performance.now())
    } catch (error) {
      throw this.#withCause(error)
    } finally {
      this.#keepAlive.release()
    }
  }

  /** Like `stored`, after a change of `topic`. The change is already applied and will be uploaded, so a failure is an `UNKNOWN_OUTCOME`. */
  async changeStored(waitsForever: boolean, topic: string): Promise<void> {
    await this.stored(waitsForever, topic).catch((cause: Error) => {
      const message = `the change was applied on this host, but the object store has not confirmed it; check whether it took effect before you repeat it (${cause.message})`
      throw new WalrusError('UNKNOWN_OUTCOME', message, { cause })
    })
  }

  /**
   * For a `'store'` topic that a shared log's new owner opens while the store fails. Confirms the records that the last owner has
   * acknowledged, and returns true. Otherwise only a commit can tell which records are in the bucket.
   */
  maybeConfirmAcknowledged({ config, partitions }: TopicPlace): boolean {
    if (config.durability !== 'store' || this.#location.options.owned?.resumption === undefined) return false
    if (this.store.health().failure === undefined && !this.#memory.isFenced) return false
    const file = loadWatermarks(new NodeFileSystem(), directoryOf(this.#location))
    if (file === undefined) return false
    const positions = watermarkPositions(file)
    return partitions.every(({ partition, slot }) => {
      const at = positions.get(watermarkKey(config.name, config.createdMs, partition))
      const acknowledged = at === undefined ? undefined : decodeWatermark(file, at)
      const shared = new SharedPartition(this.#memory, slot)
      if (acknowledged === undefined || acknowledged.offset > shared.localOffset) return false
      shared.moveStored(acknowledged)
      return true
    })
  }

  /** Adds the store's last failure to a timeout error, which has no cause of its own. */
  #withCause(error: unknown): unknown {
    const { failure: cause } = this.store.health()
    if (!isWalrusError(error) || error.code !== 'STORE_UNAVAILABLE' || error.cause !== undefined || cause === undefined)
      return error
    const message = `${error.message.replace(`${error.code}: `, '')}. The cause: ${cause.message}`
    return new WalrusError(error.code, message, { cause })
  }

  /**
   * Called when the event loop has drained. Keeps the process alive for one more commit if the log has changed. `records` is the number of
   * records written so far.
   */
  beforeExit(records: number): void {
    const changes = records + this.#notices.count
    if (changes === this.#changesAtExit) return
    this.#changesAtExit = changes
    this.stored(false).catch((error: Error) => {
      processWarning(
        `the process is exiting with changes that may not be in ${this.store.url}: ${error.message}`,
        'WALRUS_NOT_STORED',
      )
    })
  }

  beginClosing(): void {
    this.#waits.beginClosing(performance.now())
  }

  /** Another process of this host continues the log. So all waits end soon, and `close` keeps the lease and does not reject. */
  beginHandover(): void {
    this.#isHandover = true
    this.#waits.setDeadline(performance.now() + HANDOVER_MS)
  }

  /** Rejects unless everything is in the bucket. No append waits for the store afterwards. */
  async close(): Promise<void> {
    const { timeoutMs } = this.store
    try {
      const leftMs = this.#waits.leftMs(performance.now())
      await this.store.close(Math.max(leftMs, Math.min(timeoutMs, LAST_COMMIT_MS_MIN)), this.#isHandover)
    } catch (error) {
      if (this.#isHandover) return
      if (!this.isScratch || !isWalrusError(error) || error.code !== 'STORE_UNAVAILABLE') throw this.#withCause(error)
      // Replace the store's own error, which advises keeping the directory. A scratch directory is about to be removed.
      throw this.#withCause(
        new WalrusError(
          'STORE_UNAVAILABLE',
          `${this.store.url} makes no progress, and may lack the last changes. It has every append that was acknowledged with durability 'store'; reopen the log and check the other appends`,
        ),
      )
    } finally {
      Atomics.store(this.#memory.words, HEADER_STORE_WAIT_MS_AT, 0)
      clearInterval(this.#timer)
      this.#notices.close()
    }
  }

  #checkTimeouts(): void {
    const lagging = [...this.awaiting]
      .map((slot) => new SharedPartition(this.#memory, slot))
      .filter((shared) => shared.localOffset > shared.durableOffset)
    const nowMs = performance.now()
    const { progress, hasDamage } = this.store.health()
    this.#waits.check({ ...this.store.stats(), progress }, nowMs, lagging.length > 0)
    this.#laggingSinceMs = lagging.length > 0 ? (this.#laggingSinceMs ?? nowMs) : undefined
    // Extend the appends' timeout while uploads make progress, unless a topic is damaged: its records are never uploaded.
    const isExtended = this.#waits.hasRecentProgress(nowMs) && !hasDamage
    const waitMs =
      this.store.timeoutMs + (isExtended ? Math.ceil(nowMs - (this.#laggingSinceMs ?? nowMs)) + this.#checkMs : 0)
    Atomics.store(
      this.#memory.words,
      HEADER_STORE_WAIT_MS_AT,
      this.#waits.hasTimedOut ? 0 : Math.min(waitMs, TIMER_MS_MAX),
    )
    // Wake the writers, which reject the appends that have timed out.
    for (const shared of lagging) shared.callForStore()
  }
}
