// Brings files of the bucket to the disk. Each one is whole and durable before it gets its name. What an interrupted
// download has left is kept as far as it has the right checksums.

import path from 'node:path'
import { type FileSystem, fileBytes, type OpenFile } from '@walrus-log/core'
import { checksumOf } from '../mirror/stored-files.js'
import type { ObjectStore } from '../object-store.js'
import { download, extentsOf, type Manifest, type StoredFile, type Wanted } from '../protocol/index.js'
import { writeFile } from './stored-log.js'

export interface Transfer {
  /** The real file system, which does not read stubs. */
  fs: FileSystem
  /** The namespace's. */
  directory: string
  store: ObjectStore
  /** The writer's. Its files keep their bytes during a restore, but their extents may move. */
  manifest: Manifest
  onProgress(bytes: number, bytesTotal: number): void
  /** Lets the writer renew its lease during long local work. */
  pause(): Promise<void> | undefined
}

/** The end of a local segment that has to be fetched again. */
export interface Tail {
  file: StoredFile
  /** The local file is known to be right up to here. */
  from: number
  /** It has whole batches up to here, so a difference before this position is no loss, but another history. */
  wholeBytes: number
}

/** Recovery removes files with this suffix. */
const TEMPORARY_SUFFIX = '.tmp'

export const localPath = (directory: string, { partition, name }: StoredFile): string =>
  path.join(directory, partition, name)

export function withFile<Result>(file: OpenFile, action: (file: OpenFile) => Result): Result {
  try {
    return action(file)
  } finally {
    file.close()
  }
}

/** Returns false, and gives no file its name, if a tail shows another history. The caller syncs the directories. */
export async function downloadAll(
  transfer: Transfer,
  files: readonly StoredFile[],
  tails: readonly Tail[],
): Promise<boolean> {
  const { fs, directory, pause } = transfer
  const temporary = (file: StoredFile): string => localPath(directory, file) + TEMPORARY_SUFFIX
  const tailsByPath = new Map(tails.map((tail) => [localPath(directory, tail.file), tail]))
  let isSameHistory = true
  const wanted: Wanted[] = [...tails]
  for (const file of files) wanted.push(...(await missingRanges(transfer, file, temporary(file))))
  await downloadMoving(transfer, wanted, (file, position, bytes) => {
    const name = localPath(directory, file)
    const tail = tailsByPath.get(name)
    if (!isSameHistory) return
    withFile(fs.open(tail ? name : temporary(file), 'write'), (local) => {
      const known = new Uint8Array(Math.max(Math.min((tail?.wholeBytes ?? 0) - position, bytes.length), 0))
      if (known.length > 0) local.read(known, 0, known.length, position)
      isSameHistory = Buffer.compare(known, bytes.subarray(0, known.length)) === 0
      if (isSameHistory) local.write(bytes, 0, bytes.length, position)
    })
  })
  if (!isSameHistory) return false
  // Before any index gets its name, because that says that its segment is durable.
  for (const name of [...tailsByPath.keys(), ...files.map(temporary)]) {
    withFile(fs.open(name, 'write'), (file) => file.sync())
    await pause()
  }
  for (const file of files) fs.rename(temporary(file), localPath(directory, file))
  return true
}

/** Creates the temporary file, or finds out what it lacks. */
async function missingRanges({ fs, pause }: Transfer, file: StoredFile, name: string): Promise<Wanted[]> {
  if (!fs.exists(name) || fileBytes(fs, name) > file.bytes) {
    writeFile(fs, name, new Uint8Array(0))
    return [{ file }]
  }
  const ranges: Wanted[] = []
  let to = 0
  for (const { length, crc } of extentsOf(file)) {
    const from = to
    to += length
    if (withFile(fs.open(name, 'read'), (local) => checksumOf(local, from, to)) !== crc) ranges.push({ file, from, to })
    await pause()
  }
  return ranges
}

/** The writer moves short extents to packs, and may delete their former objects before a long download has reached them. */
async function downloadMoving(
  { store, manifest, onProgress }: Transfer,
  wanted: readonly Wanted[],
  write: (file: StoredFile, position: number, bytes: Uint8Array) => void,
): Promise<void> {
  const current = (file: StoredFile): StoredFile =>
    manifest.partitions.get(file.partition)?.files.get(file.name) ?? file
  const bytesTotal = wanted.reduce((sum, { file, from = 0, to = file.bytes }) => sum + to - from, 0)
  for (;;) {
    const parts = wanted.map(({ file, from, to }) => ({ file: current(file), from, to }))
    let bytesDone = 0
    try {
      return await download(store, parts, (file, position, bytes) => {
        write(file, position, bytes)
        bytesDone += bytes.length
        onProgress(Math.min(bytesDone, bytesTotal), bytesTotal)
      })
    } catch (error) {
      if (parts.every(({ file }) => current(file) === file)) throw error
    }
  }
}
