// Reads the bytes of a file, pipe or standard input in order, decompressing gzip and converting other encodings to UTF-8.

import { open } from 'node:fs/promises'
import { crc32 } from 'node:zlib'
import { DecodedSource } from './decoded-source.js'
import { FileSource, GzipSource } from './file-source.js'
import { HOLE_BYTES_MIN, HolelessSource } from './hole-source.js'
import { encodingOf, type Input } from './input.js'
import type { InputSource } from './peeking-source.js'
import { SplicedSource } from './spliced-source.js'
import { openStream, StreamSource } from './stream-source.js'

export async function openSource(input: Input, signal: AbortSignal | undefined): Promise<InputSource> {
  const source = await openBytes(input, signal)
  const encoding = encodingOf(input)
  const text = encoding === 'utf-8' ? source : new DecodedSource(source, encoding, lenientBytesOf(input))
  return input.sizeBytes === null ? new HolelessSource(text) : text
}

/** How many bytes `openBytes` returns before the position `lenientTo`. */
function lenientBytesOf({ lenientTo = 0, holeBytes = 0, seams = [] }: Input): number {
  const before = seams.filter(({ position }) => position < lenientTo)
  return before.reduce((sum, { bytes }) => sum + bytes.length, Math.max(lenientTo - holeBytes, 0))
}

/** Like `openSource`, but without converting the encoding. */
export async function openBytes(input: Input, signal: AbortSignal | undefined): Promise<InputSource> {
  const { path, sizeBytes, gzipBytes, holeBytes = 0, seams = [] } = input
  if (path === null) return new StreamSource(process.stdin, signal)
  if (sizeBytes === null) return new StreamSource(await openStream(path), signal)
  const handle = await open(path, 'r')
  const from = Math.min(holeBytes, sizeBytes)
  const source =
    gzipBytes === undefined
      ? new FileSource(handle, from, sizeBytes, input.headSample)
      : new GzipSource(handle, gzipBytes, from, sizeBytes)
  return seams.length === 0 ? source : new SplicedSource(source, from, sizeBytes, seams)
}

const ZEROS_BYTES = 256 * 1024

/** Counts the NUL bytes at the start of a file; see `Input.holeBytes`. */
export async function holeBytesOf(input: Input, signal: AbortSignal | undefined): Promise<number> {
  const source = await openBytes(input, signal)
  try {
    const [space, zeros] = [Buffer.allocUnsafe(ZEROS_BYTES), Buffer.alloc(ZEROS_BYTES)]
    let count = 0
    let bytesRead = await source.read(space.subarray(0, HOLE_BYTES_MIN))
    for (
      ;
      bytesRead > 0 && space.compare(zeros, 0, bytesRead, 0, bytesRead) === 0;
      bytesRead = await source.read(space)
    ) {
      signal?.throwIfAborted()
      count += bytesRead
    }
    if (count < HOLE_BYTES_MIN) return 0
    if (bytesRead > 0) count += space.findIndex((byte) => byte !== 0)
    // In UTF-16, the last NUL may be half of the first character.
    return encodingOf(input).startsWith('utf-16') ? count - (count % 2) : count
  } finally {
    await source.close()
  }
}

/** The CRC of a hole. */
export function crcOfZeros(bytes: number): number {
  const zeros = Buffer.alloc(Math.min(bytes, ZEROS_BYTES))
  let crc = 0
  for (let left = bytes; left > 0; left -= zeros.length) crc = crc32(zeros.subarray(0, left), crc)
  return crc
}
