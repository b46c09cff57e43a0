import { types } from 'node:util'
import { WalrusError } from '@walrus-log/core'
import { type ActorBuffers, ActorMemory } from './transport/actor-memory.js'
import { ACTOR_CONTROL_WORDS, ACTOR_MEMORY_MAGIC, HEADER_MAGIC_AT } from './transport/layout.js'

/** What another thread needs to attach to an actor system. Send it through `workerData` or `postMessage`. */
export interface ActorSystemHandle {
  /** Distinguishes a handle from other messages. */
  kind: 'walrus-actor-system-handle'
  /** Identifies the system within the process. */
  system: number
  /** The `worker_threads.threadId` of the thread that started the system. */
  opener: number
  /**
   * The memory that all threads of the system share.
   *
   * @internal
   */
  buffers: ActorBuffers
  /** Whether the system has a listener for actor events. */
  tellsEvents: boolean
}

/** Copies the handle, reading each field once. Throws `INVALID_ARGUMENT` if it is invalid. */
export function copySystemHandle(handle: ActorSystemHandle): ActorSystemHandle {
  let cause: unknown
  try {
    const { kind, system, opener, buffers, tellsEvents } = handle
    const { control, arena } = buffers
    const isHandle =
      kind === 'walrus-actor-system-handle' &&
      Number.isSafeInteger(system) &&
      Number.isSafeInteger(opener) &&
      typeof tellsEvents === 'boolean' &&
      types.isSharedArrayBuffer(control) &&
      control.byteLength >= ACTOR_CONTROL_WORDS * 4 &&
      types.isSharedArrayBuffer(arena)
    if (isHandle) return { kind, system, opener, buffers: { control, arena }, tellsEvents }
  } catch (error) {
    cause = error
  }
  throw new WalrusError(
    'INVALID_ARGUMENT',
    'attach() takes the result of handle() from the thread that started the system',
    {
      field: 'handle',
      cause,
    },
  )
}

/** Throws `INVALID_ARGUMENT` if the memory has another version's layout. */
export function systemMemory(buffers: ActorBuffers): ActorMemory {
  const memory = new ActorMemory(buffers)
  if (memory.words[HEADER_MAGIC_AT] === ACTOR_MEMORY_MAGIC) return memory
  throw new WalrusError(
    'INVALID_ARGUMENT',
    'the handle comes from another version of this package; use one version in all threads',
    { field: 'handle' },
  )
}

/** The data that every thread of a system receives at startup, in addition to its slot in shared memory. */
export interface SystemThreadData {
  system: ActorSystemHandle
  /** The handle of the system's log. */
  log: unknown
}

/** A thread's `context.walrus`. `end` waits for the actors' appends, and rejects if any was refused. */
export interface ThreadsLog {
  end(): Promise<void>
}
