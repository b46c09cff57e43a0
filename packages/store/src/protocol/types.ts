// What the users of the protocol see: the manifest, its files, and the changes of a commit.

import type { Clock } from '@walrus-log/core'

export type StoreClock = Pick<Clock, 'nowMs' | 'random' | 'after'>

/** A range of an object. A file is the concatenation of its extents. */
export interface Extent {
  readonly key: string
  readonly position: number
  readonly length: number
  /** CRC-32 of the range. */
  readonly crc: number
}

export interface FileName {
  /** A relative path of one or two names, such as `orders/0`. */
  readonly partition: string
  readonly name: string
}

/** Immutable: a change replaces the object, so `===` tells whether a file has changed. */
export interface StoredFile extends FileName {
  /** Opaque identity. Files with the same name and `id` have the same bytes, as far as both reach. */
  readonly id: string
  readonly bytes: number
  /** The file no longer grows. */
  readonly isSealed: boolean
  /** The file is sealed, and its extents are in `data/` or `packs/` and never move again, unless their pack is lost. */
  readonly isSettled: boolean
  /** Opaque, such as what a stub needs. At most 4,096 characters. */
  readonly meta: string
  /** The extents in a compact form. Use `extentsOf`. */
  readonly locations: readonly number[]
}

export interface PartitionOffsets {
  readonly partition: string
  readonly first: number
  readonly next: number
  /** Opaque. At most 4,096 characters. */
  readonly meta?: string | undefined
}

export interface StoredPartition extends PartitionOffsets {
  /** By name, in no particular order. */
  readonly files: ReadonlyMap<string, StoredFile>
}

/** What a writer declares in its fence. */
export interface Tenure {
  readonly logId: string
  /** Opaque: lets a writer recognize its own fence after a crash. */
  readonly owner: string
  readonly graceMs: number
  readonly leaseMs: number
}

/** The state of a log after a commit. It is updated in place, one whole commit at a time. */
export interface Manifest {
  /** The number of the last commit; 0 if the prefix is empty. */
  readonly commit: number
  /** The number of the last fence. */
  readonly epoch: number
  /** Of the last fence; undefined if the prefix is empty. */
  readonly tenure: Tenure | undefined
  /** The last writer has closed cleanly. */
  readonly isClosed: boolean
  /** Opaque settings and small state, by a relative path of one to three names, such as `orders/topic.json`. */
  readonly state: ReadonlyMap<string, string>
  readonly partitions: ReadonlyMap<string, StoredPartition>
}

/** The whole of a file as it is now. The writer uploads what the bucket lacks. Another `id` replaces the stored file. */
export interface FileWrite extends FileName {
  readonly id: string
  readonly bytes: number
  readonly isSealed: boolean
  /** Left out: unchanged. */
  readonly meta?: string | undefined
  /**
   * Opaque, and the same for every writer. Staged extents of another origin are not used. Their checksums cannot tell: a CRC-32 is the
   * same for any header that ends with its own CRC-32.
   */
  readonly origin?: string | undefined
  /** Fills `into` or throws. Called for any range below `bytes`, several at a time, until `commit` has returned. */
  read(position: number, into: Uint8Array): void | Promise<void>
}

/** Applied atomically, in the order of these fields. Removing what does not exist is allowed. */
export interface Changes {
  /** With all their files. */
  readonly removePartitions?: readonly string[] | undefined
  readonly removeFiles?: readonly FileName[] | undefined
  /** A value of null removes the entry. */
  readonly state?: readonly (readonly [name: string, value: string | null])[] | undefined
  /** Creates or updates. A file's partition must exist. */
  readonly partitions?: readonly PartitionOffsets[] | undefined
  readonly files?: readonly FileWrite[] | undefined
}

/** What one or more commits have touched. The manifest has the new values, or lacks what was removed. */
export interface Update {
  /** The manifest was loaded from a checkpoint, so anything may have changed, and the fields below are incomplete. */
  isReloaded: boolean
  readonly state: Set<string>
  /** Each touched partition, with the names of its files that were written, moved or removed. */
  readonly partitions: Map<string, Set<string>>
}
