// Options, results and filters of the dead-letter calls.

import { type Codec, checkOptions, invalidOption, isUint8Array, TIMER_MS_MAX } from '@walrus-log/core'
import * as z from '../../../runtime/schema.js'
import { abortSignal } from '../../common/call-options.js'
import { groupOf, selects } from '../../common/error-patterns.js'
import type { LogRecord } from '../../read/batch.js'
import { CODECS, isBytes } from '../../values/codec.js'
import type { DeadLetter } from '../dead-letters.js'

/** Selects dead letters. A letter must meet all of the given conditions. */
export type DeadLetterFilter = {
  /** Matches letters whose error contains this text, or whose error pattern equals it. Default: any. */
  error?: string | undefined
  /** Matches letters whose error has this pattern, as shown by `DeadLetterError`. Default: any. */
  pattern?: string | undefined
  /** Matches letters with this key. Default: any. */
  key?: string | Uint8Array | undefined
  /** Matches letters that failed in this topic. Default: any. */
  topic?: string | undefined
  /** Matches letters that failed in this group. Default: any. */
  group?: string | undefined
  /** Matches letters in this partition of the dead-letter topic. Default: any. */
  partition?: number | undefined
  /** Matches the letter at this offset of the dead-letter topic. Requires `partition` if that topic has several partitions. Default: any. */
  offset?: number | undefined
  /**
   * Matches letters below these offsets, by partition. Pass `DeadLetterList.ends` to exclude letters that arrived after the listing.
   * Default: the ends at the time of the call.
   */
  ends?: readonly number[] | undefined
}

/** Options of `topic.redrive` and `topic.discard`. */
export type RedriveOptions = DeadLetterFilter & {
  /** The maximum number of dead letters. Default: all that match. */
  limit?: number | undefined
  /** Only counts the letters, and rejects if the call would. It also works in a read-only log. Default: false. */
  dryRun?: boolean | undefined
  /**
   * How long a redrive waits for a full buffer to take another letter, in milliseconds. It then rejects with `TOPIC_FULL`, and the remaining letters
   * stay pending. Default: no limit.
   */
  waitMs?: number | undefined
  /** Aborts the call between two batches of dead letters. It rejects with the signal's reason. */
  signal?: AbortSignal | undefined
}

/** Options of `topic.redrive` that replace the value of the one letter at `offset`. Its key and headers stay. */
export type LetterEdit<Value = unknown> = {
  /** The value to deliver, encoded during the call. Null is no value, and needs a letter with a key. Default: the letter's own. */
  value?: Value | null | undefined
  /** Like `value`, but already encoded in the topic's codec. The bytes are copied unchanged, and are not checked. Default: the letter's own. */
  bytes?: Uint8Array | undefined
}

/** Options of `topic.deadLetters`. */
export type DeadLetterOptions = DeadLetterFilter & {
  /** The maximum length of `letters`. Default: 100. */
  limit?: number | undefined
  /** Stops after examining this many pending records, whether they match or not. Default: no limit. */
  examineMax?: number | undefined
  /** Aborts the call, which rejects with the signal's reason. */
  signal?: AbortSignal | undefined
}

/** The pending dead letters, which have been neither redriven nor discarded. */
export interface DeadLetterList<Value = unknown> {
  /** The number of letters that match the filter. */
  count: number
  /**
   * The number of pending records in the topic, regardless of the filter. It is an upper bound if `examineMax`, `partition`, `offset` or
   * `ends` has left some offsets unread.
   */
  pending: number
  /** False if counting stopped early because of `examineMax`. */
  isComplete: boolean
  /** The matching letters grouped by error, most frequent first. At most 1,000 entries, so their sum may be less than `count`. */
  errors: DeadLetterError[]
  /** The matching letters counted by the topic and group in which they failed, largest first. Their sum is `count`. */
  groups: Pick<DeadLetterError, 'topic' | 'group' | 'count'>[]
  /** The oldest matching letters, up to 32 MiB in total. */
  letters: PendingLetter<Value>[]
  /** The end offset of each partition at the time of the listing. */
  ends: number[]
}

/** A dead letter in a `DeadLetterList`. */
export interface PendingLetter<Value = unknown> {
  /** The record in the dead-letter topic. It owns its memory. */
  record: LogRecord<Value>
  /** The letter's origin and error. */
  cause: DeadLetter
}

/** Dead letters that failed in the same group with the same error pattern. */
export interface DeadLetterError {
  /** The error's first line, with `*` in place of numbers, ids and e-mail addresses. A status stays, and so does the server, unless there are many. */
  pattern: string
  /** The full error of the newest letter. */
  example: string
  /** The topic in which the records failed. */
  topic: string
  /** The group in which the records failed. */
  group: string
  /** The number of letters. */
  count: number
  /** The time of the first failure, in milliseconds since 1970. */
  firstAt: number
  /** The time of the last failure, in milliseconds since 1970. */
  lastAt: number
}

/** The result of `topic.redrive`. */
export interface RedriveReport {
  /** The number of dead letters appended to their original topics. */
  redriven: number
  /** Letters of compacted topics that stay pending, because they are no longer their key's newest record. Omitted if there are none. */
  superseded?: number
  /** Records skipped because they are not dead letters. */
  skipped: number
}

/** The result of `topic.discard`. */
export interface DiscardReport {
  /** The number of dead letters discarded. */
  discarded: number
  /** Records skipped because they are not dead letters. */
  skipped: number
}

const isOffsets = (value: unknown): boolean =>
  Array.isArray(value) && [...value].every((offset) => Number.isSafeInteger(offset) && offset >= 0)

const selection = z.later(() =>
  z.optionsOf<Omit<DeadLetterOptions, 'examineMax'>>()({
    // Reject an empty string, so that an unset variable in a script cannot match every letter.
    error: z.optional(z.string().check(z.minLength(1))),
    pattern: z.optional(z.string()),
    key: z.optional(
      z.known<string | Uint8Array>((key) => typeof key === 'string' || isUint8Array(key), 'text or bytes'),
    ),
    topic: z.optional(z.string()),
    group: z.optional(z.string()),
    partition: z.optional(z.whole(0)),
    offset: z.optional(z.whole(0)),
    ends: z.optional(z.known<readonly number[]>(isOffsets, 'an array of offsets')),
    limit: z.optional(z.whole(0)),
    signal: z.optional(abortSignal()),
  }),
)

const redriveOptions = z.later(() =>
  z.optionsOf<RedriveOptions>()({
    ...selection().shape,
    dryRun: z.optional(z.boolean()),
    waitMs: z.optional(z.whole(0, TIMER_MS_MAX)),
  }),
)

const deadLetterOptions = z.later(() =>
  z.optionsOf<DeadLetterOptions>()({
    ...selection().shape,
    examineMax: z.optional(z.whole(1)),
  }),
)

const editOptions = z.later(() =>
  z.optionsOf<RedriveOptions & LetterEdit>()({
    ...redriveOptions().shape,
    value: z.optional(z.known<unknown>(() => true, 'a value')),
    bytes: z.optional(z.known<Uint8Array>(isBytes, 'a Uint8Array')),
  }),
)

type LetterTest = (record: LogRecord<unknown>, letter: DeadLetter) => boolean

/** Checked options. `edited` is the encoded value of a `LetterEdit`, and `isChosen` is a further condition. */
export type LetterRunOptions = RedriveOptions & { edited?: Uint8Array | null; isChosen?: LetterTest }

export function checkEditOptions(options: RedriveOptions & LetterEdit, codec: Codec): LetterRunOptions {
  const { value, bytes, ...others } = checkOptions(editOptions(), options)
  if (value === undefined && bytes === undefined) return others
  if (value !== undefined && bytes !== undefined) throw invalidOption('bytes', 'omitted if value is given', bytes)
  if (others.offset === undefined) throw invalidOption('offset', 'the offset of the letter to edit', undefined)
  return { ...others, edited: value === null ? null : new Uint8Array(bytes ?? CODECS[codec].encode(value)) }
}

export const checkRedriveOptions = (options: RedriveOptions): RedriveOptions => checkOptions(redriveOptions(), options)
export const checkDeadLetterOptions = (options: DeadLetterOptions): DeadLetterOptions =>
  checkOptions(deadLetterOptions(), options)

/** See `DeadLetterError.pattern`. */
export const errorPattern = (error: string): string => groupOf(error).replaceAll('…', '*')

/** Returns a predicate for the filter's conditions other than partition and offsets. */
export function letterMatcher(filter: DeadLetterFilter & Pick<LetterRunOptions, 'isChosen'>): LetterTest {
  const { error, pattern, topic, group, isChosen } = filter
  const key = filter.key === undefined ? undefined : Buffer.from(filter.key)
  return (record, letter) =>
    (isChosen === undefined || isChosen(record, letter)) &&
    (topic === undefined || letter.topic === topic) &&
    (group === undefined || letter.group === group) &&
    (key === undefined || (record.key !== null && key.equals(record.key))) &&
    (pattern === undefined || selects(pattern, errorPattern(String(letter.error)))) &&
    (error === undefined || String(letter.error).includes(error) || selects(error, errorPattern(String(letter.error))))
}
