import { SEGMENT_HEADER_BYTES } from '../../format/layout.js'
import { WAL_WRITE_BYTES_MAX, type WalSegment } from '../../format/wal-file.js'
import type { KnownGood } from '../known-good.js'

/** What the WAL needs from the code that writes a partition. It is called in the WAL's thread, and must not throw. */
export interface WalOwner {
  /** Whether the partition is waiting for a sync now, its own or the WAL's. */
  isWaiting(): boolean
  /** After `requestSync` returned true: everything before `point` is durable, and may be acknowledged. */
  onDurable(point: KnownGood): void
  /**
   * Sync everything written so far the usual way, now or in the background, and report it with `WalMember.synced`. Called
   * for a checkpoint, and instead of `onDurable` if the WAL cannot serve a request. It may be repeated until the report comes.
   */
  syncSegments(): void
}

/** What the code that writes a partition calls. */
export interface WalMember {
  /** Whether the partition has a ticket, or is about to get one. */
  readonly hasTicket: boolean
  /** Everything below it is synced in the segments themselves. */
  readonly offsetSynced: number
  /**
   * Call it whenever the partition needs a sync. True: the WAL's next round covers what is written, and answers through the
   * `WalOwner`. False: sync the segments as usual, and report that with `synced`.
   */
  requestSync(): boolean
  /** Reports a real sync: everything below `offset` is durable in the segments, full ones and directory entries included. */
  synced(offset: number): void
  /** Makes the segments durable and clears the ticket, blocking. If it throws, treat that as a failed sync. */
  leave(): void
}

/** The part of a `PartitionLog` that its member uses. */
export interface MemberLog {
  readonly directory: string
  /** Syncs everything written, unless a success would not prove that all from `offsetSynced` on is durable. Returns whether it did. */
  maybeSyncFrom(offsetSynced: number): boolean
}

/** The part of the `Wal` that its members use. */
export interface MemberWal {
  request(member: Member): boolean
  /** Adds a write to the next frame, if there is room. */
  add(ticket: number, segment: WalSegment, position: number, length: number, views: Uint8Array[]): boolean
  noteSynced(member: Member): void
  leave(member: Member): void
}

/**
 * - `out`: no ticket.
 * - `listing`: its ticket is on its way into a WAL file. Only then may the partition have it, or a crash would look like a lost WAL.
 * - `listed`: the ticket is about to be written to `partition.state`.
 * - `in`: the ticket is durable, and writes are copied.
 * - `leaving`: nothing more is copied; the ticket is cleared once the segments are synced.
 */
export type Phase = 'out' | 'listing' | 'listed' | 'in' | 'leaving'

/**
 * One open partition's standing in the WAL: which of its writes are synced, copied, or neither.
 *
 * Invariants: `offsetSynced`, `offsetCopied` and `#offsetBypassed` are at most `end.offset`; every write from
 * `#offsetBypassed` on was copied; `ticket === 0` exactly in phase `out`.
 */
export class Member implements WalMember {
  readonly directory: string
  readonly log: MemberLog
  /** Undefined once the log is closed or abandoned. */
  owner: WalOwner | undefined
  phase: Phase = 'out'
  ticket = 0
  /** The end of the last write. */
  readonly end: KnownGood
  offsetSynced: number
  /** The end of the last write that was copied. */
  offsetCopied = 0
  /** The files that a checkpoint retires have none of its writes from here on. */
  offsetRetired = 0
  /** When a checkpoint may ask the owner for a sync again, and when it may try again to end the ticket. */
  askAgainMs = Number.NEGATIVE_INFINITY
  clearAgainMs = Number.NEGATIVE_INFINITY
  /** It is in the WAL's next round. */
  isRequesting = false
  /** Whether the last write was small enough for the WAL. */
  isSmall = false
  /** For `Admission`. */
  readonly demand = { score: 0, isShared: false, sharedMs: 0 }
  readonly #wal: MemberWal
  /** The end of the last write that was not copied. */
  #offsetBypassed: number

  /** Everything before `end` is durable. */
  constructor(wal: MemberWal, log: MemberLog, owner: WalOwner, end: KnownGood) {
    this.#wal = wal
    this.log = log
    this.directory = log.directory
    this.owner = owner
    this.end = end
    this.offsetSynced = end.offset
    this.#offsetBypassed = end.offset
  }

  get hasTicket(): boolean {
    return this.phase !== 'out'
  }

  /** Whether every write is either synced in its segment or copied, so that a sync of the WAL makes all of them durable. */
  get isCovered(): boolean {
    return this.phase === 'in' && this.offsetSynced >= this.#offsetBypassed
  }

  /** Whether a checkpoint has to wait for its owner to sync the segments. */
  get isBehind(): boolean {
    const needed = this.phase === 'leaving' ? this.offsetCopied : this.offsetRetired
    return this.owner !== undefined && this.offsetSynced < needed
  }

  requestSync(): boolean {
    return this.owner !== undefined && this.#wal.request(this)
  }

  synced(offset: number): void {
    if (offset <= this.offsetSynced || this.owner === undefined) return
    this.offsetSynced = Math.min(offset, this.end.offset)
    if (this.hasTicket) this.#wal.noteSynced(this)
  }

  leave(): void {
    if (this.hasTicket) this.#wal.leave(this)
  }

  /** Whether `wrote` needs the bytes of such a write. A segment's first write needs a real sync, for its header and its name. */
  wants(position: number, length: number): boolean {
    return this.phase === 'in' && length <= WAL_WRITE_BYTES_MAX && position > SEGMENT_HEADER_BYTES
  }

  /** The log has written `length` bytes at `position`, which end at `offset`. */
  wrote(segment: WalSegment, position: number, length: number, offset: number, views: Uint8Array[] | undefined): void {
    this.end.baseOffset = segment.baseOffset
    this.end.position = position + length
    this.end.offset = offset
    this.isSmall = length <= WAL_WRITE_BYTES_MAX
    if (views !== undefined && this.#wal.add(this.ticket, segment, position, length, views)) this.offsetCopied = offset
    else this.#offsetBypassed = offset
  }

  /** The log is closed or abandoned. A ticket that is left keeps its WAL files until `settleTicket` has cleared it. */
  detach(): void {
    this.owner = undefined
    if (this.hasTicket) this.phase = 'leaving'
  }
}
