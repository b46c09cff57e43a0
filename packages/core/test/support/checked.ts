import { crc32 } from 'node:zlib'

/** Applies `change` to a copy of a small file, then recomputes the checksum at `checkAt`. Only the other checks can detect such damage. */
export function withRightCheck(bytes: Uint8Array, checkAt: number, change: (bytes: Buffer) => unknown): Buffer {
  const copy = Buffer.from(bytes)
  change(copy)
  copy.writeUInt32LE(0, checkAt)
  copy.writeUInt32LE(crc32(copy), checkAt)
  return copy
}
