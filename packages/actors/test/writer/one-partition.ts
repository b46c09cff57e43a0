import type { Durability } from '@walrus-log/core'
import { onTestFinished } from 'vitest'
import type { ControlCalls } from '#actors/log/client/calls.js'
import { claimClient, LogClient, openClient } from '#actors/log/client/log-client.js'
import { durabilityLevel } from '#actors/log/common/durability.js'
import { SharedPartition } from '#actors/log/common/shared-partition.js'
import { SyncState } from '#actors/log/common/sync-state.js'
import { batchBytesOf, type PartitionLane } from '#actors/log/lanes/partition-lane.js'
import { WRITER_ATTENTION_AT, WRITER_CONTROL_AT, writerAt } from '#actors/runtime/memory/layout.js'
import { SharedMemory } from '#actors/runtime/memory/shared-memory.js'
import { setBit } from '#actors/runtime/memory/slot-bits.js'
import { randomOf } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { ThreadsByTurns } from '../simulation/threads-by-turns.js'

const SLOT = 0
export const PRODUCER_ID = 2 ** 52
export const DIRECTORY = '/log/t/0'

/** A named producer's batch. */
export interface Sent {
  /** The batch's base offset or an encoded refusal; undefined while the batch is pending. */
  outcome: number | undefined
}

/** A partition with one named producer. The test drives its writer and sync thread. */
export class OnePartition {
  readonly disk = new SimulatedDisk(randomOf(1))
  readonly threads: ThreadsByTurns
  readonly shared: SharedPartition
  readonly syncState: SyncState
  readonly #lane: PartitionLane
  /** The lane of an anonymous producer, which the writer visits first. */
  readonly #first: PartitionLane

  /** With `scale`, a segment is that many times larger. */
  constructor(durability: Durability = 'disk', scale = 1) {
    this.disk.makeDirectory(DIRECTORY)
    const memory = SharedMemory.allocate(2 * 1024 * 1024)
    const number = claimClient(memory)
    openClient(memory, number)
    const client = new LogClient(memory, number, {} as ControlCalls)
    this.threads = new ThreadsByTurns(memory, this.disk)
    this.shared = new SharedPartition(memory, SLOT)
    this.syncState = new SyncState(memory, SLOT)
    onTestFinished(() => {
      this.threads.end()
      client.close()
    })
    const assignment = {
      slot: SLOT,
      syncThread: 0,
      topic: 't',
      partition: 0,
      directory: DIRECTORY,
      segmentBytes: 4096 * scale,
      segmentEntries: 100 * scale,
      durability,
      recovery: 'strict',
      producers: { since: 0, epochs: new Map() },
      watermark: { file: '/dev/null', at: 0, synced: 0, key: 't/0', opening: 1 },
    } as const
    this.threads.request('open', assignment)
    this.threads.assignments.set(SLOT, assignment)
    this.threads.request('openProducer', SLOT, PRODUCER_ID, 1, 0)
    const place = { partition: 0, slot: SLOT, writer: 0, directory: DIRECTORY, skip: false }
    const producer = { producerId: PRODUCER_ID, epoch: 1, sequenceNext: 0, level: durabilityLevel(durability) }
    this.#first = client.openLane(place, { ...producer, producerId: 1, epoch: 0 }, () => {})
    this.#lane = client.openLane(place, producer, () => {})
  }

  /** Sends or resends `count` records from `sequence` as one batch. */
  send(sequence: number, count: number, durability: Durability = 'none'): Sent {
    const lane = this.#lane
    lane.prepareSequence(sequence, count)
    const values = Array.from({ length: count }, (_, index) => Buffer.from(`${sequence + index}`))
    if (!lane.sendBatch(values, { timestamp: 0, level: durabilityLevel(durability) }, batchBytesOf(values, {})))
      throw new Error('the lane has no room')
    const sent: Sent = { outcome: undefined }
    const settle = (outcome: number): void => {
      sent.outcome = outcome
    }
    lane.await({ batch: lane.lastBatch, index: 0, timestamp: 0, settle })
    return sent
  }

  /** Sends a batch of `count` records from the anonymous producer. */
  sendFirst(count: number): void {
    const values = Array.from({ length: count }, () => Buffer.from('x'))
    if (!this.#first.sendBatch(values, { timestamp: 0, level: 0 }, batchBytesOf(values, {})))
      throw new Error('the lane has no room')
  }

  /** Collects the outcomes of the sent batches. */
  collect(): void {
    this.#lane.collect()
  }

  /** Notifies the writer of pending requests, as the host does. */
  callWriter(): void {
    const { words } = this.threads.memory
    setBit(words, writerAt(0) + WRITER_ATTENTION_AT, SLOT)
    Atomics.add(words, writerAt(0) + WRITER_CONTROL_AT, 1)
  }
}
