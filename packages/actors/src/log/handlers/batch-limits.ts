// The limits of batches. Checking them loads nothing else of batches.

import { TIMER_MS_MAX } from '@walrus-log/core'
import * as z from '../../runtime/schema.js'

/** The most items in any batch. */
export const ITEMS_MAX = 1_000_000
/** The engine runs at least this many calls at once, because an outage shows only in several records. */
const CALLS_MIN = 8

export interface BatchLimits {
  itemsMax: number
  waitMs: number
  /** The number of concurrent calls. */
  parallel: number
  timeoutMs: number | undefined
}

/** A part of the schemas of `transformBatch` and `workBatch`. */
export const batchFields = (itemsMax: number) => ({
  itemsMax: z._default(z.whole(1, itemsMax), 100),
  waitMs: z._default(z.whole(0, TIMER_MS_MAX), 0),
})

/** How many calls the engine must run at once. */
export const callsFor = ({ itemsMax, parallel }: Pick<BatchLimits, 'itemsMax' | 'parallel'>): number =>
  parallel === 0 ? 0 : Math.max(itemsMax * parallel, CALLS_MIN)
