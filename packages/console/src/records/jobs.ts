// Converts jobs to plain data for the page and the commands.

import type { JobInfo, JobQueue } from '@walrus-log/actors'
import type { Decode } from '../decode-types.js'
import { decoderFor, showDecoded } from './decode.js'
import { PREVIEW_LENGTH, type Shown, showBytes, showStored, showValue } from './shown.js'

/** A job as plain data. Its error is truncated like its values, and a preview has no stack. */
export interface ShownJob extends Omit<JobInfo, 'input' | 'progress' | 'result'> {
  /** Null if the job has no input, or its record is damaged. */
  input: Shown | null
  /** The last progress, while it runs. A read-only log does not know it. */
  progress?: Shown | undefined
  /** The handler's result, if it has returned one. */
  result?: Shown | null | undefined
  /** Set if its input, result or error cannot be read from the log. */
  isDamaged?: true | undefined
}

/** `decode` applies only to the input, because a result has another schema. */
export async function showJob(
  { topic }: JobQueue,
  stored: ReturnType<JobQueue['storedOf']>,
  decode: Decode | undefined,
  lengthMax = PREVIEW_LENGTH,
): Promise<ShownJob> {
  const { input, progress, result, error, stack, ...facts } = stored.info
  const { codec } = topic.config
  const show = (bytes: Uint8Array | null, value: unknown): Shown | null =>
    bytes !== null && value === undefined ? showBytes(bytes, lengthMax) : showStored({ bytes, value }, codec, lengthMax)
  const record = { bytes: stored.input ?? null, key: Buffer.from(facts.id), headers: stored.headers }
  return {
    ...facts,
    input: await showDecoded(decoderFor(decode, topic), record, show(record.bytes, input), lengthMax),
    ...(progress !== undefined && { progress: showValue(progress, lengthMax) }),
    ...(stored.result !== null && { result: show(stored.result, result) }),
    ...(error !== undefined && { error: error.length > lengthMax ? `${error.slice(0, lengthMax)}…` : error }),
    ...(stack !== undefined && lengthMax > PREVIEW_LENGTH && { stack }),
    ...(stored.isDamaged && { isDamaged: true }),
  }
}
