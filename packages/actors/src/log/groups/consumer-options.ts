import { BLOCKED_TIMEOUT_MS_MIN, checkOptions, invalidOption, MEMBER_NAME_MAX } from '@walrus-log/core'
import * as z from '../../runtime/schema.js'
import { abortSignal, type CallOptions } from '../common/call-options.js'
import { type ConsumeFrom, type ConsumeTo, endPosition, notWithTo, position } from '../common/read-range.js'

/** Options of `topic.consumer`. */
export type ConsumerOptions = {
  /**
   * When the cursor is committed: before each next record (`'each'`, the default), after `every` records, or only by `commit` (`'manual'`).
   * A read-only log allows only `'manual'`, which is its default.
   */
  checkpoint?: 'each' | 'manual' | CheckpointEvery | undefined
  /**
   * Where the group starts in partitions in which it has no cursor. Default: `'start'`. Once a buffer has freed records, a new group needs this
   * option, and its calls otherwise reject with `OFFSET_OUT_OF_RANGE`.
   */
  from?: ConsumeFrom | undefined
  /**
   * The consumer ends before this offset, or before the first record at or after this time, in each partition. The group's cursors stay
   * there. Cannot be combined with `follow`. Default: no end.
   */
  to?: ConsumeTo | undefined
  /** A name of up to 255 characters that is shown in the group's member list, next to the host and the process. Default: none. */
  name?: string | undefined
  /**
   * If the consumer's thread is blocked for this many milliseconds, at least 2,000, its partitions go to the group's other consumers, which
   * repeat its uncommitted records. It gets a share again once it runs. Default: it keeps its partitions. See docs/reference/handler-failures.md.
   */
  blockedTimeoutMs?: number | undefined
  /** Whether `for await` waits for new records. If false, it ends when all records are read. Default: true, unless there is a `to`. */
  follow?: boolean | undefined
  /** When this signal aborts, the pending call (or else the next call) rejects with the signal's reason. */
  signal?: AbortSignal | undefined
}

/** Commits a cursor after a number of records. */
export interface CheckpointEvery {
  /** The maximum number of records redelivered after a crash. */
  every: number
}

export const memberName = z.later(() =>
  z.known<string>(
    (name) => typeof name === 'string' && name.length <= MEMBER_NAME_MAX,
    `text of up to ${MEMBER_NAME_MAX} characters`,
  ),
)

const consumerOptions = z.later(() =>
  z.optionsOf<ConsumerOptions>()({
    checkpoint: z._default(z.union([z.enum(['each', 'manual']), z.strictObject({ every: z.whole(1) })]), 'each'),
    from: z._default(position(), 'start'),
    to: z.optional(endPosition()),
    name: z.optional(memberName()),
    blockedTimeoutMs: z.optional(z.whole(BLOCKED_TIMEOUT_MS_MIN)),
    follow: z.optional(z.boolean()),
    signal: z.optional(abortSignal()),
  }),
)

export type FilledConsumerOptions = z.Filled<typeof consumerOptions> & { follow: boolean }

/** Limits on what one call returns. Default: about 1 MiB. */
export type ConsumeLimits = {
  /** The maximum number of records. Default: as many as fit into `bytesMax`. */
  limit?: number | undefined
  /** The maximum size of keys and values, in bytes. A single record may exceed it. Default: 1 MiB, or no bound if there is a `limit`. */
  bytesMax?: number | undefined
  /** Aborts the call, which rejects with the signal's reason and delivers no records. */
  signal?: AbortSignal | undefined
}

const consumeLimits = z.later(() =>
  z.optionsOf<ConsumeLimits>()({
    limit: z.optional(z.whole(1)),
    bytesMax: z.optional(z.whole(0)),
    signal: z.optional(abortSignal()),
  }),
)

/** Options of `consumer.read`. */
export type ConsumeWait = ConsumeLimits & {
  /** Waits until a record is available. The result is then empty only if the consumer was closed. Default: false. */
  wait?: boolean | undefined
}

const consumeWait = z.later(() =>
  z.optionsOf<ConsumeWait>()({
    ...consumeLimits().shape,
    wait: z._default(z.boolean(), false),
  }),
)

/** Options of `consumer.seek`. */
export type SeekOptions = CallOptions & {
  /** The partition. Default: all of the consumer's partitions. */
  partition?: number | undefined
}

const seekOptions = z.later(() =>
  z.optionsOf<SeekOptions>()({ partition: z.optional(z.whole(0)), signal: z.optional(abortSignal()) }),
)

export function checkConsumerOptions(options: ConsumerOptions): FilledConsumerOptions {
  const checked = checkOptions(consumerOptions(), options)
  if (checked.to !== undefined && checked.follow) throw notWithTo('follow')
  return { ...checked, follow: checked.follow ?? checked.to === undefined }
}

const limitsOf = (given: number | object | undefined): object => (typeof given === 'object' ? given : { limit: given })
export const checkConsumeWait = (limits: number | ConsumeWait | undefined): z.Filled<typeof consumeWait> =>
  checkOptions(consumeWait(), limitsOf(limits))
export const checkConsumeLimits = (limits: number | ConsumeLimits | undefined): ConsumeLimits =>
  checkOptions(consumeLimits(), limitsOf(limits))

export function checkSeek(
  to: ConsumeFrom,
  options: SeekOptions,
  partitions: number,
): { position: ConsumeFrom; partition?: number } {
  const checked = {
    ...checkOptions(seekOptions(), options),
    position: checkOptions(position(), to, { name: 'position' }),
  }
  if (checked.partition === undefined || checked.partition < partitions) return checked
  throw invalidOption('partition', `from 0 to ${partitions - 1} in this topic`, checked.partition)
}
