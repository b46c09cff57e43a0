import { WalrusError } from '../errors.js'
import { Region, readU64, writeU64 } from '../format/region.js'
import { type Cursor, decodeMarks, encodeMarks } from './marks.js'

/** Whose cursor it is: a group's in one partition of a topic. A topic made again under the same name is another one. */
export interface CursorKey {
  /** The group's name. */
  group: string
  /** The topic's name. */
  topic: string
  /** The topic's `createdMs`. */
  createdMs: number
  /** Its number, from 0 on. */
  partition: number
}

/** What one record of the cursor log says. */
export interface CursorEntry extends CursorKey, Cursor {
  /** Raised with each grant of the partition to a member: what a former owner still writes counts no more. */
  generation: number
  /** Offset, in the cursor log, of the record that said so first; a copy keeps the original's. */
  version: number
  /** A tombstone: the group has no cursor here. It stays for its generation, which fences the group's former members. */
  isDeleted?: boolean
  /** The text that a Kafka client committed with the offset. */
  metadata?: string
  /** What a Kafka client committed in place of `offset`, which is 0 then. -2 stands for the partition's start. */
  negativeOffset?: number
  /** The content of an entry that is no cursor: see `groupDataKey`. */
  data?: Uint8Array
}

/** Its cursors in a topic of dead letters say which of them were redriven or discarded. */
export const REDRIVE_GROUP = 'walrus-redrive'

const DATA_KINDS = { record: 0, claim: 1, usage: 2, pause: 3 }

/** What is stored of a Kafka group as a whole has a cursor's key without a topic. So it is replaced, copied and deleted as a cursor is. */
export const groupDataKey = (group: string, kind: keyof typeof DATA_KINDS): CursorKey => ({
  group,
  topic: '',
  createdMs: 0,
  partition: DATA_KINDS[kind],
})

/** Only the coordinator writes these, so the latest one counts, and they need no generation. null deletes the data. */
export function groupDataEntry(
  group: string,
  kind: keyof typeof DATA_KINDS,
  data: Uint8Array | null,
): Omit<CursorEntry, 'version'> {
  return { ...groupDataKey(group, kind), offset: 0, generation: 0, ...(data === null ? { isDeleted: true } : { data }) }
}

/** A pause belongs to a group in one topic, so both are in place of the group's id. Its entry has data while the group is paused. */
export const pauseKey = (key: Omit<CursorKey, 'partition'>): CursorKey => groupDataKey(groupKeyText(key), 'pause')

export const isPaused = (table: CursorTable, key: Omit<CursorKey, 'partition'>): boolean =>
  table.get(pauseKey(key)) !== undefined

/** The inverse of `pauseKey`, with partition 0. */
function pausedGroupOf({ group }: CursorKey): CursorKey {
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
 * value = at 0: u32 form   4: u32 bytes of the body   8: u64 offset   16: u64 generation
 *           24: u64 version, and 2^53 - 1 for "this record's own offset"
 *           32: the body, and after it group/topic/createdMs/partition as UTF-8
 *
 * body  = form 1, a plain cursor, and 3, a tombstone: nothing   2: the marks
 *         4, a Kafka client's cursor that form 1 cannot hold: u8 1 if the offset is negative, else 0; then the metadata as UTF-8
 *
 * A group's data has form 1, with the group's id and the data in place of the group's name. Earlier releases take that for the cursor of a
 * deleted topic, and drop it, so they can still open a log that Kafka's members have used.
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

/** Only the id of a Kafka group may hold a slash, so the parts are told apart from the end. */
export const groupKeyText = ({ group, topic, createdMs }: Omit<CursorKey, 'partition'>): string =>
  `${group}/${topic}/${createdMs}`

export const cursorKeyText = (key: CursorKey): string => `${groupKeyText(key)}/${key.partition}`

/** The value of a cursor log's record. `copiedFrom`: the version of what is copied; a new cursor has none. */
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

/** Without the data, it is a tombstone. */
function dataText({ group, data }: Pick<CursorEntry, 'group' | 'data'>): string {
  const parts = data === undefined ? [Buffer.from(group)] : [Buffer.from(group), Buffer.from(data)]
  return parts.map((part) => part.toString('base64url')).join(':')
}

function withData(entry: CursorEntry): CursorEntry {
  const [id, data]: (Buffer | undefined)[] = entry.group.split(':', 2).map((part) => Buffer.from(part, 'base64url'))
  return {
    ...entry,
    group: id!.toString(),
    ...(data === undefined ? { isDeleted: true } : { data: new Uint8Array(data) }),
  }
}

/** Reads the value of the cursor log's record at `recordOffset`. Throws `SEGMENT_CORRUPT`, `FORMAT_VERSION`. */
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
  if (form === FORM_TOMBSTONE) return { ...entry, isDeleted: true }
  const body = value.subarray(FIXED_BYTES, keyAt)
  if (form === FORM_KAFKA) {
    if (body[0] !== 0 && body[0] !== 1) throw notACursor(recordOffset)
    if (body.length > 1) entry.metadata = region.bytes.toString('utf8', FIXED_BYTES + 1, keyAt)
    return body[0] === 0 ? entry : { ...entry, offset: 0, negativeOffset: -entry.offset }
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
 * A tombstone is dropped when the cursor log has grown by this many records. That is more than two segments hold, so a trim removes
 * it together with any late commit or copy that it has overruled.
 */
export const TOMBSTONE_RECORDS = 65_536
/** No topic has this name, so earlier releases drop the entry. */
const DROPPED: CursorKey = { group: 'tombstones', topic: '.dropped', createdMs: 0, partition: 0 }

/**
 * The cursors that a cursor log speaks of: for each key the entry that is highest by generation, then by version.
 *
 * Taking the highest makes the order of taking irrelevant, and taking one twice harmless: a copy that was written while
 * its original was overtaken changes nothing, nor does a commit that a former owner of the partition wrote too late.
 */
export class CursorTable {
  readonly #entries = new Map<string, CursorEntry>()
  /** The keys of `#entries`. */
  readonly #keysByGroup = new Map<string, Set<string>>()

  get size(): number {
    return this.#entries.size
  }

  /** Takes an entry if it overtakes what is known. Returns whether it did. */
  maybeTake(entry: CursorEntry): boolean {
    const key = cursorKeyText(entry)
    const known = this.#entries.get(key)
    if (known !== undefined && !overtakes(entry, known)) return false
    this.#entries.set(key, entry)
    if (known === undefined)
      this.#keysByGroup.set(entry.group, (this.#keysByGroup.get(entry.group) ?? new Set<string>()).add(key))
    return true
  }

  /** Undefined also if the cursor was deleted. */
  get(key: CursorKey): CursorEntry | undefined {
    const entry = this.#entries.get(cursorKeyText(key))
    return entry?.isDeleted ? undefined : entry
  }

  /** The last one that was used, even if the cursor was deleted since. For an unknown key: the highest of any tombstone that was dropped, or 0. */
  generationOf(key: CursorKey): number {
    return (this.#entries.get(cursorKeyText(key)) ?? this.#entries.get(cursorKeyText(DROPPED)))?.generation ?? 0
  }

  /** Whether there is a cursor or a tombstone. */
  has(key: CursorKey): boolean {
    return this.#entries.has(cursorKeyText(key))
  }

  /** Tombstones too. */
  entries(): IterableIterator<CursorEntry> {
    return this.#entries.values()
  }

  /** Those that have an entry, if only a tombstone. */
  groups(): string[] {
    return [...this.#keysByGroup.keys()]
  }

  /** With tombstones and the group's data. */
  entriesOf(group: string): CursorEntry[] {
    return Array.from(this.#keysByGroup.get(group) ?? [], (key) => this.#entries.get(key)!)
  }

  /**
   * Forgets the cursors for which `isDead` holds, so that a copy of the table omits them. A group's data stays, except its pauses.
   * Also drops the tombstones that are at least `TOMBSTONE_RECORDS` versions older than the newest entry.
   */
  forget(isDead: (key: CursorKey) => boolean): void {
    for (const [text, entry] of this.#entries) {
      const key = isGroupData(entry, 'pause') ? pausedGroupOf(entry) : entry
      if (key.topic !== DROPPED.topic && !isGroupData(key) && isDead(key)) this.#delete(text, entry.group)
    }
    this.#dropOldTombstones()
  }

  /** One tombstone stands for all of them, so that a group that comes back still has a higher generation than its former members. */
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
    const keys = this.#keysByGroup.get(group)!
    keys.delete(key)
    if (keys.size === 0) this.#keysByGroup.delete(group)
  }
}

function overtakes(entry: CursorEntry, known: CursorEntry): boolean {
  if (entry.generation !== known.generation) return entry.generation > known.generation
  return entry.version > known.version
}

/** Why a cursor stands elsewhere than where it was left. */
export type CursorMove = 'trimmed' | 'data-loss'

/**
 * The cursor's place in a partition that has the offsets [first, next). Its record may have been trimmed, or lost
 * with the machine, if the topic's durability allowed that. A cursor is never past the data.
 */
export function placeCursor(offset: number, first: number, next: number): { offset: number; move?: CursorMove } {
  if (offset > next) return { offset: next, move: 'data-loss' }
  if (offset < first) return { offset: first, move: 'trimmed' }
  return { offset }
}
