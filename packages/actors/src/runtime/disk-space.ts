import { promises as files } from 'node:fs'
import path from 'node:path'

/** The usual block size. A transfer size up to this is taken for the size of a block. */
const BLOCK_BYTES = 4096
const STAT_TIMEOUT_MS = 5000

/** By directory. */
const fragmentSizes = new Map<string, Promise<number>>()

/** The size of the directory's file system, and what this process may still use of it. Both are 0 if the file system does not tell. */
export async function measureDisk(directory: string): Promise<{ sizeBytes: number; freeBytes: number }> {
  const stats = await files.statfs(directory)
  // Blocks are counted in `frsize`. Node 20 and 22 report only `bsize`, the transfer size, which is 256 times larger on virtiofs.
  let blockBytes = (stats as { frsize?: number }).frsize
  if (!blockBytes && process.platform === 'linux' && stats.bsize > BLOCK_BYTES) {
    if (!fragmentSizes.has(directory)) fragmentSizes.set(directory, askFragmentSize(directory))
    blockBytes = await fragmentSizes.get(directory)
  }
  blockBytes ||= stats.bsize
  return { sizeBytes: stats.blocks * blockBytes, freeBytes: stats.bavail * blockBytes }
}

/** Resolves to 0 if `stat` cannot tell. A guess would not do: ZFS and NFS do have large blocks, and too low a result would refuse healthy writes. */
function askFragmentSize(directory: string): Promise<number> {
  return new Promise<number>((resolve) => {
    const { execFile } = process.getBuiltinModule('node:child_process')
    execFile('stat', ['-f', '-c', '%S', path.resolve(directory)], { timeout: STAT_TIMEOUT_MS }, (error, output) =>
      resolve(error === null ? Number(output) || 0 : 0),
    )
  }).catch(() => 0)
}
