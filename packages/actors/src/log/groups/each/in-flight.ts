import {
  type Delivery,
  IN_FLIGHT_KEY_BYTES_MAX,
  type InFlightAttempt,
  oldestFirst,
  type RetryScheduler,
  WalrusError,
} from '@walrus-log/core'
import type { LogRecord } from '../../read/batch.js'
import { HandlerCall } from './call-signals.js'

export function keyOfListed({ key }: LogRecord): Uint8Array | null {
  return key === null ? null : Buffer.from(key.subarray(0, IN_FLIGHT_KEY_BYTES_MAX))
}

/** A consumer's oldest running, retrying and postponed records. */
export function listInFlight(deliveries: RetryScheduler<LogRecord>, limit: number): InFlightAttempt[] {
  let listed: InFlightAttempt[] = []
  for (const open of deliveries.partitions) {
    const own = [...open.loadedRecords()].filter(({ note, isDelayed }) => note instanceof HandlerCall || isDelayed)
    listed = listed
      .concat(
        own
          .sort(byTimestamp)
          .slice(0, limit)
          .map((delivery) => attemptOf(delivery, deliveries.alone)),
      )
      .sort(oldestFirst)
      .slice(0, limit)
  }
  return listed
}

const byTimestamp = (one: Delivery<LogRecord>, other: Delivery<LogRecord>): number =>
  one.item!.timestamp - other.item!.timestamp

function attemptOf(delivery: Delivery<LogRecord>, alone: Delivery<LogRecord> | undefined): InFlightAttempt {
  const { of, offset, item, note, tries, dueMs } = delivery
  const isRunning = note instanceof HandlerCall
  const known = HandlerCall.lastNoteOf(delivery)
  return {
    partition: of.partition,
    offset,
    timestamp: item!.timestamp,
    key: keyOfListed(item!),
    state: isRunning ? 'running' : 'retrying',
    attempt: isRunning ? tries + 1 : tries,
    startedAt: known === undefined ? null : Math.floor(known.startedMs),
    dueAt: isRunning ? null : dueMs,
    error: known?.error ?? null,
    ...(isRunning && delivery === alone && { isAlone: true }),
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

/** The error of a record that `failNow` has made a dead letter. */
export function givenUpError(lastError: string | undefined): WalrusError {
  const message = 'the record was given up with failNow; redrive its dead letter to try it again'
  return new WalrusError('HANDLER_ABORTED', message, lastError === undefined ? {} : { cause: lastError })
}
