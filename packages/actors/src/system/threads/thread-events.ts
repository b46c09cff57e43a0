import type { End } from '../kernel/definition.js'

interface OfThread<Type> {
  /** What has become of the thread. */
  type: Type
  /** Its number in the system. */
  thread: number
  /** What it is called in `inspect()` and in metrics. */
  name: string
}

interface ThreadEnded extends OfThread<'thread-ended'> {
  /** How. */
  end: End
}

/** An actor blocks it. */
interface ThreadBlocked extends OfThread<'thread-blocked'> {
  /** It has not come to a turn for at least this many milliseconds. */
  ms: number
}

/** What happens to threads, as reported to listeners. */
export type ThreadEvent =
  | OfThread<'thread-started'>
  | ThreadEnded
  | ThreadBlocked
  /** It comes to its turns again. */
  | OfThread<'thread-unblocked'>
  /** It was told to end whatever it does, but others live in it. */
  | OfThread<'thread-not-ended'>

/** A thread, as listeners see it. */
export interface ThreadPlace {
  thread: number
  name: string
  kind: 'pinned' | 'shared' | 'attached'
  loop: 'evented' | 'blocking'
}
