// What the host of a shared log and its forwarding thread tell each other, beyond the calls that a cluster's client makes too.
//
// Every process is a client. One of them is also the *owner*: its forwarding thread opens the files as an ordinary log, and serves all
// clients, including its own process. See packages/cluster/src/shared/README.md.

import type { EncodedError } from '@walrus-log/core'
import type { LogEvent } from '../../common/events.js'
import type { FilledLogOptions } from '../../host/log-options.js'
import type { WalrusStats } from '../../stats/stats.js'

/** What the forwarding thread needs to find the owner, or to become it. */
export interface SharedLogData {
  root: string
  /** The namespace's directory. */
  directory: string
  /** Its `fileIdOf` when the log was opened. */
  directoryId: string | undefined
  timeoutMs: number
  /** The options with which this process opens the files. They contain no functions. */
  options: FilledLogOptions & { isCommand?: boolean | undefined }
  /** The broadcast channel on which the opening thread runs `store.credentials`, if that is a function. */
  credentialsChannel: string | undefined
  /** A word of shared memory that outlives the forwarding thread. That thread sets it to 1 once it has seen the log mirrored. */
  wasMirrored?: Int32Array | undefined
}

/** How the processes of a host have a shared log open: with the option `store`, or without it. */
export type Mirroring = 'mirrored' | 'unmirrored'

export interface OwnerState {
  /** Different for each time that a process opens the files. */
  term: string
  pid: number
  /** Where the log is mirrored. */
  storeUrl: string | undefined
  /** Whether another host has taken over the log in its store. */
  isFenced: boolean
  /** Whether the owner has asked to be the owner. */
  isPreferred: boolean
  stats: WalrusStats
  /** The `LogHandle` of the open files. Only the owner's own process gets it. */
  handle?: unknown
  /** Identifies this process's session to the owner, for a direct connection. Version 1 of the protocol has none. */
  key?: number | undefined
}

export type SentEvent = Omit<LogEvent, 'error'> & { error?: EncodedError }

/** What has happened since the last call of `SharedCalls.news`. */
export interface OwnerUpdate {
  /** Omitted while the owner is opening the files. */
  state?: OwnerState | undefined
  events: SentEvent[]
  /** The topics that were altered or deleted, or `'all'` if any may have been. */
  topics: string[] | 'all'
}

export interface SharedCalls {
  /** Resolves once an owner has opened the files. Rejects if this process has tried, and failed. */
  join(): Promise<OwnerState>
  /** Waits for news, without a timeout. One call at a time. */
  news(): Promise<OwnerUpdate>
  /** Whether an owner that is not preferred should make way for this process. */
  prefer(isPreferred: boolean): Promise<void>
  /** See `StoreCalls.stored`. */
  stored(waitsForever: boolean, changedTopic?: string): Promise<void>
  /** Like `stored`, but does not wait if this process has changed nothing and is not the owner. */
  changesStored(): Promise<void>
  /** From now on, no call waits for the store without a timeout. */
  beginClosing(): Promise<void>
  /** The main thread has sent batches directly. The owner starts the calls after this one only once it has received so many frames. */
  sentDirectly(frames: number): void
  /** Makes the owner close the direct connection before it takes further batches of this thread. */
  endDirect(): void
}

/** For a service that needs the open files, and so runs in the owner. */
export interface LogOwnership {
  /**
   * Makes this process preferred as the owner, until the returned function is called. `onState` receives the current state, and later ones.
   * It receives undefined when the log closes.
   */
  want(onState: (state: OwnerState | undefined) => void): () => void
}
