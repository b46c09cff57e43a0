// Backpressure for `readySync` and `appendSync`: blocks the calling thread until a lane has room, and decides which threads
// may block.

import { isMainThread } from 'node:worker_threads'
import { invalidOption, WalrusError } from '@walrus-log/core'
import { blockUntilRung } from '../../runtime/lanes/doorbell.js'
import { CLIENT_BLOCKED_FOR_AT, CLIENT_DOORBELL_AT, clientAt } from '../../runtime/memory/layout.js'
import { performance } from '../../runtime/timers.js'
import type { LogClient } from '../client/log-client.js'
import { type InlineTurns, SYNC_WAIT_MS_MAX } from '../lanes/inline-turns.js'
import type { PartitionLane } from '../lanes/partition-lane.js'

/** How long a blocked sender sleeps before it checks whether the log was closed. */
const BLOCK_MS_MAX = 1000
/** Used instead of `BLOCK_MS_MAX` if the writer is inline. It is short because a failed sync wakes only the writer, not the sender. */
const INLINE_BLOCK_MS_MAX = 10

/**
 * Throws `INVALID_ARGUMENT` if this thread must not block, or the timeout is invalid. The main thread may block only if
 * it writes the log itself. `call` is the method that was called, and `instead` is its non-blocking alternative.
 */
export function checkBlocking(client: LogClient, call: string, instead: string, timeoutMs?: number): void {
  if (isMainThread && client.inline === undefined)
    throw new WalrusError(
      'INVALID_ARGUMENT',
      `${call} would block the main thread; await ${instead} there, or open the log with writers: 'inline'`,
      { field: 'thread' },
    )
  if (timeoutMs === undefined || (typeof timeoutMs === 'number' && timeoutMs >= 0)) return
  throw invalidOption('timeoutMs', '0 or more milliseconds, or omitted to wait indefinitely', timeoutMs)
}

/** The condition that a blocked sender waits for. */
export interface SpaceCondition {
  hasRoom(): boolean
  /** The lane that needs room, or undefined if any lane will do. */
  lane(): PartitionLane | undefined
}

/**
 * Blocks the calling thread until `wanted` is met. Returns false after `timeoutMs`; `check` may throw to end the wait. An inline writer is
 * run first, or else the thread would wait for itself. Throws `WRITER_FAILED` if that writer cannot continue while the thread is blocked.
 */
export function blockForRoom(
  client: LogClient,
  wanted: SpaceCondition,
  timeoutMs: number | undefined,
  check: () => void,
): boolean {
  const { inline } = client
  client.turnEnd.publish()
  const { words } = client.memory
  const doorbellAt = clientAt(client.client) + CLIENT_DOORBELL_AT
  const blockedForAt = clientAt(client.client) + CLIENT_BLOCKED_FOR_AT
  const beginMs = performance.now()
  const endMs = timeoutMs === undefined ? Number.POSITIVE_INFINITY : beginMs + timeoutMs
  for (;;) {
    const hasWritten = inline?.run() ?? false
    if (wanted.hasRoom()) return true
    check()
    if (hasWritten) continue
    if (inline !== undefined) requireInline(inline, performance.now() - beginMs)
    const leftMs = Math.min(endMs - performance.now(), inline === undefined ? BLOCK_MS_MAX : INLINE_BLOCK_MS_MAX)
    if (leftMs <= 0) return false
    const lane = wanted.lane()
    Atomics.store(words, blockedForAt, lane === undefined ? 0 : lane.lane + 1)
    // `hasRoom` may send queued appends and fill another lane. If so, stop waiting, because the doorbell rings only for this lane.
    blockUntilRung(words, doorbellAt, () => wanted.hasRoom() || wanted.lane() !== lane, leftMs)
    Atomics.store(words, blockedForAt, 0)
  }
}

/**
 * Throws if the inline writer has failed or a sync seems stuck. While blocked, a thread cannot restart the writer, or be notified that its
 * sync thread has died.
 */
function requireInline(inline: InlineTurns, waitedMs: number): void {
  if (inline.turn === undefined)
    throw new WalrusError(
      'WRITER_FAILED',
      "the log's writer has failed, and cannot restart while this thread's event loop is blocked; await append() or ready() instead",
    )
  if (waitedMs > SYNC_WAIT_MS_MAX)
    throw new WalrusError(
      'UNKNOWN_OUTCOME',
      `the disk has not answered for ${SYNC_WAIT_MS_MAX / 1000} s; the records may still be written: yield to the event loop, then check the log, or retry with a producerId`,
    )
}
