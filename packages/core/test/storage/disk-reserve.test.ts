import { expect, test } from 'vitest'
import { DiskReserve, noise, RESERVE_FILE } from '#core/storage/disk-reserve.js'
import { publishFile, readWholeFile } from '#core/storage/publish-file.js'
import { randomOf } from '../support/random.js'
import { SimulatedDisk } from '../support/simulated-disk.js'

const RESERVE_BYTES = 64 * 1024
const STATE = noise(6000)

/** A disk with a few bytes left beside its reserve. */
function nearlyFull() {
  const disk = new SimulatedDisk()
  disk.makeDirectory('/log')
  const reserve = new DiskReserve(disk, `/log/${RESERVE_FILE}`)
  expect(reserve.fill(RESERVE_BYTES)).toBe(true)
  disk.bytesFree = 100
  return { disk, reserve }
}

test('a file that the reserve has paid for survives a power failure', () => {
  for (let seed = 1; seed <= 20; seed++) {
    const { disk, reserve } = nearlyFull()
    publishFile(reserve, '/log', 'state', STATE)
    expect(reserve.bytes).toBeLessThanOrEqual(RESERVE_BYTES - STATE.length)
    disk.losePower(randomOf(seed))
    expect(Buffer.compare(readWholeFile(disk, '/log/state'), STATE), `seed ${seed}`).toBe(0)
  }
})

test('a write that is larger than the reserve fails, and takes none of it', () => {
  const { reserve } = nearlyFull()
  expect(() => publishFile(reserve, '/log', 'state', noise(2 * RESERVE_BYTES))).toThrow(
    expect.objectContaining({ code: 'ENOSPC' }),
  )
  reserve.recount()
  expect(reserve.bytes).toBe(RESERVE_BYTES)
})
