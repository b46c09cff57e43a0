// Detects that a file has been truncated and written again, as by `copytruncate`. Neither its inode nor its size shows that.

import { readSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'

const SAMPLE_BYTES = 4096

/** A file's first bytes after its hole, as they were when the run inspected it. */
export interface HeadSample {
  position: number
  bytes: Buffer
}

export async function headSampleOf(path: string, position: number, sizeBytes: number): Promise<HeadSample> {
  const handle = await open(path, 'r')
  try {
    return { position, bytes: readAt(handle, position, Math.min(SAMPLE_BYTES, sizeBytes - position)) }
  } finally {
    await handle.close()
  }
}

/** Whether the file still has the sample's bytes before `end`. If so, whatever was read from it before this call is valid. */
export function hasHead(handle: FileHandle, { position, bytes }: HeadSample, end = Number.POSITIVE_INFINITY): boolean {
  const expected = bytes.subarray(0, Math.max(end - position, 0))
  return readAt(handle, position, expected.length).equals(expected)
}

/** Synchronous, because it runs for each block, and the page is cached. */
function readAt({ fd }: FileHandle, position: number, length: number): Buffer {
  const buffer = Buffer.allocUnsafe(length)
  return buffer.subarray(0, readSync(fd, buffer, 0, length, position))
}
