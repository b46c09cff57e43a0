// The messages between the thread that opened a log and its store thread. The first call is `open`, and the last is `close`.

import type { StoreEvent } from '@walrus-log/actors'
import type { LinkPlace, StoreRequest } from '@walrus-log/actors/internal/log/store/store.js'
import type { AnswerMessage, EncodedError, SettledSegment } from '@walrus-log/core'
import type { StoreSettings } from '../settings.js'
import type { StorePlace } from './store-note.js'

export interface StoreThreadData {
  /** The prefix includes the namespace. */
  settings: StoreSettings
  place: StorePlace
  directory: string
  fileSystem: string | undefined
  lockWaitMs: number
  resumption?: StoreRequest['resumption']
  /** The broadcast channel on which cold reads report missing objects. */
  missingChannel: string
  /** Undefined for a read-only log. */
  link: LinkPlace | undefined
  /** The log is already open, and this thread replaces one that exited. */
  isRestart: boolean
  /** Shared memory, written by the store thread. See `PROGRESS_AT` and the constants after it. */
  signals: Int32Array
}

/** Changes whenever an upload advances. */
export const PROGRESS_AT = 0
/** 1 while the log must not compact or compress. */
export const REWRITES_PAUSED_AT = 1
/** 1 while commits skip a damaged topic. */
export const DAMAGE_AT = 2
export const SIGNAL_COUNT = 3

export interface StoreCalls {
  open(): Promise<void>
  start(): void
  stored(topic: string | undefined): Promise<void>
  settled(topic: string, partition: number, baseOffsets: number[]): SettledSegment[]
  refresh(): Promise<void>
  close(timeoutMs: number, isHandover: boolean): Promise<void>
}

export type StoreThreadMessage =
  | AnswerMessage
  | readonly ['event', event: { type: StoreEvent['type'] }, error?: EncodedError]
  | readonly ['lag', seconds: number, bytes: number]
  | readonly ['settled']
  /** An attempt has failed, but the failure does not count as an outage yet. */
  | readonly ['retry', error: EncodedError]
  /** The thread cannot continue, and must be replaced. */
  | readonly ['broken', error: EncodedError]
