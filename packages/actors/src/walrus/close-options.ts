import { checkOptions, TIMER_MS_MAX } from '@walrus-log/core'
import * as z from '../runtime/schema.js'
import { type CloseOptions, closeOptions } from '../system/system-options.js'

/** Options of `walrus.close`. */
export type LogCloseOptions = CloseOptions & {
  /**
   * How long this thread's stages, sinks, workers and subscriptions may take to finish their running calls first, in milliseconds. The log works
   * as usual meanwhile. Calls that are unfinished by then are aborted, and cost no attempt. The handlers' promises resolve, unless a last commit
   * fails; a consumer without `follow` rejects with `CLOSED`. It does not cover what actors have opened, and `deadlineMs` begins afterwards. Default: 0.
   */
  drainMs?: number | undefined
}

const logCloseOptions = z.later(() =>
  z.optionsOf<LogCloseOptions>()({
    ...closeOptions().shape,
    drainMs: z._default(
      z.known<number>((ms) => typeof ms === 'number' && ms >= 0, 'a non-negative number of milliseconds'),
      0,
    ),
  }),
)

/** Caps `drainMs` at the longest timer delay (about 25 days). Throws `INVALID_ARGUMENT`. */
export function checkCloseOptions(options: LogCloseOptions): z.Filled<typeof logCloseOptions> {
  const filled = checkOptions(logCloseOptions(), options)
  return { ...filled, drainMs: Math.min(filled.drainMs, TIMER_MS_MAX) }
}
