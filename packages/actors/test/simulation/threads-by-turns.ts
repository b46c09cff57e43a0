import { MessageChannel, type MessagePort, receiveMessageOnPort } from 'node:worker_threads'
import { type AnswerMessage, decodeError } from '@walrus-log/core'
import { SyncLoop } from '#actors/log/commit/sync-loop.js'
import { LargeBatches } from '#actors/log/lanes/large-batches.js'
import type { MoveCalls, PartitionAssignment, StateCalls, WriterCalls } from '#actors/log/write/messages.js'
import { prepareResume } from '#actors/log/write/supervised-writer.js'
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
import { writerOfSlot } from '#actors/runtime/memory/writer-word.js'
import type { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { replace } from '../support/replace.js'

type Side = 'writer' | 'sync'

export type TurnsOptions = Partial<Pick<WriterLoopOptions, 'filesMax' | 'walThresholds'>> & {
  /** The number of segment writers. Default: 1. */
  writers?: number
}

type Calls = WriterCalls & StateCalls & MoveCalls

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

/** One incarnation of a segment writer and its sync thread. */
interface Pair {
  writer: WriterLoop
  sync: SyncLoop
  host: MessagePort
  ports: MessagePort[]
  largeBatches: LargeBatches
  running: Side[]
}

/** A move in progress. The first of `calls` has been sent with this `id`. */
interface Move {
  assignment: PartitionAssignment
  to: number
  calls: [writer: number, name: keyof MoveCalls, args: unknown[]][]
  id: number
}

/**
 * Runs the production segment writers and sync loops alternately on the test's thread, against a simulated disk. When one side of a writer
 * waits, the other runs inside that wait. Both can die before any disk call. Anything that they do after that is undone, and their
 * replacements start from the shared memory as it was when they died.
 */
export class ThreadsByTurns {
  readonly memory: SharedMemory
  /** Writer 0 opens all partitions. */
  readonly assignments = new Map<number, PartitionAssignment>()
  restarts = 0
  /** The number of moves that ended with the partition at its next writer. */
  moves = 0
  readonly #disk: SimulatedDisk
  readonly #options: TurnsOptions
  readonly #pairs: Pair[]
  /** The writers that have a side on the call stack, innermost last. */
  readonly #running: number[] = []
  #died: (Snapshot & { writer: number }) | undefined
  #move: Move | undefined
  #requestId = 0
  readonly #restoreWait: () => void

  constructor(memory: SharedMemory, disk: SimulatedDisk, options: TurnsOptions = {}) {
    this.#options = options
    this.memory = memory
    this.#disk = disk
    this.#restoreWait = replace(Atomics, 'wait', this.#wait as unknown as typeof Atomics.wait)
    this.#pairs = Array.from({ length: options.writers ?? 1 }, (_none, writer) => this.#start(writer))
  }

  #start(writer: number): Pair {
    const { memory } = this
    const control = new MessageChannel()
    const sync = new MessageChannel()
    const largeBatches = new LargeBatches(memory, writer)
    return {
      host: control.port2,
      ports: [control.port1, control.port2, sync.port1, sync.port2],
      largeBatches,
      running: [],
      writer: new WriterLoop({
        memory,
        writer,
        fs: this.#disk,
        filesMax: this.#options.filesMax ?? Number.POSITIVE_INFINITY,
        walThresholds: this.#options.walThresholds,
        control: control.port1,
        syncs: [sync.port1],
        largeBatches,
      }),
      sync: new SyncLoop(memory, writer, 0, this.#disk, sync.port2),
    }
  }

  get writers(): number[] {
    return [...this.#pairs.keys()]
  }

  writerOf(slot: number): number {
    return writerOfSlot(this.memory.words, slot, 0)
  }

  /** Runs one turn of one side, unless that side is in the middle of one. Returns whether it did any work. */
  turn(side: Side, writer = 0): boolean {
    const pair = this.#pairs[writer]
    if (pair.running.includes(side)) return false
    return this.#as(side, writer, () => pair[side].turn())
  }

  /** Runs the writer's own loop, with its spins and sleeps. The caller must replace `Atomics.wait`, and throw from it to end the loop. */
  runWriter(): void {
    this.#as('writer', 0, () => this.#pairs[0].writer.run())
  }

  /** See `WriterLoop.sleepMsMax`. */
  get sleepMsMax(): number | undefined {
    return this.#pairs[0].writer.sleepMsMax
  }

  /** Runs all sides until none has work, or until one dies. The host does nothing meanwhile. */
  settle(): void {
    const turn = (side: Side, writer: number): boolean => !this.#disk.isDead && this.turn(side, writer)
    for (let rounds = 0, hasWorked = true; hasWorked; rounds++) {
      const controls = this.#controls()
      hasWorked = this.writers.some((writer) => turn('writer', writer) || turn('sync', writer))
      // A turn that only handles messages reports no work, but may have called another writer.
      hasWorked ||= this.#pairs.length > 1 && !this.#disk.isDead && this.#controls() !== controls
      if (rounds > ROUNDS_MAX) throw new Deadlock('the threads never become idle')
    }
  }

  #controls(): string {
    return this.writers.map((writer) => this.memory.words[writerAt(writer) + WRITER_CONTROL_AT]).join()
  }

  #as<Result>(side: Side, writer: number, action: () => Result): Result | false {
    const { running } = this.#pairs[writer]
    running.push(side)
    this.#running.push(writer)
    try {
      return action()
    } catch (error) {
      if (this.#disk.isDead) return false
      throw error
    } finally {
      running.pop()
      this.#running.pop()
    }
  }

  readonly #wait = (words: Int32Array, at: number, value: number, timeoutMs?: number): string => {
    const writer = this.#running.at(-1) ?? 0
    const side = this.#pairs[writer].running.at(-1)
    for (let rounds = 0; Atomics.load(words, at) === value; rounds++) {
      if (this.#disk.isDead) throw new ThreadsDied('the thread died while waiting')
      const hasWorked = this.turn(side === 'writer' ? 'sync' : 'writer', writer)
      if (hasWorked && rounds < ROUNDS_MAX) continue
      if (timeoutMs !== undefined && rounds < ROUNDS_MAX) return 'timed-out'
      if (Atomics.load(words, at) !== value) break
      throw new Deadlock(`the ${side} waits forever for word ${at} to change from ${value}`)
    }
    return 'ok'
  }

  #ask(writer: number, name: keyof Calls, args: readonly unknown[]): number {
    const { words } = this.memory
    this.#pairs[writer].host.postMessage(['call', ++this.#requestId, name, args])
    Atomics.add(words, writerAt(writer) + WRITER_CONTROL_AT, 1)
    ring(words, writerAt(writer) + WRITER_DOORBELL_AT)
    return this.#requestId
  }

  /** Returns the answer if it has arrived, and throws if the call has failed. */
  #answerTo(writer: number, id: number): { outcome: unknown } | undefined {
    const { host } = this.#pairs[writer]
    for (let got = receiveMessageOnPort(host); got; got = receiveMessageOnPort(host)) {
      // Skip notifications.
      if ('type' in got.message) continue
      const [kind, answered, outcome] = got.message as AnswerMessage
      if (answered !== id) continue
      if (kind === 'failure') throw decodeError(outcome)
      return { outcome }
    }
    return undefined
  }

  /**
   * Sends a request to writer 0 as the host does, and runs both sides until it is answered. Returns undefined if they die first, and throws
   * if the request fails.
   */
  request<Name extends keyof Calls>(name: Name, ...args: Parameters<Calls[Name]>): ReturnType<Calls[Name]> | undefined {
    const id = this.#ask(0, name, args)
    for (let rounds = 0; rounds < ROUNDS_MAX; rounds++) {
      this.turn('writer')
      if (this.#disk.isDead) return undefined
      const answer = this.#answerTo(0, id)
      if (answer !== undefined) return answer.outcome as ReturnType<Calls[Name]>
      this.turn('sync')
      if (this.#disk.isDead) return undefined
    }
    throw new Deadlock(`no answer to ${name}`)
  }

  get isMoving(): boolean {
    return this.#move !== undefined
  }

  /** Sends the first call of a move to the next writer, as `SupervisedWriter.move` does. */
  beginMove(slot: number): void {
    const from = this.writerOf(slot)
    const to = (from + 1) % this.#pairs.length
    const assignment = { ...this.assignments.get(slot)!, firstWriter: 0 }
    const calls: Move['calls'] = [
      [to, 'expect', [assignment]],
      [from, 'handOver', [slot, to]],
      [to, 'endMove', [slot]],
    ]
    this.#move = { assignment, to, calls, id: this.#ask(...calls[0]) }
  }

  /** Sends the move's next call, if the last one has been answered. */
  continueMove(): void {
    const move = this.#move!
    if (this.#answerTo(move.calls[0][0], move.id) === undefined) return
    move.calls.shift()
    if (move.calls.length > 0) move.id = this.#ask(...move.calls[0])
    else {
      this.#move = undefined
      if (this.writerOf(move.assignment.slot) !== move.to) return
      this.assignments.set(move.assignment.slot, move.assignment)
      this.moves++
    }
  }

  /** Finishes any move. Returns false if a writer died first. */
  endMove(): boolean {
    for (let rounds = 0; this.isMoving; rounds++) {
      this.settle()
      if (this.#disk.isDead) return false
      if (rounds > ROUNDS_MAX) throw new Deadlock('the move never ends')
      this.continueMove()
    }
    return true
  }

  /** Stops all sides as closing the log does. Returns false if one died first. */
  stop(): boolean {
    if (!this.endMove()) return false
    for (const [writer, pair] of this.#pairs.entries()) {
      this.#ask(writer, 'stop', [])
      for (const side of ['writer', 'sync'] as const) {
        for (let rounds = 0; this.turn(side, writer) || !pair[side].isStopping; rounds++) {
          if (this.#disk.isDead) return false
          if (rounds > ROUNDS_MAX) throw new Deadlock(`the ${side} does not stop`)
        }
        this.#as(side, writer, () => pair[side].end())
        if (this.#disk.isDead) return false
      }
    }
    return true
  }

  /** Kills both threads of a writer, by default before the current disk call. `undo` reverts whatever they do afterwards. */
  die(writer = this.#running.at(-1) ?? 0): void {
    const { words, arena } = this.memory
    const ranges = [
      [0, writerAt(this.#pairs.length)],
      [CLIENTS_AT, clientAt(2)],
      [PARTITIONS_AT, partitionAt(PARTITIONS_USED)],
      [laneAt(0), laneAt(LANES_USED)],
      [ARENA_BITS_AT, CONTROL_WORDS],
    ]
    this.#died = {
      writer,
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

  /** Restarts the dead writer's threads, as the host does after they have exited. Writers that `stop` has ended are restarted too. */
  succeed(): void {
    const { writer: dead } = this.#died!
    this.undo()
    // Other writers keep their files.
    if (this.#pairs.length === 1) this.#disk.restart()
    else this.#disk.callsLeft = Number.POSITIVE_INFINITY
    this.restarts++
    for (const writer of this.writers)
      if (writer === dead || this.#pairs[writer].writer.isStopping) this.#restart(writer)
  }

  #restart(writer: number): void {
    const move = this.#move
    this.#end(this.#pairs[writer])
    const isExpected = (slot: number): boolean => move?.to === writer && move.assignment.slot === slot
    const assigned = [...this.assignments.values()].filter(
      ({ slot }) => this.writerOf(slot) === writer && !isExpected(slot),
    )
    const resume = prepareResume(this.memory, writer, assigned, move?.to === writer ? [move.assignment] : [])
    const pair = this.#start(writer)
    this.#pairs[writer] = pair
    this.#as('writer', writer, () => pair.writer.resume(resume))
    if (move?.calls[0][0] === writer) move.id = this.#ask(...move.calls[0])
  }

  /** Releases the resources that keep the test process alive, and leaves the threads' state unchanged. */
  end(): void {
    for (const pair of this.#pairs) this.#end(pair)
    this.#restoreWait()
  }

  #end({ ports, largeBatches }: Pair): void {
    for (const port of ports) port.close()
    largeBatches.close()
  }
}
