import { isWalrusError, WalrusError } from '../../errors.js'
import { batchKeptCount, batchLength, batchProducerId, batchRecordOffset } from '../../format/batch.js'
import { decodeRecords } from '../../format/record.js'
import { Region } from '../../format/region.js'
import { READ_CHUNK_BYTES } from '../../limits.js'
import { isErrorOf } from '../../realms.js'
import { SegmentReader } from '../../segment/segment-reader.js'
import type { FileSystem } from '../../storage/file-system.js'
import { producerIdOf } from '../producers/producer-registry.js'
import { loadState } from '../state-file.js'
import { isKept } from './cleanup-config.js'
import { isName } from './names.js'
import { type TopicConfig, type TopicOwner, type TopicRequest, TopicStore } from './topic-store.js'

// Journals and entities keep their state in topics, which only they may shorten. An owner writes `owner` into the settings of each
// topic that it opens. Earlier versions did not, so their topics are recognized by shape: a kind of entities by its four topics, and a
// journal by its records.

/** What follows the kind's name in the names of its topics. */
const KIND_SUFFIXES = { events: '', states: '.states', answers: '.answers', inbox: '.inbox' } as const
const JOURNAL_PREFIX = 'journal.'
/** The end of the headers `{ kind: 'snapshot' }` in msgpack. */
const SNAPSHOT_HEADERS = Buffer.from('\xa4kind\xa8snapshot', 'latin1')

/** How much of a topic is searched for a snapshot. By default a journal has one after each 1,000 events. */
export const JOURNAL_SEARCH_BYTES = 8 * 1024 * 1024

export const isTopicOwner = (value: unknown): value is TopicOwner =>
  value === 'journal' || (typeof value === 'string' && Object.hasOwn(KIND_SUFFIXES, value))

/** The owner as far as the settings of the log's topics show it. `configOf` returns another topic's settings. */
export function ownerBySettings(
  config: TopicConfig,
  configOf: (name: string) => TopicConfig | undefined,
): TopicOwner | undefined {
  if (config.owner !== undefined) return config.owner ?? undefined
  if (config.codec !== 'msgpack') return undefined
  const isLike = (other: TopicConfig | undefined): boolean =>
    other?.codec === 'msgpack' && other.partitions === config.partitions
  for (const [owner, suffix] of Object.entries(KIND_SUFFIXES)) {
    if (!config.name.endsWith(suffix)) continue
    const kind = config.name.slice(0, config.name.length - suffix.length)
    if (Object.values(KIND_SUFFIXES).every((other) => isLike(configOf(kind + other)))) return owner as TopicOwner
  }
  return undefined
}

/** Whether it could be a journal that an earlier version made. Only its records can confirm that. */
export const mayBeJournal = ({ owner, codec, partitions }: TopicConfig): boolean =>
  owner === undefined && codec === 'msgpack' && partitions === 1

export const hasJournalName = (name: string): boolean => name.startsWith(JOURNAL_PREFIX)

/**
 * Whether these batches are a journal's; undefined if they leave it open. A journal's producer is named like its topic. An application
 * may name its producer so too, so the topic must also have a journal's default name, or a snapshot.
 */
export function areJournalBatches(name: string, region: Region, bytes: number): boolean | undefined {
  const producer = producerIdOf(name)
  for (let at = 0; at < bytes; at += batchLength(region, at)) {
    // In a cluster, a batch without records marks where a producer's name was opened.
    if (batchKeptCount(region, at) === 0) continue
    if (batchProducerId(region, at) !== producer) return false
    if (hasJournalName(name) || decodeRecords(region, at).some(({ headers }) => isSnapshot(headers))) return true
  }
  return undefined
}

/** True if one of these batches of a journal has a snapshot at `before` or later, which makes a trim before that offset safe. */
export function hasSnapshotFrom(before: number, region: Region, bytes: number): true | undefined {
  for (let at = 0; at < bytes; at += batchLength(region, at)) {
    const last = decodeRecords(region, at).findLastIndex(({ headers }) => isSnapshot(headers))
    if (last !== -1 && batchRecordOffset(region, at, last) >= before) return true
  }
  return undefined
}

function isSnapshot(headers: Uint8Array | null): boolean {
  return headers !== null && SNAPSHOT_HEADERS.equals(headers.subarray(-SNAPSHOT_HEADERS.length))
}

/** The owner of a topic in a log, a backup or a node's folder. `directory` is the namespace's. Changes nothing, and needs no lock. */
export function findOwner(fs: FileSystem, directory: string, config: TopicConfig): TopicOwner | undefined {
  const store = new TopicStore(fs, directory)
  const owner = ownerBySettings(config, (name) => (isName(name) ? unlessRefused(() => store.get(name)) : undefined))
  if (owner !== undefined || !mayBeJournal(config)) return owner
  const partition = store.partitionDirectory(config.name, 0)
  if (!fs.exists(partition)) return undefined
  // The end is not known without the writer: the reader throws when it gets there.
  const range = { from: 0, end: Number.MAX_SAFE_INTEGER }
  const judge: BatchJudge = (region, bytes) => areJournalBatches(config.name, region, bytes)
  return unlessRefused(() => search(fs, partition, range, judge)) ? 'journal' : undefined
}

/**
 * Throws `INVALID_ARGUMENT` if a trim by a caller other than the topic's owner could destroy state. `range`: the offset before which
 * the first partition is to be trimmed, if the trim names one, and its high watermark.
 */
export function requireSafeTrim(fs: FileSystem, directory: string, config: TopicConfig, range?: OffsetRange): void {
  const owner = findOwner(fs, directory, config)
  if (owner === undefined) return
  if (owner === 'journal' && range !== undefined) {
    const partition = new TopicStore(fs, directory).partitionDirectory(config.name, 0)
    const judge: BatchJudge = (region, bytes) => hasSnapshotFrom(range.from, region, bytes)
    if (unlessRefused(() => search(fs, partition, range, judge))) return
  }
  throw ownedTopicError(config.name, owner, 'this trim')
}

export interface OffsetRange {
  from: number
  end: number
}

/** Looks at whole batches. Undefined: the next ones are wanted. */
export type BatchJudge = (region: Region, bytes: number) => boolean | undefined

function search(fs: FileSystem, directory: string, range: OffsetRange, judge: BatchJudge): boolean {
  const reader = new SegmentReader(fs, directory)
  try {
    let region = Region.allocate(READ_CHUNK_BYTES)
    let from = reader.locate(Math.max(range.from, loadState(fs, directory).offsetFirst))
    for (let searched = 0; searched < JOURNAL_SEARCH_BYTES; ) {
      const filled = reader.fill(from, region, range.end, false)
      if (filled.bytesNeeded !== undefined) region = Region.allocate(filled.bytesNeeded)
      else if (filled.bytes === 0 && filled.gap === undefined) return false
      const verdict = judge(region, filled.bytes)
      if (verdict !== undefined) return verdict
      searched += filled.bytes
      from = filled.next
    }
    return false
  } finally {
    reader.close()
  }
}

/** A topic or record that is missing or damaged is no evidence. Errors of the system are thrown. */
function unlessRefused<Result>(read: () => Result): Result | undefined {
  try {
    return read()
  } catch (error) {
    if (isWalrusError(error) || isErrorOf('RangeError', error)) return undefined
    throw error
  }
}

/** The settings among these that would remove records that the owner needs. */
export function removingSettings(owner: TopicOwner, { retention, cleanup }: TopicRequest): ('retention' | 'cleanup')[] {
  const fields: ('retention' | 'cleanup')[] = []
  if (!isKept({ retention })) fields.push('retention')
  if (cleanup === 'compact' && owner !== 'states') fields.push('cleanup')
  return fields
}

/** Whether acknowledged records survive a power failure. */
export const isSynced = (durability: TopicRequest['durability']): boolean =>
  durability === 'disk' || durability === 'store'

/** Throws `INVALID_ARGUMENT` if the request would destroy the owner's state. */
export function requireSafeSettings(name: string, owner: TopicOwner, request: TopicRequest): void {
  const [field] = removingSettings(owner, request)
  if (field !== undefined)
    throw ownedTopicError(name, owner, field === 'cleanup' ? "cleanup: 'compact'" : 'a retention', field)
  const { durability } = request
  // An owner passes the log's default on. Events are trimmed for what a state says, so no power failure may take a state.
  if (request.owner !== undefined || durability === undefined || isSynced(durability)) return
  if (durability !== 'none' && owner !== 'states') return
  throw new WalrusError(
    'INVALID_ARGUMENT',
    `${described(name, owner)}, and a crash could destroy state with durability ${JSON.stringify(durability)}; use 'disk'`,
    { field: 'durability' },
  )
}

/** `what` would destroy state. */
export function ownedTopicError(name: string, owner: TopicOwner, what: string, field = 'topic'): WalrusError {
  const remedy =
    owner === 'journal' || owner === 'events'
      ? "to limit its size, set keepEvents in the actor's definition"
      : 'leave it to the entities, which remove what they no longer need'
  return new WalrusError('INVALID_ARGUMENT', `${described(name, owner)}, and ${what} could destroy state; ${remedy}`, {
    field,
  })
}

export function described(name: string, owner: TopicOwner): string {
  const topic = `topic ${JSON.stringify(name)}`
  return owner === 'journal' ? `${topic} is an actor's journal` : `${topic} holds the ${owner} of entities`
}
