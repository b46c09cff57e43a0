// A writer saves the history that the host has left to it, before the partition's next record.

import path from 'node:path'
import { loadHistory, type TopicHistory } from '@walrus-log/core'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { randomOf } from '../../../core/test/support/random.js'
import type { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { pretendWorkerThread } from '../support/interleave.js'
import { DIRECTORY, OnePartition, PRODUCER_ID, type Sent } from './one-partition.js'

const HISTORY: TopicHistory = { epochId: 7, leaderEpoch: 0, partitions: [[{ id: 7, offset: 0 }]] }

let restore: () => void
beforeAll(() => {
  restore = pretendWorkerThread()
})
afterAll(() => restore())

function postponed(): OnePartition {
  const log = new OnePartition()
  log.threads.request('setHistory', 0, HISTORY)
  // As the host does, for a restarted writer.
  const producers = { since: 0, epochs: new Map([[PRODUCER_ID, { epoch: 1 }]]) }
  Object.assign(log.threads.assignments.get(0)!, { unsavedHistory: HISTORY, producers })
  return log
}

function append(log: OnePartition, sequence = 0): Sent {
  const sent = log.send(sequence, 1, 'disk')
  log.threads.settle()
  log.collect()
  return sent
}

const epochOf = (disk: SimulatedDisk): number => disk.calmly(() => loadHistory(disk, path.dirname(DIRECTORY)).epochId)

function expectNoSegmentBeforeEpoch(disk: SimulatedDisk): void {
  const random = randomOf(disk.calls)
  for (let outcome = 0; outcome < 16; outcome++) {
    const after = disk.clone()
    const hasSegment = after.list(DIRECTORY).some((name) => name.endsWith('.log'))
    after.losePower(random)
    if (hasSegment) expect(epochOf(after)).toBe(7)
  }
}

/** The calls of an append that saves the history. */
const CALLS = Array.from({ length: 10 }, (_, index) => index + 1)

describe('a postponed history', () => {
  it('is not saved without a record', () => {
    const { disk, threads } = postponed()
    threads.request('close', 0)
    expect(epochOf(disk)).toBe(0)
  })

  it('is saved once, and is durable before the first record is written', () => {
    const log = postponed()
    let saves = 0
    log.disk.trace = (line) => {
      if (line.includes('rename to history.json')) saves++
      expectNoSegmentBeforeEpoch(log.disk)
    }
    expect([append(log, 0), append(log, 1)]).toEqual([{ outcome: 0 }, { outcome: 1 }])
    expect(saves).toBe(1)
  })

  it.each(CALLS)('is saved by the next writer after a death at call %i', (calls) => {
    const log = postponed()
    const sent = log.send(0, 1, 'disk')
    log.disk.meanwhile = { calls: calls - 1, action: () => log.threads.die() }
    log.threads.settle()
    expect(log.disk.isDead).toBe(true)
    expectNoSegmentBeforeEpoch(log.disk)
    log.threads.succeed()
    log.threads.settle()
    log.collect()
    expect(sent.outcome).toBe(0)
    expectNoSegmentBeforeEpoch(log.disk)
  })

  it.each(CALLS)('refuses the record after an error at call %i, and is saved with its repeat', (call) => {
    const log = postponed()
    log.disk.planned = { call: log.disk.calls + call, fault: 'error' }
    const { outcome } = append(log)
    // The first five calls save the history.
    if (call <= 5) expect(outcome).toBeLessThan(0)
    expectNoSegmentBeforeEpoch(log.disk)
    expect(append(log).outcome).toBe(0)
    expectNoSegmentBeforeEpoch(log.disk)
  })

  it('refuses a record on a full disk, and is saved with its repeat', () => {
    const log = postponed()
    log.disk.coming.set('disk full', 0)
    expect(append(log).outcome).toBeLessThan(0)
    expect(epochOf(log.disk)).toBe(0)
    expect(append(log).outcome).toBe(0)
    expectNoSegmentBeforeEpoch(log.disk)
  })

  it.each([{ ...HISTORY, epochId: 8 }, undefined])('can be replaced or withdrawn', (history) => {
    const log = postponed()
    log.threads.request('setHistory', 0, history)
    append(log)
    expect(epochOf(log.disk)).toBe(history?.epochId ?? 0)
  })
})
