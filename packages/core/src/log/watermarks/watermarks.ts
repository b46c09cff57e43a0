import path from 'node:path'
import { Region } from '../../format/region.js'
import {
  decodeWatermark,
  decodeWatermarksHeader,
  encodeWatermarksHeader,
  WATERMARK_BYTES,
  WATERMARKS_FILE,
  type WatermarksHeader,
  watermarkPositions,
} from '../../format/watermarks-file.js'
import type { FileSystem } from '../../storage/file-system.js'
import { publishFile, readWholeFile } from '../../storage/publish-file.js'

/** A new file is preallocated to this size, so that watermarks can still be written after the disk fills up. */
const FILE_BYTES_MIN = 4096

export function encodeNewWatermarks(header: WatermarksHeader): Uint8Array {
  const bytes = new Uint8Array(FILE_BYTES_MIN)
  bytes.set(encodeWatermarksHeader(header))
  return bytes
}

/** Reads a namespace's watermarks file. Returns undefined if it does not exist. */
export function loadWatermarks(fs: FileSystem, directory: string): Region | undefined {
  const file = path.join(directory, WATERMARKS_FILE)
  if (!fs.exists(file)) return undefined
  const bytes = readWholeFile(fs, file)
  const region = Region.allocate(bytes.length)
  region.u8.set(bytes)
  return region
}

/** The position of a partition's entry, and the offset below which its records are known to be synced. */
export interface WatermarkEntry {
  at: number
  synced: number
  /** The acknowledged offset. Set only if records were acknowledged before they were synced. */
  acknowledged?: number
}

/** The entries of a file, by key. */
export function watermarkEntries(region: Region): Map<string, WatermarkEntry> {
  const entries = new Map<string, WatermarkEntry>()
  for (const [key, at] of watermarkPositions(region)) {
    const watermark = decodeWatermark(region, at)
    if (watermark?.isSynced === false) entries.set(key, { at, synced: 0, acknowledged: watermark.offset })
    else entries.set(key, { at, synced: watermark?.offset ?? 0 })
  }
  return entries
}

/** Durably erases a partition's entry that no longer applies. */
export function forgetWatermark(fs: FileSystem, directory: string, { at }: WatermarkEntry): void {
  const file = fs.open(path.join(directory, WATERMARKS_FILE), 'write')
  try {
    file.write(new Uint8Array(WATERMARK_BYTES), 0, WATERMARK_BYTES, at)
    file.sync()
  } finally {
    file.close()
  }
}

/**
 * Records that the log is open for writing. Call it before any other write. Creates the file if it is missing or its header is invalid.
 * Returns the existing entries, which stay unchanged until their partitions are opened.
 */
export function openWatermarks(
  fs: FileSystem,
  directory: string,
  header: WatermarksHeader,
): Map<string, WatermarkEntry> {
  const known = loadWatermarks(fs, directory)
  if (known === undefined || decodeWatermarksHeader(known) === undefined) {
    publishFile(fs, directory, WATERMARKS_FILE, encodeNewWatermarks(header))
    return new Map()
  }
  const file = fs.open(path.join(directory, WATERMARKS_FILE), 'write')
  try {
    file.write(encodeWatermarksHeader(header), 0, WATERMARK_BYTES, 0)
  } finally {
    file.close()
  }
  return watermarkEntries(known)
}
