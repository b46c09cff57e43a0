// Reads the values of records that a list knows only by their places.

import type { RecordPlace, Topic } from '@walrus-log/actors'
import type { Decode } from '../decode-types.js'
import { decoderFor, runsOf, showDecoded } from './decode.js'
import { type Shown, showStored } from './shown.js'

/** No further record is read after this many bytes, because the page asks again every two seconds. */
const READ_BYTES_MAX = 8 * 1024 * 1024

/** Adds the beginning of each record's value. A record that is gone, cannot be read, or is beyond the read budget gets none. */
export async function withPreviews<Place extends RecordPlace>(
  topic: Topic<unknown>,
  places: readonly Place[],
  decode: Decode | undefined,
  signal: AbortSignal,
): Promise<(Place & { value?: Shown | null })[]> {
  const decoder = decoderFor(decode, topic)
  const values = new Map<Place, Promise<Shown | null>>()
  let bytes = 0
  for (const run of runsOf(places)) {
    if (bytes > READ_BYTES_MAX) break
    const wanted = new Map(run.map((place) => [place.offset, place]))
    const [{ partition, offset: from }] = run
    try {
      for await (const batch of topic.read({ partition, from, to: run.at(-1)!.offset + 1, redriven: true, signal })) {
        for (const record of batch) {
          bytes += record.bytes?.length ?? 0
          const place = wanted.get(record.offset)
          if (place) values.set(place, showDecoded(decoder, record, showStored(record, topic.config.codec)))
        }
        if (bytes > READ_BYTES_MAX) break
      }
    } catch {
      signal.throwIfAborted()
    }
  }
  return Promise.all(
    places.map(async (place) => (values.has(place) ? { ...place, value: await values.get(place)! } : place)),
  )
}
