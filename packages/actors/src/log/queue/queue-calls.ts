// The requests that a queue's API and its `QueueAdmin` share.

import { invalidOption, unlessAborted } from '@walrus-log/core'
import { type CallOptions, signalOf } from '../common/call-options.js'
import { readOnlyError } from '../common/errors.js'
import type {
  FailureFilter,
  ListedState,
  QueueAnswer,
  QueueOp,
  QueueOperation,
  SentJob,
  TimeOrder,
} from './protocol/messages.js'
import type { QueueClient } from './queue-client.js'
import { selectorOf } from './service/error-groups.js'
import { headersOf, JOB_HEADERS, jobHeaderOf } from './service/queue-format.js'
import { ID_LENGTH_MAX } from './service/queue-requests.js'

/** Each page of a list takes a pass over the queue's index. */
export const PAGE_JOBS = 2000

/** Sends a request that a read-only log can answer too. */
export async function ask<Op extends QueueOp>(
  service: QueueClient,
  operation: QueueOperation<Op> & { op: Op },
  options: CallOptions | undefined,
): Promise<QueueAnswer<Op>> {
  service.client.requireAccepting()
  const signal = signalOf(options)
  return unlessAborted(signal, service.ask<Op>(operation))
}

/** Like `ask`, for a request that changes the queue, or prepares a change. */
export async function change<Op extends QueueOp>(
  service: QueueClient,
  operation: QueueOperation<Op> & { op: Op },
  options: CallOptions | undefined,
): Promise<QueueAnswer<Op>> {
  if (service.client.isReadOnly) throw readOnlyError('changing a queue')
  service.client.turnEnd.publish()
  return ask<Op>(service, operation, options)
}

export interface PageOptions extends CallOptions, FailureFilter, TimeOrder {
  /** The number of the last job of an earlier page. */
  after?: number | null | undefined
}

/** Yields up to `limit` jobs, as they are stored. */
export async function* jobPages(
  service: QueueClient,
  state: ListedState,
  limit: number,
  { tenant, signal, after = null, byTime, afterMs, ...filter }: PageOptions = {},
): AsyncGenerator<SentJob[], void, undefined> {
  const isSelected = selectorOf(filter)
  const isWanted = ({ record, note }: SentJob): boolean =>
    isSelected(note) &&
    (tenant === undefined || jobHeaderOf(headersOf(record?.[JOB_HEADERS] ?? null)).tenant === tenant)
  for (let left = limit, pageJobs = Math.min(left, PAGE_JOBS); left > 0;) {
    const sent: SentJob[] = await ask(
      service,
      { op: 'list', state, limit: pageJobs, after, tenant, byTime, afterMs },
      { signal },
    )
    if (sent.length === 0) return
    // The service selects only by tenant.
    const wanted = sent.filter(isWanted)
    if (wanted.length > 0) yield wanted.slice(0, left)
    left -= wanted.length
    pageJobs = wanted.length < sent.length ? PAGE_JOBS : Math.min(left, PAGE_JOBS)
    ;({ job: after, timeMs: afterMs } = sent.at(-1)!)
  }
}

/** Repeats the request until it removes no more jobs. Resolves to the number of removed jobs. */
export async function clearAll(
  service: QueueClient,
  operation: QueueOperation<'clear' | 'clearCounted'>,
  options: CallOptions | undefined,
): Promise<number> {
  for (let total = 0; ;) {
    const count = await change<'clear' | 'clearCounted'>(service, { ...operation }, options)
    if (count === 0) return total
    total += count
  }
}

export const isId = (id: string): boolean => typeof id === 'string' && id.length <= ID_LENGTH_MAX && id.isWellFormed()

export function checkId(id: string): string {
  if (isId(id)) return id
  throw invalidOption('id', "a job's id, which is a string", id)
}
