import { usableCores } from '@walrus-log/core'
import { isSleeping } from '../../../runtime/lanes/doorbell.js'
import {
  COUNTER_BUSY_MS,
  SYNC_THREADS_MAX,
  WRITER_COUNTERS_AT,
  WRITER_DOORBELL_AT,
  writerAt,
} from '../../../runtime/memory/layout.js'
import type { SharedMemory } from '../../../runtime/memory/shared-memory.js'
import { performance, setTimeout } from '../../../runtime/timers.js'
import type { PartitionPlace } from '../../client/place.js'
import { syncBusyMsOf, type WriterLoad } from '../../write/load-meter.js'
import { planMove, type Surroundings } from '../../write/move-plan.js'
import { SupervisedWriter } from '../../write/supervised-writer.js'
import type { StartWriter } from '../../write/writer-threads.js'
import type { FilledLogOptions } from '../log-options.js'

/** After a report, the process and the other writers are watched for this share of its period, up to a limit. */
const WATCH_SHARE = 1 / 2
const WATCH_MS_MAX = 200
/** A core is spare if the process leaves this much of one unused. */
const SPARE_CORES_MIN = 0.5

/**
 * The segment writers of an open log. There is one at first. A writer that stays busy reports it, and gives partitions to another one.
 * Writers run until the log closes, and sleep while they are idle. Owned by the host.
 *
 * Invariant: no slot is in both `#moves` and `#callCounts`.
 */
export class WriterSet {
  /** By their numbers. */
  readonly all: SupervisedWriter[] = []
  /** See `CursorsLong`. */
  onCursorsLong: () => void = () => {}
  readonly #memory: SharedMemory
  readonly #options: FilledLogOptions
  readonly #startWriter: StartWriter
  /** By slot: the move in progress, and the number of calls in progress. */
  readonly #moves = new Map<number, Promise<unknown>>()
  readonly #callCounts = new Map<number, number>()
  /** The writers whose report is being acted on, or that are getting partitions. Their load is about to change. */
  readonly #engaged = new Set<SupervisedWriter>()
  #isStopping = false

  constructor(memory: SharedMemory, options: FilledLogOptions, startWriter: StartWriter, first?: SupervisedWriter) {
    this.#memory = memory
    this.#options = options
    this.#startWriter = startWriter
    if (first !== undefined) this.#add(first)
  }

  /** The writer for a partition that is being opened: of those that have any, the one with the fewest. An empty one may be unable to start. */
  choose(): SupervisedWriter {
    const alive = this.all.filter(({ hasFailed }) => !hasFailed)
    if (alive.length === 0) return this.#mayStart ? this.start() : this.all[0]
    return alive.reduce((least, writer) => (writer.load > 0 && writer.load < least.load ? writer : least))
  }

  start(): SupervisedWriter {
    return this.#add(startSupervisedWriter(this.all.length, this.#memory, this.#options, this.#startWriter))
  }

  get #mayStart(): boolean {
    return this.all.length < this.#options.writerThreadsMax
  }

  #add(writer: SupervisedWriter): SupervisedWriter {
    writer.onCursorsLong = () => this.onCursorsLong()
    writer.onBusy = (load) => void this.#relieve(writer, load)
    this.all.push(writer)
    return writer
  }

  /** The partition's writer, or its first one if it is closed. */
  of({ slot, writer }: Pick<PartitionPlace, 'slot' | 'writer'>): SupervisedWriter {
    return this.all.find(({ assignments }) => assignments.has(slot)) ?? this.all[writer]
  }

  /** Calls the partition's writer once any move has ended. The partition stays with that writer until the call has finished. */
  async call<Result>(place: PartitionPlace, call: (writer: SupervisedWriter) => Promise<Result>): Promise<Result> {
    const { slot } = place
    const counts = this.#callCounts
    while (this.#moves.has(slot)) await this.#moves.get(slot)
    counts.set(slot, (counts.get(slot) ?? 0) + 1)
    try {
      return await call(this.of(place))
    } finally {
      if (counts.get(slot) === 1) counts.delete(slot)
      else counts.set(slot, counts.get(slot)! - 1)
    }
  }

  /** Moves those of the partitions that `from` still has, and that are not in a call or a move. Returns how many have moved. */
  async move(slots: readonly number[], from: SupervisedWriter, to: SupervisedWriter): Promise<number> {
    const moves = slots
      .filter((slot) => this.#mayMove(slot, from))
      .map((slot) => {
        const move = from.move(slot, to).finally(() => this.#moves.delete(slot))
        this.#moves.set(slot, move)
        return move
      })
    const results = await Promise.all(moves)
    this.shareFiles()
    return results.filter(Boolean).length
  }

  #mayMove(slot: number, from: SupervisedWriter): boolean {
    return !this.#isStopping && from.assignments.has(slot) && !this.#moves.has(slot) && !this.#callCounts.has(slot)
  }

  /** Divides `openFilesMax` among the writers: half of it equally, and half by their partitions. Call it when those have changed. */
  shareFiles(): void {
    const filesMax = filesMaxOf(this.#options)
    const partitionCount = this.all.reduce((sum, { load }) => sum + load, 0)
    if (partitionCount === 0) return
    for (const writer of this.all)
      writer.limitFiles(Math.floor((filesMax * (1 / this.all.length + writer.load / partitionCount)) / 2))
  }

  /** Lets the moves finish, and then stops the writers. */
  async stop(): Promise<PromiseSettledResult<void>[]> {
    this.#isStopping = true
    if (this.#moves.size > 0) await Promise.all(this.#moves.values())
    return Promise.allSettled(this.all.map((writer) => writer.stop()))
  }

  async #relieve(from: SupervisedWriter, load: WriterLoad): Promise<void> {
    const engaged = this.#engaged
    if (engaged.has(from)) return
    engaged.add(from)
    const watched = await this.#watch(Math.min(load.periodMs * WATCH_SHARE, WATCH_MS_MAX))
    const partitions = load.partitions.filter(({ slot }) => this.#mayMove(slot, from))
    // A further thread would probably fail like the last one, for example at the system's limit on threads.
    const mayStart = this.#mayStart && !this.all.some(({ hasFailed }) => hasFailed)
    const plan = planMove({ ...load, partitions }, from.load, { ...watched, mayStart })
    if (plan !== undefined) {
      const to = plan.writer === undefined ? this.start() : this.all[plan.writer]
      engaged.add(to)
      await this.move(plan.slots, from, to)
      engaged.delete(to)
    }
    engaged.delete(from)
  }

  /** Measures how busy the process is, and the writers that could take partitions. */
  async #watch(watchMs: number): Promise<Omit<Surroundings, 'mayStart'>> {
    const { words, doubles } = this.#memory
    const isFree = (writer: SupervisedWriter): boolean =>
      !writer.hasFailed && !writer.isRestarting && !this.#engaged.has(writer)
    const busyMsOf = (writer: number): [own: number, syncs: number] => [
      doubles[((writerAt(writer) + WRITER_COUNTERS_AT) >>> 1) + COUNTER_BUSY_MS],
      syncBusyMsOf(doubles, writer) / SYNC_THREADS_MAX,
    ]
    const before = new Map(this.all.filter(isFree).map((other) => [other, busyMsOf(other.writer)]))
    const usageBefore = process.cpuUsage()
    const beganMs = performance.now()
    await new Promise((resolve) => setTimeout(resolve, watchMs).unref())
    const elapsedMs = performance.now() - beganMs
    const { user, system } = process.cpuUsage(usageBefore)
    const others = [...before]
      .filter(([other]) => isFree(other))
      .map(([{ writer, load }, [ownBefore, syncsBefore]]) => {
        const [own, syncs] = busyMsOf(writer)
        // A pass is counted only when it ends.
        const isInLongPass = own === ownBefore && !isSleeping(words, writerAt(writer) + WRITER_DOORBELL_AT)
        const share = isInLongPass ? 1 : Math.max(own - ownBefore, syncs - syncsBefore) / elapsedMs
        return { writer, share, partitionCount: load }
      })
    return { others, hasSpareCore: usableCores() - (user + system) / 1000 / elapsedMs >= SPARE_CORES_MIN }
  }
}

/** The files that all writers may open together. Their first sync threads may open as many, and so may their second ones. */
const filesMaxOf = ({ openFilesMax }: FilledLogOptions): number => Math.floor(openFilesMax / (1 + SYNC_THREADS_MAX))

export function startSupervisedWriter(
  writer: number,
  memory: SharedMemory,
  options: FilledLogOptions,
  start: StartWriter,
): SupervisedWriter {
  return new SupervisedWriter({
    memory,
    writer,
    fileSystem: options.fileSystem,
    filesMax: Math.floor(filesMaxOf(options) / (writer + 1)),
    start,
    onEvent: options.onEvent ?? (() => {}),
  })
}
