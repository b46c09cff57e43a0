// The group coordinator's view of the log that stores all groups' cursors (committed offsets), for the duration of one lease.

import type { ActorRef } from '@walrus-log/actors'
import {
  backoffMs,
  COMMIT_BYTES_MAX,
  type CursorEntry,
  type CursorKey,
  type Cursors,
  CursorTable,
  commitsMax,
  cursorBatches,
  cursorKeyText,
  decodeCursor,
  encodeCursor,
  inOrder,
  isError,
  isWalrusError,
  liveCursorCopies,
  NAMED_PRODUCER_ID_MIN,
  WalrusError,
} from '@walrus-log/core'
import { type Machine, pause } from '../machine.js'
import type { QueueEnd, ReplicaProtocol, ReplicaStatus } from '../replication/replica-calls.js'
import { PIECE_BYTES } from '../replication/storage/replica-log.js'
import { batchOf, visitRecords } from '../replication/values.js'

const APPEND_MS = 10_000
const POLL_MS = 10
/** The coordinator checks the log's length each time it has written this many commits. */
const COMMITS_PER_CHECK = 1000
/** On a full disk, the log must stay within its reserve. It is checked after this many commits. */
const SHORT_COMMITS_PER_CHECK = 16
/** It is then shortened once its new cursors take this share of the room. Their batches take about three times as much. */
const SHORT_ROOM_SHARE = 1 / 8
/** But it copies at most this many cursors for each new commit. */
const COPIES_PER_COMMIT = 8

/** Identifies the node's request that caused a `GET` commit, and gives the offset of that request's first entry. Stored in the record's key. */
export interface GetReceipt {
  node: number
  generation: number
  request: number
  first: number
}

const RECEIPT = /^\d+ \d+ \d+ \d+$/
const keyOf = ({ node, generation, request, first }: GetReceipt): Uint8Array =>
  Buffer.from(`${node} ${generation} ${request} ${first}`)

/** Resolves to a predicate that matches the cursors of topics deleted before the call. */
type DeadKeys = () => Promise<(key: CursorKey) => boolean>

/**
 * Clients append their commits to the cursor log as to any partition. This class writes the grants and the commits of `GET`, and only under
 * its own lease.
 *
 * Invariant: `table` reflects all records below `#readTo`. Nothing is written once `isOver` is set.
 */
export class CoordinatorCursors implements Cursors {
  readonly table = new CursorTable()
  /** Set when another coordinator may have granted partitions, or the log may contain a grant that this coordinator does not know about. */
  isOver = false
  readonly #machine: Machine
  readonly #replica: ActorRef<ReplicaProtocol>
  readonly #lease: number
  readonly #deadKeys: DeadKeys
  readonly #producer: number
  /** The latest receipt below `#readTo` for each node and topic. */
  readonly #receipts = new Map<string, { cursor: CursorEntry; receipt: GetReceipt }>()
  /** Receipts below this offset were adopted from another cluster, whose node ids may collide with this cluster's. */
  #adoptedEnd = 0
  #commits = 0
  #takesCommits = true
  #lastCommit: Promise<void> = Promise.resolve()
  #sequence = 0
  #readTo = 0
  #shortenAt = 0
  /** The bytes of cursors read since the log was last shortened, excluding the cursors that the shortening copied forward. */
  #readBytes = 0
  /** What is left of the log's reserve on a full disk. Infinite while the disk has room. */
  #roomBytes = Number.POSITIVE_INFINITY
  /** Where the last shortening's copies would end if no commit had come between them. */
  #copiedTo = 0
  /** Serializes `catchUp` and `shorten`. */
  readonly #inOrder = inOrder()

  private constructor(machine: Machine, replica: ActorRef<ReplicaProtocol>, lease: number, deadKeys: DeadKeys) {
    this.#deadKeys = deadKeys
    this.#machine = machine
    this.#replica = replica
    this.#lease = lease
    this.#producer = NAMED_PRODUCER_ID_MIN + 2 ** 51 + machine.randomBytes(6).readUIntBE(0, 6)
  }

  /** Rejects with `ASK_TIMEOUT` if this node does not hold the lease. */
  static async open(
    machine: Machine,
    replica: ActorRef<ReplicaProtocol>,
    lease: number,
    deadKeys: DeadKeys,
    adoptedEnd = 0,
  ): Promise<CoordinatorCursors> {
    const cursors = new CoordinatorCursors(machine, replica, lease, deadKeys)
    cursors.#adoptedEnd = adoptedEnd
    const { first, next } = await cursors.#status()
    // A previous coordinator may have grants and commits in flight under the same lease. They take effect once committed, so wait for them.
    for (let retries = 0; (await cursors.#status()).committed < next; retries++)
      await pause(machine, backoffMs(retries, POLL_MS, APPEND_MS))
    await cursors.catchUp()
    cursors.#shortenAt = first + cursors.#commitsMax
    cursors.#watchRoom().catch(ignore)
    return cursors
  }

  /** Clients ask for a shortening only at the log's usual length. While the disk has room, this waits without a timer or a message. */
  async #watchRoom(): Promise<void> {
    const calls = this.#replica.ask.with({ timeoutMs: Number.POSITIVE_INFINITY })
    for (let beyond: number | null = null; !this.isOver;) {
      const isShort = Number.isFinite(this.#roomBytes)
      const end: number | QueueEnd | undefined = await calls.leaseEnd(this.#lease, beyond, isShort)
      if (end === undefined) return
      if (typeof end === 'number') {
        this.#roomBytes = Number.POSITIVE_INFINITY
        beyond = Number.MAX_SAFE_INTEGER
      } else {
        this.#roomBytes = end.roomBytes ?? Number.POSITIVE_INFINITY
        beyond = end.next + SHORT_COMMITS_PER_CHECK
        await this.shorten().catch(ignore)
      }
    }
  }

  async #status(): Promise<ReplicaStatus> {
    const status = await this.#replica.ask.status().catch(() => undefined)
    if (!status?.isHolding || status.lease !== this.#lease) this.isOver = true
    if (this.isOver) throw notCoordinatorError()
    return status!
  }

  catchUp(): Promise<void> {
    return this.#inOrder(() => this.#catchUp())
  }

  async #catchUp(): Promise<void> {
    const { first, committed } = await this.#status()
    for (this.#readTo = Math.max(this.#readTo, first); this.#readTo < committed;) {
      const batches = await this.#replica.ask.read(this.#readTo, PIECE_BYTES).catch(() => undefined)
      if (batches === undefined || isError(batches)) throw notCoordinatorError()
      visitRecords(batches, ({ value, key }, offset) => this.#take(value ?? new Uint8Array(), key, offset))
      this.#readTo = batches.next
    }
  }

  #take(value: Uint8Array, key: Uint8Array | null, offset: number): void {
    this.#readBytes += value.length
    try {
      const cursor = decodeCursor(value, offset)
      this.table.maybeTake(cursor)
      if (key !== null && offset >= this.#adoptedEnd) this.#takeReceipt(cursor, Buffer.from(key).toString())
    } catch (error) {
      // Any client can append to this log. An invalid record is skipped, because it would otherwise block all groups forever.
      if (!isWalrusError(error)) throw error
    }
  }

  #takeReceipt(cursor: CursorEntry, text: string): void {
    if (!RECEIPT.test(text)) return
    const [node, generation, request, first] = text.split(' ').map(Number)
    const name = `${cursorKeyText(cursor)} ${node}`
    // A cursor that was copied forward may follow a newer commit in the log, so compare versions.
    if (cursor.version > (this.#receipts.get(name)?.cursor.version ?? -1))
      this.#receipts.set(name, { cursor, receipt: { node, generation, request, first } })
  }

  /** The node's last request that advanced the cursor, among the records read so far. */
  receiptOf(key: CursorKey, node: number): (GetReceipt & { range: [first: number, next: number] }) | undefined {
    const found = this.#receipts.get(`${cursorKeyText(key)} ${node}`)
    return found && { ...found.receipt, range: [found.receipt.first, found.cursor.offset] }
  }

  async write(cursors: readonly Omit<CursorEntry, 'version'>[], isAtomic = false): Promise<void> {
    const values = cursors.map((cursor) => encodeCursor(cursor))
    // Check the log's length here. Native clients report a long log only when they commit, and Kafka clients never do.
    if (this.#isLong) this.shorten().catch(ignore)
    if (!isAtomic) return this.#append(cursorBatches(values))
    // Treat a reset or deletion as a commit, so that the rewind after a rescue cannot overwrite it with a stale value.
    if (!this.#takesCommits) throw notCoordinatorError()
    this.#lastCommit = this.#append([values])
    await this.#lastCommit
  }

  /** Resolves once the cursor is durable and in effect. */
  async commit(cursor: Omit<CursorEntry, 'version'>, receipt: GetReceipt): Promise<void> {
    if (!this.#takesCommits) throw notCoordinatorError()
    this.#lastCommit = this.#append([[encodeCursor(cursor)]], [keyOf(receipt)])
    // Ignore a failure: if this node has lost the lease meanwhile, the next coordinator shortens the log.
    if (++this.#commits % this.#sooner(COMMITS_PER_CHECK) === 0) this.shorten().catch(() => {})
    await this.#lastCommit
  }

  /** Refuses further commits, and resolves once those in flight are in the log. */
  endCommits(): Promise<void> {
    this.#takesCommits = false
    return this.#lastCommit
  }

  /** Appends the batches. `keys` holds the record keys of the first values; the remaining values have no key. */
  async #append(batches: readonly Uint8Array[][], keys: Uint8Array[] = []): Promise<void> {
    for (const some of batches) {
      if (this.isOver) throw notCoordinatorError()
      const batch = batchOf(
        some.map((value) => ({ value, key: keys.shift() ?? null })),
        {
          producerId: this.#producer,
          producerEpoch: 1,
          sequenceFirst: this.#sequence,
          timestampMs: this.#machine.dateMs(),
        },
      )
      this.#sequence += some.length
      const appended = this.#replica.ask.with({ timeoutMs: APPEND_MS }).append({ batch, lease: this.#lease })
      // The append may or may not have succeeded. The next coordinator finds out by reading the log.
      if (!(await appended.catch(() => false))) this.isOver = true
    }
    if (this.isOver) throw notCoordinatorError()
  }

  /** If the log is too long, copies the live cursors to its end and trims the originals. Resolves to the offset at which to shorten it again. */
  shorten(): Promise<number> {
    return this.#inOrder(async () => {
      await this.#catchUp()
      const before = this.#readTo
      if (!this.#isLong) return this.#shortenAt
      // Fetch the topics after reading the log, so that the topic of every cursor is either known or deleted.
      const isDead = await this.#deadKeys()
      this.table.forget(isDead)
      for (const [name, { cursor }] of this.#receipts) if (isDead(cursor)) this.#receipts.delete(name)
      const receipts = [...this.#receipts.values()]
      const kept = [...receipts.map(({ cursor }) => cursor), ...liveCursorCopies(this.table)]
      const copies = kept.map((entry) => encodeCursor(entry, entry.version))
      await this.#append(
        cursorBatches(copies),
        receipts.map(({ receipt }) => keyOf(receipt)),
      )
      this.#readBytes = -copies.reduce((bytes, { length }) => bytes + length, 0)
      this.#replica.offer.forget(before)
      this.#copiedTo = before + copies.length
      this.#shortenAt = this.#copiedTo + this.#commitsMax
      return this.#shortenAt
    })
  }

  get #isLong(): boolean {
    if (this.#readTo >= this.#shortenAt || this.#readBytes >= COMMIT_BYTES_MAX) return true
    const isWorthCopying = COPIES_PER_COMMIT * (this.#readTo - this.#copiedTo) > this.table.size
    return isWorthCopying && this.#readBytes >= SHORT_ROOM_SHARE * this.#roomBytes
  }

  get #commitsMax(): number {
    return this.#sooner(commitsMax(this.table))
  }

  #sooner(count: number): number {
    return this.#machine.sooner?.(count) ?? count
  }
}

const ignore = (): void => {}

export const notCoordinatorError = (): WalrusError =>
  new WalrusError('ASK_TIMEOUT', 'this node is not the group coordinator now; retry')
