// Decides what a request changes: which items its ids name, and whether each record is created, kept or replaced.

import { type History, isSameRecord, refusesAppends, type TopicConfig, WalrusError } from '@walrus-log/core'
import { checkCalendar, nextOccurrence } from '../../runtime/calendar.js'
import type { DueClock } from '../../runtime/due-alarm.js'
import { hashOfName, type NameHash } from './name-index.js'
import { idOf, isMapOrNull, recordOf } from './occurrences.js'
import {
  NO_ID,
  noSuchPartitionError,
  PAUSED_MS,
  parseScheduleId,
  type Repeat,
  type ScheduledRecord,
  type ScheduleItem,
  type ScheduleRequest,
} from './protocol.js'
import { encodeItem, itemBytes, NEVER_MS, type RequestEffects, type StoredItem } from './schedule-format.js'
import { keyOf, type TopicSchedule } from './schedule-state.js'
import { type ItemReader, type ScheduleStore, unlessDamaged } from './schedule-store.js'

/** Throws `INVALID_ARGUMENT`. */
export function checkRequest(
  { name, partitions, owner }: TopicConfig,
  { items, run }: ScheduleRequest,
  nowMs: number,
): void {
  if ((items.length > 0 || run !== undefined) && refusesAppends(owner)) {
    const message = `topic ${name} holds the state of actors, so records cannot be scheduled for it; use remind() in an entity, or another topic`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'topic' })
  }
  for (const item of items) {
    if ((item.partition ?? 0) >= partitions) throw noSuchPartitionError(name, partitions)
    if (item.repeat === undefined) continue
    if (owner === 'queue' && item.key !== null) {
      const message = `topic ${name} is a queue, in which a key is a job's id, and each occurrence needs its own; omit the key`
      throw new WalrusError('INVALID_ARGUMENT', message, { field: 'key' })
    }
    if (item.repeat.cron !== null)
      checkCalendar(item.repeat.cron, item.repeat.timeZone, Math.max(item.dueMs - 1, nowMs))
    checkHeaders(item)
  }
}

function checkHeaders({ headers }: ScheduledRecord): void {
  if (isMapOrNull(headers)) return
  const message = "the record's headers are not a map; schedule it with an object such as { name: value }"
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'headers' })
}

/** The pending item that has this as its own id, or else as its generated one. */
export function findItem(
  pending: TopicSchedule,
  history: History,
  id: string,
  hash = hashOfName(id),
): number | undefined {
  const named = pending.names.get(hash)
  if (named !== undefined) return named
  const [offset, epoch] = parseScheduleId(id)
  return pending.due.get(offset) !== undefined && isSameRecord(history, offset, epoch) ? offset : undefined
}

/** The record that an id names: a pending item, or an earlier item of the request. */
interface Holder {
  /** Undefined if it is unreadable. */
  item: StoredItem | undefined
  dueMs: number
  /** Set if it recurs. */
  lastMs: number | undefined
}

interface PendingHolder extends Holder {
  id: number
}

interface NewHolder extends Holder {
  item: StoredItem
  hash: NameHash | undefined
}

/** Takes the place of an item that is not stored, so that the ids of a request stay consecutive. */
const PLACEHOLDER = { id: null, partition: null, key: null, headers: null, value: null }

const isSameSchedule = (one: Repeat, other: Repeat): boolean =>
  one.cron === other.cron && one.timeZone === other.timeZone && one.everyMs === other.everyMs && one.atMs === other.atMs

function readableItem({ item, id }: PendingHolder): StoredItem {
  if (item !== undefined) return item
  const message = "the scheduled record cannot be read; run 'walrus verify', or replace it"
  throw new WalrusError('SEGMENT_CORRUPT', message, { offset: id })
}

/** The plan for one request. If the request names records, no item of its topic may be appended or removed until the plan is stored. */
export class RequestPlan {
  readonly #store: ScheduleStore
  readonly #request: ScheduleRequest
  readonly #clock: Pick<DueClock, 'dateMs'>
  /** For each item of the request; undefined if it is not stored. */
  readonly #added: (NewHolder | undefined)[] = []
  /** The index in `#added` for each of the application's ids. */
  readonly #indexes = new Map<string, number>()
  /** The pending items that the request has cancelled or replaced so far. */
  readonly #removed = new Set<number>()
  readonly #jobs: RequestEffects['jobs'] & {} = { names: [], recurring: [], replaced: [], outcomes: [] }
  #read: ItemReader | undefined
  #removedBytes = 0

  constructor(store: ScheduleStore, request: ScheduleRequest, clock: Pick<DueClock, 'dateMs'>) {
    this.#store = store
    this.#request = request
    this.#clock = clock
  }

  get #pending(): TopicSchedule | undefined {
    return this.#store.state.targets.get(keyOf(this.#request))
  }

  /** Whether the plan depends on the pending items. */
  get namesRecords(): boolean {
    const { cancels, items, run, pause } = this.#request
    return cancels.length > 0 || (run ?? pause) !== undefined || items.some(({ name }) => name !== undefined)
  }

  /** The pending items that the request may name. */
  namedIds(): Set<number | undefined> {
    const { cancels, cancelNames, items, run, pause } = this.#request
    const pending = this.#pending!
    const names = [...(cancelNames ?? []), ...items.map(({ name }) => name), run, pause?.id]
    const found = names.map((name) => (name === undefined ? name : findItem(pending, this.#store.history, name)))
    return new Set([...cancels, ...found])
  }

  /** Resolves to the request's effects, and to the items to store before its entry. */
  async make(): Promise<[RequestEffects, Uint8Array[]]> {
    const { items, run, pause, createdMs } = this.#request
    const cancels: number[] = []
    for (let at = 0; at < this.#request.cancels.length; at++) cancels.push(await this.#cancel(at))
    if (run !== undefined) await this.#run(run)
    if (pause !== undefined) await this.#setPaused(pause.id, pause.isPaused)
    for (const item of items) {
      if (item.name === undefined) this.#add(item)
      else await this.#addNamed(item, item.name)
    }
    const jobs = this.#jobs
    let bytes = -this.#removedBytes
    const encoded = this.#added.map((added, index) => {
      if (added === undefined) return encodeItem({ ...PLACEHOLDER, createdMs })
      bytes += itemBytes(added.item)
      if (added.hash !== undefined) jobs.names.push([index, ...added.hash])
      if (added.lastMs !== undefined) jobs.recurring.push([index, added.lastMs])
      return encodeItem(added.item)
    })
    const dueMs = this.#added.map((added) => added?.dueMs ?? null)
    return [{ dueMs, cancels, bytes, ...(jobs.names.length + jobs.outcomes.length > 0 && { jobs }) }, encoded]
  }

  /** Resolves to the id to remove. */
  async #cancel(at: number): Promise<number> {
    const { cancels, cancelEpochs, cancelNames } = this.#request
    const isKnown =
      cancelEpochs === undefined || isSameRecord(this.#store.history, cancels[at], cancelEpochs[at] ?? null)
    const id = cancelNames === undefined ? (isKnown ? cancels[at] : undefined) : await this.#find(cancelNames[at])
    if (id === undefined) return NO_ID
    // An unreadable item stays pending until it is cancelled, so cancelling must not fail.
    if (!this.#removed.has(id)) this.#remove(id, await this.#item(id).catch(() => undefined))
    return id
  }

  /** Adds an occurrence of a recurring item, or makes any other item due now. */
  async #run(name: string): Promise<void> {
    const old = await this.#holderOf(name)
    if (old === undefined) return
    const { id } = old
    const item = readableItem(old)
    checkHeaders(item)
    const dueMs = Math.floor(this.#clock.dateMs())
    const manual = (job: string): ScheduledRecord => recordOf(item, { job, dueMs, latestMs: dueMs, isManual: true })
    if (item.repeat !== undefined) this.#add({ ...manual(idOf(this.#store.history, id, item)), dueMs })
    else if (old.dueMs > dueMs) {
      this.#replace(old)
      const own = item.name ?? name
      this.#add({ ...manual(own), name: own, dueMs }, hashOfName(own))
    }
    this.#jobs.outcomes.push([0, 'created', dueMs])
  }

  /** Replaces a recurring item with a copy that has another due time. A generated id becomes the copy's name. */
  async #setPaused(name: string, isPaused: boolean): Promise<void> {
    const old = await this.#holderOf(name)
    if (old?.lastMs === undefined) return void this.#jobs.outcomes.push([0, 'kept', 0])
    let { dueMs } = old
    if (isPaused !== (dueMs === PAUSED_MS)) {
      const item = readableItem(old)
      const own = idOf(this.#store.history, old.id, item)
      dueMs = isPaused
        ? PAUSED_MS
        : nextOccurrence(item.repeat!, Math.max(Math.floor(this.#clock.dateMs()), old.lastMs))
      this.#replace(old)
      this.#added.push({ item: { ...item, id: null, name: own }, hash: hashOfName(own), dueMs, lastMs: old.lastMs })
    }
    this.#jobs.outcomes.push([0, 'replaced', dueMs])
  }

  async #addNamed(item: ScheduleItem, name: string): Promise<void> {
    const hash = hashOfName(name)
    const earlier = this.#indexes.get(name)
    const pending = earlier === undefined ? await this.#holderOf(name, hash, item.replace === true) : undefined
    const old = earlier === undefined ? pending : this.#added[earlier]
    if (old !== undefined && !item.replace) {
      this.#jobs.outcomes.push([this.#added.push(undefined) - 1, 'kept', old.dueMs])
      return
    }
    if (pending !== undefined) this.#replace(pending)
    if (earlier !== undefined) this.#added[earlier] = undefined
    this.#indexes.set(name, this.#added.length)
    this.#add(item, hash, old)
  }

  #add(given: ScheduleItem, hash?: NameHash, old?: Holder): void {
    const { createdMs, cancelEpochs } = this.#request
    const { partition, key, headers, value, name = cancelEpochs && null } = given
    const item: StoredItem = { createdMs, id: null, partition, key, headers, value, name }
    const added: NewHolder = { item, hash, dueMs: given.dueMs, lastMs: undefined }
    if (given.repeat !== undefined) this.#setTimes(added, given.repeat, old)
    if (item.repeat !== undefined && hash === undefined) item.repeat.epoch = this.#store.history.at(-1)!.id
    const index = this.#added.push(added) - 1
    if (old !== undefined || item.repeat !== undefined)
      this.#jobs.outcomes.push([index, old === undefined ? 'created' : 'replaced', added.dueMs])
  }

  /** A recurring item continues from the one that it replaces, so that no occurrence is lost or repeated. */
  #setTimes(added: NewHolder, repeat: Repeat, old: Holder | undefined): void {
    const lastMs = old?.lastMs ?? NEVER_MS
    const before = old?.item?.repeat
    added.lastMs = lastMs
    if (before !== undefined && isSameSchedule(before, repeat)) {
      added.item.repeat = { ...repeat, startMs: before.startMs }
      added.dueMs = old!.dueMs
      return
    }
    const nowMs = Math.floor(this.#clock.dateMs())
    const floorMs = Math.max(nowMs, lastMs)
    let startMs = Math.ceil(added.dueMs)
    if (repeat.cron !== null) startMs = nextOccurrence({ ...repeat, startMs: 0 }, Math.max(startMs - 1, floorMs))
    else if (startMs <= lastMs) startMs = nextOccurrence({ ...repeat, startMs }, floorMs)
    added.item.repeat = { ...repeat, startMs }
    const isOverdue = old?.lastMs !== undefined && old.dueMs <= nowMs
    if (old?.dueMs === PAUSED_MS) added.dueMs = PAUSED_MS
    else added.dueMs = isOverdue ? Math.min(old.dueMs, startMs) : startMs
  }

  #replace({ id, item }: PendingHolder): void {
    this.#jobs.replaced.push(id)
    this.#remove(id, item)
  }

  #remove(id: number, item: StoredItem | undefined): void {
    this.#removed.add(id)
    if (item !== undefined) this.#removedBytes += itemBytes(item)
  }

  async #holderOf(name: string, hash?: NameHash, needsItem = true): Promise<PendingHolder | undefined> {
    const id = await this.#find(name, hash)
    if (id === undefined) return undefined
    const item = needsItem ? await unlessDamaged(this.#item(id)) : undefined
    const pending = this.#pending!
    return { id, item, dueMs: pending.dueMsOf(id)!, lastMs: pending.recurring.get(id) }
  }

  async #find(name: string, hash = hashOfName(name)): Promise<number | undefined> {
    const pending = this.#pending
    const id = pending && findItem(pending, this.#store.history, name, hash)
    if (id === undefined || this.#removed.has(id)) return undefined
    if (name !== String(id) || pending!.names.get(hash) === id) return id
    // An application may use numbers as its ids. A number is a generated id only for a record whose client received that form.
    const item = await unlessDamaged(this.#item(id))
    return item !== undefined && item.name === undefined ? id : undefined
  }

  async #item(id: number): Promise<StoredItem | undefined> {
    const pending = this.#pending
    this.#read ??= pending && this.#store.reader(pending)
    return this.#read?.(id)
  }
}
