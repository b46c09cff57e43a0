import { promises as files } from 'node:fs'
import path from 'node:path'
import { FILE_MODE, isLockHeld, STATS_FILE, systemErrorCode } from '@walrus-log/core'
import { LANE_HEAD_AT, LANE_RING_BYTES_AT, LANE_TAIL_AT, laneAt } from '../../../runtime/memory/layout.js'
import type { SharedMemory } from '../../../runtime/memory/shared-memory.js'
import { clearInterval, setInterval } from '../../../runtime/timers.js'
import { openLanes } from '../../lanes/lane-table.js'
import type { StoreStats, WalrusStats, WriterStats } from '../../stats/stats.js'

/** The published statistics of one writer thread, counted since the log was opened. */
export interface PublishedWriter extends Omit<WriterStats, 'partitions'> {
  /** The number of partitions that it writes. */
  partitions: number
  /** The number of its open lanes (ring buffers that producers fill). */
  lanes: number
  /** The capacity of these lanes in bytes. */
  laneBytes: number
  /** The bytes in these lanes that are not written yet. */
  laneBytesUsed: number
}

/** The statistics that the writing process publishes for other processes. */
export interface PublishedStats {
  /** The id of the writing process. */
  pid: number
  /** The Node version of the writing process. */
  node: string
  /** The time of publication, in milliseconds since 1970. Unchanged statistics are not republished. */
  at: number
  /** The segment writer threads of the writing process. */
  writers: PublishedWriter[]
  /** Set if the log has an object store. */
  store?: StoreStats | undefined
}

/** The content of the file. */
type StoredStats = Omit<PublishedStats, 'at'> & { timeMs: number }

type Counted = Pick<PublishedStats, 'writers' | 'store'>

const PUBLISH_MS = 1000

/**
 * Publishes the writers' counters once a second, for `walrus stats --watch` in other processes. It runs in the host's thread, so it costs
 * the writers nothing. Does not keep the process alive.
 */
export class StatsPublisher {
  readonly #file: string
  readonly #collect: () => Counted
  readonly #timer: NodeJS.Timeout
  readonly #onFailed: (error: Error) => void
  #hasFailed = false
  #published = ''
  #writing: Promise<void> | undefined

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
    // Skip this tick if nothing has changed, or if the previous write is still in progress.
    if (now === this.#published || this.#writing !== undefined) return
    this.#published = now
    const stats: StoredStats = { pid: process.pid, node: process.version, timeMs: Date.now(), ...counted }
    this.#writing = this.#write(`${JSON.stringify(stats)}\n`).finally(() => {
      this.#writing = undefined
    })
  }

  /** Replaces the file atomically, so that no reader sees half of it. Nothing depends on the file, so it is not synced. */
  async #write(text: string): Promise<void> {
    try {
      await files.writeFile(`${this.#file}.tmp`, text, { mode: FILE_MODE })
      await files.rename(`${this.#file}.tmp`, this.#file)
      this.#hasFailed = false
    } catch (error) {
      // Windows cannot replace the file while a reader has it open.
      const isInUse = process.platform === 'win32' && (error as NodeJS.ErrnoException).syscall === 'rename'
      if (!this.#hasFailed && !isInUse) this.#onFailed(error as Error)
      this.#hasFailed ||= !isInUse
      // Forget the last published text, so that the next tick tries again.
      this.#published = ''
    }
  }

  async close(): Promise<void> {
    clearInterval(this.#timer)
    await this.#writing
    await files.rm(this.#file, { force: true }).catch(() => {})
  }
}

/** Returns the latest published statistics, or undefined if the log is not open for writing or was opened less than a second ago. */
export async function readPublishedStats(directory: string): Promise<PublishedStats | undefined> {
  try {
    const { timeMs, ...stats } = JSON.parse(
      await files.readFile(path.join(directory, STATS_FILE), 'utf8'),
    ) as StoredStats
    // Check that the process is alive, because a killed process leaves its file behind.
    return isAlive(directory, stats.pid) ? { ...stats, at: timeMs } : undefined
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

/** Adds lane usage to the statistics of this process's writers. */
export function publishedWriters(memory: SharedMemory, { writers }: WalrusStats): PublishedWriter[] {
  const { words } = memory
  return writers.map(({ partitions, ...counted }) => {
    const lanes = openLanes(memory, counted.writer)
    let laneBytes = 0
    let laneBytesUsed = 0
    for (const lane of lanes) {
      const at = laneAt(lane)
      laneBytes += words[at + LANE_RING_BYTES_AT]
      // Load the head first, so that the difference cannot be negative.
      const head = Atomics.load(words, at + LANE_HEAD_AT)
      laneBytesUsed += ((Atomics.load(words, at + LANE_TAIL_AT) - head) | 0) * 8
    }
    return { ...counted, partitions: partitions.length, lanes: lanes.length, laneBytes, laneBytesUsed }
  })
}
