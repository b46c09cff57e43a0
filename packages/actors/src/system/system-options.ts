import { type HeapLimits, heapLimits } from '../runtime/heap-limits.js'
import { ARENA_CHUNK_BYTES, ARENA_CHUNKS_MAX } from '../runtime/memory/layout.js'
import * as z from '../runtime/schema.js'
import type { OnActorSystemEvent } from './events.js'
import { ARENA_BYTES_DEFAULT } from './transport/actor-memory.js'
import { THREADS_MAX } from './transport/layout.js'

const MEMORY_BYTES_MIN = 32 * ARENA_CHUNK_BYTES

/** Options for the threads and memory of actors. */
export type LogActorsOptions = {
  /** Limit on shared threads, which start on demand. Default: the number of cores minus one, at least 1. */
  sharedThreadsMax?: number | undefined
  /** Bytes of memory for messages in flight between threads. Pages are touched only when used. Default: 512 MiB. */
  memoryBytes?: number | undefined
  /**
   * Heap limits of a pinned thread, as in `worker_threads`. A thread that exceeds them ends with the reason `'out-of-memory'`.
   * Default: Node's limits.
   */
  resourceLimits?: HeapLimits | undefined
  /**
   * A thread that has work, but has not returned to its loop for this many milliseconds, is reported as blocked. Default:
   * 5,000.
   */
  blockedMs?: number | undefined
  /**
   * Whether threads poll or block briefly before they sleep. This lowers latency. Polling uses cores that other processes may need, and
   * blocking can delay the timers and sockets of an actor's thread by up to a millisecond.
   * Default: true.
   */
  polling?: boolean | undefined
}

export const logActorsOptions = z.later(() =>
  z.optionsOf<LogActorsOptions>()({
    sharedThreadsMax: z.optional(z.whole(1, THREADS_MAX - 1)),
    memoryBytes: z._default(z.whole(MEMORY_BYTES_MIN, ARENA_CHUNKS_MAX * ARENA_CHUNK_BYTES), ARENA_BYTES_DEFAULT),
    resourceLimits: z.optional(heapLimits()),
    blockedMs: z._default(z.number().check(z.minimum(10)), 5_000),
    polling: z._default(z.boolean(), true),
  }),
)

/** Options of `ActorSystem.start`. */
export type ActorSystemOptions = LogActorsOptions & {
  /**
   * Called when actors are spawned, fail, restart or end, and for undelivered messages and thread events. Default: failures become process
   * warnings.
   */
  onEvent?: OnActorSystemEvent | undefined
}

export const systemOptions = z.later(() =>
  z.optionsOf<ActorSystemOptions>()({
    ...logActorsOptions().shape,
    onEvent: z.optional(z.callback<OnActorSystemEvent>()),
  }),
)

export type FilledSystemOptions = z.Filled<typeof systemOptions>

/** Options of `close`. */
export type CloseOptions = {
  /** How long actors have to stop before their threads are terminated, in milliseconds. Default: 10,000. */
  deadlineMs?: number | undefined
}

export const closeOptions = z.later(() =>
  z.optionsOf<CloseOptions>()({ deadlineMs: z._default(z.number().check(z.minimum(0)), 10_000) }),
)
