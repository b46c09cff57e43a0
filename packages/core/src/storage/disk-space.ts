import fs, { type StatsFs } from 'node:fs'

/** Both are 0 if the file system does not tell. */
export interface DiskSpace {
  sizeBytes: number
  /** What this process may still use. */
  freeBytes: number
}

export const measureDisk = async (directory: string): Promise<DiskSpace> => spaceOf(await fs.promises.statfs(directory))

export const measureDiskSync = (directory: string): DiskSpace => spaceOf(fs.statfsSync(directory))

/** Blocks are counted in `frsize`. `bsize` is the transfer size, which is 256 times larger on virtiofs. */
const spaceOf = ({ frsize, blocks, bavail }: StatsFs): DiskSpace => ({
  sizeBytes: blocks * frsize,
  freeBytes: bavail * frsize,
})
