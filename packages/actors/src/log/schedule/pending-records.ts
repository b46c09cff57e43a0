// Lists pending records, both for the scheduler and for a read-only log, which follows the schedule's log without writing it.

import { type History, inOrder, SCHEDULED_BYTES_MAX } from '@walrus-log/core'
import { idOf } from './occurrences.js'
import { type PendingQuery, type PendingReply, recordPartBytes, type ScheduleLog } from './protocol.js'
import { NEVER_MS, type StoredItem } from './schedule-format.js'
import { keyOf } from './schedule-state.js'
import { isDamage, ScheduleStore, unlessDamaged } from './schedule-store.js'

/** The limit on read attempts. A read-only log has to start over if the writer trims the records that it is reading. */
const ATTEMPTS_MAX = 3

/** Omits records that are appended or cancelled during the listing. With `skipsDamage`, also omits unreadable records. */
export async function listPending(
  store: ScheduleStore,
  history: History,
  query: PendingQuery,
  skipsDamage: boolean,
): Promise<PendingReply> {
  const { key, limit, recurring } = query
  const pending = store.state.targets.get(keyOf(query))
  const reply: PendingReply = { count: pending?.due.size ?? 0, items: [] }
  if (pending?.recurring.size) reply.recurring = pending.recurring.size
  if (pending === undefined || limit === 0) return reply
  const reader = store.reader(pending)
  const read = (id: number): Promise<StoredItem | undefined> => (skipsDamage ? unlessDamaged(reader(id)) : reader(id))
  const firstMatching = async (): Promise<number[]> => {
    const found: [id: number, dueMs: number][] = []
    // Read in id order, which is close to the order in the log.
    for (const id of pending[recurring ? 'recurring' : 'due'].items().ids.sort()) {
      const own = key && (await read(id))?.key
      const dueMs = pending.dueMsOf(id)
      if (dueMs !== undefined && (key === null || (own && Buffer.compare(own, key) === 0))) found.push([id, dueMs])
    }
    return found
      .sort((one, other) => one[1] - other[1])
      .slice(0, limit)
      .map(([id]) => id)
  }
  let bytes = 0
  for (const id of key === null && !recurring ? pending.firstDue(Number.MAX_VALUE, limit) : await firstMatching()) {
    const [item, dueMs] = [await read(id), pending.dueMsOf(id)]
    if (item === undefined || dueMs === undefined) continue
    // The first record always fits, because no single record exceeds the limit.
    bytes += recordPartBytes(item)
    if (bytes > SCHEDULED_BYTES_MAX) break
    const parts = { key: copyOf(item.key), headers: copyOf(item.headers), value: copyOf(item.value) }
    const lastMs = pending.recurring.get(id) ?? NEVER_MS
    const times = { dueMs, ...(item.repeat && { repeat: item.repeat }), ...(lastMs !== NEVER_MS && { lastMs }) }
    reply.items.push({ id: idOf(history, id, item), ...times, partition: item.partition, ...parts })
  }
  // A postponed item is indexed by the time of its retry.
  reply.items.sort((one, other) => one.dueMs - other.dueMs)
  return reply
}

/** Copies the bytes, because a view would pin the whole read buffer. */
const copyOf = (bytes: Uint8Array | null): Uint8Array | null => bytes && new Uint8Array(bytes)

/** A read-only log's current view of the schedule's log. */
export type ReadOnlyScheduleLog = Pick<ScheduleLog, 'first' | 'next' | 'read'>

/** Replays the schedule once, and afterwards reads only new entries. */
export class FollowedSchedule {
  readonly #logNow: (hasFailed: boolean) => Promise<ReadOnlyScheduleLog>
  readonly #inOrder = inOrder()
  #known: { store: ScheduleStore; next: number; hasLost: boolean } | undefined

  /** `hasFailed` is set if the previous attempt hit trimmed or corrupt records. */
  constructor(logNow: (hasFailed: boolean) => Promise<ReadOnlyScheduleLog>) {
    this.#logNow = logNow
  }

  /** `history` is loaded after the log's end is known, so it includes the epochs of all items. */
  list(query: PendingQuery, history: () => Promise<History>): Promise<PendingReply> {
    return this.#inOrder(async () => {
      for (let attempt = 1; ; attempt++) {
        try {
          const store = await this.#catchUp(await this.#logNow(attempt > 1))
          return await listPending(store, query.limit === 0 ? [] : await history(), query, attempt === ATTEMPTS_MAX)
        } catch (error) {
          this.#known = undefined
          if (attempt === ATTEMPTS_MAX || !isDamage(error)) throw error
        }
      }
    })
  }

  async #catchUp(log: ReadOnlyScheduleLog): Promise<ScheduleStore> {
    const known = this.#known
    if (known?.next === log.next) return known.store
    // Do not reuse a store with missing items. They may not be lost, but merely moved by an entry that was not visible yet.
    if (known !== undefined && !known.hasLost && known.next >= log.first && known.next < log.next) {
      await known.store.follow(log.next)
      known.next = log.next
      return known.store
    }
    let hasLost = false
    const onFailed = (): void => {
      hasLost = true
    }
    const never = (): Promise<never> => Promise.reject(new Error('a read-only log does not write its schedule'))
    const openLog = async (): Promise<ScheduleLog> => ({
      ...log,
      history: [],
      append: never,
      trim: never,
      close: async () => {},
    })
    const store = await ScheduleStore.open({ openLog, onFailed }, onFailed)
    this.#known = { store, next: log.next, hasLost }
    return store
  }
}
