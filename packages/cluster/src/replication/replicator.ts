// Replicates a partition from its writer (the partition leader, or a failover) to the followers, and tracks how far each has got.

import {
  batchKeptCount,
  batchLength,
  encodeProducers,
  fillerFrom,
  freeOwnBytes,
  type StoredProducer,
  systemErrorCode,
} from '@walrus-log/core'
import { checkBatches } from './checked-batches.js'
import type { Fed, Feed } from './messages.js'
import { RecentBatches } from './recent-batches.js'
import type { ReplicaState } from './replica-state.js'
import type { Batches } from './storage/replica-log.js'

/** Pieces under way to one replica: enough to fill the time of a sync, few enough that what waits becomes one larger piece. */
const PIECES_MAX = 8

/**
 * A replica without which the last records were committed is sent batches no more often than this, unless enough bytes wait for it. Where many small
 * writes follow each other, that spares it and the leader most of their messages, and its disk most syncs.
 */
const SPARE_MS = 50
/** It is also sent them when a commit has taken this long. So if another replica fails, a commit is later by this time, once. */
const SLOW_COMMIT_MS = 10
const SPARE_BYTES = 256 * 1024

/** Of more producers than this, a replica is told the last batch only, so that the table fits into a message. */
const PRODUCERS_IN_FULL_MAX = 2000

export interface Writer {
  epoch: number
  lease: number
}

/** Where one replica stands, as its writer knows it. */
interface Place {
  /** The incarnation of the node that has answered. */
  generation: number
  session: number
  /** Everything before it was sent; undefined until the replica has answered. */
  sent: number | undefined
  synced: number
  /** The replica's first offset if it lacks the partition's beginning, and else 0; undefined until it has answered. */
  first: number | undefined
  /** Where its log ended by its last answer; -1 without one. */
  next: number
  /** Where the replica's log ended when it proved not to be a prefix of this one. */
  divergedAt: number | undefined
  /** Committed, as the replica knows it. */
  committed: number
  /** The trim that it was last told of. */
  trimmed: number
  /** Ends of the pieces that were sent and not answered. */
  underWay: number[]
  /** What was committed a moment ago: a follower that has it has caught up. */
  goal: number
  /** The last commit did without it. */
  isSpare: boolean
  /** When it was last sent all that there was, and how many bytes the log had taken by then. */
  fedMs: number
  fedBytes: number
  /** When it was last sent any batches. */
  sentMs: number
}

/**
 * Uncommitted batches are sent from memory and the rest from the files, so a slow follower delays no other and uses no memory.
 *
 * Invariant: an answer counts only if it names the follower's current session, so an answer to another writer never does.
 */
export class Replicator {
  readonly #state: ReplicaState
  readonly #writer: Writer
  readonly #places = new Map<number, Place>()
  readonly #recent = new RecentBatches()
  /** What the last `pump` found, and since when records have waited for the committed offset to move. */
  readonly #progress = { committed: 0, next: 0, waitingSinceMs: 0 }
  /** When `pump` has something for a replica that it has passed over. */
  dueMs = Number.POSITIVE_INFINITY
  /** Set by `MissingPrefix`: no other replica has the records that this one lacks. */
  isPrefixGone = false

  constructor(state: ReplicaState, writer: Writer) {
    this.#state = state
    this.#writer = writer
  }

  add(node: number): void {
    if (!this.#places.has(node)) this.#begin(node)
  }

  remove(node: number): void {
    this.#places.delete(node)
  }

  #begin(node: number): Place {
    const { nodes } = this.#state
    const place = {
      generation: nodes.get(node)?.generation ?? 0,
      session: this.#state.nextSession(),
      sent: undefined,
      synced: -1,
      first: undefined,
      next: -1,
      divergedAt: undefined,
      committed: 0,
      trimmed: 0,
      underWay: [],
      goal: this.#state.committed,
      isSpare: false,
      fedMs: Number.NEGATIVE_INFINITY,
      fedBytes: 0,
      sentMs: Number.NEGATIVE_INFINITY,
    }
    this.#places.set(node, place)
    return place
  }

  /** Up to which offset the node has the writer's log on its disk; -1: it has not answered. */
  syncedBy(node: number): number {
    return this.#places.get(node)?.synced ?? -1
  }

  /** The replica's first offset if it lacks the partition's beginning, and else 0; undefined until it has answered. */
  firstOf(node: number): number | undefined {
    return this.#places.get(node)?.first
  }

  /** Whether the replica has answered, and ends where this log can continue it. */
  canContinue(node: number): boolean {
    return (this.#places.get(node)?.next ?? -1) >= this.#state.log.base
  }

  /** Whether the node lacks more than what is on its way. */
  isBehind(node: number): boolean {
    const place = this.#places.get(node)
    return place !== undefined && place.synced < place.goal
  }

  /** Takes a replica's answer; one to another writer, or to an earlier attempt, is none. Returns whether it was one. */
  answered(node: number, { session, next, synced, committed, isGap, first = 0 }: Fed): boolean {
    const place = this.#places.get(node)
    if (session !== place?.session) return false
    // A failover may meet a longer replica, but a leader has written all that any replica has.
    const isLonger = next > this.#state.log.next && this.#writer.epoch === this.#writer.lease
    if (isLonger || next === place.divergedAt) {
      this.#diverged(node, place, next)
      return false
    }
    place.divergedAt = undefined
    place.next = next
    place.first = first > this.#state.trimmed ? first : 0
    if (place.sent === undefined) place.sent = next
    else if (isGap) {
      place.sent = next
      place.underWay.length = 0
      place.session = this.#state.nextSession()
    }
    while (place.underWay.length > 0 && place.underWay[0] <= next) place.underWay.shift()
    place.synced = Math.max(place.synced, synced)
    place.committed = committed
    return true
  }

  /** Something else has appended to the replica's files. It counts for nothing until it has been fetched again. */
  #diverged(node: number, place: Place, next: number): void {
    Object.assign(place, { sent: undefined, synced: -1, first: undefined, next: -1, underWay: [], divergedAt: next })
    this.#state.services.send(node, { type: 'diverged', epoch: this.#writer.epoch, next })
  }

  /** The writer has appended these. */
  keep(batches: Batches): void {
    this.#recent.add(batches)
  }

  /** A majority has the records below this offset. Their memory is not used any more. */
  commit(committed: number): void {
    this.#recent.drop(committed)
    for (const place of this.#places.values()) place.isSpare = place.synced < committed
  }

  /** Until the next commit, all replicas are sent what they lack at once. */
  spareNone(): void {
    for (const place of this.#places.values()) place.isSpare = false
  }

  /** Sends what replicas lack, as far as they keep up. They have their pieces in turn, so that the same one is made once. */
  pump(committed: number): void {
    const { log, trimmed, nowMs } = this.#state
    const progress = this.#progress
    if (committed !== progress.committed || committed >= progress.next) progress.waitingSinceMs = nowMs
    progress.committed = committed
    progress.next = log.next
    this.dueMs = Number.POSITIVE_INFINITY
    for (const [node, place] of this.#places) {
      // A replica may skip only records that the metadata has trimmed, or that no replica has.
      if (this.#endsBeforeBase(place) && (log.base <= trimmed || this.isPrefixGone))
        this.#offerBeginning(node, place, committed)
    }
    for (let isMore = true; isMore; ) {
      isMore = false
      for (const [node, place] of this.#places) if (this.#maybeSendPiece(node, place, committed)) isMore = true
    }
  }

  #endsBeforeBase({ sent }: Place): boolean {
    const { log } = this.#state
    return sent !== undefined && sent < log.first && sent < log.base
  }

  #spareDueMs({ fedMs }: Place): number {
    const { committed, next, waitingSinceMs } = this.#progress
    const slowMs = committed < next ? Math.max(waitingSinceMs, fedMs) + SLOW_COMMIT_MS : Number.POSITIVE_INFINITY
    return Math.min(fedMs + SPARE_MS, slowMs)
  }

  #maybeSendPiece(node: number, place: Place, committed: number): boolean {
    const { log, nowMs } = this.#state
    const from = place.sent
    if (from === undefined || from >= log.next || place.underWay.length >= PIECES_MAX) return false
    if (this.#endsBeforeBase(place)) return false
    const dueMs = place.isSpare && log.counted.bytes < place.fedBytes + SPARE_BYTES ? this.#spareDueMs(place) : nowMs
    if (nowMs < dueMs) {
      this.dueMs = Math.min(this.dueMs, dueMs)
      return false
    }
    const recent = this.#recent.from(from)
    const batches = recent ?? this.#read(place, () => log.read(from))
    if (batches === undefined) return false
    const bytes = bytesFrom(batches, from)
    if (bytes === undefined) this.#diverged(node, place, from)
    else this.#feed(node, place, committed, { batches: bytes })
    if (recent === undefined) freeOwnBytes(batches.bytes)
    if (bytes === undefined) return false
    place.sent = batches.next
    place.sentMs = nowMs
    place.underWay.push(batches.next)
    if (batches.next < log.next) return true
    place.fedMs = nowMs
    place.fedBytes = log.counted.bytes
    return true
  }

  /** What is forgotten here, the replica does without. Its answer says where it stands then. */
  #offerBeginning(node: number, place: Place, committed: number): void {
    const { log } = this.#state
    const producers = this.#read(place, () => log.producersAtBase(committed))
    place.sent = undefined
    place.underWay.length = 0
    if (producers !== undefined) this.#feed(node, place, committed, { producers: tableOf(producers, log.base) })
  }

  /** Whether a replica that answers is being fed with records from which tombstones may be gone. With another writer it would start over. */
  get isRefilling(): boolean {
    const { log, nodes } = this.#state
    return [...this.#places].some(
      ([node, { sent }]) => sent !== undefined && sent < log.purged && nodes.get(node)?.isAlive,
    )
  }

  /** Undefined: there is nothing more, or it is damaged, and no other node has it. Then the leader continues without that replica. */
  #read<Result>(place: Place, read: () => Result): Result | undefined {
    const { chain } = this.#state
    try {
      return read()
    } catch (error) {
      if (systemErrorCode(error) !== 'SEGMENT_CORRUPT' || chain.at(-1)!.copies.length > 1) throw error
      this.#state.unreadable = error
      // It is tried again with the next answer.
      place.sent = undefined
      return undefined
    }
  }

  /** Says how far the log is committed, and finds out what was lost. Those that know all, and have said so, are left in peace. */
  beat(committed: number): void {
    const { log, nodes, nowMs, limits, trimmed, isCopiedForward } = this.#state
    for (const [node, known] of this.#places) {
      const isSame = known.generation === (nodes.get(node)?.generation ?? 0)
      const place = isSame ? known : this.#begin(node)
      place.goal = committed
      // Batches say all that a heartbeat does, and are answered too.
      if (place.sent !== undefined && nowMs < place.sentMs + limits.beatMs) continue
      const awaitsTrim = isCopiedForward && place.trimmed < trimmed
      if (place.synced < log.next || place.committed < committed || awaitsTrim) this.#feed(node, place, committed)
    }
  }

  #feed(node: number, place: Place, committed: number, load?: Pick<Feed, 'batches' | 'producers'>): void {
    const { log, services, trimmed } = this.#state
    const feed: Feed = {
      type: 'feed',
      epoch: this.#writer.epoch,
      lease: this.#writer.lease,
      session: place.session,
      first: log.first === 0 ? 0 : log.base,
      trimmed,
      purged: log.purged,
      next: log.next,
      committed,
      from: place.sent ?? 0,
    }
    place.trimmed = trimmed
    if (load?.producers !== undefined) feed.producers = load.producers
    if (load?.batches !== undefined) feed.batches = load.batches
    services.send(node, feed)
  }
}

/**
 * A replica ends where a batch did when it was written. Compaction may have joined that one with later ones, none of which has a record left.
 * Undefined: the offset is inside any other batch.
 */
function bytesFrom({ bytes, first }: Batches, offset: number): Uint8Array | undefined {
  if (first === offset) return bytes
  const region = checkBatches(bytes, first)!
  if (batchKeptCount(region, 0) > 0) return undefined
  return Buffer.concat([fillerFrom(region, 0, offset), bytes.subarray(batchLength(region, 0))])
}

function tableOf(all: readonly StoredProducer[], offsetEnd: number): Uint8Array {
  const producers =
    all.length > PRODUCERS_IN_FULL_MAX ? all.map((one) => ({ ...one, recent: one.recent.slice(-1) })) : all
  return encodeProducers({ segmentId: 0, baseOffset: 0, offsetEnd, producers })
}
