// What the application's thread and the listener's thread say to each other.
//
//   listener: `listening`, or `not-started` and its end
//   listener: any number of events and questions; the application answers each question
//   application: `close`, unless the log closes first; the listener's thread then ends by itself

import type { WalrusHandle } from '@walrus-log/actors'
import type { EncodedError } from '@walrus-log/core'
import type { KafkaOperation, KafkaRefusedEvent, KafkaResource, ListenerSettings } from './options.js'

export interface ListenerData {
  handle: WalrusHandle
  settings: ListenerSettings
}

/** The values of a cell in shared memory, in which the application answers `authorize`. */
export const UNANSWERED = 0
export const PERMITTED = 1
export const DENIED = 2
export const HOOK_FAILED = 3

export type FromListener =
  /** The advertised address, and the port that is bound. */
  | { type: 'listening'; host: string; port: number; bound: number }
  | { type: 'not-started' | 'error'; error: EncodedError }
  | KafkaRefusedEvent
  | { type: 'authenticate'; id: number; user: string; password: string }
  | { type: 'authorize'; cell: Int32Array; principal: string; operation: KafkaOperation; resource: KafkaResource }

export type ToListener =
  | { type: 'close' }
  | { type: 'authenticated'; id: number; principal: string | undefined; hasFailed: boolean }
