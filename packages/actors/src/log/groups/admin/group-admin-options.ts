// Options and results of the group administration calls.

import { checkOptions, type MemberIdentity } from '@walrus-log/core'
import * as z from '../../../runtime/schema.js'
import type { GroupPartitionStats } from '../../client/group-messages.js'
import { abortSignal } from '../../common/call-options.js'
import type { ConsumeFrom } from '../../common/read-range.js'
import type { GroupDeliveries } from '../../stats/stats.js'

/** Options of `topic.resetGroup`. */
export interface ResetGroupOptions {
  /**
   * The new position: `'start'`, `'end'`, an offset, or the first record at or after a time (the end, if there is none).
   * An object such as `{ 0: 120, 2: 75 }` sets offsets by partition, and leaves the other partitions unchanged.
   */
  to: ConsumeFrom | Readonly<Record<number, number>>
  /** Resets only this partition. Default: all. */
  partition?: number | undefined
  /** Returns the plan without changing anything. Also works while the group has members, and with `readOnly`. Default: false. */
  dryRun?: boolean | undefined
  /** Aborts the wait. A reset that has already started may still complete. */
  signal?: AbortSignal | undefined
}

/** Options of `topic.deleteGroup`. */
export interface DeleteGroupOptions {
  /** Returns what would be deleted without deleting it. Also works while the group has members, and with `readOnly`. Default: false. */
  dryRun?: boolean | undefined
  /** Aborts the wait. A deletion that has already started may still complete. */
  signal?: AbortSignal | undefined
}

/** The result of `topic.resetGroup`, or its plan in a dry run. */
export interface GroupReset {
  /** The topic's name. */
  topic: string
  /** The group's name. */
  group: string
  /** Whether this was a dry run. */
  dryRun: boolean
  /** In a dry run, the number of consumers that have to stop, or be paused and finish their records, before the reset. Otherwise 0. */
  members: number
  /** Only in a dry run: what the reset would change for the group's handlers. */
  effect?: ResetEffect
  /** The partitions that are reset. */
  partitions: PartitionReset[]
}

/** What a reset would change for a group's handlers. */
export interface ResetEffect {
  /** The records that the group has handled or given up, and would get again. */
  again: number
  /** The records that it has not handled, and would never get. */
  skipped: number
  /** False if both are upper bounds, because the records could not be read within 5 s, or span over a million offsets. */
  isExact: boolean
}

/** The reset of one cursor. */
export interface PartitionReset {
  /** The partition's number, starting at 0. */
  partition: number
  /** The cursor before the reset, or null if the group had none in this partition. */
  from: number | null
  /** The cursor after the reset. */
  to: number
  /** The lag after the reset. */
  lag: number
}

/** A consumer group in one topic. */
export interface GroupDescription {
  /** The topic's name. */
  topic: string
  /** The group's name. */
  group: string
  /** The group's consumers in this process, or in all clients of a cluster. Always empty in a read-only log. */
  members: GroupMember[]
  /** Acknowledged records that the group has not committed, in all partitions. An upper bound if there are offsets without a record among them. */
  lag: number
  /** The age of the oldest uncommitted record, by its timestamp. Omitted if the caller may not read that record, or if reading takes over 5 s. */
  lagSeconds?: number | undefined
  /** Records that retention or a trim removed before the group had handled them, since its last reset. An upper bound. Omitted if there are none. */
  dropped?: number | undefined
  /** When the group last skipped dropped records, in milliseconds since 1970. Omitted while it has yet to skip some. */
  droppedAt?: number | undefined
  /** Set while the group is paused. */
  isPaused?: true | undefined
  /** The topics that the group's transactions have appended to, up to 100. Omitted if there are none. */
  outputs?: string[] | undefined
  /** The delivery counts, summed over all partitions. Omitted if there are none. */
  deliveries?: GroupDeliveries | undefined
  /** The group's progress in each partition. */
  partitions: GroupPartition[]
}

/** A member of a consumer group. */
export interface GroupMember extends MemberIdentity {
  /** Identifies the consumer until it leaves. */
  id: number
  /** The partitions that are assigned to it. */
  partitions: number[]
  /** Set while its thread has been blocked for a second or more: for at least how many milliseconds. */
  blockedMs?: number | undefined
}

/** A group's progress in one partition, and the partition's owner. */
export interface GroupPartition extends GroupPartitionStats {
  /** The first retained offset. */
  first: number
  /** One past the last acknowledged offset. */
  next: number
  /** The id of the member to which the partition is assigned, or null. */
  member: number | null
}

function isOffsetsByPartition(value: unknown): boolean {
  const entries = typeof value === 'object' && value !== null ? Object.entries(value) : []
  const isEntry = ([key, offset]: [string, number]): boolean =>
    /^(0|[1-9]\d*)$/.test(key) && Number.isSafeInteger(offset) && offset >= 0
  return entries.length > 0 && entries.every(isEntry)
}

const resetGroupOptions = z.later(() =>
  z.optionsOf<ResetGroupOptions>()({
    to: z.union([
      z.enum(['start', 'end']),
      z.whole(0),
      z.date(),
      z.pipe(
        z.known<Record<number, number>>(isOffsetsByPartition, 'offsets by partition'),
        z.transform((offsets) => ({ ...offsets })),
      ),
    ]),
    partition: z.optional(z.whole(0)),
    dryRun: z.optional(z.boolean()),
    signal: z.optional(abortSignal()),
  }),
)

const deleteGroupOptions = z.later(() =>
  z.optionsOf<DeleteGroupOptions>()({ dryRun: z.optional(z.boolean()), signal: z.optional(abortSignal()) }),
)

export const checkResetGroupOptions = (options: ResetGroupOptions | undefined): ResetGroupOptions =>
  checkOptions(resetGroupOptions(), options ?? ({} as ResetGroupOptions))

export const checkDeleteGroupOptions = (options: DeleteGroupOptions): DeleteGroupOptions =>
  checkOptions(deleteGroupOptions(), options)
