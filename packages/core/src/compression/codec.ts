import { BLOCK_CODEC_LZ4, BLOCK_CODEC_ZSTD } from '../format/layout.js'
import type { BlockCodec } from './block-codec.js'
import { lz4 } from './lz4.js'
import { zstd } from './zstd.js'

/** The codec that compresses the blocks of a sealed segment. */
export type Compression = 'lz4' | 'zstd'

export const CODEC_NUMBERS: Readonly<Record<Compression, number>> = { lz4: BLOCK_CODEC_LZ4, zstd: BLOCK_CODEC_ZSTD }

/** Looks up a codec by its number in the file format. Returns undefined for an unknown number. */
export function codecOf(number: number): { name: Compression; codec: BlockCodec } | undefined {
  if (number === BLOCK_CODEC_LZ4) return { name: 'lz4', codec: lz4 }
  if (number === BLOCK_CODEC_ZSTD) return { name: 'zstd', codec: zstd }
  return undefined
}
