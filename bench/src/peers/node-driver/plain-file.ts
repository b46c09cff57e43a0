import { open } from 'node:fs/promises'
import type { Expectation } from './source.js'

const READ_BYTES = 1024 * 1024

/** Reads a file of unframed values, and splits it by their expected lengths. */
export async function replayPlainFile(path: string, expectation: Expectation): Promise<void> {
  const file = await open(path)
  const buffer = Buffer.allocUnsafe(READ_BYTES)
  let kept = 0
  for (;;) {
    const { bytesRead } = await file.read(buffer, kept, READ_BYTES - kept)
    const end = kept + bytesRead
    let at = 0
    while (at < end && at + expectation.nextLength <= end) {
      const length = expectation.nextLength
      expectation.take(buffer.subarray(at, at + length))
      at += length
    }
    buffer.copyWithin(0, at, end)
    kept = end - at
    if (bytesRead === 0) break
  }
  await file.close()
  if (kept > 0) throw new Error(`${path} ends in the middle of a record`)
}
