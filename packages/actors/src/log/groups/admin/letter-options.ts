// What the calls for dead letters take and return, and which letters a filter chooses.

import { checkOptions, isUint8Array } from '@walrus-log/core'
import * as z from '../../../runtime/schema.js'
import type { LogRecord } from '../../read/batch.js'
import { abortSignal } from '../../shared/options.js'
import type { DeadLetter } from '../dead-letters.js'

/** Chooses dead letters. A letter has to meet all conditions that are given. */
export type DeadLetterFilter = {
  /** Its error contains this text, or has this pattern. */
  error?: string | undefined
  /** Its error has this pattern, as `DeadLetterError` shows it. */
  pattern?: string | undefined
  /** It has this key. */
  key?: string | Uint8Array | undefined
  /** It has failed in this topic. */
  topic?: string | undefined
  /** It has failed in this group. */
  group?: string | undefined
  /** It is in this partition of the dead-letter topic. */
  partition?: number | undefined
  /** It is at this offset of the dead-letter topic. Needs `partition` if that topic has several. */
  offset?: number | undefined
  /** It is before these offsets, by partition. With `DeadLetterList.ends`, letters that came after that list are left alone. */
  ends?: readonly number[] | undefined
}

/** Options of `topic.redrive` and `topic.discard`. */
export type RedriveOptions = DeadLetterFilter & {
  /** The maximum number of dead letters. */
  limit?: number | undefined
  /** Aborts the call between two batches of dead letters. It rejects with the signal's reason. */
  signal?: AbortSignal | undefined
}

/** Options of `topic.deadLetters`. */
export type DeadLetterOptions = DeadLetterFilter & {
  /** The maximum length of `letters`. Default: 100. */
  limit?: number | undefined
  /** Stops after this many pending records, whether they match or not. Default: no limit. */
  examineMax?: number | undefined
  /** Aborts the call, which rejects with the signal's reason. */
  signal?: AbortSignal | undefined
}

/** The dead letters that are pending: neither redriven nor discarded. */
export interface DeadLetterList<Value = unknown> {
  /** How many match the filter. */
  count: number
  /** How many records of the topic are pending, whatever the filter. */
  pending: number
  /** False if `examineMax` has ended the count early. */
  isComplete: boolean
  /** The matching letters by error, the most frequent first. At most 1,000. */
  errors: DeadLetterError[]
  /** The oldest matching letters, as far as they fit into 32 MiB. */
  letters: PendingLetter<Value>[]
  /** Where each partition ended. */
  ends: number[]
}

/** A dead letter in a `DeadLetterList`. */
export interface PendingLetter<Value = unknown> {
  /** The record in the dead-letter topic. It owns its memory. */
  record: LogRecord<Value>
  /** Where it came from, and why. */
  cause: DeadLetter
}

/** Dead letters that have failed in one group with the same error. */
export interface DeadLetterError {
  /** The error's first line, with `*` in place of numbers, ids and e-mail addresses. */
  pattern: string
  /** The error of the newest one. */
  example: string
  /** The topic in which they have failed. */
  topic: string
  /** The group in which they have failed. */
  group: string
  /** How many they are. */
  count: number
  /** When the first one failed, in milliseconds since 1970. */
  firstMs: number
  /** When the last one failed. */
  lastMs: number
}

/** The result of `topic.redrive`. */
export interface RedriveReport {
  /** Dead letters that were put back. */
  redriven: number
  /** Records skipped because they are not dead letters. */
  skipped: number
}

/** The result of `topic.discard`. */
export interface DiscardReport {
  /** Dead letters that are no longer pending. */
  discarded: number
  /** Records skipped because they are not dead letters. */
  skipped: number
}

const isOffsets = (value: unknown): boolean =>
  Array.isArray(value) && [...value].every((offset) => Number.isSafeInteger(offset) && offset >= 0)

const redriveOptions = z.later(() =>
  z.optionsOf<RedriveOptions>()({
    // An unset variable in a script must not choose every letter.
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

const deadLetterOptions = z.later(() =>
  z.optionsOf<DeadLetterOptions>()({ ...redriveOptions().shape, examineMax: z.optional(z.whole(1)) }),
)

export const checkRedriveOptions = (options: RedriveOptions): RedriveOptions => checkOptions(redriveOptions(), options)
export const checkDeadLetterOptions = (options: DeadLetterOptions): DeadLetterOptions =>
  checkOptions(deadLetterOptions(), options)

const PATTERN_LENGTH_MAX = 200
/** A status code stays, because it tells errors apart. */
const STATUS = /\b((?:HTTP|status(?: code)?|code)\W{1,2}\d{3})\b/i
const WORD = /[\w.+@-]*\w/g

/** See `DeadLetterError.pattern`. */
export function errorPattern(error: string): string {
  const [line] = error.slice(0, PATTERN_LENGTH_MAX).split('\n', 1)
  const masked = (text: string): string => text.replace(WORD, (word) => (/[\d@]/.test(word) ? '*' : word))
  return line
    .toWellFormed()
    .split(STATUS)
    .map((part, index) => (index % 2 === 0 ? masked(part) : part))
    .join('')
}

/** For the conditions that are not offsets. */
export function letterMatcher(filter: DeadLetterFilter): (record: LogRecord<unknown>, letter: DeadLetter) => boolean {
  const { error, pattern, topic, group } = filter
  const key = filter.key === undefined ? undefined : Buffer.from(filter.key)
  return (record, letter) =>
    (topic === undefined || letter.topic === topic) &&
    (group === undefined || letter.group === group) &&
    (key === undefined || (record.key !== null && key.equals(record.key))) &&
    (pattern === undefined || errorPattern(String(letter.error)) === pattern) &&
    (error === undefined || String(letter.error).includes(error) || errorPattern(String(letter.error)) === error)
}
