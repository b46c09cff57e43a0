import { promises as files, type StatsFs } from 'node:fs'
import { tmpdir } from 'node:os'
import { expect, onTestFinished, test, vi } from 'vitest'
import { measureDisk } from '#core/storage/disk-space.js'

test('blocks are counted in the fragment size, not the transfer size', async () => {
  const stats = { blocks: 10, bavail: 1, bsize: 1 << 20, frsize: 4096 } as StatsFs
  const statfs = vi.spyOn(files, 'statfs').mockResolvedValue(stats)
  onTestFinished(() => statfs.mockRestore())
  expect(await measureDisk(tmpdir())).toEqual({ sizeBytes: 40_960, freeBytes: 4096 })
})
