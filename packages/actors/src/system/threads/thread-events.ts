import type { End } from '../kernel/definition.js'

interface OfThread<Type> {
  /** What happened to the thread. */
  type: Type
  /** The thread's number in the system. */
  thread: number
  /** The thread's name in `inspect()` and in metrics. */
  name: string
}

interface ThreadEnded extends OfThread<'thread-ended'> {
  /** How the thread ended. */
  end: End
}

/** An actor is blocking the thread. */
interface ThreadBlocked extends OfThread<'thread-blocked'> {
  /** The thread has not returned to its loop for at least this many milliseconds. */
  ms: number
}

/** A lifecycle event of a thread. */
export type ThreadEvent =
  | OfThread<'thread-started'>
  | ThreadEnded
  | ThreadBlocked
  /** A blocked thread is running again. */
  | OfThread<'thread-unblocked'>
  /** A killed actor is blocking the thread, but the thread is shared and so was not terminated. */
  | OfThread<'thread-not-ended'>

export interface ThreadInfo {
  thread: number
  name: string
  kind: 'pinned' | 'shared' | 'attached'
  loop: 'evented' | 'blocking'
}
