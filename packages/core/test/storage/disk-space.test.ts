import { promises as files, type StatsFs, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { expect, onTestFinished, test, vi } from 'vitest'
import { measureDisk } from '#core/storage/disk-space.js'

const VIRTIOFS = 0x65735546

function measured(stats: { bsize: number; frsize?: number }, directory = tmpdir()) {
  const statfs = vi
    .spyOn(files, 'statfs')
    .mockResolvedValue({ type: VIRTIOFS, blocks: 10, bavail: 1, ...stats } as StatsFs)
  onTestFinished(() => statfs.mockRestore())
  return measureDisk(directory)
}

test('blocks are counted in the fragment size if Node reports it', async () => {
  expect(await measured({ bsize: 1 << 20, frsize: 4096 })).toEqual({ sizeBytes: 40_960, freeBytes: 4096 })
})

test.runIf(process.platform === 'linux')('a large transfer size is not taken for the size of a block', async () => {
  expect((await measured({ bsize: 1 << 20 })).freeBytes).toBe(statfsSync(tmpdir()).bsize)
})

test('the transfer size serves if nothing else tells the size of a block', async () => {
  expect((await measured({ bsize: 1 << 20 }, '/no such folder')).freeBytes).toBe(1 << 20)
})
