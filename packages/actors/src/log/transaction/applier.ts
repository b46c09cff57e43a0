// Appends the batches of committed transactions to one partition. Pure.
//
// Each batch's sequence was fixed by its commit, so appending it again changes nothing, and the partition's last sequence tells which
// batches it has. Invariants: `#queue` is in sequence order; `#appliedTo <= #sequenceNext`.

import { backoffMs, type PartitionKey, STAGING_TOPIC, type Timer, WalrusError } from '@walrus-log/core'
import type { EncodedRecords, PartitionProducer, TransactionPort } from './protocol.js'
import { ROUND_BYTES, type Staging, type StagingItem, type StagingPart } from './staging.js'

const RETRY_MS_MIN = 20
const RETRY_MS_MAX = 1000
/** After this many failures in a row, callers stop waiting. The applier keeps trying. */
const FAILURES_MAX = 3
/** Appends that have failed for this long are reported, whatever the cause. A failover takes a few seconds. */
const STALLED_MS = 30_000
/** What a batch adds to the size of a round besides its records, so that a round has at most a few thousand. */
const BATCH_COST_BYTES = 1024

/** A batch of a transaction whose commit has been decided. */
export interface DecidedBatch {
  readonly sequence: number
  readonly item: StagingItem
  readonly part: StagingPart
  /** Shared by the transaction's batches. */
  readonly commit: { isDurable: boolean }
}

interface Wait {
  end: number
  resolve(): void
  reject(error: Error): void
}

interface OpenWriter {
  /** Undefined if the topic is deleted. */
  writer: PartitionProducer | undefined
  sequenceNext: number
}

export class TransactionApplier {
  readonly target: PartitionKey
  readonly #port: TransactionPort
  readonly #staging: Staging
  readonly #queue: DecidedBatch[] = []
  #waits: Wait[] = []
  #writer: Promise<OpenWriter> | undefined
  #sequenceNext = 0
  #appliedTo = 0
  #failures = 0
  /** When the queue got its first batch, or a round last succeeded. */
  #progressMs = 0
  #isStallReported = false
  #isRunning = false
  #retry: Timer | undefined
  #end: Error | undefined

  constructor({ topic, createdMs, partition }: PartitionKey, port: TransactionPort, staging: Staging) {
    this.target = { topic, createdMs, partition }
    this.#port = port
    this.#staging = staging
  }

  /** The first sequence that no commit has reserved. Valid once `admit` has resolved. */
  get sequenceNext(): number {
    return this.#sequenceNext
  }

  get isIdle(): boolean {
    return this.#queue.length === 0
  }

  /** For how long batches have waited without any being appended. */
  get stalledMs(): number {
    return this.isIdle ? 0 : this.#port.clock.nowMs() - this.#progressMs
  }

  /** Resolves if a commit may add batches. While appends keep failing, the next attempt decides, so that no backlog builds up. */
  async admit(): Promise<void> {
    await this.#opened()
    if (this.#failures >= FAILURES_MAX) await this.applied(endOf(this.#queue[0]))
  }

  #opened(): Promise<OpenWriter> {
    this.#writer ??= this.#open().catch((error) => {
      this.#writer = undefined
      throw error
    })
    return this.#writer
  }

  async #open(): Promise<OpenWriter> {
    const isDeleted = (await this.#port.configOf(this.target)) === undefined
    const writer = isDeleted ? undefined : await this.#port.openWriter(this.target)
    const sequenceNext = writer?.sequenceFirst ?? 0
    this.#sequenceNext = Math.max(this.#sequenceNext, sequenceNext)
    return { writer, sequenceNext }
  }

  /** Reserves the batch's sequences. Call `wake` once its commit is durable. */
  add(due: DecidedBatch): void {
    if (this.isIdle) this.#progressMs = this.#port.clock.nowMs()
    this.#queue.push(due)
    this.#sequenceNext = Math.max(this.#sequenceNext, endOf(due))
  }

  /** Whether the partition has the sequences below `end`. */
  has(end: number): boolean {
    return this.isIdle || end <= this.#appliedTo
  }

  /** Resolves once the partition has the sequences below `end`: by default, those of all batches so far. Rejects if appends keep failing. */
  applied(end = this.#sequenceNext): Promise<void> | undefined {
    if (this.has(end)) return undefined
    if (this.#end !== undefined) return Promise.reject(this.#end)
    return new Promise((resolve, reject) => this.#waits.push({ end, resolve, reject }))
  }

  wake(): void {
    if (!this.#isRunning && this.#retry === undefined) void this.#run()
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    try {
      while (this.#queue[0]?.commit.isDurable && this.#end === undefined) await this.#round()
    } catch (error) {
      if (this.#end === undefined) this.#retryLater(error as Error)
    }
    this.#isRunning = false
  }

  async #round(): Promise<void> {
    const open = await this.#opened()
    let count = 0
    for (let bytes = 0; this.#queue[count]?.commit.isDurable && bytes < ROUND_BYTES; count++)
      bytes += this.#queue[count].part.length + BATCH_COST_BYTES
    if (open.writer !== undefined) await this.#append(open, this.#queue.slice(0, count))
    if (this.#end !== undefined) return
    this.#failures = 0
    this.#progressMs = this.#port.clock.nowMs()
    this.#isStallReported = false
    for (const due of this.#queue.splice(0, count)) {
      this.#appliedTo = Math.max(this.#appliedTo, endOf(due))
      if (--due.item.partsLeft === 0) this.#staging.release(due.item)
    }
    const isDone = ({ end }: Wait): boolean => this.has(end)
    for (const wait of this.#waits) if (isDone(wait)) wait.resolve()
    this.#waits = this.#waits.filter((wait) => !isDone(wait))
  }

  async #append(open: OpenWriter, dues: readonly DecidedBatch[]): Promise<void> {
    const batches: EncodedRecords[] = []
    let next = open.sequenceNext
    let lost = 0
    let loaded: { item: StagingItem; recordsOf(part: StagingPart): EncodedRecords } | undefined
    for (const due of dues) {
      if (due.sequence < next) continue
      if (loaded?.item !== due.item) loaded = { item: due.item, recordsOf: await this.#staging.load(due.item) }
      const batch = loaded.recordsOf(due.part)
      // A rescue or a repair has removed records from this partition or from the staging topic. Use up their sequences.
      if (due.sequence > next) batches.push({ ...batch, records: new Uint8Array(), recordCount: due.sequence - next })
      lost += due.sequence - next
      batches.push(batch)
      next = endOf(due)
    }
    if (batches.length === 0 || this.#end !== undefined) return
    await open.writer!.append(batches, open.sequenceNext)
    open.sequenceNext = next
    if (lost === 0) return
    const message = `the log has lost ${lost} records of earlier transactions; reset the groups that wrote them if you need them again`
    this.#port.onFailed(this.#task, new WalrusError('LOG_DIVERGED', message))
  }

  get #task(): string {
    return `appending committed records to ${this.target.topic}/${this.target.partition}`
  }

  #retryLater(cause: Error): void {
    this.#writer = undefined
    this.#retry = this.#port.clock.after(backoffMs(this.#failures++, RETRY_MS_MIN, RETRY_MS_MAX), () => {
      this.#retry = undefined
      this.wake()
    })
    if (this.#failures < FAILURES_MAX) return
    if (this.stalledMs >= STALLED_MS) this.#reportStall(cause)
    else this.#port.onFailed(this.#task, cause)
    this.#reject(new WalrusError('ASK_TIMEOUT', `${this.#task} keeps failing (${cause.message}); retry`, { cause }))
  }

  #reportStall(cause: Error): void {
    if (this.#isStallReported) return
    this.#isStallReported = true
    const message = `they have waited in ${STAGING_TOPIC} for ${STALLED_MS / 1000} s (${cause.message}); make the partition writable again, or delete its topic`
    this.#port.onFailed(this.#task, new WalrusError('UNKNOWN_OUTCOME', message, { cause }))
  }

  #reject(error: Error): void {
    for (const { reject } of this.#waits.splice(0)) reject(error)
  }

  close(reason: Error): void {
    this.#end = reason
    this.#retry?.cancel()
    this.#reject(reason)
  }
}

const endOf = ({ sequence, part }: DecidedBatch): number => sequence + part.recordCount
