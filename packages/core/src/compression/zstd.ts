import zlib from 'node:zlib'
import type { BlockCodec } from './block-codec.js'

/** The decompressed bytes, or the reason for rejecting the input. */
export type ZstdContent = Uint8Array | 'malformed' | 'too-large'

/** On the sample data, level 1 compressed about as well as level 3, and was faster. */
const LEVEL = 1

export const zstd: BlockCodec = {
  compress: (source) => zlib.zstdCompressSync(source, { params: { [zlib.constants.ZSTD_c_compressionLevel]: LEVEL } }),
  decompress(stored, target) {
    const bytes = decompressZstd(stored, target.length)
    if (typeof bytes === 'string' || bytes.length !== target.length) return false
    target.set(bytes)
    return true
  },
}

/** Decompresses frames that may not state their uncompressed length, such as those from Kafka clients. */
export function decompressZstd(frames: Uint8Array, bytesMax: number): ZstdContent {
  try {
    return zlib.zstdDecompressSync(frames, { maxOutputLength: bytesMax })
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE' ? 'too-large' : 'malformed'
  }
}
