import { WalrusError } from '../errors.js'
import { Region, readU64, writeU64 } from '../format/region.js'
import { type Cursor, decodeMarks, encodeMarks } from './marks.js'
import { TrimTurns } from './trim-turns.js'

/** Identifies a group's cursor in one partition. A topic that is recreated under the same name has different keys. */
export interface CursorKey {
  /** The group's name. */
  group: string
  /** The topic's name. */
  topic: string
  /** The topic's `createdMs`. */
  createdMs: number
  /** The partition's number, from 0. */
  partition: number
}

/** One record of the cursor log. */
export interface CursorEntry extends CursorKey, Cursor {
  /** Incremented each time the partition is granted to a member. Commits from earlier generations are ignored. */
  generation: number
  /** The offset of the original record in the cursor log. A copy keeps the original's version. */
  version: number
  /** Marks a tombstone. Tombstones are kept because their generation fences the group's former members. */
  isDeleted?: boolean
  /** The text that a Kafka client committed with the offset. */
  metadata?: string
  /** Set if a Kafka client committed a negative offset, in which case `offset` is 0. A value of -2 means the start of the partition. */
  negativeOffset?: number
  /** The content of a group data entry. See `groupDataKey`. */
  data?: Uint8Array
}

export type NewEntry = Omit<CursorEntry, 'version'>

/** The group whose cursors in a dead-letter topic keep track of which letters were redriven or discarded. */
export const REDRIVE_GROUP = 'walrus-redrive'

const DATA_KINDS = { record: 0, claim: 1, usage: 2, pause: 3, transaction: 4, outputs: 5, dropped: 6 }

/** Data about a whole group is stored under a cursor key with an empty topic, so it is replaced, copied and deleted like a cursor. */
export const groupDataKey = (group: string, kind: keyof typeof DATA_KINDS): CursorKey => ({
  group,
  topic: '',
  createdMs: 0,
  partition: DATA_KINDS[kind],
})

/** Builds a group data entry, or a tombstone if the data is null. Only the coordinator writes such entries, so they need no generation. */
export function groupDataEntry(
  group: string,
  kind: keyof typeof DATA_KINDS,
  data: Uint8Array | null,
): Omit<CursorEntry, 'version'> {
  return { ...groupDataKey(group, kind), offset: 0, generation: 0, ...(data === null ? { isDeleted: true } : { data }) }
}

/** The key of a group's pause state in one topic. Its group id combines the group and topic names. The entry has data only during a pause. */
export const pauseKey = (key: Omit<CursorKey, 'partition'>): CursorKey => groupDataKey(groupKeyText(key), 'pause')

export const isPaused = (table: CursorTable, key: Omit<CursorKey, 'partition'>): boolean =>
  table.get(pauseKey(key)) !== undefined

/** The key of the list of topics that a group's transactions have appended to, for one input topic. */
export const outputsKey = (key: Omit<CursorKey, 'partition'>): CursorKey => groupDataKey(groupKeyText(key), 'outputs')

/** The inverse of `pauseKey` and `outputsKey`, with partition 0. */
export function groupInTopicOf({ group }: CursorKey): CursorKey {
  const parts = group.split('/')
  return {
    group: parts.slice(0, -2).join('/'),
    topic: parts.at(-2) ?? '',
    createdMs: Number(parts.at(-1)),
    partition: 0,
  }
}

export const isGroupData = ({ topic, partition }: CursorKey, kind?: keyof typeof DATA_KINDS): boolean =>
  topic === '' && (kind === undefined || partition === DATA_KINDS[kind])

/*
 * value = at 0: u32 form   4: u32 body length   8: u64 offset   16: u64 generation
 *           24: u64 version, or 2^53 - 1 for "this record's own offset"
 *           32: the body, followed by group/topic/createdMs/partition as UTF-8
 *
 * body  = form 1 (plain cursor) and form 3 (tombstone): empty
 *         form 2: the marks
 *         form 4 (Kafka cursor that does not fit form 1): u8 1 if the offset is negative, else 0; then the metadata as UTF-8
 *
 * Group data uses form 1, with the group's id and the data in place of the group's name. Earlier releases drop such an entry as the cursor
 * of a deleted topic, so they can still open a log that Kafka clients have used.
 */
const FORM = 1
const FORM_WITH_MARKS = 2
const FORM_TOMBSTONE = 3
const FORM_KAFKA = 4
const OFFSET_AT = 8
const GENERATION_AT = 16
const VERSION_AT = 24
const FIXED_BYTES = 32
const OWN_VERSION = Number.MAX_SAFE_INTEGER

/** Only a Kafka group id can contain a slash, so the key is parsed from the end. */
export const groupKeyText = ({ group, topic, createdMs }: Omit<CursorKey, 'partition'>): string =>
  `${group}/${topic}/${createdMs}`

export const cursorKeyText = (key: CursorKey): string => `${groupKeyText(key)}/${key.partition}`

/** Encodes the value of a cursor log record. For a copy, `copiedFrom` is the original's version. */
export function encodeCursor(cursor: Omit<CursorEntry, 'version'>, copiedFrom = OWN_VERSION): Uint8Array {
  const key = Buffer.from(cursorKeyText(isGroupData(cursor) ? { ...cursor, group: dataText(cursor) } : cursor), 'utf8')
  const form = isGroupData(cursor) ? FORM : formOf(cursor)
  const body = bodyOf(cursor, form)
  const keyAt = FIXED_BYTES + (body?.length ?? 0)
  const region = Region.allocate(keyAt + key.length)
  region.u32[0] = form
  region.u32[1] = keyAt - FIXED_BYTES
  writeU64(region, OFFSET_AT, Math.abs(cursor.negativeOffset ?? cursor.offset))
  writeU64(region, GENERATION_AT, cursor.generation)
  writeU64(region, VERSION_AT, copiedFrom)
  if (body) region.put(FIXED_BYTES, body)
  region.put(keyAt, key)
  return region.u8.subarray(0, keyAt + key.length)
}

function formOf({ group, isDeleted, marks, metadata, negativeOffset }: Omit<CursorEntry, 'version'>): number {
  if (isDeleted) return FORM_TOMBSTONE
  if (marks) return FORM_WITH_MARKS
  return metadata !== undefined || negativeOffset !== undefined || group.includes('/') ? FORM_KAFKA : FORM
}

function bodyOf(cursor: Omit<CursorEntry, 'version'>, form: number): Uint8Array | undefined {
  if (form === FORM_WITH_MARKS) return encodeMarks(cursor.offset, cursor.marks!)
  if (form !== FORM_KAFKA) return undefined
  return Buffer.concat([Uint8Array.of(cursor.negativeOffset === undefined ? 0 : 1), Buffer.from(cursor.metadata ?? '')])
}

/** Encodes the group's id and data as text. A tombstone has no data. */
function dataText({ group, data }: Pick<CursorEntry, 'group' | 'data'>): string {
  const parts = data === undefined ? [Buffer.from(group)] : [Buffer.from(group), Buffer.from(data)]
  return parts.map((part) => part.toString('base64url')).join(':')
}

function withData(entry: CursorEntry): CursorEntry {
  const [id, data]: (Buffer | undefined)[] = entry.group.split(':', 2).map((part) => Buffer.from(part, 'base64url'))
  entry.group = id!.toString()
  return Object.assign(entry, data === undefined ? { isDeleted: true } : { data: new Uint8Array(data) })
}

/** Decodes the cursor log record at `recordOffset`. Throws `SEGMENT_CORRUPT` or `FORMAT_VERSION`. */
export function decodeCursor(value: Uint8Array | null, recordOffset: number): CursorEntry {
  if (value === null || value.length <= FIXED_BYTES) throw notACursor(recordOffset)
  const region = Region.allocate(value.length)
  region.u8.set(value)
  const form = region.u32[0]
  if (form < FORM || form > FORM_KAFKA) {
    throw new WalrusError(
      'FORMAT_VERSION',
      `the cursor at offset ${recordOffset} of the cursor log has form ${form}, this version reads ${FORM} to ${FORM_KAFKA}; open the log with the version that wrote it`,
      { offset: recordOffset },
    )
  }
  const keyAt = FIXED_BYTES + (form === FORM ? 0 : region.u32[1])
  const parts = region.bytes.toString('utf8', keyAt, value.length).split('/')
  if (form >= FORM_TOMBSTONE && parts.length > 4) parts.unshift(parts.splice(0, parts.length - 3).join('/'))
  const version = readU64(region, VERSION_AT)
  const entry: CursorEntry = {
    group: parts[0],
    topic: parts[1] ?? '',
    createdMs: Number(parts[2]),
    partition: Number(parts[3]),
    offset: readU64(region, OFFSET_AT),
    generation: readU64(region, GENERATION_AT),
    version: version === OWN_VERSION ? recordOffset : version,
  }
  if (parts.length !== 4 || !Number.isSafeInteger(entry.partition) || !Number.isFinite(entry.createdMs))
    throw notACursor(recordOffset)
  if (form === FORM) return isGroupData(entry) ? withData(entry) : entry
  // V8 gives each spread copy with a further property its own hidden class, which is larger than the entry.
  if (form === FORM_TOMBSTONE) return Object.assign(entry, { isDeleted: true })
  const body = value.subarray(FIXED_BYTES, keyAt)
  if (form === FORM_KAFKA) {
    if (body[0] !== 0 && body[0] !== 1) throw notACursor(recordOffset)
    if (body.length > 1) entry.metadata = region.bytes.toString('utf8', FIXED_BYTES + 1, keyAt)
    return body[0] === 0 ? entry : Object.assign(entry, { offset: 0, negativeOffset: -entry.offset })
  }
  entry.marks = decodeMarks(entry.offset, body, entry.group === REDRIVE_GROUP)
  if (entry.marks === undefined) throw notACursor(recordOffset)
  return entry
}

function notACursor(offset: number): WalrusError {
  return new WalrusError(
    'SEGMENT_CORRUPT',
    `the record at offset ${offset} of the cursor log is not a cursor; restore the directory of the cursor log from a backup, or remove it to reset every group`,
    { offset },
  )
}

/**
 * A tombstone is dropped once the cursor log has grown by this many records. That is more than two segments, so a trim removes the
 * tombstone together with any late commit or copy that it overrides.
 */
export const TOMBSTONE_RECORDS = 65_536
/** The key of the entry that replaces dropped tombstones. No topic can have this name, so earlier releases discard the entry. */
const DROPPED: CursorKey = { group: 'tombstones', topic: '.dropped', createdMs: 0, partition: 0 }

/**
 * The current state of a cursor log: for each key, the entry with the highest generation, and then the highest version.
 *
 * Applying entries is therefore idempotent and independent of order. A copy whose original was superseded in the meantime changes nothing,
 * and neither does a late commit by a former owner of the partition.
 */
export class CursorTable {
  /** All that write this table's cursors or trim by them share it. */
  readonly turns = new TrimTurns()
  readonly #entries = new Map<string, CursorEntry>()
  /** The keys of `#entries`, by group. A single key is stored without a set, which would take 200 bytes. */
  readonly #keysByGroup = new Map<string, string | Set<string>>()
  /** The generations of grants that have been decided, and are not in `#entries` yet. */
  readonly #granting = new Map<string, number>()

  get size(): number {
    return this.#entries.size
  }

  /** Stores the entry if it supersedes the known one. Returns whether it did. */
  maybeTake(entry: CursorEntry): boolean {
    const key = cursorKeyText(entry)
    const known = this.#entries.get(key)
    if (known !== undefined && !supersedes(entry, known)) return false
    this.#entries.set(key, entry)
    if (this.#granting.size > 0 && entry.generation >= (this.#granting.get(key) ?? 0)) this.#granting.delete(key)
    if (known === undefined)
      this.#keysByGroup.set(entry.group, this.#keysByGroup.has(entry.group) ? this.#keysOf(entry.group).add(key) : key)
    return true
  }

  #keysOf(group: string): Set<string> {
    const keys = this.#keysByGroup.get(group)
    return typeof keys === 'string' ? new Set([keys]) : (keys ?? new Set())
  }

  /** Returns undefined for a deleted cursor. */
  get(key: CursorKey): CursorEntry | undefined {
    const entry = this.#entries.get(cursorKeyText(key))
    return entry?.isDeleted ? undefined : entry
  }

  /** The key's latest generation, even if its cursor was deleted. An unknown key gets the highest generation of any dropped tombstone, or 0. */
  generationOf(key: CursorKey): number {
    return (this.#entries.get(cursorKeyText(key)) ?? this.#entries.get(cursorKeyText(DROPPED)))?.generation ?? 0
  }

  /** Notes a grant that is about to be written. From now on, `isCurrent` is false for earlier generations. */
  noteGrant(key: CursorKey, generation: number): void {
    this.#granting.set(cursorKeyText(key), generation)
  }

  /** Whether this is the generation of the partition's last grant. */
  isCurrent(cursor: CursorKey & { generation: number }): boolean {
    const granting = this.#granting.get(cursorKeyText(cursor))
    return cursor.generation === (granting ?? this.get(cursor)?.generation)
  }

  /** Whether there is a cursor or a tombstone. */
  has(key: CursorKey): boolean {
    return this.#entries.has(cursorKeyText(key))
  }

  /** All entries, including tombstones. */
  entries(): IterableIterator<CursorEntry> {
    return this.#entries.values()
  }

  /** The names of all groups, including those that have only tombstones. */
  groups(): string[] {
    return [...this.#keysByGroup.keys()]
  }

  /** The group's entries, including tombstones and group data. */
  entriesOf(group: string): CursorEntry[] {
    return Array.from(this.#keysOf(group), (key) => this.#entries.get(key)!)
  }

  /**
   * Removes the cursors, pauses, outputs and drop tallies for which `isDead` holds, so that the next copy of the table omits them. Other group
   * data is kept. Also drops the tombstones that are at least `TOMBSTONE_RECORDS` versions older than the newest entry.
   */
  forget(isDead: (key: CursorKey) => boolean): void {
    for (const [text, entry] of this.#entries) {
      const isOfTopic = isGroupData(entry, 'pause') || isGroupData(entry, 'outputs') || isGroupData(entry, 'dropped')
      const key = isOfTopic ? groupInTopicOf(entry) : entry
      if (key.topic !== DROPPED.topic && !isGroupData(key) && isDead(key)) this.#delete(text, entry.group)
    }
    this.#dropOldTombstones()
  }

  /** One entry replaces all dropped tombstones, so that a recreated group still gets a higher generation than its former members. */
  #dropOldTombstones(): void {
    let newest = 0
    for (const { version } of this.#entries.values()) newest = Math.max(newest, version)
    for (const [text, { isDeleted, group, topic, version, generation }] of this.#entries) {
      if (!isDeleted || topic === DROPPED.topic || newest - version < TOMBSTONE_RECORDS) continue
      this.#delete(text, group)
      this.maybeTake({ ...DROPPED, offset: 0, isDeleted: true, generation, version })
    }
  }

  #delete(key: string, group: string): void {
    this.#entries.delete(key)
    this.#granting.delete(key)
    const keys = this.#keysOf(group)
    keys.delete(key)
    if (keys.size === 0) this.#keysByGroup.delete(group)
  }
}

function supersedes(entry: CursorEntry, known: CursorEntry): boolean {
  if (entry.generation !== known.generation) return entry.generation > known.generation
  return entry.version > known.version
}

/** Why a cursor was moved from its committed offset. */
export type CursorMove = 'trimmed' | 'data-loss'

/**
 * Clamps a cursor to the partition's offsets [first, next). The record that it points to may have been trimmed, or lost in a crash if the
 * topic's durability allows that.
 */
export function placeCursor(offset: number, first: number, next: number): { offset: number; move?: CursorMove } {
  if (offset > next) return { offset: next, move: 'data-loss' }
  if (offset < first) return { offset: first, move: 'trimmed' }
  return { offset }
}
