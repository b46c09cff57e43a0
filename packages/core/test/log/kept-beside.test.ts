import path from 'node:path'
import { expect, test } from 'vitest'
import { segmentFileName } from '#core/segment/segment-name.js'
import { publishFile, readWholeFile } from '#core/storage/publish-file.js'
import { appendSynced, openPartition } from '../support/partition.js'
import { randomOf } from '../support/random.js'
import { SimulatedDisk } from '../support/simulated-disk.js'

const DIRECTORY = '/disk/t/0'

/** Writes seven records, then flips a bit in byte `at` of the segment whose base offset is `base`. */
function damagedLog({ segmentEntries, base, at }: { segmentEntries: number; base: number; at: number }): SimulatedDisk {
  const disk = new SimulatedDisk()
  const log = openPartition(DIRECTORY, { fs: disk, segmentEntries })
  for (let n = 0; n < 7; n++) appendSynced(log, `${n}`)
  log.close()
  const name = segmentFileName(base)
  const bytes = readWholeFile(disk, path.join(DIRECTORY, name))
  bytes[at] ^= 1
  publishFile(disk, DIRECTORY, name, bytes)
  return disk
}

/** The name and contents of each segment file and preserved copy, without trailing zeros. */
function segmentsIn(disk: SimulatedDisk): [string, Buffer][] {
  return disk.list(DIRECTORY).flatMap((name): [string, Buffer][] => {
    if (!name.includes('.log')) return []
    const bytes = Buffer.from(readWholeFile(disk, path.join(DIRECTORY, name)))
    return [[name, bytes.subarray(0, bytes.findLastIndex((byte) => byte !== 0) + 1)]]
  })
}

const damages = [
  { where: 'the header of a sealed segment', segmentEntries: 2, base: 2, at: 9, end: 2 },
  { where: 'a batch of the open segment', segmentEntries: 9, base: 0, at: 200, end: 1 },
]

test("mode 'tail' truncates nothing if a write error prevents it from preserving a copy", () => {
  const disk = damagedLog(damages[1])
  const before = segmentsIn(disk)
  let refused = 0
  for (let calls = 0; calls < 8; calls++) {
    const again = disk.clone()
    again.coming.set('write error', calls)
    try {
      openPartition(DIRECTORY, { fs: again, recovery: 'tail' }).close()
    } catch (error) {
      expect(error).toMatchObject({ code: 'EIO' })
      refused++
    }
    const [name, bytes] = before[0]
    const found = segmentsIn(again).some(([other, theirs]) => other.startsWith(name) && theirs.equals(bytes))
    expect(found, `call ${calls} failed`).toBe(true)
  }
  expect(refused).toBeGreaterThan(0)
})

test.each(damages)(
  "mode 'tail' preserves the acknowledged data that it truncates, no matter when the power fails: $where",
  (damage) => {
    const disk = damagedLog(damage)
    const before = segmentsIn(disk)
    for (let calls = 0, isDone = false; !isDone; calls++) {
      for (let seed = 0; seed < 8; seed++) {
        const again = disk.clone()
        again.callsLeft = calls
        try {
          openPartition(DIRECTORY, { fs: again, recovery: 'tail' }).close()
          isDone = true
        } catch (error) {
          expect(error).toMatchObject({ code: 'EIO' })
        }
        again.losePower(randomOf(seed))
        // Recovery resumes where it was interrupted.
        const log = openPartition(DIRECTORY, { fs: again, recovery: 'tail' })
        expect(log.offsetNext).toBe(damage.end)
        log.close()
        const after = segmentsIn(again)
        for (const [name, bytes] of before) {
          const found = after.some(([other, theirs]) => other.startsWith(name) && theirs.equals(bytes))
          expect(found, `died at call ${calls}, seed ${seed}: ${name}`).toBe(true)
        }
      }
    }
  },
)
