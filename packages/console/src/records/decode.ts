// Runs the application's `decode` function. Whatever it throws or returns affects only the record that it was called for.

import type { RecordPlace, Topic } from '@walrus-log/actors'
import { encodeError } from '@walrus-log/core'
import type { Decode, DecodeContext } from '../decode-types.js'
import { attempt, PREVIEW_DECODE_BYTES, PREVIEW_LENGTH, type Shown, type ShownRecord, showValue } from './shown.js'

type Stored = Omit<DecodeContext, 'topic'> & { bytes: Uint8Array | null }

/** Neither member is set if the function has left the value alone. */
export interface Decoded {
  value?: unknown
  error?: string
}

/** Has copied the record when it returns, and never rejects. */
export type Decoder = (record: Stored) => Promise<Decoded>

/** A schema registry that does not answer must not block a view. */
const DECODE_MS = 2000
const REASON_LENGTH_MAX = 500
/** Starting a new read is faster than skipping this many records. */
const SEEK_RECORDS_MIN = 256

/** Undefined unless the topic holds bytes. The console knows the other codecs, and searches them much faster. */
export function decoderFor(decode: Decode | undefined, { name, config }: Topic<unknown>): Decoder | undefined {
  if (decode === undefined || config.codec !== 'bytes') return undefined
  return async (record) => {
    const { bytes, key } = record
    if (bytes === null) return {}
    const headers = attempt(() => record.headers) ?? null
    const origin = (headers?.['walrus-dead-letter'] as { topic?: unknown } | null | undefined)?.topic
    const context = { topic: typeof origin === 'string' ? origin : name, key: key && Buffer.from(key), headers }
    let timer: NodeJS.Timeout | undefined
    try {
      const value = decode(Buffer.from(bytes), context)
      if (typeof (value as Partial<PromiseLike<unknown>> | undefined)?.then !== 'function') return { value }
      const late = new Promise((_resolve, reject) => {
        timer = setTimeout(() => reject(new Error(`decode did not finish within ${DECODE_MS} ms`)), DECODE_MS)
      })
      return { value: await Promise.race([value, late]) }
    } catch (error) {
      return { error: reasonOf(error) }
    } finally {
      clearTimeout(timer)
    }
  }
}

const reasonOf = (error: unknown): string =>
  attempt(() => encodeError(error).message.slice(0, REASON_LENGTH_MAX)) || 'decode has failed'

/** Formats a result of `decode`. Throws if one of its getters does. */
export function showResult(value: unknown, lengthMax: number): Shown {
  if (typeof value !== 'string') return showValue(value, lengthMax)
  return { form: 'text', text: value.slice(0, lengthMax), ...(value.length > lengthMax && { isCut: true }) }
}

/** Shows the decoded value, or else `stored`. */
export function showEither({ value, error }: Decoded, stored: Shown, lengthMax: number): Shown {
  if (error !== undefined) return { ...stored, decodeError: error }
  try {
    return value === undefined ? stored : { ...showResult(value, lengthMax), isDecoded: true }
  } catch (failure) {
    return { ...stored, decodeError: reasonOf(failure) }
  }
}

export async function showDecoded(
  decoder: Decoder | undefined,
  record: Stored,
  stored: Shown | null,
  lengthMax = PREVIEW_LENGTH,
): Promise<Shown | null> {
  if (decoder === undefined || stored === null) return stored
  if (lengthMax <= PREVIEW_LENGTH && record.bytes!.length > PREVIEW_DECODE_BYTES) return stored
  return showEither(await decoder(record), stored, lengthMax)
}

/** Replaces the records' values with decoded ones. It reads their bytes again, because a list keeps only the beginning of each. */
export async function decodeShown(
  decode: Decode | undefined,
  topic: Topic<unknown>,
  records: readonly ShownRecord[],
  lengthMax = PREVIEW_LENGTH,
): Promise<void> {
  const decoder = decoderFor(decode, topic)
  if (decoder === undefined) return
  const wanted = records.filter(({ bytes }) => lengthMax > PREVIEW_LENGTH || bytes <= PREVIEW_DECODE_BYTES)
  const decoding: Promise<unknown>[] = []
  for (const run of runsOf(wanted)) {
    const left = new Map(run.map((shown) => [shown.offset, shown]))
    const { partition, offset: from } = run[0]
    try {
      for await (const batch of topic.read({ partition, from, to: run.at(-1)!.offset + 1, redriven: true }))
        for (const record of batch) {
          const shown = left.get(record.offset)
          if (shown === undefined) continue
          left.delete(record.offset)
          decoding.push(showDecoded(decoder, record, shown.value, lengthMax).then((value) => (shown.value = value)))
        }
    } catch (error) {
      // Retention may have removed the records since they were listed.
      for (const { value } of left.values()) if (value !== null) value.decodeError = reasonOf(error)
    }
  }
  await Promise.all(decoding)
}

/** Groups the records that one read can cover. */
export function runsOf<Place extends RecordPlace>(records: readonly Place[]): Place[][] {
  const runs: Place[][] = []
  for (const record of records.toSorted((one, other) => one.partition - other.partition || one.offset - other.offset)) {
    const last = runs.at(-1)?.at(-1)
    if (last?.partition === record.partition && record.offset - last.offset < SEEK_RECORDS_MIN)
      runs.at(-1)!.push(record)
    else runs.push([record])
  }
  return runs
}
