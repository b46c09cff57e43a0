// Space is freed in whole segments, so the default size of a segment shrinks to suit a small retention, a small buffer or a small disk.

import { SEGMENT_BYTES_DEFAULT, TRIMMED_REST_BYTES } from '../../limits.js'
import { measureDiskSync } from '../../storage/disk-space.js'
import { isInternalTopic } from './names.js'
import type { TopicConfig } from './topic-store.js'

const SEGMENTS_PER_RETENTION = 4
const SEGMENTS_PER_DISK = 32
/** Each segment costs two files and several syncs. */
const SHRUNK_BYTES_MIN = 1024 * 1024
/** A buffer's files must stay close to its share, which may be small. This holds a producer's usual batch. */
const BUFFER_SEGMENT_BYTES_MIN = 64 * 1024

/**
 * The size at which a topic's segments are rolled. The stored settings do not say whether `segmentBytes` was chosen, so it counts as
 * chosen unless it equals the general default or `bytesDefault`, which is the default of this log.
 */
export function effectiveSegmentBytes(
  { segmentBytes, retention, bufferBytes, partitions = 1 }: Pick<TopicConfig, 'segmentBytes'> & Partial<TopicConfig>,
  diskBytes: number,
  bytesDefault: number = SEGMENT_BYTES_DEFAULT,
): number {
  if (segmentBytes !== SEGMENT_BYTES_DEFAULT && segmentBytes !== bytesDefault) return segmentBytes
  const forKept = bufferBytes
    ? Math.max(bufferBytes / partitions / SEGMENTS_PER_RETENTION, BUFFER_SEGMENT_BYTES_MIN)
    : Math.max((retention?.bytes ?? Infinity) / SEGMENTS_PER_RETENTION, SHRUNK_BYTES_MIN)
  const bytes = Math.min(forKept, Math.max(diskBytes / SEGMENTS_PER_DISK, SHRUNK_BYTES_MIN))
  return Math.min(segmentBytes, 8 * Math.floor(bytes / 8))
}

/** How much of a partition's newest segments may stay after they are trimmed. Logs that trim themselves keep them, and pay for no removal. */
export function restBytesOf({ name, owner }: Pick<TopicConfig, 'name' | 'owner'>): number {
  return owner || isInternalTopic(name) ? Infinity : TRIMMED_REST_BYTES
}

/** The capacity of the directory's file system. Infinity if it is unknown. */
export function diskBytesOf(directory: string): number {
  try {
    return measureDiskSync(directory).sizeBytes || Infinity
  } catch {
    return Infinity
  }
}
