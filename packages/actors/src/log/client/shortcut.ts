// What lanes and readers need of a shared log's direct connection. Its code is in `../direct/`, which only a shared log loads.

import type { ReadPosition, Region } from '@walrus-log/core'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import type { DistantPartition } from '../forward/protocol/destination.js'
import type { RelayReply, RelayRequest } from '../forward/protocol/relay.js'
import type { DirectSender } from '../lanes/partition-lane.js'
import type { WindowContent } from '../pool/window-content.js'
import type { PartitionPlace } from './place.js'

/** Keeps a remote partition's end up to date for one wait. */
export interface Following {
  /** Call before each check for new records. */
  renew(): void
  close(): void
}

export interface PushedWindow {
  region: Region
  bytes: number
  content: WindowContent
  next: ReadPosition
}

export interface Shortcut extends DirectSender {
  /** The caller must be one of the partition's waiters. It may get `wake` instead of a notification. Returns undefined for a closed partition. */
  follow(place: PartitionPlace, wake: () => void): Following | undefined
  /** Returns pushed batches, from the one that contains `offset` on, unless they go beyond the `highWatermark`. */
  takePushed(slot: number, offset: number, highWatermark: number): PushedWindow | undefined
  /** Call when a reader has reached the end through the files. */
  caughtUp(slot: number): void
  /** Like `RelayPort.ask`. Returns undefined if the request must go through the forwarding thread. */
  relay(partition: DistantPartition, request: RelayRequest): Promise<RelayReply> | undefined
}

/** Keyed by the log's token, so that other clients in the opening thread find it too. */
const byLog = new Map<string, Shortcut>()

export const shortcutOf = (memory: SharedMemory): Shortcut | undefined =>
  byLog.size === 0 ? undefined : byLog.get(memory.token)

export function setShortcut(memory: SharedMemory, shortcut: Shortcut | undefined): void {
  if (shortcut === undefined) byLog.delete(memory.token)
  else byLog.set(memory.token, shortcut)
}
