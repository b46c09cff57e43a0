import { type Durability, replayWal } from '@walrus-log/core'
import type { ControlCalls } from '#actors/log/client/calls.js'
import { claimClient, LogClient, openClient } from '#actors/log/client/log-client.js'
import type { PartitionPlace } from '#actors/log/client/place.js'
import { LEVEL_DISK, LEVEL_OS } from '#actors/log/common/durability.js'
import { SharedPartition } from '#actors/log/common/shared-partition.js'
import { SyncState } from '#actors/log/common/sync-state.js'
import { acknowledgeLastCommit } from '#actors/log/write/last-acknowledgements.js'
import { SharedMemory } from '#actors/runtime/memory/shared-memory.js'
import { performance } from '#actors/runtime/timers.js'
import { chooseFaults, countFaults, type TortureCounts, type Trace } from '../../../core/test/simulation/run-seeds.js'
import { below, type Random, randomOf } from '../../../core/test/support/random.js'
import { readOver } from '../../../core/test/support/read-over.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { replace } from '../support/replace.js'
import { Sender, type SentBatch } from './sender.js'
import { SleepingClient } from './sleeping-client.js'
import { StoryStore } from './story-store.js'
import { ThreadsByTurns, type TurnsOptions } from './threads-by-turns.js'

/** The lowest id of a named producer; see `docs/internals/format.md`. */
const NAMED_PRODUCER_ID_MIN = 2 ** 52

/** The parameters shared by all stories of a test. */
export interface StoryShape {
  partitions: number
  /** Each partition gets one of these at random. */
  durabilities: readonly Durability[]
  segmentBytes: number
  segmentEntries: number
  arenaBytes: number
  /** The fraction of steps in which most partitions get a batch and all those batches are written in one pass. */
  roundShare: number
  /** The fraction of steps that run the store thread. Required for `'store'`. */
  storeShare?: number
  /** The fraction of steps in which the host works on a move between two writers. Without it, there is one writer. */
  moveShare?: number
  optionsOf?: (random: Random) => TurnsOptions
}

type End = 'killed' | 'power lost'

export interface StoryClock {
  nowMs: number
}

/** A partition, its senders, and the guarantees given to them. */
class PartitionStory {
  readonly directory: string
  readonly senders: Sender[]
  durability: Durability
  /** The disk may have dropped unsynced writes of this topic, which weakens its guarantees. */
  hasDropped = false

  constructor(
    readonly slot: number,
    durability: Durability,
    readonly store: StoryStore,
  ) {
    this.directory = `/log/topic-${slot}/0`
    this.durability = durability
    const ids = [1, 2, NAMED_PRODUCER_ID_MIN]
    this.senders = ['a', 'b', 'named'].map(
      (name, index) => new Sender(`${slot}${name}`, ids[index] + 8 * slot, this.#take),
    )
  }

  /** The offsets acknowledged in this process. None may be assigned twice, whatever the disk loses. */
  readonly #taken = new Set<number>()

  readonly #take = ({ offset, values }: SentBatch): void => {
    this.requireStored(offset + values.length, 'acknowledged')
    for (const index of values.keys()) {
      if (this.#taken.has(offset + index)) throw new Error(`offset ${offset + index} was assigned twice`)
      this.#taken.add(offset + index)
    }
  }

  requireStored(end: number, what: string): void {
    const stored = this.store.endOf(this.slot)
    if (this.durability === 'store' && end > stored)
      throw new Error(`${what} up to ${end}, but the bucket ends at ${stored}`)
  }

  /** Called when a new process starts. */
  forgetOffsets(): void {
    this.#taken.clear()
  }

  /** The offset up to which the partition may be assumed to be synced when it is next opened. */
  get synced(): number {
    if (!this.isDisk || this.hasDropped) return 0
    const known = this.batches.filter(({ fate }) => fate === 'acknowledged')
    return Math.max(0, ...known.map(({ offset, values }) => offset + values.length))
  }

  get isDisk(): boolean {
    return this.durability === 'disk' || this.durability === 'store'
  }

  get level(): number {
    return this.durability === 'disk' ? LEVEL_DISK : LEVEL_OS
  }

  get place(): PartitionPlace {
    return { partition: 0, slot: this.slot, writer: 0, directory: this.directory, skip: false }
  }

  get named(): Sender {
    return this.senders[2]
  }

  get batches(): SentBatch[] {
    return this.senders.flatMap(({ batches }) => batches)
  }
}

/**
 * Runs producers, a segment writer and its sync thread on a failing disk. Checks that each acknowledged record is stored once at its
 * acknowledged offset, and that no refused record is stored.
 */
class WriterStory {
  readonly disk: SimulatedDisk
  recoveries = 0
  /** The number of partitions that still had records in the write-ahead log when the power failed. */
  replays = 0
  moves = 0
  readonly #shape: StoryShape
  readonly #options: TurnsOptions
  readonly #random: Random
  readonly #clock: StoryClock
  readonly #partitions: PartitionStory[]
  readonly #store: StoryStore
  /** No new batches are sent while the log is closing. */
  #isClosing = false
  #threads!: ThreadsByTurns
  #client!: LogClient
  #sleeper!: SleepingClient
  /** The planned failure, which occurs after `calls` more disk calls. */
  #plannedFailure: { calls: number; end: End | 'threads died' } | undefined

  constructor(disk: SimulatedDisk, random: Random, clock: StoryClock, shape: StoryShape) {
    this.#shape = shape
    this.#options = { ...shape.optionsOf?.(random), writers: shape.moveShare === undefined ? 1 : 2 }
    this.disk = disk
    this.#random = random
    this.#clock = clock
    this.#store = new StoryStore(Array.from({ length: shape.partitions }, (_, slot) => slot))
    this.#partitions = Array.from(
      { length: shape.partitions },
      (_, slot) => new PartitionStory(slot, this.#any(shape.durabilities), this.#store),
    )
    disk.calmly(() => {
      for (const { directory } of this.#partitions) disk.makeDirectory(directory)
    })
    this.#begin()
  }

  /** Opens the log in a new process. */
  #begin(): void {
    const memory = SharedMemory.allocate(this.#shape.arenaBytes)
    const client = claimClient(memory)
    openClient(memory, client)
    this.#client = new LogClient(memory, client, {} as ControlCalls)
    this.#sleeper = new SleepingClient(memory.words, client)
    this.#store.begin(memory)
    this.#threads = new ThreadsByTurns(memory, this.disk, this.#options)
    for (const partition of this.#partitions) this.#open(partition)
  }

  #open(partition: PartitionStory): void {
    this.disk.bytesFree = Number.POSITIVE_INFINITY
    const { slot, directory, durability, place, level } = partition
    const open = (recovery: 'strict' | 'tail'): void => {
      const assignment = {
        slot,
        syncThread: 0,
        topic: `topic-${slot}`,
        partition: 0,
        directory,
        segmentBytes: this.#shape.segmentBytes,
        segmentEntries: this.#shape.segmentEntries,
        durability,
        recovery,
        producers: { since: 0, epochs: new Map() },
        watermark: { file: '/dev/null', at: 0, synced: partition.synced, key: `${slot}`, opening: 1 },
      }
      this.#threads.request('open', assignment)
      this.#threads.assignments.set(slot, assignment)
    }
    this.disk.calmly(() => {
      try {
        open('strict')
      } catch (error) {
        // Only a partition with unsynced writes may fail strict recovery, because a later page can survive while an earlier one is lost.
        if (partition.isDisk && !partition.hasDropped) throw error
        open('tail')
      }
      this.recoveries++
      if (durability === 'store') {
        // Commit the recovered records to the store, as the host does before it returns the topic.
        partition.requireStored(new SharedPartition(this.#threads.memory, slot).durableOffset, 'visible on opening')
        this.#store.commit()
        this.#threads.request('acknowledgeStored', slot)
      }
      this.#compare(partition, true)
      for (const sender of partition.senders) {
        let lastSequence = -1
        if (sender === partition.named) {
          sender.epoch++
          lastSequence = this.#threads.request('openProducer', slot, sender.producerId, sender.epoch, 0)!.lastSequence
          this.#threads.assignments
            .get(slot)!
            .producers!.epochs.set(sender.producerId, { epoch: sender.epoch, isNew: lastSequence < 0 })
        }
        sender.open(this.#client, place, level, lastSequence)
      }
    })
  }

  /** Performs one random action. */
  step(): void {
    const { disk } = this
    if (this.#shape.roundShare > 0 && this.#random() < this.#shape.roundShare) return this.#round()
    if (this.#isStoresTurn()) return this.#stepStore()
    if (this.#shape.moveShare !== undefined && this.#random() < this.#shape.moveShare) return this.#stepMove()
    const chance = this.#random() * 100
    if (chance < 35) this.#send()
    else if (chance < 60) this.#turn('writer')
    else if (chance < 75) this.#turn('sync')
    else if (chance < 82) this.#collect()
    else if (chance < 86) this.#clock.nowMs += [1, 60, 11_000][below(this.#random, 3)]
    else if (chance < 88) this.#wantRoll()
    else if (chance < 90) this.#checkVisible()
    else if (chance < 91) this.#renew()
    else if (chance < 91.5) this.#close()
    else if (chance < 93) disk.calmly(() => disk.writeBack(this.#random))
    else if (chance < 95) disk.bytesFree = this.#random() < 0.5 ? Number.POSITIVE_INFINITY : below(this.#random, 3000)
    else {
      const end = (['threads died', 'threads died', 'killed', 'power lost'] as const)[below(this.#random, 4)]
      this.#plannedFailure = { calls: below(this.#random, 12), end }
    }
  }

  #isStoresTurn(): boolean {
    const { storeShare } = this.#shape
    return storeShare !== undefined && this.#random() < storeShare
  }

  #stepStore(): void {
    const chance = this.#random()
    if (chance < 0.45) this.#store.maybeCut()
    else if (chance < 0.85) this.#store.answer()
    else this.#store.setPatient(chance < 0.98)
  }

  #stepMove(): void {
    const threads = this.#threads
    if (!threads.isMoving) return threads.beginMove(this.#any(this.#partitions).slot)
    const chance = this.#random()
    if (chance < 0.04) {
      // Most steps of a move make no disk call, so a writer also dies between its turns.
      threads.die(this.#anyWriter())
      threads.succeed()
    } else if (chance < 0.1) this.#settleWithoutHost()
    else {
      threads.continueMove()
      this.#turn(chance < 0.7 ? 'writer' : 'sync')
    }
  }

  /** However far a move has come, the writers settle every batch while the host is blocked. */
  #settleWithoutHost(): void {
    this.#threads.settle()
    if (this.#shape.storeShare !== undefined) {
      this.#store.commit()
      this.#threads.settle()
    }
    this.#requireSettled()
  }

  #anyWriter(): number {
    return this.#shape.moveShare === undefined ? 0 : this.#any(this.#threads.writers)
  }

  #round(): void {
    for (const partition of this.#partitions) if (this.#random() < 0.8) this.#send(partition)
    this.#turn('writer')
    this.#turn('sync')
    this.#collect()
  }

  #send(partition?: PartitionStory): void {
    if (this.#isClosing) return
    const { senders, isDisk } = partition ?? this.#any(this.#partitions)
    const sender = this.#any(senders)
    const records = 1 + below(this.#random, 4)
    if (sender.isNamed && this.#random() < 0.3) sender.sendRefused()
    else if (!sender.mustResend) sender.send(records, below(this.#random, this.#random() < 0.1 ? 1200 : 300), isDisk)
  }

  #any<Value>(values: readonly Value[]): Value {
    return values[below(this.#random, values.length)]
  }

  #turn(side: 'writer' | 'sync'): void {
    const writer = this.#anyWriter()
    this.disk.meanwhile = { calls: 0, action: () => this.#between(side, writer) }
    this.#sleeper.sleepDuring(() => this.#threads.turn(side, writer))
    this.disk.meanwhile = undefined
    if (this.disk.isDead) this.#recover()
    else this.#sleeper.requireRung()
  }

  /** Runs before each disk call of one side. It may kill the threads or inject a concurrent action. */
  #between(side: 'writer' | 'sync', writer: number): void {
    if (this.#plannedFailure !== undefined && --this.#plannedFailure.calls < 0) return this.#threads.die()
    if (this.#isStoresTurn()) this.#stepStore()
    const chance = this.#random()
    if (chance < 0.1) this.#send()
    else if (chance < 0.2) this.#collect()
    else if (chance < 0.3 && side === 'writer') this.disk.calmly(() => this.#threads.turn('sync', writer))
    this.disk.meanwhile = { calls: 0, action: () => this.#between(side, writer) }
  }

  /** Recovers from the death of the threads or the process. */
  #recover(): void {
    const { end } = this.#plannedFailure!
    this.#plannedFailure = undefined
    if (end === 'threads died') {
      this.#threads.succeed()
      if (this.disk.isDead) throw new Error('the threads died unexpectedly during their restart')
      return
    }
    // Acknowledgements delivered before the death must still hold.
    this.#threads.undo()
    this.#collect()
    this.#endProcess(end)
  }

  #endProcess(end: End): void {
    for (const partition of this.#partitions) {
      this.#noteDropped(partition)
      partition.forgetOffsets()
    }
    this.moves += this.#threads.moves
    this.#threads.end()
    this.#client.close()
    if (end === 'killed') this.disk.restart()
    else this.disk.losePower(this.#random)
    for (const { batches } of this.#partitions) {
      for (const batch of batches)
        if (end === 'power lost' && batch.fate === 'acknowledged' && !batch.isDurable) batch.fate = 'sent'
    }
    this.disk.bytesFree = Number.POSITIVE_INFINITY
    const { partitions, failures, kept } = this.disk.calmly(() => replayWal(this.disk, '/log', 0))
    if (failures.length > 0 || kept.length > 0) throw new Error(`replay failed: ${failures[0]?.error ?? kept[0]}`)
    if (end === 'power lost') this.replays += partitions
    this.#begin()
  }

  #noteDropped(partition: PartitionStory): void {
    if (!partition.isDisk && this.disk.droppedIn.has(partition.directory)) partition.hasDropped = true
  }

  #collect(): void {
    for (const { senders } of this.#partitions) for (const sender of senders) sender.collect()
  }

  #renew(): void {
    const { senders, place, level } = this.#any(this.#partitions)
    this.#any(senders).renew(this.#client, place, level)
  }

  /** Closes the log, checks that every batch is settled, and reopens it. */
  #close(): void {
    this.#isClosing = true
    this.disk.meanwhile = { calls: 0, action: () => this.#between('writer', 0) }
    const isClosed = this.#threads.stop()
    this.disk.meanwhile = undefined
    this.#isClosing = false
    if (!isClosed) return this.#recover()
    if (this.#shape.storeShare !== undefined) {
      if (this.#random() < 0.7) this.#store.commit()
      const threads = this.#threads
      for (const assignment of threads.assignments.values())
        acknowledgeLastCommit(threads.memory, threads.writerOf(assignment.slot), [assignment])
    }
    this.#requireSettled()
    this.#endProcess('killed')
  }

  #requireSettled(): void {
    for (const { senders } of this.#partitions) {
      for (const sender of senders) if (sender.collect()) throw new Error('a batch was never settled')
    }
  }

  #wantRoll(): void {
    const shared = new SharedPartition(this.#threads.memory, this.#any(this.#partitions).slot)
    shared.setRollWanted()
    shared.callWriter(0)
  }

  /** Reads and checks all visible records. */
  #checkVisible(): void {
    this.disk.calmly(() => {
      for (const partition of this.#partitions) this.#compare(partition, false)
    })
  }

  /** Compares the stored records with the reported outcomes. With `isOver`, nothing is in flight, so a missing record must never appear later. */
  #compare(partition: PartitionStory, isOver: boolean): void {
    this.#noteDropped(partition)
    if (partition.hasDropped) return
    const shared = new SharedPartition(this.#threads.memory, partition.slot)
    partition.requireStored(shared.durableOffset, 'visible')
    if (shared.localOffset < this.#store.endOf(partition.slot)) throw new Error('uploaded records were truncated')
    // Skip the check: after a failed sync the kernel may drop pages, and they stay missing until the truncation restores them from the WAL.
    const { isTruncateWanted } = new SyncState(this.#threads.memory, partition.slot)
    if (isTruncateWanted && this.disk.droppedIn.has(partition.directory) && this.#shape.roundShare > 0) return
    const range = { offsetFirst: shared.firstOffset, offsetNext: shared.localOffset }
    this.#collect()
    const { values } = readOver(partition.directory, range, { fs: this.disk, skip: false })
    const offsets = new Map([...values].map(([offset, value]) => [value, offset]))
    if (offsets.size !== values.size) throw new Error('a record is stored twice')
    for (const sender of partition.senders) {
      let last = -1
      for (const batch of sender.batches) {
        last = this.#compareBatch(batch, offsets, last, isOver, sender.isNamed)
        for (const value of batch.values) offsets.delete(value)
      }
    }
    if (offsets.size > 0) throw new Error(`stored but never sent: ${[...offsets.keys()].join()}`)
  }

  #compareBatch(
    batch: SentBatch,
    offsets: Map<string, number>,
    last: number,
    isOver: boolean,
    isNamed: boolean,
  ): number {
    const what = `batch ${batch.values[0].slice(0, 12)} (${batch.fate})`
    const offset = offsets.get(batch.values[0])
    const isThere = (value: string, index: number): boolean =>
      offset === undefined ? !offsets.has(value) : offsets.get(value) === offset + index
    if (!batch.values.every(isThere)) throw new Error(`${what} is only partly stored`)
    if (offset === undefined) {
      if (batch.fate === 'acknowledged') throw new Error(`${what} is missing, but was acknowledged at ${batch.offset}`)
      if (isOver && (batch.fate === 'sent' || batch.fate === 'unknown')) batch.fate = isNamed ? 'refused' : 'gone'
      return last
    }
    if (batch.fate === 'refused' || batch.fate === 'gone')
      throw new Error(`${what} must not be stored, but is at ${offset}`)
    if (batch.fate === 'acknowledged' && batch.offset !== offset)
      throw new Error(`${what} is at ${offset}, not at ${batch.offset}`)
    if (offset <= last) throw new Error(`${what} is at ${offset}, before a batch that was sent earlier`)
    batch.offset = offset
    if (isOver) {
      batch.fate = 'acknowledged'
      batch.isDurable = true
    }
    return offset
  }

  #settle(): void {
    this.#threads.settle()
    this.#store.commit()
    this.#threads.settle()
  }

  /** Settles everything, cuts the power, and checks all records once more. */
  end(): void {
    const { disk } = this
    this.#plannedFailure = undefined
    disk.bytesFree = Number.POSITIVE_INFINITY
    disk.rates.clear()
    this.#threads.endMove()
    for (let rounds = 0; rounds < 3; rounds++) {
      this.#settle()
      this.#clock.nowMs += 20_000
      for (const { named } of this.#partitions) named.sendRefused()
    }
    this.#settle()
    this.#requireSettled()
    this.#checkVisible()
    this.#endProcess('power lost')
    this.#threads.end()
    this.#client.close()
  }
}

/** The key under which the fault counts record partitions whose write-ahead log was replayed after a power failure. */
export const REPLAYED = 'partition replayed'

/** The key under which they record the partitions that moved to another writer. */
export const MOVED = 'partition moved'

/** Runs the story of one seed, and throws if a guarantee is violated. */
export function runWriterStory(shape: StoryShape, seed: number, counts: TortureCounts, trace?: Trace): void {
  const random = randomOf(seed)
  const disk = new SimulatedDisk(randomOf(seed ^ 0x5bd1_e995))
  disk.trace = trace
  chooseFaults(disk, random)
  const clock = { nowMs: 1000 }
  const restoreNow = replace(performance, 'now', () => clock.nowMs)
  // Restore `Atomics.wait` here, because a story that fails does not restore it.
  const restoreWait = replace(Atomics, 'wait', Atomics.wait)
  const story = new WriterStory(disk, random, clock, shape)
  const actions = 20 + below(random, 200)
  try {
    for (let action = 0; action < actions; action++) story.step()
    story.end()
  } finally {
    restoreWait()
    restoreNow()
    counts.actions += actions
    counts.recoveries += story.recoveries
    countFaults(disk, counts)
    counts.faults.set(REPLAYED, (counts.faults.get(REPLAYED) ?? 0) + story.replays)
    if (story.moves > 0) counts.faults.set(MOVED, (counts.faults.get(MOVED) ?? 0) + story.moves)
  }
}
