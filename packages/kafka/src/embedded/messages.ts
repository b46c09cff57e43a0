// The messages between the application thread and the listener thread, in order:
//
//   listener: `listening`, or `not-started` before it exits
//   listener: any number of events and requests; the application replies to each request
//   application: `close`, unless the log closes first, in which case the listener thread exits by itself

import type { WalrusHandle } from '@walrus-log/actors'
import type { EncodedError } from '@walrus-log/core'
import type { KafkaOperation, KafkaRefusedEvent, KafkaResource, ListenerSettings } from './options.js'

export interface ListenerData {
  handle: WalrusHandle
  settings: ListenerSettings
}

/** The values of the shared-memory cell in which the application stores the result of `authorize`. */
export const UNANSWERED = 0
export const PERMITTED = 1
export const DENIED = 2
export const HOOK_FAILED = 3

export type FromListener =
  /** The advertised address and the bound port. */
  | { type: 'listening'; host: string; port: number; bound: number }
  | { type: 'not-started' | 'error'; error: EncodedError }
  | KafkaRefusedEvent
  | { type: 'pool-filling'; message: string }
  | { type: 'authenticate'; id: number; user: string; password: string }
  | { type: 'authorize'; cell: Int32Array; principal: string; operation: KafkaOperation; resource: KafkaResource }

export type ToListener =
  { type: 'close' } | { type: 'authenticated'; id: number; principal: string | undefined; hasFailed: boolean }
