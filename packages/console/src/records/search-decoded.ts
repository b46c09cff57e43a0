// The part of a search that looks at decoded values. It runs in the calling thread, where the application's `decode` function is.

import { setImmediate } from 'node:timers/promises'
import type { LogRecord, Topic } from '@walrus-log/actors'
import { type OffsetRange, rangesIn } from './coverage.js'
import { type Decoder, showEither } from './decode.js'
import { matcherOf } from './filter.js'
import type { SliceArgs, SlicePart } from './search.scan.js'
import { attempt, showRecord } from './shown.js'

/** How many values are decoded at a time. The application gets a turn of the event loop after each such step. */
const RECORDS_AT_ONCE = 100

/** Yields a part for each step. Rejects once `signal` has aborted. */
export async function* searchDecoded(
  topic: Topic<unknown>,
  ranges: readonly OffsetRange[],
  decoder: Decoder,
  { filter, codec, limit, keepsNewest, lengthMax, skip }: SliceArgs,
  signal: AbortSignal,
): AsyncGenerator<SlicePart, void, undefined> {
  const { grep, where, ...others } = filter
  const beforeDecoding = matcherOf(others, codec)
  const [asStored, asDecoded] = [matcherOf({ grep, where }, codec), matcherOf({ grep, where }, 'decoded')]
  const search = async (records: LogRecord<unknown>[], covered: OffsetRange): Promise<SlicePart> => {
    const part = { covered, lost: 0, undecoded: 0, matches: 0, records: [] as SlicePart['records'] }
    for (const [index, decoded] of (await Promise.all(records.map(decoder))).entries()) {
      const record = records[index]
      const { key, bytes, offset } = record
      const view = { key, bytes, headers: attempt(() => record.headers), value: decoded.value } as LogRecord<unknown>
      // A getter of the decoded value may throw.
      const isMatch = decoded.value === undefined ? asStored.matches(record) : attempt(() => asDecoded.matches(view))
      if (decoded.error !== undefined || isMatch === undefined) part.undecoded++
      if (!isMatch) continue
      const shown = showRecord(record, codec, lengthMax)
      part.records.push({ ...shown, value: shown.value && showEither(decoded, shown.value, lengthMax) })
      if (++part.matches >= limit && !keepsNewest) return { ...part, covered: { ...covered, to: offset + 1 } }
    }
    await setImmediate()
    return part
  }
  for (const { partition, ...range } of ranges.flatMap((range) => without(range, rangesIn(skip, range.partition)))) {
    let { from } = range
    for await (const batch of topic.read({ partition, ...range, redriven: true, signal })) {
      if (batch.gap !== undefined) {
        const to = Math.min(batch.to, range.to)
        yield { covered: { partition, from, to }, lost: to - Math.max(batch.from, from), matches: 0, records: [] }
        from = to
        continue
      }
      const records = [...batch]
      for (let start = 0; start < records.length; start += RECORDS_AT_ONCE) {
        signal.throwIfAborted()
        const step = records.slice(start, start + RECORDS_AT_ONCE)
        const to = step.at(-1)!.offset + 1
        yield await search(step.filter(beforeDecoding.matches), { partition, from, to })
        from = to
      }
    }
  }
}

/** The parts of a range that are outside the sorted `holes`. */
function without({ partition, from, to }: OffsetRange, holes: readonly OffsetRange[]): OffsetRange[] {
  const starts = [from, ...holes.map((hole) => Math.max(hole.to, from))]
  return starts
    .map((start, index) => ({ partition, from: start, to: Math.min(holes[index]?.from ?? to, to) }))
    .filter((part) => part.from < part.to)
}
