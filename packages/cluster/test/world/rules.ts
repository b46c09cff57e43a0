import {
  batchEpoch,
  batchLength,
  batchProducerId,
  batchRecordCount,
  batchSequenceFirst,
  decodeRecords,
  type Region,
  systemErrorCode,
} from '@walrus-log/core'
import type { Entry, Raft } from '#cluster/raft/raft.js'
import { type Lease, majorityOf } from '#cluster/replication/lease.js'
import type { Replica } from '#cluster/replication/replica.js'
import type { ProgramOptions } from './program.js'

/** What a lease's holder has written at an offset. */
interface Written {
  offset: number
  epoch: number
  /** Its producer, and its number there. */
  sender: string
  value: string
  /** Nodes that have had it synced. */
  disks: Set<number>
}

/** All that any node has ever known of a partition. */
class History {
  readonly leases: Lease[] = []
  /** By the number of the lease. */
  readonly holders = new Map<number, Replica>()
  /** By epoch, and then by offset. */
  readonly written: Map<number, Written>[] = []
  /** By offset. */
  readonly committed: Written[] = []
  /** Offsets of committed records, by their values. */
  readonly offsets = new Map<string, number>()
  /** What was written last at each offset of a node's files. */
  readonly files = new Map<number, Written[]>()
  /** The highest epoch against which each node's files were fenced. */
  readonly fences = new Map<number, number>()
  /** How far each node has called its files synced, less what it has truncated since. */
  readonly kept = new Map<number, number>()
}

/** One life of a copy, and how far it was looked at. */
interface Copy {
  key: string
  partition: Replica
  history: History
  records: Written[]
  /** The newest lease that was looked at. */
  lease: number
  synced: number
  committed: number
  /** The lease that it held after the event before; 0: none. */
  held: number
}

/**
 * What holds after each event, as somebody sees it who looks into all nodes at once:
 *
 * - a term has one leader, and all peers apply the same entry at an index;
 * - all copies know the same leases; a lease has one holder, once, which has all records before it on its disk, and writes each offset once;
 * - a copy that was fenced stays so;
 * - unless a disk was harmed, no replica is damaged, and each one reopens with all that it had synced, to its segments or to the WAL;
 * - a lease begins behind all that was committed before it, and a majority of its copies has had that on their disks;
 * - what any copy calls committed lies within its lease, was on a majority's disks, and is the same on every copy, for ever.
 *
 * It knows of no operator who gives records up, and of no topic that is deleted. What clients are promised is in `ledger.ts`.
 */
export class Rules {
  /** Counts what is soon over, and worth a fault: a new term, lease or fence. */
  turns = 0
  /** The node that had the last of them. */
  turnedNode = 1
  /** How many syncs of replicas a write-ahead log has served. */
  sharedSyncs = 0
  /** Nodes whose files were damaged on purpose. */
  readonly harmed = new Set<number>()
  readonly #histories = new Map<string, History>()
  readonly #copies = new Map<number, Map<string, Copy>>()
  /** By term. */
  readonly #leaders: number[] = []
  /** By index. */
  readonly #applied: Entry[] = []
  #broken: string | undefined

  /** For a new life of the node. */
  watch(node: number): Pick<ProgramOptions, 'onCopy' | 'onPeer'> {
    const copies = new Map<string, Copy>()
    this.#copies.set(node, copies)
    return {
      onCopy: (key, partition) => void copies.set(key, this.#watchCopy(key, partition)),
      onPeer: (raft) => this.#watchPeer(raft),
    }
  }

  /** Who leads the metadata, and who holds the partitions, as far as any node knows. */
  get leading(): number[] {
    const holders = [...this.#histories.values()].flatMap(({ leases }) => leases.slice(-1).map(({ holder }) => holder))
    return [...this.#leaders.slice(-1), ...holders]
  }

  /** Where a committed record of that value is. */
  offsetOf(partition: string, value: string): number | undefined {
    return this.#histories.get(partition)?.offsets.get(value)
  }

  /** The offset behind the last committed record of each partition. */
  get ends(): Map<string, number> {
    return new Map([...this.#histories].map(([key, { committed }]) => [key, committed.length]))
  }

  /** The highest epoch against which the node's copy was fenced. */
  fenceOf(node: number, partition: string): number {
    return this.#histories.get(partition)?.fences.get(node) ?? 0
  }

  /** Whether the node has ever had that committed record on its disk. */
  hasHad(node: number, partition: string, offset: number): boolean {
    return this.#histories.get(partition)!.committed[offset].disks.has(node)
  }

  #watchPeer(raft: Raft): void {
    const take = raft.take.bind(raft)
    raft.take = () => {
      const output = take()
      const { id, role, term } = raft.status
      if (role === 'leader' && this.#leaders[term] === undefined) {
        this.#leaders[term] = id
        this.#turn(id)
      }
      if (role === 'leader' && this.#leaders[term] !== id)
        this.#broken ??= `nodes ${this.#leaders[term]} and ${id} lead in term ${term}`
      for (const entry of output.apply) {
        this.#applied[entry.index] ??= entry
        const known = this.#applied[entry.index]
        if (known.term !== entry.term || Buffer.compare(known.data ?? NOTHING, entry.data ?? NOTHING) !== 0)
          this.#broken ??= `node ${id} applies another entry ${entry.index} of the metadata than others did`
      }
      return output
    }
  }

  #turn(node: number): void {
    this.turns++
    this.turnedNode = node
  }

  #watchCopy(key: string, partition: Replica): Copy {
    const { node, log } = partition
    const history = this.#histories.get(key) ?? new History()
    this.#histories.set(key, history)
    const records = history.files.get(node) ?? []
    history.files.set(node, records)
    const copy = { key, partition, history, records, lease: 0, synced: 0, committed: 0, held: 0 }
    const append = log.append.bind(log)
    log.append = (region, bytes, epoch, from = 0) => {
      this.#note(copy, region, [from, from + bytes], epoch)
      append(region, bytes, epoch, from)
    }
    // A copy answers at once, a holder acknowledges at once, and the files of either may fail before the event is over.
    const sync = log.sync.bind(log)
    let shared = 0
    log.sync = (done) =>
      sync((error) => {
        if (error === undefined && partition.failure === undefined) noteSynced(copy)
        this.sharedSyncs += log.sharedSyncs - shared
        shared = log.sharedSyncs
        done(error)
      })
    const { cut, beginAt, replace } = log
    const keepBelow = (offset: number): unknown => history.kept.set(node, Math.min(history.kept.get(node) ?? 0, offset))
    log.cut = (offset) => {
      keepBelow(offset)
      cut.call(log, offset)
    }
    log.beginAt = (beginning) => {
      keepBelow(0)
      beginAt.call(log, beginning)
    }
    log.replace = (epoch) => {
      keepBelow(0)
      replace.call(log, epoch)
    }
    const commit = partition.commit.bind(partition)
    partition.commit = (offset) => {
      commit(offset)
      if (partition.isHolding) this.#broken ??= this.#lookAt(copy)
    }
    return copy
  }

  /** Batches are about to be appended; `epochHeld`: by the holder of that lease. */
  #note(copy: Copy, region: Region, [from, to]: [number, number], epochHeld: number | undefined): void {
    const { key, partition, history, records } = copy
    let offset = partition.log.next
    copy.synced = Math.min(copy.synced, offset)
    copy.committed = Math.min(copy.committed, offset)
    for (let at = from; at < to; at += batchLength(region, at)) {
      const epoch = epochHeld ?? batchEpoch(region, at)
      history.written[epoch] ??= new Map()
      const written = history.written[epoch]
      const values = epochHeld === undefined ? [] : decodeRecords(region, at)
      for (let index = 0; index < batchRecordCount(region, at); index++, offset++) {
        const sender = `${batchProducerId(region, at)}.${batchSequenceFirst(region, at) + index}`
        if (epochHeld !== undefined) {
          if (written.has(offset)) this.#broken ??= `${key}: offset ${offset} is written twice in lease ${epoch}`
          const value = Buffer.from(values[index]?.value ?? NOTHING).toString()
          written.set(offset, { offset, epoch, sender, value, disks: new Set() })
        }
        records[offset] = written.get(offset)!
        if (records[offset]?.sender !== sender)
          this.#broken ??= `${key}: node ${partition.node} stores at ${offset} what lease ${epoch} did not write there`
      }
    }
  }

  /** To be called after each event of the node. Throws where a rule is broken. */
  look(node: number): void {
    for (const copy of this.#copies.get(node)?.values() ?? []) this.#broken ??= this.#lookAt(copy)
    if (this.#broken !== undefined) throw new Error(this.#broken)
  }

  #lookAt(copy: Copy): string | undefined {
    const { partition, records, key } = copy
    const { log, chain } = partition
    const isSound = partition.failure === undefined
    let broken = this.#intact(copy)
    if (isSound) noteSynced(copy)
    if (isSound) broken ??= this.#fenced(copy)
    for (const lease of (partition.lease?.number ?? 0) > copy.lease ? chain : [])
      if (lease.number > copy.lease) broken ??= this.#leased(copy, lease)
    copy.lease = partition.lease?.number ?? 0
    broken ??= held(copy)
    if (isSound) {
      copy.committed = Math.max(copy.committed, log.first)
      for (; copy.committed < partition.committed; copy.committed++) broken ??= committed(copy, records[copy.committed])
    }
    return broken && `${key}: ${broken}`
  }

  /** Other replicas would make up for such a loss, and hide it from the clients. */
  #intact({ history, partition: { node, log, failure } }: Copy): string | undefined {
    if (this.harmed.size > 0) return undefined
    if (systemErrorCode(failure) === 'SEGMENT_CORRUPT')
      return `node ${node} is damaged, though no disk was harmed: ${(failure as Error).message}`
    // A node removes the records of a replica that has moved away, but never those that the newest lease counts on.
    if (history.leases.at(-1)?.copies.includes(node) === false) history.kept.delete(node)
    const kept = history.kept.get(node) ?? 0
    if (failure !== undefined || log.next >= kept) return undefined
    return `node ${node} had synced ${kept} records, and has ${log.next} now`
  }

  #fenced({ history, partition: { node, log } }: Copy): string | undefined {
    const before = history.fences.get(node) ?? 0
    if (log.epochFenced === before) return undefined
    if (log.epochFenced < before && !this.harmed.has(node))
      return `node ${node} has forgotten its fence of epoch ${before}`
    history.fences.set(node, log.epochFenced)
    this.#turn(node)
    return undefined
  }

  #leased({ history, partition }: Copy, lease: Lease): string | undefined {
    const { number, first, copies } = lease
    const known = history.leases[number - 1]
    if (known !== undefined)
      return textOf(known) === textOf(lease) ? undefined : `lease ${number} is ${textOf(known)}, and ${textOf(lease)}`
    history.leases[number - 1] = lease
    this.#turn(partition.node)
    if (history.committed.length > first)
      return `lease ${number} begins at ${first}, and ${history.committed.length} records were committed before`
    const before = history.leases.findLast((earlier) => earlier.first < first)
    if (before === undefined || isOnMajority(history.written[before.number]?.get(first - 1), copies)) return undefined
    return `lease ${number} begins at ${first}, and no majority of nodes ${copies} had the records before on disk`
  }
}

const NOTHING = new Uint8Array()

const textOf = ({ holder, generation, first, copies }: Lease): string =>
  `that of node ${holder} in life ${generation} from ${first} on, with copies ${copies}`

const isOnMajority = (record: Written | undefined, copies: readonly number[]): boolean =>
  copies.filter((copy) => record?.disks.has(copy)).length >= majorityOf(copies)

function noteSynced(copy: Copy): void {
  const { node, log } = copy.partition
  if (copy.synced < log.synced) copy.history.kept.set(node, log.synced)
  for (; copy.synced < log.synced; copy.synced++) copy.records[copy.synced]?.disks.add(node)
}

function held(copy: Copy): string | undefined {
  const { partition, history, held: before } = copy
  copy.held = partition.isHolding ? partition.lease!.number : 0
  if (copy.held === before || copy.held === 0) return undefined
  const former = history.holders.get(copy.held)
  history.holders.set(copy.held, partition)
  if (former !== undefined) return `node ${partition.node} takes lease ${copy.held}, which node ${former.node} has held`
  if (partition.log.synced < partition.lease!.first)
    return `node ${partition.node} takes lease ${copy.held}, and has not all records before it on its own disk`
  return partition.lease!.holder === partition.node ? undefined : `node ${partition.node} takes another one's lease`
}

function committed({ history, partition }: Copy, record: Written): string | undefined {
  const { offset, epoch, value, disks } = record
  const known = history.committed[offset]
  if (known === record) return undefined
  const what = `node ${partition.node} takes record ${offset} of lease ${epoch} for committed`
  if (known !== undefined) return `${what}, and that of lease ${known.epoch} is`
  const leases = history.leases.slice(epoch - 1)
  const closing = leases.find(({ number, first }) => number > epoch && first <= offset)
  if (closing !== undefined) return `${what}, and lease ${closing.number} begins at ${closing.first}`
  if (!leases.some(({ copies }) => isOnMajority(record, copies)))
    return `${what}, which is on the disks of nodes [${[...disks]}] only`
  history.committed[offset] = record
  history.offsets.set(value, offset)
  return undefined
}
