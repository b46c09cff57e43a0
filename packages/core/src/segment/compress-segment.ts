import path from 'node:path'
import { crc32 } from 'node:zlib'
import { verifyCommand } from '../advice.js'
import { CODEC_NUMBERS, type Compression, codecOf } from '../compression/codec.js'
import { CompressedFile } from '../compression/compressed-file.js'
import { WalrusError } from '../errors.js'
import { batchLength } from '../format/batch.js'
import { type CompressedBlock, compressedHeadBytes, encodeCompressedEnds } from '../format/compressed-segment.js'
import { encodeIndex, type SegmentIndex } from '../format/index-file.js'
import { SEGMENT_HEADER_BYTES } from '../format/layout.js'
import type { SegmentHeader } from '../format/segment-header.js'
import { BLOCK_BYTES_MAX, READ_CHUNK_BYTES } from '../limits.js'
import type { FileSystem, OpenFile } from '../storage/file-system.js'
import { removeQuietly, writeTemporary } from '../storage/publish-file.js'
import { rebuildIndex } from './rebuild-index.js'
import { finishReplacement } from './replace-segment.js'
import { scanSegment } from './scan.js'
import { loadIndex, readSegmentHeader } from './seal.js'
import { isImmutable, openSegmentFile } from './segment-file.js'
import { gapsFileName, segmentFileName, TEMPORARY_SUFFIX } from './segment-name.js'

/**
 * - `compressed`: the file was replaced by its compressed form.
 * - `unfit`: the segment is already compressed, is a stub, is unsealed or has gaps, and was left unchanged.
 * - `stopped`: the caller cancelled, and nothing has changed.
 */
export type CompressOutcome = 'compressed' | 'unfit' | 'stopped'

/**
 * Compresses a sealed segment into a temporary file, which is synced, read back, compared, and renamed over the original. A crash
 * leaves one of the two intact, and the next open removes any leftover. Readers that have the raw file open are unaffected.
 * Throws `SEGMENT_CORRUPT`, and keeps the raw file, if the segment does not match its index. Nothing else may change the segment meanwhile.
 */
export function compressSegment(
  fs: FileSystem,
  directory: string,
  baseOffset: number,
  compression: Compression,
  isStopped: () => boolean = () => false,
): CompressOutcome {
  const name = path.join(directory, segmentFileName(baseOffset))
  finishReplacement(fs, directory, baseOffset)
  const index = loadIndex(fs, directory, baseOffset)
  if (index === undefined || fs.exists(path.join(directory, gapsFileName(baseOffset)))) return 'unfit'
  const temporary = name + TEMPORARY_SUFFIX
  const file = openSegmentFile(fs, name, 'read')
  try {
    if (isImmutable(file)) return 'unfit'
    const header = readSegmentHeader(file, name)
    if (header === undefined || header.segmentId !== index.segmentId) throw indexMismatch(name, 0, baseOffset)
    const writing = { file, header, index, name, compression, isStopped }
    if (!writeTemporary(fs, temporary, (target) => writeCompressed(writing, target))) return 'stopped'
  } finally {
    file.close()
  }
  renameOver(fs, temporary, name)
  fs.syncDirectory(directory)
  return 'compressed'
}

/** Renames the temporary file, or removes it if the rename fails. On Windows, the rename fails while a reader has the segment open. */
function renameOver(fs: FileSystem, temporary: string, name: string): void {
  try {
    fs.rename(temporary, name)
  } catch (error) {
    removeQuietly(fs, temporary)
    throw error
  }
}

interface Writing {
  file: OpenFile
  header: SegmentHeader
  index: SegmentIndex
  name: string
  compression: Compression
  isStopped: () => boolean
}

/** Returns undefined if it was cancelled. */
function writeCompressed(writing: Writing, target: OpenFile): true | undefined {
  const { file, header, index, name, compression, isStopped } = writing
  const blocks = writeBlocks(file, target, planBlocks(writing), compression, isStopped)
  if (blocks === undefined) return undefined
  const { before, after } = encodeCompressedEnds(header, CODEC_NUMBERS[compression], blocks)
  const last = blocks.at(-1)
  target.write(before, 0, before.length, 0)
  target.write(after, 0, after.length, last === undefined ? before.length : last.fileAt + last.storedBytes)
  target.sync()
  const copy = CompressedFile.open(target, name)
  if (copy === undefined) throw indexMismatch(name, 0, index.baseOffset)
  verifyCopy(writing, copy)
  return isStopped() ? undefined : true
}

/** Verifies every batch, and returns the block lengths. A block holds as many complete batches as fit, or part of an oversized batch. */
function planBlocks({ file, index, name }: Writing): number[] {
  const lengths: number[] = []
  let open = 0
  const close = (): void => {
    if (open > 0) lengths.push(open)
    open = 0
  }
  const scan = scanSegment({
    file,
    segmentId: index.segmentId,
    position: SEGMENT_HEADER_BYTES,
    offset: index.baseOffset,
    onBatch(region, at) {
      let length = batchLength(region, at)
      if (open + length > BLOCK_BYTES_MAX) close()
      for (; length > BLOCK_BYTES_MAX; length -= BLOCK_BYTES_MAX) lengths.push(BLOCK_BYTES_MAX)
      open += length
    },
  })
  close()
  const isComplete = scan.position === index.dataBytes && scan.offsetNext === index.baseOffset + index.recordCount
  // Trailing zeros are preallocated space that the seal's truncation did not durably remove. The copy omits them.
  if (!isComplete || scan.damage !== undefined) throw indexMismatch(name, scan.position, scan.offsetNext)
  return lengths
}

/** Returns undefined if it was cancelled. */
function writeBlocks(
  file: OpenFile,
  target: OpenFile,
  lengths: readonly number[],
  compression: Compression,
  isStopped: () => boolean,
): CompressedBlock[] | undefined {
  const { codec } = codecOf(CODEC_NUMBERS[compression])!
  const blocks: CompressedBlock[] = []
  const raw = new Uint8Array(BLOCK_BYTES_MAX)
  let [rawAt, fileAt] = [SEGMENT_HEADER_BYTES, compressedHeadBytes(lengths.length)]
  for (const rawBytes of lengths) {
    if (isStopped()) return undefined
    const source = raw.subarray(0, rawBytes)
    file.read(source, 0, rawBytes, rawAt)
    const compressed = codec.compress(source)
    const isCompressed = compressed.length < rawBytes
    const stored = isCompressed ? compressed : source
    const check = crc32(stored)
    target.write(stored, 0, stored.length, fileAt)
    blocks.push({ rawAt, rawBytes, fileAt, storedBytes: stored.length, check, isCompressed })
    rawAt += rawBytes
    fileAt += stored.length
  }
  return blocks
}

/** Checks that the copy matches the raw file byte for byte, passes its own checksums, and reproduces the segment's index. */
function verifyCopy({ file, index, name }: Writing, copy: CompressedFile): void {
  const [expected, found] = [new Uint8Array(READ_CHUNK_BYTES), new Uint8Array(READ_CHUNK_BYTES)]
  for (let position = 0; position < index.dataBytes; position += READ_CHUNK_BYTES) {
    const length = Math.min(READ_CHUNK_BYTES, index.dataBytes - position)
    const bytes = file.read(expected, 0, length, position)
    const copied = copy.read(found, 0, length, position)
    if (bytes !== copied || Buffer.compare(expected.subarray(0, bytes), found.subarray(0, copied)) !== 0) {
      throw indexMismatch(name, position, index.baseOffset)
    }
  }
  const { segmentId, baseOffset, sealedMs, generation } = index
  const { index: rebuilt, scan } = rebuildIndex(copy, { segmentId, baseOffset, sealedMs, generation })
  if (Buffer.compare(encodeIndex(rebuilt), encodeIndex(index)) !== 0)
    throw indexMismatch(name, scan.position, scan.offsetNext)
}

function indexMismatch(file: string, position: number, offset: number): WalrusError {
  return new WalrusError(
    'SEGMENT_CORRUPT',
    `${file} does not match its index, starting at byte ${position} (offset ${offset}); it was left uncompressed: run '${verifyCommand(path.dirname(file), 'partition')}'`,
    { file, position, offset },
  )
}

/**
 * Replaces a compressed file or a stub with the first `rawBytes` of the raw segment, so that it can be modified. Uses a temporary file,
 * like `compressSegment`. Unreadable blocks become bytes that fail every batch check.
 */
export function inflateSegment(fs: FileSystem, directory: string, baseOffset: number, rawBytes?: number): void {
  const name = path.join(directory, segmentFileName(baseOffset))
  const temporary = name + TEMPORARY_SUFFIX
  const file = openSegmentFile(fs, name, 'read')
  try {
    if (!isImmutable(file)) return
    writeTemporary(fs, temporary, (target) => {
      const chunk = new Uint8Array(READ_CHUNK_BYTES)
      const end = Math.min(rawBytes ?? file.size(), file.size())
      for (let position = 0; position < end;) {
        const bytes = file.read(chunk, 0, Math.min(chunk.length, end - position), position)
        target.write(chunk, 0, bytes, position)
        position += bytes
      }
      target.sync()
      return true
    })
  } finally {
    file.close()
  }
  renameOver(fs, temporary, name)
  fs.syncDirectory(directory)
}
