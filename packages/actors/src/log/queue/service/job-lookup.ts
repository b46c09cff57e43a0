import { readRecord } from '@walrus-log/core'
import { YoungMap } from '../../../runtime/young-map.js'
import { unpack } from '../../values/msgpack.js'
import type { JobNote, JobRecord } from '../protocol/messages.js'
import { JobLocations } from './job-locations.js'
import { FREE, type JobTable, NOTE_AT, NOTE_BYTES, NUMBER, RECORD_AT, RECORD_BYTES } from './job-table.js'
import {
  NOTE_ERROR,
  NOTE_SAVED,
  NOTE_STACK,
  ROW_COPY,
  ROW_JOB,
  ROW_NOTE,
  type Row,
  type StoredNote,
  visitRows,
} from './queue-format.js'
import { type QueueRecords, type ReadableLog, SCAN_BYTES, SCANNED_RECORD, Scanned } from './queue-records.js'

const CACHE_BYTES = 4 * 1024 * 1024
/** What a cached record or note takes beside its bytes. */
const CACHED_OVERHEAD_BYTES = 256
/** After so many notes that no call has wanted, further ones are not cached. */
const UNWANTED_NOTES_MAX = 1024
const AHEAD_BYTES = 256 * 1024
/** A search starts at an index entry. This usually reaches past the batch that it wants. */
const SEARCH_BYTES = 128 * 1024
/** Ranges that are no farther apart, as with a batch's header between them, are read as one. */
const GAP_BYTES = 96
/** A miss adds one read to the survey for every so many recent misses, up to a limit. */
const MISSES_PER_STEP = 4
const SURVEY_STEPS_MAX = 4

type Part = JobRecord | StoredNote
type PartIndex = typeof ROW_NOTE | typeof ROW_COPY

/** A job's record or note, as of the call that wants it. */
interface Wanted {
  readonly slot: number
  readonly job: number
  readonly offset: number
  readonly bytes: number
  /** Undefined until it has been read. */
  found: Part | undefined
}

const isMissing = ({ found }: Wanted): boolean => found === undefined

/** What is known about the jobs' records, or about their notes. */
class Parts {
  readonly offsetField: number
  readonly bytesField: number
  /** The index in a `Row`. */
  readonly inRow: PartIndex
  locations = new JobLocations()
  /** By job. */
  readonly cache = new YoungMap<number, Wanted>()
  cachedBytes = 0
  isFresh = false
  /** The slot after the last one that was wanted, and the size of those before it that were wanted in order. */
  nextSlot = 0
  inOrderBytes = 0

  constructor(offsetField: number, bytesField: number, inRow: PartIndex) {
    this.offsetField = offsetField
    this.bytesField = bytesField
    this.inRow = inRow
  }

  of(table: JobTable, slot: number, found?: Part): Wanted {
    const [job, offset] = [table.double(slot, NUMBER), table.double(slot, this.offsetField)]
    const cached = found === undefined ? this.cache.get(job) : undefined
    const bytes = table.int(slot, this.bytesField)
    return { slot, job, offset, bytes, found: cached?.offset === offset ? cached.found : found }
  }

  get isFull(): boolean {
    return this.cachedBytes >= CACHE_BYTES
  }

  keep(part: Wanted): void {
    this.drop(part.job)
    this.cache.set(part.job, part)
    this.cachedBytes += part.bytes + CACHED_OVERHEAD_BYTES
    this.isFresh = true
  }

  drop(job: number): void {
    const cached = this.cache.get(job)
    if (cached === undefined) return
    this.cache.delete(job)
    this.cachedBytes -= cached.bytes + CACHED_OVERHEAD_BYTES
  }

  /** Call before much is kept. */
  makeRoom(): void {
    if (this.cachedBytes > CACHE_BYTES / 2) this.forget()
  }

  forget(): void {
    this.cache.clear()
    this.cachedBytes = 0
  }
}

/**
 * Reads the jobs' records and notes, each for about its own bytes. Pure.
 *
 * A log delivers whole batches, but jobs start in any order. So whenever a batch is read, the locations of its records and notes are noted, and later
 * reads fetch only those bytes. Two caches spare a read for new jobs, for new results, and for jobs that are wanted in order.
 *
 * While a call runs, no job may be removed.
 */
export class JobLookup {
  readonly #log: ReadableLog
  readonly #scanner: QueueRecords
  readonly #records = new Parts(RECORD_AT, RECORD_BYTES, ROW_COPY)
  readonly #notes = new Parts(NOTE_AT, NOTE_BYTES, ROW_NOTE)
  readonly #both = [this.#records, this.#notes]
  /** The recent searches that were out of order, and the offset up to which they have had the log surveyed. */
  #misses = 0
  #surveyedTo = 0
  /** The notes that were cached since a call last wanted one. */
  #unwantedNotes = 0

  constructor(log: ReadableLog, scanner: QueueRecords) {
    this.#log = log
    this.#scanner = scanner
  }

  /** A damaged record is null. */
  recordsOf(table: JobTable, slots: readonly number[]): Promise<(JobRecord | null)[]> {
    return this.#get(table, this.#records, slots) as Promise<(JobRecord | null)[]>
  }

  /** Like `recordsOf`, for jobs that start. Their records leave the cache. It returns no promise if all are cached, as a new job's is. */
  take(table: JobTable, slots: readonly number[]): (JobRecord | null)[] | Promise<(JobRecord | null)[]> {
    const parts = this.#records
    const wanted = want(table, parts, slots)
    const finish = (): (JobRecord | null)[] => {
      for (const { job } of wanted) parts.drop(job)
      return wanted.map(({ found }) => (found as JobRecord) || null)
    }
    return wanted.some(isMissing) ? this.#read(table, parts, wanted).then(finish) : finish()
  }

  /** A damaged note is null too. */
  notesOf(table: JobTable, slots: readonly number[]): Promise<JobNote[]> {
    this.#unwantedNotes = 0
    return this.#get(table, this.#notes, slots) as Promise<JobNote[]>
  }

  /** Returns undefined if the note must be read. */
  cachedNoteOf(table: JobTable, slot: number): JobNote | undefined {
    this.#unwantedNotes = 0
    const { offset, found } = this.#notes.of(table, slot)
    return offset < 0 || found === false ? null : (found as JobNote | undefined)
  }

  /** Whether `onAdmitted` would cache a record. */
  get hasRoom(): boolean {
    return !this.#records.isFull
  }

  /** Call when the record has become a job. `kept` is given if the job is likely to start soon. */
  onAdmitted(table: JobTable, slot: number, record: Scanned, kept: JobRecord | undefined): void {
    this.#records.locations.set(slot, record, record.at, record.parts.next)
    if (kept !== undefined) this.#records.keep(this.#records.of(table, slot, kept))
  }

  /** Call when the table has the offset of an entry with these rows. Their callers may be waiting, so all notes are kept, whatever their size. */
  onWritten(table: JobTable, rows: readonly Row[]): void {
    const notes = this.#notes
    if (this.#unwantedNotes > UNWANTED_NOTES_MAX) return
    notes.makeRoom()
    for (const { 0: job, 6: note, 7: copy } of rows) {
      if (!note || copy !== undefined) continue
      notes.keep(notes.of(table, table.slotOf(job), note))
      this.#unwantedNotes++
    }
  }

  /** Call when the jobs have moved to another table. */
  onCompacted(old: JobTable, table: JobTable): void {
    for (const parts of this.#both) {
      const locations = new JobLocations()
      for (let slot = 0; slot < table.slotsEnd; slot++)
        locations.copy(slot, parts.locations, old.slotOf(table.double(slot, NUMBER)))
      parts.locations = locations
    }
  }

  /** Whether `age` has work. */
  get hasCache(): boolean {
    return this.#records.cache.size + this.#notes.cache.size + this.#misses > 0
  }

  /** Empties a cache if nothing was added since the last call. */
  age(): void {
    if (!this.#records.isFresh && !this.#notes.isFresh) this.#misses = 0
    for (const parts of this.#both) {
      if (!parts.isFresh) parts.forget()
      parts.isFresh = false
    }
  }

  async #get(table: JobTable, parts: Parts, slots: readonly number[]): Promise<(Part | null)[]> {
    const wanted = want(table, parts, slots)
    if (wanted.some(isMissing)) await this.#read(table, parts, wanted)
    return wanted.map(({ found }) => found || null)
  }

  async #read(table: JobTable, parts: Parts, wanted: readonly Wanted[]): Promise<void> {
    const { first } = this.#log
    const missing = wanted.filter((one) => isMissing(one) && one.offset >= first)
    if (missing.length > 0) {
      const ahead = aheadOf(table, parts)
      await this.#readLocated(parts, missing.concat(ahead))
      if (ahead.length > 0) parts.makeRoom()
      for (const one of ahead) if (!isMissing(one)) parts.keep(one)
      if (missing.some(isMissing)) await this.#search(table, parts, missing.filter(isMissing))
    }
  }

  /** Leaves out what has no location, is damaged, or is no longer in a local file. */
  async #readLocated(parts: Parts, wanted: readonly Wanted[]): Promise<void> {
    if (this.#log.readRanges === undefined) return
    const located = inLogOrder(parts.locations, wanted)
    for (let first = 0; first < located.length;) {
      const { ranges, starts, bytes } = rangesOf(parts.locations, located, first)
      await this.#log.readRanges(ranges, bytes, (region) => {
        const record = new Scanned()
        record.region = region
        for (let index = 0; index < starts.length; index++)
          located[first + index].found = decodeLocated(parts, record, starts[index], located[first + index])
      })
      first += starts.length
    }
  }

  /** Reads whole batches. */
  async #search(table: JobTable, parts: Parts, missing: Wanted[]): Promise<void> {
    const end = await this.#log.end()
    const byJob = new Map(missing.map((one) => [one.job, one]))
    const isLocated = ({ slot, offset }: Wanted): boolean => parts.locations.has(slot, offset)
    const isInOrder = parts.inOrderBytes >= SEARCH_BYTES / 4
    for (const one of missing.sort((one, other) => one.offset - other.offset)) {
      if (!isMissing(one)) continue
      // Without locations that work, the jobs that follow are the best guess.
      const wasLocated = isLocated(one)
      const keeps = (record: Scanned): boolean => isInOrder || wasLocated || record.place === undefined
      let bytes = 0
      const visit = (record: Scanned): void => {
        if (bytes === 0 && keeps(record)) parts.makeRoom()
        bytes += record.bytes
        this.#visit(table, parts, record, byJob, keeps(record) ? one.job : Number.POSITIVE_INFINITY)
      }
      // An entry may be larger than any window, which would then be read in vain.
      const bytesMax = isInOrder && one.offset === one.job ? SCAN_BYTES : SEARCH_BYTES
      await this.#scanner.scan(one.offset, end, bytesMax, { visit, onDamage() {} })
      one.found ??= null
      const isWasteful = !isInOrder && !wasLocated && isLocated(one) && bytes < SCAN_BYTES / 2 && one.bytes < bytes / 4
      if (isWasteful)
        await this.#survey(table, end, (record) => this.#visit(table, parts, record, byJob, Number.POSITIVE_INFINITY))
    }
  }

  /** Scattered searches overlap, and each has to find its batch first. If they go on, as after a restart, one pass over the log is cheaper. */
  async #survey(table: JobTable, end: number, visit: (record: Scanned) => void): Promise<void> {
    this.#records.isFresh = true
    // The log before the first job is garbage, and may be trimmed at any time.
    if (++this.#misses === MISSES_PER_STEP) this.#surveyedTo = Math.max(this.#surveyedTo, table.firstRecordAt)
    const steps = Math.min(Math.floor(this.#misses / MISSES_PER_STEP), SURVEY_STEPS_MAX)
    try {
      for (let step = 0; step < steps && this.#surveyedTo < end; step++)
        this.#surveyedTo = await this.#scanner.scan(this.#surveyedTo, end, SCAN_BYTES, { visit, onDamage() {} })
    } catch {
      // Only a job that needs those records may fail for them.
      this.#surveyedTo = end
    }
  }

  /** Notes the locations in a record or an entry, decodes what is wanted, and caches the parts of the jobs after `keepsAfter`. */
  #visit(table: JobTable, parts: Parts, record: Scanned, byJob: Map<number, Wanted>, keepsAfter: number): void {
    const { offset, region } = record
    const note = (kind: Parts, job: number, from: number, to: number, row?: Row): void => {
      const slot = table.slotOf(job)
      const isCurrent = slot >= 0 && table.double(slot, kind.offsetField) === offset
      if (isCurrent) kind.locations.set(slot, record, from, to)
      if (kind !== parts) return
      const one = byJob.get(job)
      // An entry in flight may have moved the job since the call.
      const isWanted = one?.offset === offset
      if (!isWanted && !(isCurrent && job > keepsAfter && !parts.isFull)) return
      const found = row === undefined ? record.job(true)[SCANNED_RECORD] : ownPart(row, parts.inRow)
      if (isWanted) one.found = found
      else parts.keep(parts.of(table, slot, found))
    }
    if (!record.isEntry) return note(this.#records, offset, record.at, record.parts.next)
    const { keyAt, keyLength } = record.parts
    visitRows(region.view(keyAt, keyLength), (row, from, to) => {
      for (const kind of this.#both)
        if (row[kind.inRow] != null) note(kind, row[ROW_JOB], keyAt + from, keyAt + to, row)
    })
  }
}

/** Looks in the cache, and notes whether the jobs are wanted in order. */
function want(table: JobTable, parts: Parts, slots: readonly number[]): Wanted[] {
  const wanted = slots.map((slot) => parts.of(table, slot))
  for (const { slot, bytes } of wanted) {
    parts.inOrderBytes = slot === parts.nextSlot ? parts.inOrderBytes + bytes : 0
    parts.nextSlot = slot + 1
  }
  return wanted
}

/** The next jobs in the table. If the order changes, no more has been read in vain than was used. */
function aheadOf(table: JobTable, parts: Parts): Wanted[] {
  const ahead: Wanted[] = []
  let left = Math.min(parts.inOrderBytes, AHEAD_BYTES)
  for (let slot = parts.nextSlot; slot < table.slotsEnd && table.stateOf(slot) !== FREE; slot++) {
    const next = parts.of(table, slot)
    left -= next.bytes
    if (left < 0 || !isMissing(next) || !parts.locations.has(slot, next.offset)) break
    if (ahead.push(next) * CACHED_OVERHEAD_BYTES >= CACHE_BYTES / 4) break
  }
  return ahead
}

/** Those that have a location. */
function inLogOrder(locations: JobLocations, wanted: readonly Wanted[]): Wanted[] {
  return wanted
    .filter(({ slot, offset }) => locations.has(slot, offset))
    .sort(
      (one, other) => one.offset - other.offset || locations.positionOf(one.slot) - locations.positionOf(other.slot),
    )
}

/** One read of `QueueLog.readRanges` for the parts from `first` on, and where each of those that it covers starts in its result. */
function rangesOf(
  locations: JobLocations,
  located: readonly Wanted[],
  first: number,
): { ranges: number[]; starts: number[]; bytes: number } {
  const ranges: number[] = []
  const starts: number[] = []
  let bytes = 0
  for (let next = first, end = 0, lastSegment = -1; next < located.length && bytes < SCAN_BYTES / 2; next++) {
    const { slot, offset } = located[next]
    const segment = locations.segmentOf(slot, offset)
    const position = locations.positionOf(slot)
    // Records are aligned to 8 bytes, and must stay so.
    if (segment !== lastSegment || position > end + GAP_BYTES) {
      end = position - (position % 8)
      lastSegment = segment
      ranges.push(segment, end, 0)
    }
    const added = Math.ceil((position + locations.lengthOf(slot) - end) / 8) * 8
    starts.push(bytes + position - end)
    ranges[ranges.length - 1] += added
    bytes += added
    end += added
  }
  return { ranges, starts, bytes }
}

/** Returns undefined unless the record's region has the wanted bytes at `at`. */
function decodeLocated({ locations, inRow }: Parts, record: Scanned, at: number, wanted: Wanted): Part | undefined {
  const { slot, job, offset } = wanted
  const { region } = record
  if (!locations.matches(slot, region, at)) return undefined
  if (offset !== job) {
    const row = unpack(region.view(at, locations.lengthOf(slot))) as Row
    return row[ROW_JOB] === job ? row[inRow] : undefined
  }
  record.offset = offset
  record.timestampFirst = locations.timestampFirstOf(slot)
  readRecord(region, at, region.byteLength, record.parts)
  return record.job(true)[SCANNED_RECORD]
}

/** Copies the views in a row. */
function ownPart([, , , , , , note, copy]: Row, index: PartIndex): Part {
  if (index === ROW_NOTE && Array.isArray(note) && note[NOTE_SAVED] !== undefined)
    return [note[NOTE_ERROR], note[NOTE_STACK], Buffer.from(note[NOTE_SAVED])]
  if (index === ROW_NOTE) return note && !Array.isArray(note) ? Buffer.from(note) : note!
  const [id, timestampMs, headers, value] = copy!
  return [id, timestampMs, headers && Buffer.from(headers), value && Buffer.from(value)]
}
