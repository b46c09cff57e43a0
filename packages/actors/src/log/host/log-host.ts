import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import type { ControlCalls } from '../client/calls.js'
import type { HostPlace } from '../client/group-messages.js'
import type { LogClient } from '../client/log-client.js'
import type { LogOwnership } from '../forward/protocol/sharing.js'
import type { InspectedLog, WalrusStats } from '../stats/stats.js'
import type { OpenStore } from '../store/store.js'

export interface HostedLog {
  client: LogClient
  host: LogHost
  store: OpenStore | undefined
  /** Releases the resources that the host does not own. Call it once, after the host has closed. */
  release(): Promise<void>
}

/** The implementation of an open log in the thread that opened it: writable, read-only or forwarding. */
export interface LogHost extends ControlCalls {
  /** The namespace's directory. */
  readonly directory: string
  readonly memory: SharedMemory
  readonly groups: { readonly place: HostPlace; close(): void }
  /** Called whenever the host's doorbell rings. */
  poll(): void
  stats(): WalrusStats
  inspect(): Promise<InspectedLog>
  /** Called when an attached thread has ended without closing the log. */
  threadEnded?(client: number): void
  /** Called when `Walrus.close` starts. The store's time limit runs from this point. */
  beginClosing?(): void
  /** Resolves when the committed transactions are in their partitions, or cannot be appended. Undefined if there are none. */
  finishTransactions?(): Promise<void> | undefined
  /** Called when the event loop has drained and the process is about to exit. */
  beforeExit?(): void
  /** Only for a shared log. */
  readonly ownership?: LogOwnership
  /** Stops all threads. */
  close(): Promise<void>
}
