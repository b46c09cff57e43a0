import { MessageChannel, type MessagePort, receiveMessageOnPort } from 'node:worker_threads'
import { type AnswerMessage, decodeError } from '@walrus-log/core'
import { SyncLoop } from '#actors/log/commit/sync-loop.js'
import { SharedPartition } from '#actors/log/common/shared-partition.js'
import { LargeBatches } from '#actors/log/lanes/large-batches.js'
import type { PartitionAssignment, StateCalls, WriterCalls } from '#actors/log/write/messages.js'
import { WriterLoop, type WriterLoopOptions } from '#actors/log/write/writer-loop.js'
import { ring } from '#actors/runtime/lanes/doorbell.js'
import {
  ARENA_BITS_AT,
  CLIENTS_AT,
  CONTROL_WORDS,
  clientAt,
  laneAt,
  PARTITIONS_AT,
  partitionAt,
  WRITER_CONTROL_AT,
  WRITER_DOORBELL_AT,
  writerAt,
} from '#actors/runtime/memory/layout.js'
import type { SharedMemory } from '#actors/runtime/memory/shared-memory.js'
import type { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { replace } from '../support/replace.js'

type Side = 'writer' | 'sync'

export type TurnsOptions = Partial<Pick<WriterLoopOptions, 'filesMax' | 'walThresholds'>>

type Calls = WriterCalls & StateCalls

/** The most partitions and lanes that a story uses. Snapshots skip the shared memory beyond them. */
const PARTITIONS_USED = 8
export const LANES_USED = 32
/** A wait that takes more rounds than this is treated as a deadlock. */
const ROUNDS_MAX = 10_000

/** Thrown if a wait can never end: the other side is already on the call stack, or does nothing that would end the wait. */
class Deadlock extends Error {}

/** Unwinds a thread that has died. Everything that it did after its death is undone. */
class ThreadsDied extends Error {}

/** A copy of parts of the shared memory. */
interface Snapshot {
  parts: { from: number; words: Int32Array }[]
  arena: Uint8Array
}

/**
 * Runs the production segment writer and sync loop alternately on the test's thread, against a simulated disk. When one side waits, the
 * other runs inside that wait. Both can die before any disk call. Anything that they do after that is undone, and their replacements start
 * from the shared memory as it was when they died.
 */
export class ThreadsByTurns {
  readonly memory: SharedMemory
  readonly assignments = new Map<number, PartitionAssignment>()
  restarts = 0
  readonly #disk: SimulatedDisk
  readonly #options: TurnsOptions
  #writer!: WriterLoop
  #sync!: SyncLoop
  #host!: MessagePort
  #ports: MessagePort[] = []
  #largeBatches!: LargeBatches
  readonly #running: Side[] = []
  #died: Snapshot | undefined
  #requestId = 0
  readonly #restoreWait: () => void

  constructor(memory: SharedMemory, disk: SimulatedDisk, options: TurnsOptions = {}) {
    this.#options = options
    this.memory = memory
    this.#disk = disk
    this.#restoreWait = replace(Atomics, 'wait', this.#wait as unknown as typeof Atomics.wait)
    this.#start()
  }

  #start(): void {
    const { memory } = this
    const control = new MessageChannel()
    const sync = new MessageChannel()
    this.#host = control.port2
    this.#ports = [control.port1, control.port2, sync.port1, sync.port2]
    this.#largeBatches = new LargeBatches(memory, 0)
    this.#writer = new WriterLoop({
      memory,
      writer: 0,
      fs: this.#disk,
      filesMax: this.#options.filesMax ?? Number.POSITIVE_INFINITY,
      walThresholds: this.#options.walThresholds,
      control: control.port1,
      syncs: [sync.port1],
      largeBatches: this.#largeBatches,
    })
    this.#sync = new SyncLoop(memory, 0, 0, this.#disk, sync.port2)
  }

  /** Runs one turn of one side, unless that side is in the middle of one. Returns whether it did any work. */
  turn(side: Side): boolean {
    if (this.#running.includes(side)) return false
    return this.#as(side, () => (side === 'writer' ? this.#writer.turn() : this.#sync.turn()))
  }

  /** Runs the writer's own loop, with its spins and sleeps. The caller must replace `Atomics.wait`, and throw from it to end the loop. */
  runWriter(): void {
    this.#as('writer', () => this.#writer.run())
  }

  /** See `WriterLoop.sleepMsMax`. */
  get sleepMsMax(): number | undefined {
    return this.#writer.sleepMsMax
  }

  /** Runs both sides until neither has work. */
  settle(): void {
    for (let rounds = 0; this.turn('writer') || this.turn('sync'); rounds++) {
      if (rounds > ROUNDS_MAX) throw new Deadlock('the threads never become idle')
    }
  }

  #as<Result>(side: Side, action: () => Result): Result | false {
    this.#running.push(side)
    try {
      return action()
    } catch (error) {
      if (this.#disk.isDead) return false
      throw error
    } finally {
      this.#running.pop()
    }
  }

  readonly #wait = (words: Int32Array, at: number, value: number, timeoutMs?: number): string => {
    const other = this.#running.at(-1) === 'writer' ? 'sync' : 'writer'
    for (let rounds = 0; Atomics.load(words, at) === value; rounds++) {
      if (this.#disk.isDead) throw new ThreadsDied('the thread died while waiting')
      const hasWorked = this.turn(other)
      if (hasWorked && rounds < ROUNDS_MAX) continue
      if (timeoutMs !== undefined && rounds < ROUNDS_MAX) return 'timed-out'
      if (Atomics.load(words, at) !== value) break
      throw new Deadlock(`the ${this.#running.at(-1)} waits forever for word ${at} to change from ${value}`)
    }
    return 'ok'
  }

  #ask(name: keyof Calls, args: readonly unknown[]): number {
    const { words } = this.memory
    this.#host.postMessage(['call', ++this.#requestId, name, args])
    Atomics.add(words, writerAt(0) + WRITER_CONTROL_AT, 1)
    ring(words, writerAt(0) + WRITER_DOORBELL_AT)
    return this.#requestId
  }

  /**
   * Sends a request as the host does, and runs both sides until it is answered. Returns undefined if they die first, and throws if the
   * request fails.
   */
  request<Name extends keyof Calls>(name: Name, ...args: Parameters<Calls[Name]>): ReturnType<Calls[Name]> | undefined {
    const id = this.#ask(name, args)
    for (let rounds = 0; rounds < ROUNDS_MAX; rounds++) {
      this.turn('writer')
      if (this.#disk.isDead) return undefined
      for (let got = receiveMessageOnPort(this.#host); got; got = receiveMessageOnPort(this.#host)) {
        // Skip notifications.
        if ('type' in got.message) continue
        const [kind, answered, outcome] = got.message as AnswerMessage
        if (answered !== id) continue
        if (kind === 'failure') throw decodeError(outcome)
        return outcome as ReturnType<Calls[Name]>
      }
      this.turn('sync')
      if (this.#disk.isDead) return undefined
    }
    throw new Deadlock(`no answer to ${name}`)
  }

  /** Stops both sides as closing the log does. Returns false if they died first. */
  stop(): boolean {
    this.#ask('stop', [])
    for (const [side, loop] of [
      ['writer', this.#writer],
      ['sync', this.#sync],
    ] as const) {
      for (let rounds = 0; this.turn(side) || !loop.isStopping; rounds++) {
        if (this.#disk.isDead) return false
        if (rounds > ROUNDS_MAX) throw new Deadlock(`the ${side} does not stop`)
      }
      this.#as(side, () => loop.end())
      if (this.#disk.isDead) return false
    }
    return true
  }

  /** Kills both threads before the current disk call. `undo` reverts whatever they do afterwards. */
  die(): void {
    const { words, arena } = this.memory
    const ranges = [
      [0, writerAt(1)],
      [CLIENTS_AT, clientAt(2)],
      [PARTITIONS_AT, partitionAt(PARTITIONS_USED)],
      [laneAt(0), laneAt(LANES_USED)],
      [ARENA_BITS_AT, CONTROL_WORDS],
    ]
    this.#died = {
      parts: ranges.map(([from, to]) => ({ from, words: words.slice(from, to) })),
      arena: arena.u8.slice(),
    }
    this.#disk.callsLeft = -1
  }

  /** Restores the shared memory to its state at `die`. */
  undo(): void {
    const { words, arena } = this.memory
    const died = this.#died!
    this.#died = undefined
    for (const part of died.parts) words.set(part.words, part.from)
    arena.u8.set(died.arena)
  }

  /** Restarts both threads, as the host does after they have exited. */
  succeed(): void {
    this.undo()
    this.#disk.restart()
    this.#end()
    for (const slot of this.assignments.keys()) new SharedPartition(this.memory, slot).resetSyncState()
    this.restarts++
    this.#start()
    this.#as('writer', () => this.#writer.resume([...this.assignments.values()]))
  }

  /** Releases the resources that keep the test process alive, and leaves the threads' state unchanged. */
  end(): void {
    this.#end()
    this.#restoreWait()
  }

  #end(): void {
    for (const port of this.#ports) port.close()
    this.#largeBatches.close()
  }
}
