// Rebuilds a topic's lost settings from the log's other files.
//
// Cursors, positions and scheduled records identify a topic by its `createdMs`, so that must be recovered exactly. The other settings only
// have to be safe: nothing is removed, and everything is synced. The application's next request for the topic stores its own again.

import { isUtf8 } from 'node:buffer'
import { statSync } from 'node:fs'
import path from 'node:path'
import { CursorTable } from '../cursor/cursor.js'
import { readCursorLog } from '../cursor/cursor-store.js'
import { isWalrusError } from '../errors.js'
import { batchLength, batchProducerId } from '../format/batch.js'
import { QUEUE_PRODUCER_ID } from '../format/layout.js'
import { decodeRecords } from '../format/record.js'
import { watermarkKey } from '../format/watermarks-file.js'
import { loadHistory } from '../log/history-file.js'
import { CURSOR_TOPIC, CURSOR_TOPIC_REQUEST } from '../log/topics/cursor-topic.js'
import { searchBatches } from '../log/topics/topic-owner.js'
import { type Codec, newTopicConfig, type TopicRequest, TopicStore } from '../log/topics/topic-store.js'
import { viewTopic } from '../log/topics/view-topic.js'
import { isErrorOf } from '../realms.js'
import { RESERVE_FILE } from '../storage/disk-reserve.js'
import type { FileSystem } from '../storage/file-system.js'
import type { PartitionPlace } from './verify-partition.js'

export interface LostSettings {
  fs: FileSystem
  /** The namespace's directory. */
  directory: string
  topic: string
  places: readonly PartitionPlace[]
  /** The keys of the log's watermarks. Each is a hash of a topic's name and `createdMs`. */
  watermarks: ReadonlyMap<string, unknown>
  nowMs: number
}

/** How far a topic's `createdMs` may be from the creation of its folder. */
const CREATION_MS_MAX = 10_000
/** Opening a queue does not repeat these. */
const QUEUE_SETTINGS: TopicRequest = { owner: 'queue', features: ['queues'], segmentBytes: 8 * 1024 * 1024 }

/** Throws `SEGMENT_CORRUPT` if the cursor log has to be repaired first. */
export function rebuildSettings(lost: LostSettings): void {
  const { fs, directory, topic, places } = lost
  const request = { partitions: (places.at(-1)?.partition ?? 0) + 1, ...guessSettings(lost) }
  const config = newTopicConfig(topic, request, { durability: 'disk', createdMs: findCreatedMs(lost) })
  new TopicStore(fs, directory).replace({ ...config, isRebuilt: true })
}

function findCreatedMs(lost: LostSettings): number {
  const { fs, directory, topic, watermarks, nowMs } = lost
  const folder = path.join(directory, topic)
  // The first epoch's id is `createdMs` if the topic got a record before it was reopened.
  const epochs = loadHistory(fs, folder).partitions.map(([{ id }]) => id)
  const likely = [...createdMsOfCursors(lost), ...epochs.sort((left, right) => left - right)]
  const firstMs = Math.floor(statSync(folder, { throwIfNoEntry: false })?.birthtimeMs ?? 0) - CREATION_MS_MAX
  const possible = Array.from({ length: 2 * CREATION_MS_MAX }, (_, ms) => firstMs + ms)
  const isProven = (createdMs: number): boolean => watermarks.has(watermarkKey(topic, createdMs, 0))
  // A backup has no watermarks.
  return [...likely, ...possible].find(isProven) ?? likely[0] ?? nowMs
}

/** Newest first, because the cursors of a deleted topic with this name may still be there. */
function createdMsOfCursors({ fs, directory, topic }: LostSettings): number[] {
  if (topic === CURSOR_TOPIC || !fs.exists(path.join(directory, CURSOR_TOPIC, '0'))) return []
  const [{ directory: folder, readable }] = viewTopic(fs, directory, CURSOR_TOPIC, true).partitions
  const table = new CursorTable()
  readCursorLog(fs, folder, { from: undefined, end: readable.offset, skip: true }, table)
  const own = [...table.entries()].filter((entry) => entry.topic === topic)
  return [...new Set(own.map(({ createdMs }) => createdMs))].sort((left, right) => right - left)
}

/** Judges by each partition's first batches. Binary values count as `'bytes'`. Only a queue has a reserve, or entries of its own. */
function guessSettings({ fs, topic, places }: LostSettings): TopicRequest {
  if (topic === CURSOR_TOPIC) return CURSOR_TOPIC_REQUEST
  let isQueue = places.some(({ directory }) => fs.exists(path.join(directory, RESERVE_FILE)))
  const codecs = new Set<Codec>()
  for (const { directory } of places) {
    try {
      searchBatches(fs, directory, { from: 0, end: Number.MAX_SAFE_INTEGER }, (region, bytes) => {
        for (let at = 0; at < bytes; at += batchLength(region, at)) {
          if (batchProducerId(region, at) === QUEUE_PRODUCER_ID) isQueue = true
          else
            for (const { value } of decodeRecords(region, at)) if (value !== null) codecs.add(strictestCodecOf(value))
        }
        return codecs.size > 0 || undefined
      })
    } catch (error) {
      // The reader throws at damage, and at the end of the partition.
      if (!isWalrusError(error) && !isErrorOf('RangeError', error)) throw error
    }
  }
  const codec = (['bytes', 'utf8', 'json'] as const).find((each) => codecs.has(each))
  return isQueue ? { ...QUEUE_SETTINGS, codec: codec ?? 'json' } : { codec: codec ?? 'bytes' }
}

const strictestCodecOf = (value: Uint8Array): Codec => (isJson(value) ? 'json' : isUtf8(value) ? 'utf8' : 'bytes')

export function isJson(bytes: Uint8Array): boolean {
  try {
    JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes))
    return true
  } catch {
    return false
  }
}
