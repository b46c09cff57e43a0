// Tells a process's producers how much room their buffers have, through shared memory. Owned by the host's thread.

import { backoffMs, type Clock, type Timer } from '@walrus-log/core'
import {
  LANE_LIFE_AT,
  LANE_OPEN,
  LANE_PARTITION_AT,
  LANE_PUBLISHED_AT,
  LANE_SETTLED_AT,
  LANE_STATE_AT,
  LANE_WORDS,
  LANES_MAX,
  laneAt,
} from '../../runtime/memory/layout.js'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import type { TopicPlace } from '../client/place.js'
import { ringClients } from '../client/ring-clients.js'
import { SharedPartition } from '../common/shared-partition.js'
import type { TopicBufferStats } from '../stats/stats.js'
import { Credit } from './credit.js'
import { type BufferKey, TRIM_MS } from './keeper.js'
import { type BufferFill, type BufferStats, bufferStats, roomOf } from './protocol.js'

export interface BufferWatchOptions {
  memory: SharedMemory
  /** Without it, the caller must call `checkAll` after every change. */
  clock: Pick<Clock, 'nowMs' | 'after'> | undefined
  /** See `BufferKeeper.check`. */
  check(key: BufferKey): Promise<BufferFill | null>
  /** Whether other processes append too. */
  isRemote: boolean
  onFailed(topic: string, error: Error): void
}

/** The pause between two looks at a buffer. It grows while little changes, and stays shorter while a partition is full. */
const PAUSE_MS_MIN = 5
const FULL_PAUSE_MS_MAX = 100
const PAUSE_MS_MAX = 250
/** A check that finds this share of a credit used, or a credit changed by that much, makes the looks frequent again. */
const CHANGED_SHARE = 1 / 64
/** Under a steady load, the lanes are never empty. While there is credit, they are assumed to hold at most this. */
const UNSETTLED_BYTES_MAX = 4 * 1024 * 1024
/** From one batch to what keeps a connection busy until the next answer. */
const REMOTE_BYTES_MIN = 64 * 1024
const REMOTE_BYTES_MAX = 4 * 1024 * 1024

/** Several processes may use the same room at once, so each takes only a quarter before it asks again. */
const remotePartOf = (room: number): number => Math.min(room, Math.max(room / 4, REMOTE_BYTES_MIN), REMOTE_BYTES_MAX)

/** The partitions with batches that are neither acknowledged nor rejected. */
function busySlots({ words }: SharedMemory): Set<number> {
  const slots = new Set<number>()
  for (let at = laneAt(0); at < laneAt(LANES_MAX) && Atomics.load(words, at + LANE_LIFE_AT) !== 0; at += LANE_WORDS) {
    const isBusy = Atomics.load(words, at + LANE_PUBLISHED_AT) !== Atomics.load(words, at + LANE_SETTLED_AT)
    if (isBusy && Atomics.load(words, at + LANE_STATE_AT) === LANE_OPEN) slots.add(words[at + LANE_PARTITION_AT])
  }
  return slots
}

interface Watched {
  readonly place: TopicPlace
  /** The last answer. */
  fill?: BufferFill | null
  /** By partition: the credit after the last answer. */
  credits: number[]
  /** By partition: what was sent until then, and may be missing from it. */
  unsettled: number[]
  checkedMs: number
  /** How many looks in a row have found little change. */
  idleLooks: number
  timer: Timer | undefined
  hasFailed: boolean
  /** The last check that was requested, and the one that has not begun yet. */
  last: Promise<unknown>
  next: Promise<BufferFill | null> | undefined
}

/** Producers use up a partition's *credit* by themselves, so a buffer stays bounded while this thread is blocked. */
export class BufferWatch {
  readonly #options: BufferWatchOptions
  /** By the slot of the topic's first partition. */
  readonly #watched = new Map<number, Watched>()

  constructor(options: BufferWatchOptions) {
    this.#options = options
  }

  async stats(place: TopicPlace): Promise<BufferStats | undefined> {
    const fill = await this.check(place)
    return fill === null ? undefined : bufferStats(fill)
  }

  /** The latest answers, which are about a second old at most. So a page of metrics never waits for an unavailable cluster. */
  get latestStats(): TopicBufferStats[] {
    return [...this.#watched.values()].flatMap(({ place, fill, hasFailed }) =>
      fill && !hasFailed && this.#isOpen(place) ? { topic: place.config.name, ...bufferStats(fill) } : [],
    )
  }

  /** Renews the credits with an answer that is newer than the call. Resolves to null if the topic is not a buffer. */
  check(place: TopicPlace): Promise<BufferFill | null> {
    const { slot } = place.partitions[0]
    const watched = this.#watched.get(slot) ?? {
      place,
      credits: [],
      unsettled: [],
      checkedMs: 0,
      idleLooks: 0,
      timer: undefined,
      hasFailed: false,
      last: Promise.resolve(),
      next: undefined,
    }
    this.#watched.set(slot, watched)
    if (watched.next !== undefined) return watched.next
    watched.next = watched.last.then(() => {
      watched.next = undefined
      return this.#check(watched).finally(() => this.#lookLater(watched))
    })
    watched.last = watched.next.then(
      () => {
        watched.hasFailed = false
      },
      (error) => {
        if (!watched.hasFailed && this.#isOpen(place)) this.#options.onFailed(place.config.name, error)
        watched.hasFailed = true
      },
    )
    return watched.next
  }

  checkAll(): void {
    // `check` reports a failure.
    for (const { place } of this.#watched.values()) this.check(place).catch(() => {})
  }

  async #check(watched: Watched): Promise<BufferFill | null> {
    const { memory, clock, check, isRemote } = this.#options
    const { place } = watched
    const partitions = this.#creditsOf(place)
    const before = partitions.map(({ bytes }) => bytes ?? 0)
    const busy = busySlots(memory)
    // The answer may lack the batches that are in their lanes now, and those that are sent until it arrives.
    const unsettled = place.partitions.map(({ slot }, at) => {
      const bytes = (watched.unsettled[at] ?? 0) + Math.max((watched.credits[at] ?? 0) - before[at], 0)
      if (!busy.has(slot)) return 0
      return before[at] < 0 ? bytes : Math.min(bytes, UNSETTLED_BYTES_MAX)
    })
    watched.checkedMs = clock?.nowMs() ?? 0
    const fill = await check({ topic: place.config.name, createdMs: place.config.createdMs })
    watched.fill = fill
    if (!this.#isOpen(place)) return fill
    if (fill === null && watched.next === undefined) this.#watched.delete(place.partitions[0].slot)
    let hasOpened = false
    const credits = partitions.map((credit, at) => {
      const { bytes = 0, isUsedUp } = credit
      unsettled[at] += Math.max(before[at] - bytes, 0)
      const room = fill === null ? undefined : roomOf(fill, at) - unsettled[at]
      credit.bytes = isRemote && room !== undefined ? remotePartOf(room) : room
      hasOpened ||= isUsedUp && !credit.isUsedUp
      return credit.bytes ?? 0
    })
    const isSame = credits.every((credit, at) =>
      [watched.credits[at], before[at]].every((old) => Math.abs(credit - old) <= CHANGED_SHARE * Math.max(credit, 0)),
    )
    Object.assign(watched, { credits, unsettled, idleLooks: isSame ? watched.idleLooks : 0 })
    if (hasOpened) ringClients(memory)
    return fill
  }

  /** A look asks only if a partition is full, a quarter of its credit is used, or a trim may be due. */
  #lookLater(watched: Watched): void {
    const { clock, memory } = this.#options
    const { place } = watched
    const { slot } = place.partitions[0]
    watched.timer?.cancel()
    // Producers that wait for room must learn of a deletion.
    if (!this.#isOpen(place) && this.#watched.delete(slot)) ringClients(memory)
    if (this.#watched.get(slot) !== watched) return
    const pauseMsMax = watched.credits.some((credit) => credit <= 0) ? FULL_PAUSE_MS_MAX : PAUSE_MS_MAX
    watched.timer = clock?.after(backoffMs(watched.idleLooks++, PAUSE_MS_MIN, pauseMsMax), () => {
      const isBusy = this.#creditsOf(place).some(({ bytes = 0 }, at) => bytes < 0 || bytes < 0.75 * watched.credits[at])
      const isDue = isBusy || clock.nowMs() - watched.checkedMs >= TRIM_MS
      if (isDue && this.#isOpen(place)) this.check(place).catch(() => {})
      else this.#lookLater(watched)
    })
  }

  #creditsOf({ partitions }: TopicPlace): Credit[] {
    return partitions.map(({ slot }) => new Credit(this.#options.memory, slot))
  }

  #isOpen(place: TopicPlace): boolean {
    const { memory } = this.#options
    return memory.isOpen && !new SharedPartition(memory, place.partitions[0].slot).isDeleted
  }
}
