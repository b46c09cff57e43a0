import { type Durability, loadTicket, replayWal } from '@walrus-log/core'
import { expect, onTestFinished } from 'vitest'
import type { ControlCalls } from '#actors/log/client/calls.js'
import { claimClient, LogClient, openClient } from '#actors/log/client/log-client.js'
import { LEVEL_DISK } from '#actors/log/common/durability.js'
import { SharedPartition } from '#actors/log/common/shared-partition.js'
import { readStats } from '#actors/log/host/stats/writer-stats.js'
import { SharedMemory } from '#actors/runtime/memory/shared-memory.js'
import { performance } from '#actors/runtime/timers.js'
import { randomOf } from '../../../core/test/support/random.js'
import { readOver } from '../../../core/test/support/read-over.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { Sender } from '../simulation/sender.js'
import { ThreadsByTurns } from '../simulation/threads-by-turns.js'
import { replace } from '../support/replace.js'

export const SLOTS = [0, 1, 2, 3]
export const directoryOf = (slot: number): string => `/log/t${slot}/0`

/** A random source that makes the simulated disk lose every unsynced sector. */
const LOSE_ALL = (): number => 0.1

/** Several durable partitions of one writer. The test drives the threads and the clock. */
export class ManyPartitions {
  readonly disk = new SimulatedDisk(randomOf(1))
  readonly threads: ThreadsByTurns
  readonly senders = SLOTS.map((slot) => new Sender(`${slot}`, slot + 1, () => {}))
  nowMs = 1000

  constructor({
    filesMax = 100,
    watermarks = '/dev/null',
    level = LEVEL_DISK,
    durability = 'disk' as Durability,
    writers = 1,
  } = {}) {
    const memory = SharedMemory.allocate(4 * 1024 * 1024)
    const number = claimClient(memory)
    openClient(memory, number)
    const client = new LogClient(memory, number, {} as ControlCalls)
    const restoreNow = replace(performance, 'now', () => this.nowMs)
    this.threads = new ThreadsByTurns(memory, this.disk, { filesMax, writers })
    onTestFinished(() => {
      restoreNow()
      this.threads.end()
      client.close()
    })
    for (const slot of SLOTS) {
      const place = { partition: 0, slot, directory: directoryOf(slot) }
      const assignment = {
        ...place,
        syncThread: 0,
        topic: `t${slot}`,
        segmentBytes: 64 * 1024,
        segmentEntries: 50,
        durability,
        recovery: 'strict',
        watermark: { file: watermarks, at: 64 * (slot + 1), synced: 0, key: `0${slot + 1}`, opening: 1 },
      } as const
      this.threads.request('open', assignment)
      this.threads.assignments.set(slot, assignment)
      this.senders[slot].open(client, { ...place, writer: 0, skip: false }, level)
    }
  }

  shared(slot: number): SharedPartition {
    return new SharedPartition(this.threads.memory, slot)
  }

  /** The number of syncs in the log's statistics. */
  get syncs(): number {
    return readStats(this.threads.memory, [{ writer: 0, assignments: this.threads.assignments }]).syncs
  }

  get walFiles(): string[] {
    return this.disk.exists('/log/.wal') ? this.disk.list('/log/.wal') : []
  }

  get tickets(): number {
    return SLOTS.filter((slot) => loadTicket(this.disk, directoryOf(slot)) !== undefined).length
  }

  /** Sends one record to each partition and runs one turn of the writer. Returns the records' outcomes so far. */
  pass(): string[] {
    for (const sender of this.senders) sender.send(1, 600, true)
    this.threads.turn('writer')
    for (const sender of this.senders) sender.collect()
    return this.senders.map(({ batches }) => batches.at(-1)!.fate)
  }

  /** Runs `count` passes, settling after each. Returns the number of syncs in the last one. */
  rounds(count: number): number {
    let before = 0
    for (let round = 0; round < count; round++) {
      before = this.syncs
      this.pass()
      this.threads.settle()
    }
    return this.syncs - before
  }

  /** Runs rounds until every partition has a ticket and holds records that are synced only in the write-ahead log. */
  enter(): this {
    expect(this.rounds(15)).toBe(1)
    return this
  }

  /** Drops all unsynced data, and checks that replay restores every acknowledged record. */
  expectAllAfterPowerFailure(): void {
    for (const sender of this.senders) sender.collect()
    this.disk.losePower(LOSE_ALL)
    expect(replayWal(this.disk, '/log', 0).failures).toEqual([])
    for (const [slot, { batches }] of this.senders.entries()) {
      const kept = batches.filter(({ fate }) => fate === 'acknowledged').flatMap(({ values }) => values)
      const range = { offsetFirst: 0, offsetNext: kept.length }
      expect([...readOver(directoryOf(slot), range, { fs: this.disk, skip: false }).values.values()]).toEqual(kept)
    }
  }
}
