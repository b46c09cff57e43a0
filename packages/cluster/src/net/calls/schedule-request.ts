// The schemas of requests to the scheduler, which are untrusted.

import {
  isUint8Array,
  SCHEDULE_CANCELS_MAX,
  SCHEDULE_ITEMS_MAX,
  SCHEDULE_LISTED_MAX,
  SCHEDULED_BYTES_MAX,
} from '@walrus-log/core'
import * as z from '../../schema.js'

const count = z.int().nonnegative()
const bytes = z.custom<Uint8Array>(isUint8Array).nullable()

const item = z.object({
  dueMs: z.number().nonnegative(),
  partition: count.nullable(),
  key: bytes,
  headers: bytes,
  value: bytes,
})

const bytesOf = (items: z.output<typeof item>[]): number =>
  items.reduce(
    (sum, { key, headers, value }) => sum + (key?.length ?? 0) + (headers?.length ?? 0) + (value?.length ?? 0),
    0,
  )

export const scheduleRequest = z.object({
  topic: z.string(),
  createdMs: count,
  client: count,
  request: count,
  items: z
    .array(item)
    .max(SCHEDULE_ITEMS_MAX)
    .refine((items) => bytesOf(items) <= SCHEDULED_BYTES_MAX, `must total at most ${SCHEDULED_BYTES_MAX} bytes`)
    .refine(
      (items) => items.every(({ key, value }) => key !== null || value !== null),
      'a record without a value needs a key',
    ),
  cancels: z.array(count).max(SCHEDULE_CANCELS_MAX),
  cancelEpochs: z.array(count.nullable()).max(SCHEDULE_CANCELS_MAX).optional(),
})

export const pendingQuery = z.object({
  topic: z.string(),
  createdMs: count,
  limit: count.max(SCHEDULE_LISTED_MAX),
  key: bytes,
})
