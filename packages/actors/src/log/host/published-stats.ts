import { promises as files } from 'node:fs'
import path from 'node:path'
import { isLockHeld, STATS_FILE, systemErrorCode } from '@walrus-log/core'
import { LANE_HEAD_AT, LANE_RING_BYTES_AT, LANE_TAIL_AT, laneAt } from '../../runtime/memory/layout.js'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import { clearInterval, setInterval } from '../../runtime/timers.js'
import { openLanes } from '../lanes/lane-table.js'
import type { StoreStats, WalrusStats, WriterStats } from '../shared/stats.js'

/** The published statistics of one writer thread, counted since the log was opened. */
export interface PublishedWriter extends Omit<WriterStats, 'partitions'> {
  /** The number of partitions that it writes. */
  partitions: number
  /** The number of its open lanes (ring buffers that producers fill). */
  lanes: number
  /** The capacity of these lanes in bytes. */
  laneBytes: number
  /** Bytes in them that are not written yet. */
  laneBytesUsed: number
}

/** The statistics that the writing process publishes for other processes. */
export interface PublishedStats {
  /** The process that writes. */
  pid: number
  /** Version of Node. */
  node: string
  /** When they were published. They are not republished while nothing changes. */
  timeMs: number
  /** Its threads that write segments. */
  writers: PublishedWriter[]
  /** Set if the log has an object store. */
  store?: StoreStats | undefined
}

type Counted = Pick<PublishedStats, 'writers' | 'store'>

const PUBLISH_MS = 1000

/**
 * Says once a second what the writers have counted, for `walrus stats --watch` in other processes: the host's thread reads
 * the counters that are there anyway, so that no writer does anything for it. Keeps no process alive.
 */
export class StatsPublisher {
  readonly #file: string
  readonly #collect: () => Counted
  readonly #timer: NodeJS.Timeout
  readonly #onFailed: (error: Error) => void
  #hasFailed = false
  #said = ''
  #saying: Promise<void> | undefined

  constructor(directory: string, collect: () => Counted, onFailed: (error: Error) => void) {
    this.#onFailed = onFailed
    this.#file = path.join(directory, STATS_FILE)
    this.#collect = collect
    this.#timer = setInterval(() => this.#publish(), PUBLISH_MS)
    this.#timer.unref()
  }

  #publish(): void {
    const counted = this.#collect()
    if (counted.writers.length === 0 && counted.store === undefined) return
    const now = JSON.stringify(counted)
    // A disk that is slower than a second misses one.
    if (now === this.#said || this.#saying !== undefined) return
    this.#said = now
    const stats: PublishedStats = { pid: process.pid, node: process.version, timeMs: Date.now(), ...counted }
    this.#saying = this.#write(`${JSON.stringify(stats)}\n`).finally(() => {
      this.#saying = undefined
    })
  }

  /** Atomic, so that no reader sees half a file. Nothing is synced, for nothing depends on it. */
  async #write(text: string): Promise<void> {
    try {
      await files.writeFile(`${this.#file}.tmp`, text)
      await files.rename(`${this.#file}.tmp`, this.#file)
      this.#hasFailed = false
    } catch (error) {
      if (!this.#hasFailed) this.#onFailed(error as Error)
      this.#hasFailed = true
      // The next tick tries again.
      this.#said = ''
    }
  }

  async close(): Promise<void> {
    clearInterval(this.#timer)
    await this.#saying
    await files.rm(this.#file, { force: true }).catch(() => {})
  }
}

/** What was said last; undefined where the log is not open for writing, or has not been for a second. */
export async function readPublishedStats(directory: string): Promise<PublishedStats | undefined> {
  try {
    const stats = JSON.parse(await files.readFile(path.join(directory, STATS_FILE), 'utf8')) as PublishedStats
    // One that was killed has left its last word.
    return isAlive(directory, stats.pid) ? stats : undefined
  } catch {
    return undefined
  }
}

function isAlive(directory: string, pid: number): boolean {
  if (process.platform === 'linux') return isLockHeld(directory)
  try {
    return process.kill(pid, 0)
  } catch (error) {
    return systemErrorCode(error) === 'EPERM'
  }
}

/** Of all writers; `stats` are the same process' own. */
export function publishedWriters(memory: SharedMemory, { writers }: WalrusStats): PublishedWriter[] {
  const { words } = memory
  return writers.map(({ partitions, ...counted }) => {
    const lanes = openLanes(memory, counted.writer)
    let laneBytes = 0
    let laneBytesUsed = 0
    for (const lane of lanes) {
      const at = laneAt(lane)
      laneBytes += words[at + LANE_RING_BYTES_AT]
      // The head first: so the tail is not behind it.
      const head = Atomics.load(words, at + LANE_HEAD_AT)
      laneBytesUsed += ((Atomics.load(words, at + LANE_TAIL_AT) - head) | 0) * 8
    }
    return { ...counted, partitions: partitions.length, lanes: lanes.length, laneBytes, laneBytesUsed }
  })
}
