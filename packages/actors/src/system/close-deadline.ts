import { checkOptions } from '@walrus-log/core'
import { type CloseOptions, closeOptions } from './system-options.js'
import { TIMER_MS_MAX } from './threads/evented-loop.js'

/** Throws `INVALID_ARGUMENT`. Caps the deadline at the longest timer delay, about 25 days. */
export const deadlineOf = (options: CloseOptions): number =>
  Math.min(checkOptions(closeOptions(), options).deadlineMs, TIMER_MS_MAX)
