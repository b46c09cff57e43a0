import { checkOptions } from '@walrus-log/core'
import * as z from '../../runtime/schema.js'
import { abortSignal, isEmptyObject } from '../common/call-options.js'
import { type ConsumeFrom, type ConsumeTo, endPosition, notWithTo, position } from '../common/read-range.js'

/** Options of `topic.read`. */
export type ReadOptions = {
  /** Where to start in each partition: `'start'`, `'end'`, an offset, or the first record at or after a time. Default: `'start'`. */
  from?: ConsumeFrom | undefined
  /**
   * Stops before this offset, or before the first record at or after this time, in each partition. Cannot be combined with `follow` or
   * `positions`. Default: the end.
   */
  to?: ConsumeTo | undefined
  /**
   * Continues from these values of `batch.position`, at most one for each partition. Other partitions are read from their start. If the
   * array is empty, `from: 'end'` starts at the end instead, and first yields an empty batch with each partition's position. `from` cannot
   * be an offset or a time. Default: none. See docs/guide/read-models.md.
   */
  positions?: readonly string[] | undefined
  /** Keeps waiting for new records. Default: false. */
  follow?: boolean | undefined
  /** Aborts the read, which rejects with the signal's reason. */
  signal?: AbortSignal | undefined
  /** Also yields the copies that `redrive` has appended, for which `isRedriven` is true. Default: false. */
  redriven?: boolean | undefined
  /** The partition to read. Default: all partitions. */
  partition?: number | undefined
  /** Prefetches and verifies batches on another thread. Always on in the main thread. Default: false. */
  readAhead?: boolean | undefined
  /**
   * Saves the copy that keeps `bytes`, `key` and a value of the `'bytes'` codec valid. They are then views of shared memory, which holds other
   * records once the next batch is pulled. Default: false. See docs/guide/reading.md.
   */
  reuseMemory?: boolean | undefined
}

const isStrings = (value: unknown): boolean =>
  Array.isArray(value) && [...value].every((each) => typeof each === 'string')

const readOptions = z.later(() =>
  z.optionsOf<ReadOptions>()({
    from: z._default(position(), 'start'),
    to: z.optional(endPosition()),
    positions: z.optional(z.known<readonly string[]>(isStrings, 'an array of strings')),
    follow: z._default(z.boolean(), false),
    redriven: z.optional(z.boolean()),
    signal: z.optional(abortSignal()),
    partition: z.optional(z.whole(0)),
    readAhead: z.optional(z.boolean()),
    reuseMemory: z.optional(z.boolean()),
  }),
)

export type FilledReadOptions = z.Filled<typeof readOptions>

export function checkReadOptions(options: ReadOptions): FilledReadOptions {
  if (isEmptyObject(options)) return { from: 'start', follow: false }
  const checked = checkOptions(readOptions(), options)
  if (checked.to !== undefined && checked.follow) throw notWithTo('follow')
  if (checked.to !== undefined && checked.positions !== undefined) throw notWithTo('positions')
  return checked
}
