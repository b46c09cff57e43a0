import fs, { type StatsFs } from 'node:fs'
import path from 'node:path'

/** Both are 0 if the file system does not tell. */
export interface DiskSpace {
  sizeBytes: number
  /** What this process may still use. */
  freeBytes: number
}

/** The `statfs` types of FUSE and virtiofs, and of Docker Desktop's shared folders. Their blocks may be smaller than their transfers. */
const TWO_SIZES = [0x65735546, 0x6a656a63]
const STAT_TIMEOUT_MS = 5000

/** By directory. */
const fragmentSizes = new Map<string, number>()

export const measureDisk = async (directory: string): Promise<DiskSpace> =>
  spaceOf(directory, await fs.promises.statfs(directory))

export const measureDiskSync = (directory: string): DiskSpace => spaceOf(directory, fs.statfsSync(directory))

/** Blocks are counted in `frsize`. Node 20 and 22 report only `bsize`, the transfer size, which is 256 times larger on virtiofs. */
function spaceOf(directory: string, { type, bsize, frsize, blocks, bavail }: StatsFs & { frsize?: number }): DiskSpace {
  const blockBytes = frsize || (TWO_SIZES.includes(type) && fragmentSizeOf(directory)) || bsize
  return { sizeBytes: blocks * blockBytes, freeBytes: bavail * blockBytes }
}

/** Asks `stat` once, and returns 0 if that fails. A guess would not do, because too low a result refuses healthy writes. */
function fragmentSizeOf(directory: string): number {
  if (!fragmentSizes.has(directory)) {
    fragmentSizes.set(directory, 0)
    try {
      const { execFileSync } = process.getBuiltinModule('node:child_process')
      const args = ['-f', '-c', '%S', path.resolve(directory)]
      fragmentSizes.set(directory, Number(execFileSync('stat', args, { stdio: 'pipe', timeout: STAT_TIMEOUT_MS })) || 0)
    } catch {
      // An image may lack the command.
    }
  }
  return fragmentSizes.get(directory)!
}
