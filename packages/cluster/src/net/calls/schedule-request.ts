// The schemas of requests to the scheduler, which are untrusted.

import { isScheduleId, SCHEDULE_ID_EXPECTED } from '@walrus-log/actors/internal/log/schedule/protocol.js'
import {
  isUint8Array,
  SCHEDULE_CANCELS_MAX,
  SCHEDULE_ID_LENGTH_MAX,
  SCHEDULE_ITEMS_MAX,
  SCHEDULE_JOBS_MAX,
  SCHEDULE_LISTED_MAX,
  SCHEDULED_BYTES_MAX,
} from '@walrus-log/core'
import * as z from '../../schema.js'

const count = z.int().nonnegative()
const bytes = z.custom<Uint8Array>(isUint8Array).nullable()
const name = z.custom<string>(isScheduleId, `must be ${SCHEDULE_ID_EXPECTED}`)

// The scheduler checks the expression and the zone.
const repeat = z
  .object({
    cron: z.string().nullable(),
    timeZone: z.string().max(SCHEDULE_ID_LENGTH_MAX),
    everyMs: z.int().positive().nullable(),
    atMs: count.nullable(),
    missed: z.enum(['one', 'each']),
    isTraced: z.boolean(),
  })
  .refine(({ cron, everyMs }) => (cron === null) !== (everyMs === null), 'needs either cron or everyMs')

const item = z.object({
  dueMs: z.number().nonnegative(),
  partition: count.nullable(),
  key: bytes,
  headers: bytes,
  value: bytes,
  name: name.optional(),
  replace: z.boolean().optional(),
  repeat: repeat.optional(),
})

const bytesOf = (items: z.output<typeof item>[]): number =>
  items.reduce(
    (sum, { key, headers, value }) => sum + (key?.length ?? 0) + (headers?.length ?? 0) + (value?.length ?? 0),
    0,
  )

export const scheduleRequest = z
  .object({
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
      )
      .refine(
        (items) => items.filter(({ repeat }) => repeat !== undefined).length <= SCHEDULE_JOBS_MAX,
        `must have at most ${SCHEDULE_JOBS_MAX} recurring records`,
      ),
    cancels: z.array(count).max(SCHEDULE_CANCELS_MAX),
    cancelEpochs: z.array(count.nullable()).max(SCHEDULE_CANCELS_MAX).optional(),
    cancelNames: z.array(name).max(SCHEDULE_CANCELS_MAX).optional(),
    run: name.optional(),
    pause: z.object({ id: name, isPaused: z.boolean() }).optional(),
  })
  .refine(
    ({ cancels, cancelNames = cancels }) => cancelNames.length === cancels.length,
    'needs a name for each cancellation',
  )
  .refine(({ items, run }) => run === undefined || items.length === 0, 'cannot have both run and items')
  .refine(
    ({ items, run, pause }) => pause === undefined || (run === undefined && items.length === 0),
    'cannot have pause with run or items',
  )

export const pendingQuery = z.object({
  topic: z.string(),
  createdMs: count,
  limit: count.max(SCHEDULE_LISTED_MAX),
  key: bytes,
  recurring: z.boolean().optional(),
})
