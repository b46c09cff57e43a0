import { describe, expect, it } from 'vitest'
import { decideRetention } from '#core/log/retention/trim.js'
import { NodeFileSystem } from '#core/storage/node-file-system.js'
import { appendKeyed, compact } from '../support/keyed.js'
import { openPartition, textBatch } from '../support/partition.js'
import { temporaryDirectory } from '../support/temporary.js'

const DAY_MS = 86_400_000
const NOW_MS = Date.UTC(2030, 0, 1)

/** Writes one single-record segment at each time in `clock`. The returned function plans retention with the age limit `ms` at time `atMs`. */
function written(clock: number[], known: { topicCreatedMs?: number; openSinceMs?: number } = {}) {
  const directory = temporaryDirectory()
  let nowMs = clock[0]
  const log = openPartition(directory, { segmentEntries: 1, now: () => nowMs })
  for (nowMs of clock) log.appendBatch(textBatch(['x'], nowMs).region, 0)
  const open = { baseOffset: log.openBaseOffset, position: log.positionWritten, offset: log.offsetNext }
  log.close()
  return (ms: number, atMs: number) =>
    decideRetention(new NodeFileSystem(), directory, open, { ms }, { ...known, nowMs: atMs })
}

describe('retention by time', () => {
  it('treats a segment dated in the future as being as old as the next segment with a plausible date', () => {
    const ahead = NOW_MS + 700 * DAY_MS
    const retain = written([ahead, ahead + 1, ahead + 2, NOW_MS, NOW_MS + DAY_MS, NOW_MS + DAY_MS])
    expect(retain(7 * DAY_MS, NOW_MS + 6 * DAY_MS)).toEqual({ offsetFirst: 0, dueMs: NOW_MS + 7 * DAY_MS })
    // The segment created at `NOW_MS` was sealed a day later, but its record is dated `NOW_MS`.
    expect(retain(7 * DAY_MS, NOW_MS + 7 * DAY_MS).offsetFirst).toBe(4)
  })

  it('does not expire segments early because the clock was reset to 1970', () => {
    const retain = written([60_000, 61_000, 62_000, NOW_MS, NOW_MS + DAY_MS, NOW_MS + DAY_MS])
    expect(retain(7 * DAY_MS, NOW_MS + 6 * DAY_MS)).toEqual({ offsetFirst: 0, dueMs: NOW_MS + 7 * DAY_MS })
    expect(retain(7 * DAY_MS, NOW_MS + 7 * DAY_MS).offsetFirst).toBe(4)
  })

  it('never treats a segment as older than its topic', () => {
    const early = NOW_MS - 300 * DAY_MS
    const clock = [early, early, early, NOW_MS, NOW_MS]
    expect(written(clock)(7 * DAY_MS, NOW_MS).offsetFirst).toBe(3)
    const retain = written(clock, { topicCreatedMs: NOW_MS - DAY_MS })
    expect(retain(7 * DAY_MS, NOW_MS)).toEqual({ offsetFirst: 0, dueMs: NOW_MS + 7 * DAY_MS })
  })

  it('measures age from when the last segment was opened if no segment has a plausible date', () => {
    for (const wrong of [60_000, NOW_MS + 700 * DAY_MS]) {
      const retain = written([wrong, wrong, wrong, wrong], { openSinceMs: NOW_MS })
      expect(retain(7 * DAY_MS, NOW_MS + 1)).toEqual({ offsetFirst: 0, dueMs: NOW_MS + 7 * DAY_MS })
      expect(retain(7 * DAY_MS, NOW_MS + 7 * DAY_MS).offsetFirst).toBe(2)
    }
  })

  it('removes nothing while the clock is earlier than every record', () => {
    expect(written([NOW_MS, NOW_MS, NOW_MS, NOW_MS])(DAY_MS, 60_000).offsetFirst).toBe(0)
  })

  it("uses the producers' timestamps if the clock was correct", () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory, { segmentEntries: 1, now: () => NOW_MS })
    for (let n = 0; n < 4; n++) log.appendBatch(textBatch(['x'], 1000).region, 0)
    const open = { baseOffset: log.openBaseOffset, position: log.positionWritten, offset: log.offsetNext }
    log.close()
    const plan = decideRetention(new NodeFileSystem(), directory, open, { ms: DAY_MS }, { nowMs: NOW_MS })
    expect(plan.offsetFirst).toBe(2)
  })
})

describe('compaction', () => {
  it('keeps a tombstone for exactly its grace period, even if the clock was wrong when it was written', () => {
    for (const wrong of [60_000, NOW_MS + 700 * DAY_MS]) {
      let nowMs = wrong
      const directory = temporaryDirectory()
      const log = openPartition(directory, { segmentEntries: 2, now: () => nowMs })
      appendKeyed(log, [
        { key: 'a', value: '1' },
        { key: 'b', value: '1' },
      ])
      appendKeyed(log, [
        { key: 'a', value: null },
        { key: 'b', value: '2' },
      ])
      appendKeyed(log, [
        { key: 'e', value: '1' },
        { key: 'e', value: '2' },
      ])
      appendKeyed(log, [{ key: 'f', value: '1' }])
      const options = { deleteGraceMs: DAY_MS, openSinceMs: NOW_MS }
      // This pass records when the tombstones expire, using the wrong clock.
      compact(directory, log, { ...options, nowMs, openSinceMs: nowMs })
      nowMs = NOW_MS
      expect(compact(directory, log, { ...options, nowMs })).toMatchObject({ dueMs: NOW_MS + DAY_MS })
      expect(compact(directory, log, { ...options, nowMs: NOW_MS + DAY_MS })).toMatchObject({ rewritten: 1 })
      log.close()
    }
  })
})
