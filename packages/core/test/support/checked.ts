import { crc32 } from 'node:zlib'

/** Applies `change` to a copy of a small file and fixes the checksum at `checkAt`, so that only other checks can detect the damage. */
export function withRightCheck(bytes: Uint8Array, checkAt: number, change: (bytes: Buffer) => unknown): Buffer {
  const copy = Buffer.from(bytes)
  change(copy)
  copy.writeUInt32LE(0, checkAt)
  copy.writeUInt32LE(crc32(copy), checkAt)
  return copy
}
