import { WalrusError } from '@walrus-log/core'
import type {
  EntityGroupMember,
  EntityLog,
  EntityRelay,
  InboxCursor,
  LogPartition,
  LostOffsets,
  NewRecords,
  RunnerPartition,
  SoleWriter,
  StoredBatch,
  StoredRecord,
} from '#actors/entities/storage/entity-log.js'
import { CODECS, encodeHeaders } from '#actors/log/values/codec.js'
import { unpack } from '#actors/log/values/msgpack.js'
import { below, type Random } from '../../../../core/test/support/random.js'
import { SimulatedRelay } from './simulated-relay.js'

// The topics of an entity type, in memory. The story decides when each call reaches the log and when its reply returns. A call may arrive
// after its process has died. The calls of one writer stay in order; all other calls may be reordered.

/** One process's connection. */
export class Link {
  isDead = false
  /** A paused process receives no replies. */
  isPaused = false
}

interface Channel {
  readonly link: Link
  readonly requests: (() => void)[]
  readonly replies: (() => void)[]
}

/** The appends' replies that wait for a slow commit. */
interface Commit {
  readonly doneMs: number
  readonly finish: () => void
}

interface SimulatedRecord extends StoredRecord {
  readonly producerId: number
  readonly sequence: number
}

/** The producer id of a partition's owner. All other writers use 0. */
const OWNER_ID = 1

export class StoredPartition {
  records: SimulatedRecord[] = []
  sequenceNext = 0
  first = 0
  next = 0
  owner: object | undefined
  readers: (() => void)[] = []
  /** The reads that have begun and not ended. */
  readonly reads = new Set<{ link: Link }>()
  /** Whether a trim removed records before a tailing reader had read them. */
  hasOvertakenFollower = false
  /** The offsets of a segment that is missing for now. A read that reaches them fails. */
  missing: { from: number; to: number } | undefined
  /** The offsets that a repair has skipped. */
  gap: LostOffsets | undefined
  /** Only that of the answers is used. */
  readonly relay = new SimulatedRelay()
}

const shiftOf = ({ sequence, offset }: SimulatedRecord): number => sequence - offset

function requirePresent({ missing }: StoredPartition, from: number, to: number): void {
  if (missing !== undefined && from < missing.to && to > missing.from)
    throw new WalrusError('SEGMENT_CORRUPT', `the segment at offset ${missing.from} is missing`)
}

interface Seat {
  readonly link: Link
  readonly onChange: () => void
}

export const TOPICS = ['events', 'states', 'answers', 'inbox'] as const

export class SimulatedEntityLog {
  /** The fraction of appends that fail. */
  failureRate = 0
  /** The fraction of appends that are acknowledged without an offset. */
  unknownRate = 0
  /** The fraction of inbox appends and cluster lookups that time out. An append that times out may still be stored. */
  outageRate = 0
  /** The probability that another writer takes an offset just before the partition's owner appends. */
  foreignRate = 0
  /** Whether the views that are made from now on have a relay. */
  hasRelay = false
  /** While set, every append fails, and so does opening a writer. */
  isFull = false
  /** How long the reply to an append takes. See `passTo`. */
  commitMs = 0
  /** The number of errors that have reached a process. */
  failures = 0
  readonly partitions: Record<(typeof TOPICS)[number], StoredPartition>[]
  readonly #random: Random
  readonly #spansProcesses: boolean
  readonly #busy = new Set<Channel>()
  readonly #commits: Commit[] = []
  #nowMs = 0
  #seats: Seat[] = []
  readonly #assignments: ({ seat: Seat; generation: number; isRevoked: boolean } | undefined)[] = []
  #generation = 0
  /** For each partition, the latest cursor of the highest generation. */
  readonly #cursors: InboxCursor[] = []

  constructor(random: Random, partitions: number, spansProcesses: boolean) {
    this.#random = random
    this.#spansProcesses = spansProcesses
    this.partitions = Array.from({ length: partitions }, () => ({
      events: new StoredPartition(),
      states: new StoredPartition(),
      answers: new StoredPartition(),
      inbox: new StoredPartition(),
    }))
  }

  /** Delivers one call to the log, or one reply to its process. Returns false if nothing is in flight. */
  step(): boolean {
    const steps = [...this.#busy].flatMap((channel) => {
      if (channel.link.isDead) channel.replies.length = 0
      if (channel.requests.length + channel.replies.length === 0) this.#busy.delete(channel)
      return [channel.requests, channel.link.isPaused ? [] : channel.replies].filter((queue) => queue.length > 0)
    })
    steps[below(this.#random, steps.length)]?.shift()?.()
    return steps.length > 0
  }

  /** Moves the log's clock, which only slow commits follow. */
  passTo(nowMs: number): void {
    this.#nowMs = nowMs
    while (this.#commits[0]?.doneMs <= nowMs) this.#commits.shift()!.finish()
  }

  /** Removes some of the superseded states. */
  compact(): void {
    for (const { states } of this.partitions) {
      const newest = new Map(states.records.map(({ key, offset }) => [key!.join(), offset]))
      states.records = states.records.filter(
        ({ key, offset }) => newest.get(key!.join()) === offset || this.#random() < 0.2,
      )
      // `deleteGraceMs` outlasts a read, so a reader that has seen a state also sees its tombstone.
      if ([...states.reads].some(({ link }) => !link.isDead)) continue
      // A tombstone is removed once its key has no earlier record.
      states.records = states.records.filter(
        ({ key, bytes }, at, all) => bytes !== null || all.findIndex((one) => one.key!.join() === key!.join()) < at,
      )
    }
  }

  /** The number of inbox messages that the group has not committed. */
  get lag(): number {
    return this.partitions.reduce((sum, { inbox }, at) => sum + inbox.next - (this.#cursors[at]?.offset ?? 0), 0)
  }

  /** Evicts the process from the group, as if it had died. */
  evict(link: Link): void {
    for (const seat of this.#seats) if (seat.link === link) this.#leave(seat)
  }

  viewOf(link: Link): EntityLog {
    const partitions = this.partitions.map(({ events, states, answers, inbox }) => ({
      events: this.#view(link, events),
      states: this.#view(link, states),
      answers: this.#view(link, answers),
      inbox: this.#view(link, inbox),
    }))
    return {
      name: 'lists',
      id: 'lists',
      spansProcesses: this.#spansProcesses,
      partitions,
      relay: this.hasRelay ? this.#relayOf(link) : undefined,
      join: (onChange) => this.#join({ link, onChange }),
    }
  }

  #relayOf(link: Link): EntityRelay {
    const channel: Channel = { link, requests: [], replies: [] }
    return {
      canCheck: true,
      ask: (partition, request) =>
        new Promise((resolve) => {
          const { relay } = this.partitions[partition].answers
          void this.#call(channel, () =>
            relay.call(request, (reply) => {
              const { fences } = relay
              this.#busy.add(channel)
              // The relay may have died, and then the replies on their way are lost.
              channel.replies.push(() => resolve(relay.fences > fences && this.#random() < 0.7 ? null : reply))
            }),
          )
        }),
    }
  }

  /** Passes the outcome of an append on once its commit is over. */
  #afterCommit<Result>(channel: Channel, appended: Promise<Result>): Promise<Result> {
    if (this.commitMs === 0) return appended
    const committed = new Promise<void>((finish) => this.#commits.push({ doneMs: this.#nowMs + this.commitMs, finish }))
    return appended.finally(() => committed.then(() => this.#call(channel, () => {})))
  }

  #requireRoom(): void {
    if (this.isFull) throw new WalrusError('DISK_FULL', 'no room')
  }

  #call<Result>(to: Link | Channel, action: () => Result): Promise<Result> {
    const channel = to instanceof Link ? { link: to, requests: [], replies: [] } : to
    return new Promise((resolve, reject) => {
      if (channel.link.isDead) return
      this.#busy.add(channel)
      channel.requests.push(() => {
        try {
          const result = action()
          channel.replies.push(() => resolve(result))
        } catch (error) {
          channel.replies.push(() => {
            this.failures++
            reject(error)
          })
        }
      })
    })
  }

  #view(link: Link, stored: StoredPartition): LogPartition {
    return {
      name: 'simulated',
      ends: () => this.#call(link, () => ({ first: stored.first, next: stored.next })),
      take: () =>
        this.#call(link, () => {
          this.#requireRoom()
          stored.owner = {}
          stored.relay.fence()
          // As in a cluster, opening a named producer consumes an offset.
          if (this.#spansProcesses) stored.next++
          return {
            ...this.#writer(link, stored, stored.owner),
            producerId: OWNER_ID,
            sequenceFirst: stored.sequenceNext,
          }
        }),
      writer: () => {
        const { append, close } = this.#writer(link, stored, undefined)
        return {
          append: (key, headers, value, onDurable, onFailed) =>
            void append([{ key, headers, values: [value] }]).then(onDurable, onFailed),
          close,
        }
      },
      read: (from, signal, onGap) => {
        if (stored.gap !== undefined && from < stored.gap[1]) onGap!(stored.gap)
        return this.#read(link, stored, from, signal)
      },
      lookup: () => {
        const find = (offset: number) => {
          if (this.#spansProcesses && this.#random() < this.outageRate)
            throw new WalrusError('NO_QUORUM', 'no answer in time')
          requirePresent(stored, offset, offset + 1)
          const record = stored.records.find((one) => one.offset === offset)
          return record && { record, sequence: record.sequence }
        }
        return {
          get: (offset) => (this.#spansProcesses ? this.#call(link, () => find(offset)) : find(offset)),
          rest: () => {},
        }
      },
      trim: (before) =>
        this.#call(link, () => {
          stored.first = Math.max(stored.first, before)
          stored.records = stored.records.filter(({ offset }) => offset >= before)
        }),
    }
  }

  #writer(link: Link, stored: StoredPartition, owner: object | undefined): Pick<SoleWriter, 'append' | 'close'> {
    const channel: Channel = { link, requests: [], replies: [] }
    let failure: Error | undefined
    const store = (all: readonly NewRecords[]): number | undefined => {
      for (const { key = null, headers, values } of all) {
        if (owner !== undefined && stored.owner !== owner)
          throw new WalrusError('PRODUCER_FENCED', 'another one writes')
        if (owner !== undefined && (this.isFull || this.#random() < this.failureRate))
          failure ??= new WalrusError('DISK_FULL', 'no room')
        if (failure !== undefined) throw failure
        if (owner !== undefined && this.#random() < this.foreignRate) stored.next++
        for (const bytes of values) {
          const record = {
            producerId: owner === undefined ? 0 : OWNER_ID,
            sequence: owner === undefined ? 0 : stored.sequenceNext++,
            offset: stored.next++,
            timestamp: Date.now(),
            key,
            bytes,
            value: bytes && unpack(CODECS.bytes.encode(bytes)),
          }
          stored.records.push({
            ...record,
            headers: headers ? (unpack(encodeHeaders(headers)!) as StoredRecord['headers']) : null,
          })
        }
        for (const wake of stored.readers.splice(0)) wake()
      }
      return this.#random() < this.unknownRate ? undefined : stored.next
    }
    const storeInInbox = (all: readonly NewRecords[]): number | undefined => {
      this.#requireRoom()
      if (this.#random() >= this.outageRate) return store(all)
      const choice = below(this.#random, 4)
      if (choice === 1) store(all)
      // The append is delayed, so newer appends may be stored before it.
      if (choice === 2) void this.#call(link, () => store(all))
      throw new WalrusError(choice === 0 ? 'NO_QUORUM' : 'UNKNOWN_OUTCOME', 'no answer in time')
    }
    return {
      append: (all) =>
        this.#afterCommit(
          channel,
          this.#call(channel, () => (owner === undefined ? storeInInbox : store)(all)),
        ),
      close: () => this.#call(channel, () => {}),
    }
  }

  async *#read(link: Link, stored: StoredPartition, from: number, signal?: AbortSignal): AsyncGenerator<StoredBatch> {
    const read = { link }
    stored.reads.add(read)
    try {
      const end = signal === undefined ? await this.#call(link, () => stored.next) : Number.POSITIVE_INFINITY
      for (let next = from; ;) {
        const records = await this.#call(link, () => {
          stored.hasOvertakenFollower ||= signal !== undefined && next < stored.first
          if (next < stored.first) throw new WalrusError('OFFSET_OUT_OF_RANGE', `${next} is trimmed`)
          const some = stored.records
            .filter(({ offset }) => offset >= next && offset < end)
            .slice(0, 1 + below(this.#random, 30))
          if (some.length > 0) requirePresent(stored, next, some.at(-1)!.offset + 1)
          // The offsets within a batch are contiguous.
          return some.filter((record) => record.producerId === 0 || shiftOf(record) === shiftOf(some[0]))
        })
        signal?.throwIfAborted()
        if (records.length > 0) {
          next = records.at(-1)!.offset + 1
          const batch: StoredBatch = {
            producerId: records[0].producerId,
            sequenceShift: shiftOf(records[0]),
            [Symbol.iterator]: () => records.values(),
            copy: () => batch,
            visitKeys(visit) {
              for (const { key, offset, headers, bytes } of records) {
                if (key === null) continue
                const packed = encodeHeaders(headers)
                const both = Buffer.concat([key, packed ?? new Uint8Array()])
                visit(both, 0, key.length, offset, packed?.length ?? -1, bytes !== null)
              }
              return records.at(-1)
            },
          }
          yield batch
        } else if (signal === undefined) return
        else if (!stored.records.some(({ offset }) => offset >= next))
          await new Promise<void>((wake) => stored.readers.push(wake))
      }
    } finally {
      stored.reads.delete(read)
    }
  }

  #join(seat: Seat): Promise<EntityGroupMember> {
    const { link } = seat
    const commits: Channel = { link, requests: [], replies: [] }
    const share = (): RunnerPartition[] => {
      if (!this.#seats.includes(seat)) throw new WalrusError('CONSUMER_FENCED', 'it was put out')
      return this.#assignments.flatMap((holder, partition) => (holder?.seat === seat ? [{ ...holder, partition }] : []))
    }
    const release = ({ partition, generation }: RunnerPartition): void => {
      if (this.#assignments[partition]?.generation === generation) this.#assignments[partition] = undefined
      this.#rebalance()
    }
    return this.#call(link, () => {
      if (!link.isDead) this.#seats.push(seat)
      this.#rebalance()
      return {
        share: () => this.#call(link, share),
        release: (held) => this.#call(link, () => release(held)),
        commit: (cursors) => this.#call(commits, () => this.#commit(cursors)),
        leave: () => this.#call(link, () => this.#leave(seat)),
      }
    })
  }

  #commit(cursors: readonly InboxCursor[]): void {
    this.#requireRoom()
    if (this.#random() < 10 * this.failureRate) throw new WalrusError('DISK_FULL', 'no room')
    for (const cursor of cursors)
      if (cursor.generation >= (this.#cursors[cursor.partition]?.generation ?? 0))
        this.#cursors[cursor.partition] = cursor
  }

  #leave(seat: Seat): void {
    this.#seats = this.#seats.filter((other) => other !== seat)
    for (const [partition, holder] of this.#assignments.entries())
      if (holder?.seat === seat) this.#assignments[partition] = undefined
    this.#notify(seat)
    this.#rebalance()
  }

  #rebalance(): void {
    for (const partition of this.partitions.keys()) {
      const [holder, seat] = [this.#assignments[partition], this.#seats[partition % this.#seats.length]]
      if (seat === undefined || holder?.seat === seat || holder?.isRevoked) continue
      if (holder === undefined)
        this.#assignments[partition] = { seat, generation: ++this.#generation, isRevoked: false }
      else holder.isRevoked = true
      this.#notify(holder?.seat ?? seat)
    }
  }

  #notify({ link, onChange }: Seat): void {
    void this.#call(link, () => {}).then(onChange)
  }
}
