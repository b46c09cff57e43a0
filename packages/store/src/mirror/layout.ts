// How a log's directory maps to a manifest. The mirror writes it, and a restore or a read-only log reads it.
//
//   log.id                             `tenure.logId`
//   `revision` in .store               the `state` entry `revision` or `settings`; the disk is updated before the `revision` entry
//   <topic>/<name>.json                the `state` entry with that path, as text
//   <topic>/<partition>/               the partition with that path; its offsets and `meta` hold `partition.state` and the watermark
//   <topic>/<partition>/<offset>.log   a file of that partition, as are `.index`, `.producers` and `.gaps`
//
// An open segment contains only complete, acknowledged batches, and is omitted while it is empty. A sealed segment is committed together
// with its other files. The `.producers` file of the last removed segment is kept, as on disk. No other files are mirrored.

import type { Manifest, PartitionOffsets, StoredFile } from '../protocol/index.js'

/** A partition's range in a cut, ending at byte `position` of the segment `baseOffset`. An empty last segment is not stored. */
export interface PartitionRange {
  offsetFirst: number
  producersSince: number
  offset: number
  baseOffset: number
  position: number
}

export interface ManifestTopic {
  name: string
  /** The text of `topic.json`, `producers.json` and other JSON files, by file name. */
  files: Map<string, string>
}

/** Matches the mirrored files in a topic's own folder. */
export const TOPIC_FILE = /^[a-z]+\.json$/

export const REVISION_KEY = 'revision'

/** Increases when a stored topic is deleted or its settings change. A directory with a lower revision is an outdated copy of the disk. */
export const revisionOf = ({ state }: Pick<Manifest, 'state'>): number => Number(state.get(REVISION_KEY) ?? 0)

export const SETTINGS_KEY = 'settings'

/**
 * Like `revisionOf`, but also increases when a topic is first stored, or when settings change while the disk is full. A directory below
 * this revision is outdated only if its topic settings differ from the bucket's.
 */
export const settingsRevisionOf = (manifest: Pick<Manifest, 'state'>): number =>
  Math.max(revisionOf(manifest), Number(manifest.state.get(SETTINGS_KEY) ?? 0))

/** The `state` entry that lists the damaged topics, separated by spaces. The bucket has only an earlier state of those topics. */
export const DAMAGED_KEY = 'damaged'

/** The `state` entry that tells the next writer which lost objects are not repaired yet. The keys are separated by spaces. */
export const LOST_KEY = 'lost'

export const partitionPath = (topic: string, partition: number): string => `${topic}/${partition}`

export function parsePartitionPath(path: string): { topic: string; partition: number } {
  const [topic, partition] = path.split('/')
  return { topic, partition: Number(partition) }
}

export function mirroredTopics(manifest: Pick<Manifest, 'state'>): ManifestTopic[] {
  const topics = new Map<string, ManifestTopic>()
  for (const [path, text] of manifest.state) {
    const [name, file = ''] = path.split('/')
    if (!TOPIC_FILE.test(file)) continue
    const topic = topics.getOrInsertComputed(name, () => ({ name, files: new Map() }))
    topic.files.set(file, text)
  }
  return [...topics.values()]
}

export function partitionOffsets(partition: string, range: PartitionRange): PartitionOffsets {
  const { offsetFirst, offset, producersSince, baseOffset, position } = range
  return { partition, first: offsetFirst, next: offset, meta: `${producersSince} ${baseOffset} ${position}` }
}

export function rangeOf({ first, next, meta = '' }: PartitionOffsets): PartitionRange {
  const [producersSince, baseOffset, position] = meta.split(' ').map(Number)
  return { offsetFirst: first, producersSince, offset: next, baseOffset, position }
}

/** `offsetEnd` is one past the last mirrored record of a segment, and 0 for other files. */
export const fileMeta = (head: Uint8Array, offsetEnd: number): string =>
  `${Buffer.from(head).toString('base64')} ${offsetEnd}`

/**
 * The file's headers: 64 bytes for a raw segment, 128 for a compressed one, 96 for an index, 48 for `.producers`, 32 for `.gaps`. They
 * identify the segment, its generation and its format, and a stub serves them without a request.
 */
export const headOf = ({ meta }: Pick<StoredFile, 'meta'>): Buffer => Buffer.from(meta.split(' ')[0], 'base64')

export const offsetEndOf = ({ meta }: Pick<StoredFile, 'meta'>): number => Number(meta.split(' ')[1])
