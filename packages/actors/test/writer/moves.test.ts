import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { pretendWorkerThread } from '../support/interleave.js'
import { directoryOf, ManyPartitions, SLOTS } from './many-partitions.js'

let restore: () => void
beforeAll(() => {
  restore = pretendWorkerThread()
})
afterAll(() => restore())

function moveAll({ threads }: ManyPartitions): void {
  const { moves } = threads
  for (const slot of SLOTS) {
    threads.beginMove(slot)
    threads.endMove()
  }
  expect(threads.moves).toBe(moves + SLOTS.length)
}

describe('partitions that move to another writer', () => {
  it('leave the write-ahead log with their records synced, and enter that of the next writer', () => {
    const log = new ManyPartitions({ writers: 2 }).enter()
    moveAll(log)
    expect(log.tickets).toBe(0)
    log.rounds(15)
    expect(log.tickets).toBe(SLOTS.length)
    log.expectAllAfterPowerFailure()
  })

  it('have their full segments sealed by the next sync thread, when they were due', () => {
    const log = new ManyPartitions({ writers: 2, durability: 'os', level: 0 })
    const indexes = (): number => log.disk.list(directoryOf(0)).filter((name) => name.endsWith('.index')).length
    log.rounds(51)
    log.nowMs += 9000
    moveAll(log)
    log.threads.settle()
    expect(indexes()).toBe(0)
    log.nowMs += 1000
    log.threads.settle()
    expect(indexes()).toBe(1)
  })

  it('get their scheduled sync no later than without the move', () => {
    const log = new ManyPartitions({ writers: 2, durability: { everyMs: 100 }, level: 0 })
    log.rounds(1)
    log.nowMs += 90
    moveAll(log)
    log.nowMs += 10
    log.threads.settle()
    log.expectAllAfterPowerFailure()
  })
})
