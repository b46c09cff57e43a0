// What the replicas of one data thread share, so that many partitions cost few system calls: open files, turns, watermark
// writes and the write-ahead log (WAL).

import path from 'node:path'
import {
  BoundedFileSystem,
  type FileSystem,
  replayWal,
  type Timer,
  WATERMARKS_FILE,
  Wal,
  type WalMember,
  type WalOptions,
  type WatermarkPlace,
} from '@walrus-log/core'
import type { Machine } from '../../machine.js'
import { ReplicaWatermark, WatermarkFile } from './replica-watermark.js'

/** After this much time in blocking syncs, the thread yields to its event loop. */
const BLOCKING_MS_MAX = 5

/** A replica enters the WAL once this many of its syncs have overlapped with other replicas'. Entering and leaving cost about that many syncs. */
const SCORE_TO_ENTER = 4
/** An arbitrary value that is used only to detect a simulation, which lowers it through `Machine.sooner`. */
const WAL_PACE = 1000

/** After this many consecutive turns with one write each, the thread stops waiting for more writes, since that only delays the writer. */
const LONE_TURNS_MAX = 16
/** How many writes then get their turn in a microtask, before the thread tries waiting for more writes again. */
const PROMPT_WRITES = 256

/** `RESOLVED.then` is cheaper than `queueMicrotask`, which creates an async resource. */
const RESOLVED = Promise.resolve()

export interface ReplicaStorageOptions {
  /** The node's folder. */
  directory: string
  /** The number of the data thread. */
  thread: number
  /** Limit on this thread's open files: see `filesMaxOfThread`. */
  filesMax: number
  /** Called if the WAL cannot be written. Nothing is lost, but replicas sync their own segments for a while. */
  onWalError?: (error: unknown) => void
}

/** Owned by one data thread. Call `replayWals` before creating the first instance. */
export class ReplicaStorage {
  readonly fs: FileSystem
  readonly wal: Wal
  /** The WAL membership of each open replica, by directory. Each `ReplicaSyncer` maintains its own entry. */
  readonly members = new Map<string, WalMember>()
  readonly #ticketsMax: number
  readonly #machine: Machine
  readonly #watermarks: WatermarkFile
  #turns: (() => void)[] = []
  #answers: (() => void)[] = []
  readonly #blocking: (() => void)[] = []
  #directorySyncs: { directories: readonly string[]; done: (error?: unknown) => void }[] = []
  #isTurnDue = false
  /** Writes since the last turn, excluding those whose turn ran in a microtask. */
  #writes = 0
  #loneTurns = 0
  #promptLeft = 0
  /** Whether the WAL's turn will run as soon as the replicas have had their turns. */
  #isWalNext = false
  #walTimer: { atMs: number; timer: Timer } | undefined

  constructor(machine: Machine, options: ReplicaStorageOptions) {
    this.#machine = machine
    const fs = new BoundedFileSystem(machine.fs, options.filesMax)
    // Keep a WAL member's segments open. A checkpoint must see their write errors, which the kernel may forget once a file is closed.
    fs.isPinned = (file) => file.endsWith('.log') && this.members.get(path.dirname(file))?.hasTicket === true
    this.fs = fs
    this.#ticketsMax = Math.floor(options.filesMax / 2)
    this.wal = new Wal({
      fs: this.fs,
      directory: options.directory,
      writer: options.thread,
      now: () => machine.nowMs(),
      isBlocking: false,
      wake: (delayMs) => this.#wakeWal(delayMs),
      onError: (error) => options.onWalError?.(error),
      ...thresholdsOf(machine),
    })
    this.#watermarks = new WatermarkFile(this.fs, path.join(options.directory, WATERMARKS_FILE))
  }

  /** Whether another replica may enter the WAL. Each member keeps its segment open. */
  get hasWalRoom(): boolean {
    return this.wal.tickets < this.#ticketsMax
  }

  /** Like `Machine.soon`, but all due replicas share one turn, and their writes are batched. `turn` must not throw. */
  soon(turn: () => void): void {
    this.#turns.push(turn)
    this.#turnSoon()
  }

  /** Call when a replica has written records, before `soon`. If writes are arriving one at a time, the turn does not wait for other sockets. */
  noteWrite(): void {
    if (this.#promptLeft === 0) return void this.#writes++
    this.#promptLeft--
    if (!this.#isTurnDue) void RESOLVED.then(this.#turn)
    this.#isTurnDue = true
  }

  #countWrites(): void {
    if (this.#writes === 0) return
    this.#loneTurns = this.#writes === 1 ? this.#loneTurns + 1 : 0
    this.#writes = 0
    if (this.#loneTurns < LONE_TURNS_MAX) return
    this.#loneTurns = 0
    this.#promptLeft = PROMPT_WRITES
  }

  #turnSoon(): void {
    if (!this.#isTurnDue) this.#machine.soon(this.#turn)
    this.#isTurnDue = true
  }

  readonly #turn = (): void => {
    const turns = this.#turns
    this.#turns = []
    this.#isTurnDue = false
    this.#countWrites()
    this.#isWalNext = true
    for (const turn of turns) turn()
    this.#isWalNext = false
    this.wal.turn()
    this.#watermarks.flush()
  }

  /** The WAL repeats its request after each turn, so an existing timer is kept if it fires early enough. */
  #wakeWal(delayMs: number): void {
    if (this.#isWalNext) return
    if (delayMs === 0) return this.#turnSoon()
    const atMs = this.#machine.nowMs() + delayMs
    if (this.#walTimer !== undefined && this.#walTimer.atMs <= atMs + 1) return
    this.#walTimer?.timer.cancel()
    const timer = this.#machine.after(Math.ceil(delayMs), () => {
      this.#walTimer = undefined
      this.#turnSoon()
    })
    this.#walTimer = { atMs, timer }
  }

  /**
   * Queues work that blocks the thread for a few syncs, such as a new replica's. Hundreds of those at once would make the node
   * miss its heartbeats. `action` must not throw.
   */
  queueBlocking(action: () => void): void {
    if (this.#blocking.push(action) === 1) this.#machine.soon(this.#runBlocking)
  }

  readonly #runBlocking = (): void => {
    const queue = this.#blocking
    const endMs = this.#machine.nowMs() + BLOCKING_MS_MAX
    do {
      queue[0]()
      queue.shift()
    } while (queue.length > 0 && this.#machine.nowMs() < endMs)
    if (queue.length > 0) this.#machine.soon(this.#runBlocking)
  }

  /** Syncs the directories soon, each only once for all concurrent callers. `done` must not throw. */
  syncDirectories(directories: readonly string[], done: (error?: unknown) => void): void {
    if (this.#directorySyncs.push({ directories, done }) === 1) this.#machine.soon(this.#syncDirectories)
  }

  readonly #syncDirectories = (): void => {
    const requests = this.#directorySyncs
    this.#directorySyncs = []
    let failure: unknown
    try {
      for (const directory of new Set(requests.flatMap(({ directories }) => directories)))
        this.fs.syncDirectory(directory)
    } catch (error) {
      failure = error
    }
    for (const { done } of requests) done(failure)
  }

  /** The publisher of one replica's high watermark. */
  watermark(place: WatermarkPlace): ReplicaWatermark {
    return new ReplicaWatermark(this.#watermarks, place)
  }

  /** Runs `answer` once the watermarks published so far are written. Answers keep their order, and must not throw. */
  afterWatermarks(answer: () => void): void {
    if (this.#answers.length === 0 && !this.#watermarks.hasChanges) return answer()
    // Wait for a microtask, so that all records committed by the current sync or socket read share one watermark write.
    if (this.#answers.push(answer) === 1) void RESOLVED.then(this.#answer)
  }

  readonly #answer = (): void => {
    const answers = this.#answers
    this.#answers = []
    this.#watermarks.flush()
    for (const answer of answers) answer()
  }

  /** Call after the thread's replicas have closed. */
  close(): void {
    this.#walTimer?.timer.cancel()
    this.#watermarks.close()
    try {
      this.wal.close()
    } catch {
      // Ignore disk errors. The files then remain for the next replay.
    }
  }
}

/** A short simulation has few busy partitions, so each enters the WAL at once, and checkpoints come after a few records. */
function thresholdsOf(machine: Machine): Partial<WalOptions> {
  const pace = machine.sooner?.(WAL_PACE) ?? WAL_PACE
  return pace < WAL_PACE
    ? { scoreToEnter: 0, checkpointBytes: pace * 1024, checkpointMs: pace * 2000 }
    : { scoreToEnter: SCORE_TO_ENTER }
}

/**
 * Replays the write-ahead logs left by a crash into the segments: those of all threads at node startup, or those of one `thread` that has
 * died. Call it before any of their replicas opens. A replica that cannot be replayed keeps its ticket and retries when it opens. If its
 * WAL is corrupt, so is the replica.
 */
export function replayWals(machine: Machine, directory: string, thread?: number): void {
  replayWal(machine.fs, directory, machine.dateMs(), thread)
}

/** A data thread's share of the node's open files. Thread 0 gets the largest share, because only busy replicas move to other threads. */
export function filesMaxOfThread(nodeFilesMax: number, thread: number, threads: number): number {
  if (threads === 1) return nodeFilesMax
  const share = thread === 0 ? 3 / 4 : 1 / 4 / (threads - 1)
  return Math.max(Math.floor(nodeFilesMax * share), 1)
}
