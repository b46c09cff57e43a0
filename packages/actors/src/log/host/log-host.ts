import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import type { ControlCalls } from '../client/calls.js'
import type { HostPlace } from '../client/group-messages.js'
import type { InspectedLog, WalrusStats } from '../shared/stats.js'

/** What stands behind an open log in its opener's thread: one that writes, or one that only reads. */
export interface LogHost extends ControlCalls {
  /** The namespace's. */
  readonly directory: string
  readonly memory: SharedMemory
  readonly groups: { readonly place: HostPlace; close(): void }
  /** Called whenever the host's doorbell was rung. */
  poll(): void
  stats(): WalrusStats
  inspect(): Promise<InspectedLog>
  /** `Walrus.close` has been called: the store's time limit runs from here. */
  beginClosing?(): void
  /** The process is about to end by itself. */
  beforeExit?(): void
  /** Ends all threads. */
  close(): Promise<void>
}
