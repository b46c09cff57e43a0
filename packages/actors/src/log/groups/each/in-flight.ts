import {
  type Delivery,
  IN_FLIGHT_KEY_BYTES_MAX,
  type InFlightAttempt,
  oldestFirst,
  type RetryScheduler,
} from '@walrus-log/core'
import type { LogRecord } from '../../read/batch.js'
import { type AttemptNote, Call } from './call-signals.js'

export function keyOfListed({ key }: LogRecord): Uint8Array | null {
  return key === null ? null : Buffer.from(key.subarray(0, IN_FLIGHT_KEY_BYTES_MAX))
}

/** A consumer's oldest running and retrying records. */
export function listInFlight(deliveries: RetryScheduler<LogRecord>, limit: number): InFlightAttempt[] {
  let listed: InFlightAttempt[] = []
  for (const open of deliveries.partitions) {
    const own = [...open.loadedRecords()].filter(({ note, tries }) => note instanceof Call || tries > 0)
    listed = listed.concat(own.slice(0, limit).map(attemptOf)).sort(oldestFirst).slice(0, limit)
  }
  return listed
}

function attemptOf({ of: { partition }, offset, item, note, tries, dueMs }: Delivery<LogRecord>): InFlightAttempt {
  const isRunning = note instanceof Call
  const known = isRunning ? Call.noteOf(note) : (note as AttemptNote | undefined)
  return {
    partition,
    offset,
    timestamp: item!.timestamp,
    key: keyOfListed(item!),
    state: isRunning ? 'running' : 'retrying',
    attempt: isRunning ? tries + 1 : tries,
    startedAt: known === undefined ? null : Math.floor(known.startedMs),
    dueAt: isRunning ? null : dueMs,
    error: known?.error ?? null,
  }
}

export function findLoaded(
  deliveries: RetryScheduler<LogRecord>,
  partition: number,
  offset: number,
): Delivery<LogRecord> | undefined {
  const open = [...deliveries.partitions].find((each) => each.partition === partition)
  return [...(open?.loadedRecords() ?? [])].find((delivery) => delivery.offset === offset)
}
