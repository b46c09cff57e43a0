import type { StubExtent } from '@walrus-log/core'

/** The unit of fetching and caching. It is small enough that a seek wastes little, and large enough that a few requests saturate a fast link. */
export const BLOCK_BYTES = 2 * 1024 * 1024
export const AHEAD_BYTES_MAX = 24 * 1024 * 1024
export const AHEAD_BLOCKS_MAX = 64

/** Part of an extent, with its position in the file. */
export interface ExtentBlock extends StubExtent {
  filePosition: number
}

/** Supplies the contents of stubs. Calls are synchronous, like those of a file system. */
export interface BlockSource {
  /**
   * Fills `target` from byte `from` of the block. Returns false if the object is missing or too short, and throws `STORE_UNAVAILABLE` if
   * the store does not respond. `ahead` returns the blocks that a sequential reader needs next.
   */
  read(block: StubExtent, from: number, target: Uint8Array, ahead: () => StubExtent[]): boolean
  /** Evicts these blocks, so that the next read fetches them again. */
  drop(blocks: readonly StubExtent[]): void
}

/** Blocks are aligned to the start of each extent, so that all readers request the same ones. */
export function blocksOf(extents: readonly StubExtent[]): ExtentBlock[] {
  const blocks: ExtentBlock[] = []
  let filePosition = 0
  for (const { key, position, length } of extents) {
    for (let at = 0; at < length; at += BLOCK_BYTES) {
      const bytes = Math.min(BLOCK_BYTES, length - at)
      blocks.push({ key, position: position + at, length: bytes, filePosition })
      filePosition += bytes
    }
  }
  return blocks
}

export const blockName = ({ key, position, length }: StubExtent): string => `${position}+${length} ${key}`
