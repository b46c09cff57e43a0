// Where readers and consumers start and stop.

import { type Time, WalrusError } from '@walrus-log/core'
import * as z from '../../runtime/schema.js'

/** A position in a partition: its start, its end, an offset, or the first record at or after a time. */
export type ConsumeFrom = 'start' | 'end' | number | Time

/** Where reading stops in a partition: before an offset, or before the first record at or after a time. */
export type ConsumeTo = number | Time

export const position = z.later(() => z.union([z.literal('start'), z.literal('end'), z.whole(0), z.date()]))

export const endPosition = z.later(() => z.union([z.whole(0), z.date()]))

export const notWithTo = (field: string): WalrusError =>
  new WalrusError('INVALID_ARGUMENT', `option ${field} cannot be combined with option to; leave one out`, { field })
