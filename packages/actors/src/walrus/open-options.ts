import { checkOptions, TIMER_MS_MAX, usableCores } from '@walrus-log/core'
import type { LogEvent } from '../log/common/events.js'
import { type LogOptions, logOptions } from '../log/host/log-options.js'
import { inNoContext } from '../runtime/async-context.js'
import * as z from '../runtime/schema.js'
import type { ActorSystemEvent } from '../system/events.js'
import { type CloseOptions, closeOptions, type LogActorsOptions, logActorsOptions } from '../system/system-options.js'

/** An event passed to `onEvent`. */
export type WalrusEvent = LogEvent | ActorSystemEvent

/** Options of `Walrus.open`. */
export type OpenOptions = LogOptions & {
  /** Threads and memory for the log's actor system. Default: as for `ActorSystem.start`. */
  actors?: LogActorsOptions | undefined
  /**
   * Called when a writer ends or restarts, a sync or maintenance fails, or a cursor is moved. Also receives the events of actors and their
   * threads. Default: failures become process warnings; see docs/reference/errors.md.
   */
  onEvent?: ((event: WalrusEvent) => void) | undefined
  /**
   * Joins a shared log on purpose beside any other open of it in this thread, so that neither warns.
   *
   * @internal
   */
  isGuest?: boolean | undefined
  /**
   * Joins a shared log only briefly, and so leaves its files to the applications.
   *
   * @internal
   */
  isCommand?: boolean | undefined
}

const openOptions = z.later(() =>
  z.optionsOf<OpenOptions>()({
    ...logOptions().shape,
    actors: z._default(logActorsOptions(), () => logActorsOptions().parse({})),
    onEvent: z.optional(z.callback<(event: WalrusEvent) => void>()),
    isGuest: z.optional(z.boolean()),
    isCommand: z.optional(z.boolean()),
  }),
)

/** With 64 cores this is the largest arena: enough for two threads on each core that each write to as many partitions as there are cores. */
const LANE_BYTES_PER_CORE = 16 * 1024 * 1024
const LANE_CORES_MAX = 64

export type FilledOpenOptions = z.Filled<typeof openOptions>

export function checkOpenOptions(options: OpenOptions): FilledOpenOptions {
  const filled = checkOptions(openOptions(), options)
  // The owner receives all records on one thread, so more writers would add little but syncs.
  if (filled.shared !== false && options?.writerThreadsMax === undefined) filled.writerThreadsMax = 1
  if (options?.laneBytesMax === undefined)
    filled.laneBytesMax = Math.max(filled.laneBytesMax, Math.min(usableCores(), LANE_CORES_MAX) * LANE_BYTES_PER_CORE)
  const { store } = filled
  if (typeof store !== 'object' || typeof store?.credentials !== 'function') return filled
  // It would otherwise run for ever in the async context of the request that opened the log.
  const provide = store.credentials
  const credentials: typeof provide = (...args) => inNoContext(() => provide(...args))
  return { ...filled, store: { ...store, credentials } }
}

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
