// Operations that browse and search records.

import type { LogRecord, Topic } from '@walrus-log/actors'
import { maxOf, toBase64, WalrusError } from '@walrus-log/core'
import { readPage } from '../records/browse.js'
import { decodeShown } from '../records/decode.js'
import { FILTER_SHAPE } from '../records/filter.js'
import { findKeyWithin } from '../records/find.js'
import { currentOffsets, RANGES, searchTopic } from '../records/search.js'
import { DETAIL_LENGTH, LIST_LENGTH_MAX, showRecord } from '../records/shown.js'
import * as z from '../schema.js'
import { existingTopic, operation, optionalWhole, text, time, whole, wholeUpTo } from './operation.js'

const RECORD = { topic: text, partition: whole, offset: whole }
const offsets = z.record(z.string(), whole).optional().describe('offsets by partition')
const position = z
  .union([z.enum(['start', 'end']), whole, time])
  .optional()
  .describe("'start', 'end', an offset, or a time such as 2026-01-31 12:00")
/** September 2001 in seconds since 1970. A smaller number is not taken for a time. */
const EPOCH_TIME_MIN = 1e9

export const RECORD_OPERATIONS = {
  records: operation(
    {},
    { topic: text, partition: optionalWhole, before: offsets, after: offsets, limit: wholeUpTo(500, 50) },
    async ({ walrus, signal, decode }, { topic: name, ...request }) => {
      const topic = await existingTopic(walrus, name)
      const page = await readPage(topic, request, signal)
      await decodeShown(decode, topic, page.records)
      return page
    },
  ),
  record: operation({}, RECORD, async ({ walrus, signal, decode }, { topic: name, ...place }) => {
    const topic = await existingTopic(walrus, name)
    const shown = await withRecord(topic, place, signal, (record) =>
      showRecord(record, topic.config.codec, DETAIL_LENGTH),
    )
    await decodeShown(decode, topic, [shown], DETAIL_LENGTH)
    return shown
  }),
  recordBytes: operation({}, RECORD, async ({ walrus, signal }, { topic, ...place }) =>
    withRecord(await existingTopic(walrus, topic), place, signal, ({ bytes }) => ({
      base64: bytes && toBase64(bytes),
    })),
  ),
  search: operation(
    {},
    {
      ...{ topic: text, ...FILTER_SHAPE, partition: optionalWhole, from: position, to: position },
      ...{ covered: RANGES.optional().describe('ranges of offsets'), limit: wholeUpTo(1000, 100) },
    },
    async ({ walrus, signal, progress, decode }, { topic: name, ...options }) => {
      const topic = await existingTopic(walrus, name)
      const from = await positionIn(topic, 'from', options)
      const to = await positionIn(topic, 'to', options)
      return searchTopic(walrus, topic, { ...options, from, to, decode, signal, onProgress: progress })
    },
  ),
  find: operation(
    {},
    { key: text, limit: optionalWhole, lengthMax: optionalWhole },
    ({ walrus, signal, progress, decode }, { key, ...options }) =>
      findKeyWithin(walrus, key, { ...options, decode, signal, onProgress: progress }, LIST_LENGTH_MAX),
  ),
}

/** Like `walrus read`, refuses to start beyond the end. A search would otherwise report that nothing matches. */
async function positionIn(
  topic: Topic<unknown>,
  field: 'from' | 'to',
  options: { partition?: number | undefined } & Partial<Record<'from' | 'to', z.output<typeof position>>>,
): Promise<number | Date | undefined> {
  const given = options[field]
  if (given === 'start') return 0
  if (given === 'end') return Number.MAX_SAFE_INTEGER
  if (typeof given !== 'number' || (field === 'to' && given < EPOCH_TIME_MIN)) return given
  const end = maxOf((await currentOffsets(topic, options.partition)).map(({ to }) => to))
  if (given <= end) return given
  const message = `${field} is the offset ${given}, but the records end at offset ${end}; give a lower offset, or a time such as 2026-01-31 12:00`
  throw new WalrusError('INVALID_ARGUMENT', message, { field })
}

async function withRecord<Result>(
  topic: Topic<unknown>,
  { partition, offset }: { partition: number; offset: number },
  signal: AbortSignal,
  use: (record: LogRecord<unknown>) => Result,
): Promise<Result> {
  for await (const batch of topic.read({ partition, from: offset, to: offset + 1, redriven: true, signal }))
    for (const record of batch) return use(record)
  const message = `partition ${partition} of ${topic.name} has no record at offset ${offset}; it may have been compacted away, or not be written yet`
  throw new WalrusError('OFFSET_OUT_OF_RANGE', message, { offset })
}
