// Converts jobs to plain data for the page and the commands.

import type { JobQueue } from '@walrus-log/actors'
import type { Decode } from '../decode-types.js'
import { decoderFor, showDecoded } from './decode.js'
import { PREVIEW_LENGTH, type Shown, type ShownJob, showBytes, showStored, showValue } from './shown.js'

export const cutError = (error: string, lengthMax = PREVIEW_LENGTH): string =>
  error.length > lengthMax ? `${error.slice(0, lengthMax)}…` : error

/** `decode` applies only to the input, because a result has another schema. */
export async function showJob(
  { topic }: JobQueue,
  stored: ReturnType<JobQueue['admin']['storedOf']>,
  decode: Decode | undefined,
  lengthMax = PREVIEW_LENGTH,
): Promise<ShownJob> {
  const { input, progress, saved, result, error, stack, ...facts } = stored.info
  const { codec } = topic.config
  const show = (bytes: Uint8Array | null, value: unknown): Shown | null =>
    bytes !== null && value === undefined ? showBytes(bytes, lengthMax) : showStored({ bytes, value }, codec, lengthMax)
  const record = { bytes: stored.input ?? null, key: Buffer.from(facts.id), headers: stored.headers }
  return {
    ...facts,
    input: await showDecoded(decoderFor(decode, topic), record, show(record.bytes, input), lengthMax),
    ...(progress !== undefined && { progress: showValue(progress, lengthMax) }),
    ...(saved !== undefined && { saved: showValue(saved, lengthMax) }),
    ...(stored.result !== null && { result: show(stored.result, result) }),
    ...(error !== undefined && { error: cutError(error, lengthMax) }),
    ...(stack !== undefined && lengthMax > PREVIEW_LENGTH && { stack }),
    ...(stored.isDamaged && { isDamaged: true }),
  }
}
