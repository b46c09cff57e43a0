// One batch of `eachBatch`, from its first record until all of them are resolved.
//
// Invariants: `records` has the unresolved records, and each partition's are in order; `lettered` is the first of them.

import { type ConsumerProgress, type InFlightAttempt, oldestFirst } from '@walrus-log/core'
import { performance } from '../../../runtime/timers.js'
import type { Evidence } from '../../handlers/evidence.js'
import { Split } from '../../handlers/split.js'
import type { LogRecord } from '../../read/batch.js'
import type { ReadLimits } from '../assigned-partitions.js'
import type { FilledBatchOptions } from './batch-options.js'
import { keyOfListed } from './in-flight.js'

/** How many partitions a message lists. */
const RANGES_SHOWN = 16
/** A batch that has no witness reads on. It takes this many records at a time, and in all up to `SPARE_RECORDS` and another `bytesMax`. */
const WITNESSES = 8
const SPARE_RECORDS = 1000

/** A batch's first and last record in one partition. */
export interface Range {
  first: LogRecord
  last: LogRecord
}

export class SinkBatch {
  records: LogRecord[] = []
  /** What the batch still has room for. Undefined once it is closed. */
  left: ReadLimits | undefined
  /** When the batch stops waiting for records, or when its next call is due. Undefined before its first record. */
  dueMs: number | undefined
  /** The records of the running call, or else those that wait because the last one has failed. */
  active: readonly LogRecord[] = []
  lastCall: { startedAt: number; error: string | null } | undefined
  /** The positions after the last call. */
  positions: ReadonlyMap<number, string> | undefined
  /** A record whose dead letter is durable, and which the sink's position has yet to pass. */
  lettered: LogRecord | undefined
  readonly #options: FilledBatchOptions
  readonly #evidence: Evidence
  /** The attempts that have failed, by the first record of what has failed. */
  readonly #failures = new Map<LogRecord | undefined, number>()
  readonly #spare: ReadLimits
  #split: Split<LogRecord> | undefined

  constructor(options: FilledBatchOptions, evidence: Evidence) {
    this.#options = options
    this.#evidence = evidence
    this.left = { records: options.recordsMax, bytes: options.bytesMax, isAsStored: true }
    this.#spare = { records: SPARE_RECORDS, bytes: options.bytesMax }
  }

  /** The first use closes the batch. */
  get split(): Split<LogRecord> {
    this.left = undefined
    this.#split ??= new Split([...this.records], {
      evidence: this.#evidence,
      idOf: ({ partition, offset }) => `${partition}/${offset}`,
      isRetry: (record) => this.#failures.has(record),
      isWhole: this.#options.deadLetters === undefined,
      hasEmptyWitness: this.#options.positions !== undefined,
      follows: (later, { partition, offset, keyId }) =>
        later.partition === partition && later.offset > offset && keyId !== undefined && later.keyId === keyId,
    })
    return this.#split
  }

  get isRetrying(): boolean {
    return this.lastCall?.error != null
  }

  /** The failed attempts of what begins with this record. */
  failuresOf(first: LogRecord | undefined): number {
    return this.#failures.get(first) ?? 0
  }

  setFailures(first: LogRecord | undefined, failures: number): void {
    if (failures > this.failuresOf(first)) this.#failures.set(first, failures)
  }

  /** Reads further records while the split has too few to tell a bad one from an outage. During an outage, it also reads some in each round. */
  async addWitnesses(take: (records: LogRecord[], limits: ReadLimits) => Promise<unknown>): Promise<void> {
    const { recordsMax, bytesMax, positions } = this.#options
    const [split, spare] = [this.split, this.#spare]
    let isWanted = this.#evidence.isOutage && positions === undefined && spare.records > 0 && spare.bytes > 0
    for (; isWanted || split.wantsWitnesses; isWanted = false) {
      const added: LogRecord[] = []
      const limits = { records: Math.min(WITNESSES, recordsMax), bytes: bytesMax, isAsStored: true }
      await take(added, limits)
      if (added.length === 0) break
      spare.records -= added.length
      spare.bytes -= bytesMax - limits.bytes
      split.add(added)
      this.records = this.records.concat(added)
    }
  }

  /** Call when the split has resolved records. Returns how many. */
  update(): number {
    const { length } = this.records
    this.records = this.split.unresolved
    return length - this.records.length
  }

  /** Lets the next commit pass the resolved records, and show those that wait for a retry. */
  showIn(progress: ConsumerProgress, partitions: readonly number[]): void {
    const ranges = rangesOf(this.records)
    const retries = new Map<number, number[]>()
    const tries = this.failuresOf(this.active[0])
    const dueAt = this.isRetrying ? this.#dueAt : 0
    for (const { partition, offset } of this.isRetrying ? this.active : [])
      retries.getOrInsertComputed(partition, () => []).push(offset, tries, dueAt)
    for (const partition of partitions)
      if (progress.isInFlight(partition))
        progress.handleBefore(partition, ranges.get(partition)?.first.offset, retries.get(partition) ?? [])
  }

  get #dueAt(): number {
    return Math.ceil(Date.now() + Math.max(this.dueMs! - performance.now(), 0))
  }

  /** The first of the active records in each partition stands for them. */
  list(isRunning: boolean, limit: number): InFlightAttempt[] {
    const listed = Array.from(
      rangesOf(this.active).values(),
      ({ first }): InFlightAttempt => ({
        partition: first.partition,
        offset: first.offset,
        timestamp: first.timestamp,
        key: keyOfListed(first),
        state: isRunning ? 'running' : 'retrying',
        attempt: this.failuresOf(this.active[0]) + Number(isRunning),
        startedAt: this.lastCall!.startedAt,
        dueAt: isRunning ? null : this.#dueAt,
        error: this.lastCall!.error,
      }),
    )
    return listed.sort(oldestFirst).slice(0, limit)
  }
}

export function rangesOf(records: readonly LogRecord[]): Map<number, Range> {
  const ranges = new Map<number, Range>()
  let range: Range | undefined
  for (const record of records) {
    if (range?.first.partition !== record.partition) {
      range = ranges.get(record.partition) ?? { first: record, last: record }
      ranges.set(record.partition, range)
    }
    range.last = record
  }
  return ranges
}

export function textOf(ranges: ReadonlyMap<number, Range>): string {
  const texts = [...ranges]
    .sort(([one], [other]) => one - other)
    .slice(0, RANGES_SHOWN)
    .map(([partition, { first, last }]) =>
      first === last
        ? `offset ${first.offset} of partition ${partition}`
        : `offsets ${first.offset} to ${last.offset} of partition ${partition}`,
    )
  const more = ranges.size > RANGES_SHOWN ? `, and ${ranges.size - RANGES_SHOWN} more partitions` : ''
  return `(${texts.join(', ')}${more})`
}
