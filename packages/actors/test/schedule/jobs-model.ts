// The oracle for records with their own ids and for recurring records. It replays a topic's requests in the order in which they were stored,
// and checks each reply against the records that were appended. Each item has a text of its own, so a record names the item that it came from.

import assert from 'node:assert/strict'
import {
  type ItemOutcome,
  parseScheduleId,
  type Repeat,
  type ScheduleItem,
  type ScheduleReply,
  type ScheduleRequest,
  scheduleId,
} from '#actors/log/schedule/protocol.js'
import { unpack } from '#actors/log/values/msgpack.js'
import { type ScheduleWorld, senderOf, type TargetRecord, textOf } from './schedule-world.js'

/** All nominal times are multiples of this. */
export const TICK_MS = 50

export interface Calls {
  items?: ScheduleItem[]
  cancelNames?: string[]
  run?: string
  pause?: ScheduleRequest['pause']
}

/** A request and its reply. */
export interface Exchange extends Calls {
  reply: ScheduleReply
  /** The dates that the clock showed while the request was in flight. */
  dates: [minMs: number, maxMs: number]
  /** When it was answered: the virtual time, and the latest date that the clock had shown. */
  answeredMs: number
  dateMaxMs: number
  /** Whether the scheduler may have been unable to read an item. */
  hadDamage: boolean
}

/** A client of this release. */
export function jobClientOf(world: ScheduleWorld, topic: string): (calls: Calls) => Promise<ScheduleReply> {
  const send = senderOf(world, topic)
  return ({ items = [], cancelNames = [], run, pause }) => {
    const parsed = cancelNames.map(parseScheduleId)
    const cancels = { cancels: parsed.map(([id]) => id), cancelEpochs: parsed.map(([, epoch]) => epoch), cancelNames }
    return send({ items, run, pause, ...cancels })
  }
}

export const itemOf = (text: string, dueMs: number, more: Partial<ScheduleItem> = {}): ScheduleItem => ({
  dueMs,
  partition: null,
  key: null,
  headers: null,
  value: Buffer.from(text),
  ...more,
})

export const every = (everyMs: number, missed: Repeat['missed'], atMs: number | null = null): Repeat => ({
  cron: null,
  timeZone: 'UTC',
  everyMs,
  atMs,
  missed,
  isTraced: false,
})

/** `seconds` must divide 60. */
export const cron = (seconds: number, missed: Repeat['missed']): Repeat => ({
  ...every(0, missed),
  everyMs: null,
  cron: `*/${seconds} * * * * *`,
})

const periodOf = ({ cron, everyMs }: Repeat): number => everyMs ?? 1000 * Number.parseInt(cron!.slice(2), 10)

/** The first time after `afterMs` of a schedule that starts at `startMs`. */
export function timeAfter(repeat: Repeat, startMs: number, afterMs: number): number {
  const periodMs = periodOf(repeat)
  return startMs + periodMs * Math.max(Math.floor((afterMs - startMs) / periodMs) + 1, 0)
}

/** Whether a record that is appended at `nowMs` stands for all occurrences that are due by then. */
export const runsAsOne = (repeat: Repeat, startMs: number, dueMs: number, nowMs: number): boolean =>
  repeat.missed === 'one' || nowMs - Math.max(dueMs, startMs) > 100_000 * periodOf(repeat)

export interface Appended extends TargetRecord {
  job: string | undefined
  nominalMs: number
  latestMs: number | undefined
  isManual: boolean
}

export function appendedOf(record: TargetRecord): Appended {
  const headers = (record.headers === null ? {} : unpack(record.headers)) as Record<string, never>
  return {
    ...record,
    job: headers['walrus-job'],
    nominalMs: headers['walrus-due'],
    latestMs: headers['walrus-latest-due'],
    isManual: 'walrus-manual' in headers,
  }
}

interface Times {
  startMs: number
  dueMs: number
}

interface Item {
  id: string
  text: string
  repeat: Repeat | undefined
  /** The possible times. They depend on when the scheduler read its clock, until a reply or a record shows them. */
  times: Times[]
  lastMs: number | undefined
  /** The nominal times of its own occurrences. */
  ranMs: number[]
  /** The latest date that the clock had shown when the item was acknowledged. */
  acknowledgedMs: number
}

export class JobsModel {
  readonly #pending = new Map<string, Item>()
  /** The records that no item accounts for yet, by text, in the order of their appends. */
  readonly #records = new Map<string, Appended[]>()
  readonly #partitions: Appended[][]
  readonly #due = new Map<Appended, { dueMs: number; acknowledgedMs: number }>()
  readonly #count: (what: string) => void

  constructor(world: ScheduleWorld, topic: string, exchanges: readonly Exchange[], count: (what: string) => void) {
    this.#count = count
    this.#partitions = world.topics.get(topic)!.map(({ records }) => records.map(appendedOf))
    for (const record of this.#partitions.flat().sort((one, other) => one.storedMs - other.storedMs)) {
      const key = record.isManual ? `${record.text} run` : record.text
      this.#records.set(key, [...(this.#records.get(key) ?? []), record])
    }
    for (const exchange of exchanges.toSorted((one, other) => one.reply.firstId - other.reply.firstId))
      this.#apply(exchange)
    for (const item of this.#pending.values())
      if (item.repeat === undefined && this.#records.has(item.text)) this.#append(item, Number.POSITIVE_INFINITY)
  }

  /** What a listing must show, by text. */
  get listed(): Record<string, { id: string; dueMs: number[]; lastMs: number | undefined }> {
    return Object.fromEntries(
      Array.from(this.#pending.values(), ({ id, text, times, lastMs }) => [
        text,
        { id, dueMs: times.map(({ dueMs }) => dueMs), lastMs },
      ]),
    )
  }

  checkFinished(): void {
    assert.deepEqual(Object.keys(this.listed), [], 'these records were never appended')
    assert.deepEqual([...this.#records.keys()], [], 'these records were appended although they were not pending')
  }

  /** An item that was acknowledged before another one fell due is appended in the order of their due times. */
  checkOrder(): void {
    for (const records of this.#partitions) {
      for (const [index, record] of records.entries()) {
        const [before, own] = [this.#due.get(records[index - 1]), this.#due.get(record)!]
        if (before !== undefined && own.acknowledgedMs < before.dueMs)
          assert.ok(own.dueMs >= before.dueMs, `${record.text} at ${own.dueMs} follows a record due at ${before.dueMs}`)
      }
    }
  }

  #apply(exchange: Exchange): void {
    const { items = [], cancelNames = [], run, reply } = exchange
    const outcomes = new Map(reply.outcomes?.map((outcome) => [outcome[0], outcome]))
    for (const [index, id] of cancelNames.entries()) {
      if (this.#find(id, reply.cancelled[index], exchange) !== undefined) this.#count('cancelled')
      this.#pending.delete(id)
    }
    if (run !== undefined) this.#run(run, outcomes.get(0), exchange)
    for (const [index, given] of items.entries()) {
      const [, status, dueMs] = outcomes.get(index) ?? [index, 'created', given.dueMs]
      const id = given.name ?? scheduleId(reply.firstId + index, reply.epoch)
      const old = this.#find(id, status !== 'created', exchange)
      if (old !== undefined) assert.equal(status, given.replace ? 'replaced' : 'kept')
      this.#count(`${status}${given.repeat ? ', recurring' : ''}`)
      if (status === 'kept' && old!.ranMs.includes(dueMs)) continue
      const item = status === 'kept' ? old! : this.#create(id, given, old, exchange)
      this.#expectDue(item, dueMs)
      this.#pending.set(id, item)
      if (item.repeat !== undefined) this.#occur(item)
    }
  }

  /** If a reply says that no record has the id, its last item must have been appended by then. */
  #find(id: string, isPending: boolean, { answeredMs }: Exchange): Item | undefined {
    const item = this.#pending.get(id)
    if (isPending) return item ?? assert.fail(`${id} is reported as pending`)
    if (item !== undefined) this.#append(item, answeredMs)
    return undefined
  }

  #append(item: Item, byMs: number): void {
    assert.equal(item.repeat, undefined, `the recurring record ${item.text} has vanished`)
    const records = this.#take(item.text)
    assert.equal(records.length, 1, `${item.text} is appended ${records.length} times`)
    assert.ok(records[0].storedMs <= byMs, `${item.text} is appended after it was reported as not pending`)
    this.#account(records[0], item.times[0].dueMs, item.acknowledgedMs)
    this.#pending.delete(item.id)
  }

  #run(id: string, outcome: ItemOutcome | undefined, exchange: Exchange): void {
    const item = this.#find(id, outcome !== undefined, exchange)
    if (item === undefined) return
    const { dates, dateMaxMs } = exchange
    const dueMs = outcome![2]
    assert.ok(dueMs >= dates[0] && dueMs <= dates[1], `${item.text} is run at ${dueMs}`)
    this.#count(`run${item.repeat ? ', recurring' : ''}`)
    const times = [{ startMs: 0, dueMs: item.repeat ? dueMs : Math.min(dueMs, item.times[0].dueMs) }]
    const records = this.#take(`${item.text} run`)
    if (item.repeat === undefined) {
      if (records.length > 0) this.#records.set(item.text, [...this.#take(item.text), ...records])
      return void Object.assign(item, { times, acknowledgedMs: dateMaxMs })
    }
    const at = records.findIndex(({ job, nominalMs }) => job === id && nominalMs === dueMs)
    assert.ok(at >= 0, `the run of ${item.text} at ${dueMs} is not appended`)
    this.#account(records.splice(at, 1)[0], dueMs, dateMaxMs)
    if (records.length > 0) this.#records.set(`${item.text} run`, records)
  }

  #create(id: string, given: ScheduleItem, old: Item | undefined, exchange: Exchange): Item {
    const { repeat, dueMs, value } = given
    const common = { id, text: textOf(value), repeat, ranMs: [], acknowledgedMs: exchange.dateMaxMs }
    if (repeat === undefined) return { ...common, times: [{ startMs: 0, dueMs }], lastMs: undefined }
    const before = old?.repeat
    const isSame = before?.cron === repeat.cron && before.everyMs === repeat.everyMs && before.atMs === repeat.atMs
    const times = isSame ? [...old!.times] : []
    if (before !== undefined) this.#count(isSame ? 'same schedule' : 'changed schedule')
    // The schedule of an unreadable item is unknown, so it counts as changed.
    if (!isSame || exchange.hadDamage) {
      const [minMs, maxMs] = exchange.dates
      for (let nowMs = minMs - (minMs % TICK_MS); nowMs <= maxMs; nowMs += TICK_MS)
        times.push(...newTimes(given, old, nowMs))
    }
    const distinct = new Map(times.map((each) => [`${each.startMs} ${each.dueMs}`, each]))
    return { ...common, times: [...distinct.values()], lastMs: old?.lastMs }
  }

  /** Follows the item through all its occurrences. A request that replaces or cancels it comes after them. */
  #occur(item: Item): void {
    const repeat = item.repeat!
    for (const record of this.#take(item.text)) {
      const { job, nominalMs, timestampMs } = record
      assert.equal(job, item.id)
      assert.ok(nominalMs > (item.lastMs ?? -1), `${item.text} runs at ${nominalMs} after ${item.lastMs}`)
      this.#expectDue(item, nominalMs)
      this.#account(record, nominalMs, item.acknowledgedMs)
      this.#count('occurrences')
      const { latestMs = nominalMs } = record
      if (latestMs > nominalMs) this.#count(`missed as one, with '${repeat.missed}'`)
      item.times = item.times.flatMap(({ startMs }) => {
        const afterMs = runsAsOne(repeat, startMs, nominalMs, timestampMs) ? timestampMs : nominalMs
        const dueMs = timeAfter(repeat, startMs, afterMs)
        const isLatest = latestMs === (dueMs === startMs ? nominalMs : dueMs - periodOf(repeat))
        return isLatest ? [{ startMs, dueMs }] : []
      })
      assert.ok(item.times.length > 0, `${item.text} stands for ${nominalMs} to ${latestMs} at ${timestampMs}`)
      item.lastMs = nominalMs
      item.ranMs.push(nominalMs)
    }
  }

  #expectDue(item: Item, dueMs: number): void {
    const times = item.times.filter((each) => each.dueMs === dueMs)
    assert.ok(times.length > 0, `${item.text} is due at ${dueMs} instead of ${item.times.map((each) => each.dueMs)}`)
    item.times = times
  }

  #take(key: string): Appended[] {
    const records = this.#records.get(key) ?? []
    this.#records.delete(key)
    return records
  }

  #account(record: Appended, dueMs: number, acknowledgedMs: number): void {
    assert.ok(Math.min(record.dateMaxMs, record.timestampMs) >= dueMs, `${record.text} is appended before ${dueMs}`)
    this.#due.set(record, { dueMs, acknowledgedMs })
  }
}

/** The times of a new schedule that is declared at `nowMs`. It starts after the last occurrence, and an overdue one still runs. */
function newTimes({ repeat, dueMs }: ScheduleItem, old: Item | undefined, nowMs: number): Times[] {
  const lastMs = old?.lastMs ?? -1
  const floorMs = Math.max(nowMs, lastMs)
  let startMs = dueMs > lastMs ? dueMs : timeAfter(repeat!, dueMs, floorMs)
  if (repeat!.cron !== null) startMs = timeAfter(repeat!, 0, Math.max(dueMs - 1, floorMs))
  if (old?.repeat === undefined) return [{ startMs, dueMs: startMs }]
  return old.times.map((each) => ({ startMs, dueMs: each.dueMs <= nowMs ? Math.min(each.dueMs, startMs) : startMs }))
}
