// Counts what a reset would make a group handle again, and skip. Offsets alone cannot say: a cursor's marks list what was handled out of
// order, compaction leaves gaps, and a redriven record goes to only one group.

import { type GroupCursors, unhandledSpans } from '@walrus-log/core'
import { after } from '../../../runtime/timers.js'
import { isForAnotherGroup } from '../dead-letters.js'
import type { AdministeredTopic } from './administered-topic.js'
import type { ResetEffect } from './group-admin-options.js'
import { offsetCount, readSpans, spansWithin } from './pending-letters.js'

/** Beyond either limit, offsets are counted instead of records. */
const OFFSETS_MAX = 1_000_000
const READ_MS_MAX = 5000

export interface Move {
  partition: number
  /** The new cursor. */
  offset: number
  /** The partition has the offsets [first, next). */
  first: number
  next: number
}

export async function effectOf(
  topic: AdministeredTopic,
  { group, cursors }: GroupCursors,
  moves: readonly Move[],
  given: AbortSignal | undefined,
): Promise<ResetEffect> {
  const parts = moves.map(({ partition, offset, first, next }) => {
    const unhandled = unhandledSpans(
      cursors.find((each) => each.partition === partition) ?? { offset: first },
      first,
      next,
    )
    // The gaps between those spans.
    const handled = [first, ...unhandled, next]
    return { partition, again: spansWithin(handled, offset, next), skipped: spansWithin(unhandled, first, offset) }
  })
  const offsetsOf = (kind: 'again' | 'skipped'): number => offsetCount(parts.flatMap((part) => part[kind]))
  const bounds = { again: offsetsOf('again'), skipped: offsetsOf('skipped'), isExact: false }
  if (bounds.again + bounds.skipped > OFFSETS_MAX) return bounds
  const timeout = new AbortController()
  const timer = after(READ_MS_MAX, () => timeout.abort())
  const signal = given === undefined ? timeout.signal : AbortSignal.any([given, timeout.signal])
  const effect = { again: 0, skipped: 0, isExact: true }
  try {
    for (const part of parts)
      for (const kind of ['again', 'skipped'] as const)
        for await (const records of readSpans(topic, part.partition, part[kind], signal))
          for (const record of records) if (!isForAnotherGroup(record, topic.place.config.name, group)) effect[kind]++
    return effect
  } catch {
    // The reset itself needs neither the right to read nor readable records.
    given?.throwIfAborted()
    return bounds
  } finally {
    timer.cancel()
  }
}
