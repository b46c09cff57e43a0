import { checkOptions, TIMER_MS_MAX } from '@walrus-log/core'
import { type CloseOptions, closeOptions } from './system-options.js'

/** Returns the deadline, capped at the longest timer delay (about 25 days). Throws `INVALID_ARGUMENT`. */
export const deadlineOf = (options: CloseOptions): number =>
  Math.min(checkOptions(closeOptions(), options).deadlineMs, TIMER_MS_MAX)
