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
  cursorCopies,
  cursorKeyText,
  decodeCursor,
  encodeCursor,
  inOrder,
  isError,
  isWalrusError,
  NAMED_PRODUCER_ID_MIN,
  WalrusError,
} from '@walrus-log/core'
import { type Machine, pause } from '../machine.js'
import type { ReplicaProtocol, ReplicaStatus } from '../replication/replica-calls.js'
import { PIECE_BYTES } from '../replication/storage/replica-log.js'
import { batchOf, visitRecords } from '../replication/values.js'

const APPEND_MS = 10_000
const LOOK_MS = 10
/** After this many commits of its own, it checks whether the log is too long. */
const LOOK_COMMITS = 1000

/** For which request of a node a commit of `GET` was made, and where its entries begin. The record's key has these numbers. */
export interface Receipt {
  node: number
  generation: number
  request: number
  first: number
}

const RECEIPT = /^\d+ \d+ \d+ \d+$/
const keyOf = ({ node, generation, request, first }: Receipt): Uint8Array =>
  Buffer.from(`${node} ${generation} ${request} ${first}`)

/** Which cursors are those of deleted topics, as of the call. */
type DeadKeys = () => Promise<(key: CursorKey) => boolean>

/**
 * Clients append their commits to that log as to any partition. Grants and the commits of `GET` are written here, and only in this
 * lease.
 *
 * Invariant: `table` has all records below `#readTo`. Once `isOver`, nothing is written.
 */
export class CoordinatorCursors implements Cursors {
  readonly table = new CursorTable()
  /** Another coordinator may have granted partitions since, or the log has a grant that is unknown here. */
  isOver = false
  readonly #machine: Machine
  readonly #copy: ActorRef<ReplicaProtocol>
  readonly #lease: number
  readonly #deadKeys: DeadKeys
  readonly #producer: number
  /** The last one for each node and topic, below `#readTo`. */
  readonly #receipts = new Map<string, { cursor: CursorEntry; receipt: Receipt }>()
  /** Receipts below this offset were made for the nodes of another cluster, whose ids the nodes here may have too. */
  #adoptedEnd = 0
  #commits = 0
  #takesCommits = true
  #lastCommit: Promise<void> = Promise.resolve()
  #sequence = 0
  #readTo = 0
  #shortenAt = 0
  /** Of the cursors that were read since the log was made shorter, but for the replicas of that time. */
  #readBytes = 0
  /** Calls that read or shorten run one after the other. */
  readonly #inOrder = inOrder()

  private constructor(machine: Machine, copy: ActorRef<ReplicaProtocol>, lease: number, deadKeys: DeadKeys) {
    this.#deadKeys = deadKeys
    this.#machine = machine
    this.#copy = copy
    this.#lease = lease
    this.#producer = NAMED_PRODUCER_ID_MIN + 2 ** 51 + machine.randomBytes(6).readUIntBE(0, 6)
  }

  /** Rejects with `ASK_TIMEOUT` where this node does not hold the lease. */
  static async open(
    machine: Machine,
    copy: ActorRef<ReplicaProtocol>,
    lease: number,
    deadKeys: DeadKeys,
    adoptedEnd = 0,
  ): Promise<CoordinatorCursors> {
    const cursors = new CoordinatorCursors(machine, copy, lease, deadKeys)
    cursors.#adoptedEnd = adoptedEnd
    const { first, next } = await cursors.#status()
    // A coordinator before this one may have grants and commits under way in the same lease: they count as soon as they are committed.
    for (let retries = 0; (await cursors.#status()).committed < next; retries++)
      await pause(machine, backoffMs(retries, LOOK_MS, APPEND_MS))
    await cursors.catchUp()
    cursors.#shortenAt = first + cursors.#commitsMax
    return cursors
  }

  async #status(): Promise<ReplicaStatus> {
    const status = await this.#copy.ask.status().catch(() => undefined)
    if (!status?.isHolding || status.lease !== this.#lease) this.isOver = true
    if (this.isOver) throw notKept()
    return status!
  }

  catchUp(): Promise<void> {
    return this.#inOrder(() => this.#catchUp())
  }

  async #catchUp(): Promise<void> {
    const { first, committed } = await this.#status()
    for (this.#readTo = Math.max(this.#readTo, first); this.#readTo < committed; ) {
      const batches = await this.#copy.ask.read(this.#readTo, PIECE_BYTES).catch(() => undefined)
      if (batches === undefined || isError(batches)) throw notKept()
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
      // Any client can append here. What is no cursor moves none, and must not stop all groups for good.
      if (!isWalrusError(error)) throw error
    }
  }

  #takeReceipt(cursor: CursorEntry, text: string): void {
    if (!RECEIPT.test(text)) return
    const [node, generation, request, first] = text.split(' ').map(Number)
    const name = `${cursorKeyText(cursor)} ${node}`
    // A copied cursor may come after a newer commit.
    if (cursor.version > (this.#receipts.get(name)?.cursor.version ?? -1))
      this.#receipts.set(name, { cursor, receipt: { node, generation, request, first } })
  }

  /** The node's last request for which the cursor has moved, as far as the log is read. */
  receiptOf(key: CursorKey, node: number): (Receipt & { range: [first: number, next: number] }) | undefined {
    const found = this.#receipts.get(`${cursorKeyText(key)} ${node}`)
    return found && { ...found.receipt, range: [found.receipt.first, found.cursor.offset] }
  }

  async write(cursors: readonly Omit<CursorEntry, 'version'>[], isAtomic = false): Promise<void> {
    const values = cursors.map((cursor) => encodeCursor(cursor))
    if (!isAtomic) return this.#append(cursorBatches(values))
    // A reset or deletion counts as a commit, so that a rescue's rewind cannot overwrite it with what it has read before.
    if (!this.#takesCommits) throw notKept()
    this.#lastCommit = this.#append([values])
    // The commits of Kafka's clients come this way, and no client reports that they have made the log too long.
    if (this.#isLong) this.shorten().catch(ignore)
    await this.#lastCommit
  }

  /** Resolves when the cursor is durable, and counts. */
  async commit(cursor: Omit<CursorEntry, 'version'>, receipt: Receipt): Promise<void> {
    if (!this.#takesCommits) throw notKept()
    this.#lastCommit = this.#append([[encodeCursor(cursor)]], [keyOf(receipt)])
    // Where this node has lost the lease meanwhile, the next coordinator does it.
    if (++this.#commits % this.#sooner(LOOK_COMMITS) === 0) this.shorten().catch(() => {})
    await this.#lastCommit
  }

  /** Refuses further commits, and resolves when those under way are in the log. */
  endCommits(): Promise<void> {
    this.#takesCommits = false
    return this.#lastCommit
  }

  /** `keys`: those of the first values. */
  async #append(batches: readonly Uint8Array[][], keys: Uint8Array[] = []): Promise<void> {
    for (const some of batches) {
      if (this.isOver) throw notKept()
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
      const appended = this.#copy.ask.with({ timeout: APPEND_MS }).append({ batch, lease: this.#lease })
      // It may be in the log or not: the next coordinator finds that out from there.
      if (!(await appended.catch(() => false))) this.isOver = true
    }
    if (this.isOver) throw notKept()
  }

  /** If the log is too long, copies what is alive to its end and forgets what is said again by that. Resolves to where it is too long again. */
  shorten(): Promise<number> {
    return this.#inOrder(async () => {
      await this.#catchUp()
      const before = this.#readTo
      if (!this.#isLong) return this.#shortenAt
      // Asked for only now: a cursor that has been read speaks of a topic that was there by then.
      const isDead = await this.#deadKeys()
      this.table.forget(isDead)
      for (const [name, { cursor }] of this.#receipts) if (isDead(cursor)) this.#receipts.delete(name)
      const receipts = [...this.#receipts.values()]
      const kept = [...receipts.map(({ cursor }) => cursor), ...cursorCopies(this.table)]
      const copies = kept.map((entry) => encodeCursor(entry, entry.version))
      await this.#append(
        cursorBatches(copies),
        receipts.map(({ receipt }) => keyOf(receipt)),
      )
      this.#readBytes = -copies.reduce((bytes, { length }) => bytes + length, 0)
      this.#copy.tell.forget(before)
      this.#shortenAt = before + copies.length + this.#commitsMax
      return this.#shortenAt
    })
  }

  get #isLong(): boolean {
    return this.#readTo >= this.#shortenAt || this.#readBytes >= COMMIT_BYTES_MAX
  }

  get #commitsMax(): number {
    return this.#sooner(commitsMax(this.table))
  }

  #sooner(count: number): number {
    return this.#machine.sooner?.(count) ?? count
  }
}

const ignore = (): void => {}

export const notKept = (): WalrusError =>
  new WalrusError('ASK_TIMEOUT', 'this node is not the group coordinator now; retry')
