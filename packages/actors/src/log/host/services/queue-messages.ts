// The calls between a plain log's host and its queues' thread, over that thread's port. Requests of queues use each thread's `RelayPort` instead.
//
//   host:    `ready`; `expect`, once its own services have ended; the others in any order; `stop`

import type { EncodedError } from '@walrus-log/core'
import type { TopicPlace } from '../../client/place.js'
import type { ScheduleTarget } from '../../schedule/protocol.js'
import type { LogHandle } from '../attach/log-handle.js'

export interface QueueThreadData {
  handle: LogHandle
  /** Set if an earlier thread has died. Any worker may then be alive. */
  isRestart: boolean
}

export interface QueueThreadCalls {
  ready(): void
  /** These workers of the host's thread are about to attend. */
  expect(workers: number[]): void
  /** From now on, the queue's service can start without the host. */
  prepare(place: TopicPlace): void
  threadEnded(client: number): void
  stopGranting(): void
  onFenced(): void
  stop(): void
}

/** They wait while the host's thread is blocked. */
export interface QueueHostCalls {
  open(target: ScheduleTarget): TopicPlace
  trim(slot: number, before: number): unknown
  onFailed(what: string, error: EncodedError): void
}
