// The state of all transactions, from one reading of the logs until the first failed write. Pure.
//
//   stage    the records are appended to the staging topic
//   commit   one batch in the cursor log holds the outcome, the group's cursors, and the sequence at which each partition's records begin
//   apply    an idempotent producer appends the records with those sequences
//
// Each step begins after the previous one is durable. Invariant: a name's plan is replaced or removed only after it has been applied.

import {
  type CursorKey,
  type CursorRounds,
  type Cursors,
  type CursorTable,
  groupDataEntry,
  type InOrder,
  inOrder,
  isGroupData,
  type NewEntry,
  outputEntries,
  type PartitionKey,
  type Pool,
  type PoolGauge,
  pushAll,
  STAGING_TOPIC,
  type Timer,
  TRANSACTION_REPEAT_MS_MAX,
  WalrusError,
} from '@walrus-log/core'
import { type LostRange, lostRangeError, spanOf } from '../common/visit-values.js'
import { type DecidedBatch, TransactionApplier } from './applier.js'
import {
  encodedBytes,
  type ProducerEpoch,
  type StagingLog,
  type TargetedRecords,
  type TransactionPort,
  targetText,
} from './protocol.js'
import { Staging, type StagingHeader, type StagingItem } from './staging.js'

const LIMITS = {
  /** Applies to native senders and to Kafka's transactional ids separately. */
  names: 100_000,
  /** Bounds the memory for the headers of Kafka's staged values. A native sender has at most two values, and is not refused. */
  batches: 1_000_000,
}
/** The last tenth of the batches is reserved for transactions with fewer values than this. */
const SMALL_ITEMS_MAX = 1000
const NATIVE_EXPIRY_MS = 2 * TRANSACTION_REPEAT_MS_MAX
/** Matches Kafka's `transactional.id.expiration.ms`. */
const KAFKA_EXPIRY_MS = 7 * 86_400_000
/** How often idle names are expired, and the staging topic is trimmed. */
const SWEEP_MS = 60_000
/** Equals no `StagingLog.lossId`, so a producer whose entry has it is fenced at its next request. */
const LOSS_ID_AFTER_GAP = -1

/** Precedes a transactional id in its name. */
export const KAFKA_PREFIX = 'kafka:'

/** What the cursor log has for one name, as JSON. */
export interface LedgerRecord {
  /** When the entry was written. */
  dateMs?: number
  /** Describes the last committed transaction. `firsts` has the sequence of its first record in each partition. */
  plan?: { token: string; group: string | undefined; firsts: Record<string, number> } | undefined
  /** The number of the last committed native transaction. */
  number?: number
  kafka?: LedgerProducer
}

export interface LedgerProducer extends ProducerEpoch {
  /** The epoch before the last increment, unless a new instance caused that. Its owner may have missed the answer. */
  last: ProducerEpoch | null
  timeoutMs: number
  /** The token of the open transaction, or of the next one. */
  token: string
  /** How the last transaction ended. Null after `init`. */
  outcome: 'commit' | 'abort' | null
  /** The next sequence in each partition, before the open transaction. */
  sequences: Record<string, number>
  /** The `StagingLog.lossId` when the entry was written. */
  lossId: number
}

/** A native client's random id, or a Kafka producer's transactional id. */
export class LedgerName {
  readonly text: string
  readonly inOrder: InOrder = inOrder()
  stored: LedgerRecord | undefined
  open = new OpenTransaction()
  /** For each partition of the plan, the sequence after its records. */
  applying = new Map<TransactionApplier, number>()
  /** The group of the transaction that is being applied. */
  group: string | undefined
  /** The token of that transaction. `stored` gets it only after its cursors have become visible. */
  token = ''
  users = 0
  /** Monotonic, so that a clock that jumps cannot expire a name whose client is still retrying. */
  usedMs: number
  /** Whether its client has ended with an earlier process, so that no request can be repeated. */
  isOrphan = false

  constructor(text: string, usedMs: number, stored?: LedgerRecord) {
    this.text = text
    this.usedMs = usedMs
    this.stored = stored
  }

  get isApplied(): boolean {
    for (const [applier, end] of this.applying) if (!applier.has(end)) return false
    return true
  }
}

/** The staged values of a transaction that has not ended. */
class OpenTransaction {
  readonly items: StagingItem[] = []
  /** The record count for each partition, and a Kafka producer's next sequence there. */
  readonly targets = new Map<string, { target: PartitionKey; count: number; sequenceNext: number | undefined }>()
  bytes = 0
  /** Resolves when all items are durable. */
  staged: Promise<void> = Promise.resolve()
  timer: Timer | undefined

  add(item: StagingItem): void {
    const { parts, sequenceNext } = item.header
    this.items.push(item)
    this.bytes += item.bytes
    for (const target of parts)
      this.targets.set(targetText(target), { target, count: target.before + target.recordCount, sequenceNext })
  }
}

export interface LedgerOptions {
  port: TransactionPort
  log: Cursors
  /** Orders all commits, and Kafka's other writes to the cursor log. */
  writes: CursorRounds
  /** For tests. */
  limits?: Partial<typeof LIMITS>
}

/** Runs in order with the other decisions of `CursorRounds`. Returns the cursors to commit, or undefined to leave the transaction open. */
type Decide = () => NewEntry[] | undefined | Promise<NewEntry[] | undefined>

export class Ledger {
  readonly lossId: number
  readonly #options: LedgerOptions
  readonly #limits: typeof LIMITS
  readonly #staging: Staging
  readonly #onFailed: (error: Error) => void
  /** Each has its oldest name first. A transactional id moves to the end when it is used. */
  readonly #names = { native: new Map<string, LedgerName>(), kafka: new Map<string, LedgerName>() }
  readonly #appliers = new Map<string, TransactionApplier>()
  /** The calls that wait for the staging topic. */
  readonly #waiting = new Set<(error: Error) => void>()
  #gauges: PoolGauge[] = []
  #sweep: Timer | undefined
  #end: Error | undefined

  private constructor(options: LedgerOptions, log: StagingLog, onFailed: (error: Error) => void) {
    this.#options = options
    this.#limits = { ...LIMITS, ...options.limits }
    this.lossId = log.lossId
    this.#onFailed = onFailed
    this.#staging = new Staging(log, options.port, (error) => this.#fail(error))
  }

  /** Reads both logs, and starts to apply what is missing. `onFailed` is called if the ledger ends by itself. */
  static async open(
    options: LedgerOptions,
    orphans: ReadonlySet<string>,
    onFailed: (error: Error) => void,
  ): Promise<Ledger> {
    const { port, log, writes } = options
    await log.catchUp()
    const ledger = new Ledger(options, await port.openStaging(), onFailed)
    // A deposed coordinator may have just fenced the staging topic, but it cannot write this entry, and therefore stages nothing.
    await writes.add(() => [[groupDataEntry('', 'transaction', Buffer.from('{}'))], null])
    await log.catchUp()
    for (const [text, stored] of [...storedNames(log.table)].sort(
      ([, one], [, other]) => one.dateMs! - other.dateMs!,
    )) {
      const name = new LedgerName(text, port.clock.nowMs(), stored)
      name.isOrphan = orphans.has(text)
      ledger.#namesLike(text).set(text, name)
    }
    await ledger.#recover()
    ledger.#expireNames()
    if (!ledger.isOver) ledger.#gauges = ledger.#pools().flatMap((pool) => port.pools?.add(pool) ?? [])
    return ledger
  }

  #pools(): Pool[] {
    const { native, kafka } = this.#names
    const senders: Pool = {
      name: 'transaction_senders',
      what: 'senders of transactions',
      max: this.#limits.names,
      used: () => native.size,
      users: () => Array.from(native.values(), ({ stored }) => [senderText(stored), 1]),
      remedy: 'each counts for an hour after its last commit, so keep clients open for longer',
    }
    const ids: Pool = {
      name: 'transactional_ids',
      what: 'transactional ids of Kafka producers',
      max: this.#limits.names,
      used: () => kafka.size,
      users: () => Array.from(kafka.keys(), (text) => [`'${idOf(text).replace(VARYING, '*')}'`, 1]),
      remedy: 'at the limit, a new id replaces the finished one that has been idle longest',
    }
    const batches: Pool = {
      name: 'transaction_batches',
      what: 'batches of unfinished transactions',
      max: this.#limits.batches,
      used: () => this.#staging.neededBatches,
      users: () => Array.from(this.#staging.batchesByName(), ([text, count]) => [this.#userText(text), count]),
      remedy: 'commit more often, or send larger batches',
    }
    return [senders, ids, batches]
  }

  #userText(text: string): string {
    return text.startsWith(KAFKA_PREFIX) ? `transactional id '${idOf(text)}'` : senderText(this.find(text)?.stored)
  }

  async #recover(): Promise<void> {
    const { items, lost } = await this.#staging.recover(({ name, token }) => {
      const { plan, kafka } = this.find(name)?.stored ?? {}
      return token === plan?.token || token === kafka?.token
    })
    if (lost.length > 0) await this.#acceptLoss(spanOf(lost))
    const dues: DecidedBatch[] = []
    for (const item of items) {
      const name = this.find(item.header.name)!
      const { plan } = name.stored!
      item.isCommitted = item.header.token === plan?.token
      if (item.isCommitted ? item.partsLeft === 0 : lost.length > 0) this.#staging.release(item)
      else if (plan === undefined || !item.isCommitted) name.open.add(item)
      else pushAll(dues, this.#duesOf(name, plan, item, { isDurable: true }))
    }
    for (const due of dues.sort((one, other) => one.sequence - other.sequence)) this.#applier(due.part).add(due)
    for (const applier of this.#appliers.values()) applier.wake()
    if (lost.length > 0) this.#staging.trim()
  }

  /** Aborts Kafka's open transactions, any of which may have lost a value. That must be durable before a trim hides the gap. */
  async #acceptLoss(range: LostRange): Promise<void> {
    const effect =
      "committed records among them that were not appended yet are lost, and Kafka's open transactions are aborted; reset the groups that wrote them if you need them again"
    this.#options.port.onFailed('recovering transactions', lostRangeError(STAGING_TOPIC, range, effect))
    const aborts = Array.from(this.kafkaNames, (name) => {
      const kafka = { ...name.stored!.kafka!, token: this.newToken(), lossId: LOSS_ID_AFTER_GAP }
      return this.abort(name, { kafka })
    })
    await Promise.all(aborts)
  }

  #duesOf(
    name: LedgerName,
    { firsts, group, token }: NonNullable<LedgerRecord['plan']>,
    item: StagingItem,
    commit: DecidedBatch['commit'],
  ): DecidedBatch[] {
    name.group = group
    name.token = token
    return item.header.parts.map((part) => {
      const sequence = firsts[targetText(part)] + part.before
      const applier = this.#applier(part)
      // Recovery finds a transaction's values out of order if only its first ones were copied forward.
      name.applying.set(applier, Math.max(name.applying.get(applier) ?? 0, sequence + part.recordCount))
      return { sequence, item, part, commit }
    })
  }

  get isOver(): boolean {
    return this.#end !== undefined
  }

  get kafkaNames(): Iterable<LedgerName> {
    return this.#names.kafka.values()
  }

  *#allNames(): Generator<LedgerName> {
    yield* this.#names.native.values()
    yield* this.#names.kafka.values()
  }

  #namesLike(text: string): Map<string, LedgerName> {
    return text.startsWith(KAFKA_PREFIX) ? this.#names.kafka : this.#names.native
  }

  find(text: string): LedgerName | undefined {
    return this.#namesLike(text).get(text)
  }

  /** For each topic with committed records that are not appended, for how long one of its partitions has taken none. */
  stalledMs(): Map<string, number> {
    const stalled = new Map<string, number>()
    for (const { target, isIdle, stalledMs } of this.#appliers.values())
      if (!isIdle) stalled.set(target.topic, Math.max(stalledMs, stalled.get(target.topic) ?? 0))
    return stalled
  }

  newToken(): string {
    return this.#options.port.clock.randomBytes(9).toString('base64url')
  }

  /** Runs the action after the name's earlier actions. */
  use<Result>(text: string, action: (name: LedgerName) => Promise<Result>): Promise<Result> {
    const names = this.#namesLike(text)
    const name = names.get(text) ?? new LedgerName(text, 0)
    if (names === this.#names.kafka) names.delete(text)
    names.set(text, name)
    name.isOrphan = false
    name.usedMs = this.#options.port.clock.nowMs()
    return this.#inTurn(name, () => action(name))
  }

  async #inTurn<Result>(name: LedgerName, action: () => Promise<Result>): Promise<Result> {
    name.users++
    try {
      return await name.inOrder(async () => {
        this.#requireCurrent()
        return action()
      })
    } finally {
      for (const gauge of this.#gauges) gauge.check()
      if (--name.users === 0 && name.stored === undefined) this.#namesLike(name.text).delete(name.text)
      this.#sweepLater()
    }
  }

  /** Throws `RESOURCE_EXHAUSTED` if a Kafka producer may not stage another value. */
  requireRoom({ open }: LedgerName): void {
    const { neededBatches } = this.#staging
    if (neededBatches < (open.items.length < SMALL_ITEMS_MAX ? 1 : 0.9) * this.#limits.batches) return
    const message = `transactions have ${neededBatches} batches that are not appended yet; retry when some have ended`
    throw new WalrusError('RESOURCE_EXHAUSTED', message)
  }

  /** Call before `stage`. See `Staging.requireRoom`. */
  requireDiskRoom(batches: readonly TargetedRecords[]): Promise<void> {
    return this.#staging.requireRoom(encodedBytes(batches))
  }

  /**
   * Call before a name's first write. At the limit, it replaces the oldest finished name. A native name is kept while its client may repeat
   * a request, because the repeat would commit again. Rejects with `RESOURCE_EXHAUSTED` if no name can be replaced.
   */
  async admit({ text }: LedgerName): Promise<void> {
    const names = this.#namesLike(text)
    if (names.size <= this.#limits.names) return
    const isKafka = names === this.#names.kafka
    for (const name of names.values()) {
      if (!isKafka && !name.isOrphan) continue
      if (name.users === 0 && name.open.items.length === 0 && name.isApplied) return this.#remove(name, () => true)
    }
    const message = isKafka
      ? `${this.#limits.names} transactional ids have unfinished transactions; retry when some have ended`
      : `${this.#limits.names} clients have used transactions within an hour; keep clients open for longer, or retry when some have expired`
    throw new WalrusError('RESOURCE_EXHAUSTED', message)
  }

  /** Opens the partitions' producers, so that an unavailable partition fails a transaction before it commits. */
  async openTargets(targets: readonly PartitionKey[]): Promise<void> {
    await Promise.all(targets.map((target) => this.#applier(target).admit()))
  }

  /** Adds a value to the name's open transaction. `name.open.staged` resolves when it is durable. */
  stage(
    name: LedgerName,
    batches: readonly TargetedRecords[],
    fields: Omit<StagingHeader, 'name' | 'dateMs' | 'parts'>,
  ): void {
    this.#requireCurrent()
    const counts = new Map<string, number>()
    let position = 0
    const parts = batches.map(({ topic, createdMs, partition, records, recordCount, timestampFirst, timestampMax }) => {
      const target = { topic, createdMs, partition }
      const key = targetText(target)
      const before = counts.get(key) ?? name.open.targets.get(key)?.count ?? 0
      const part = { ...target, recordCount, timestampFirst, timestampMax, before, position, length: records.length }
      counts.set(key, before + recordCount)
      position += records.length
      return part
    })
    const header = { name: name.text, dateMs: this.#options.port.clock.dateMs(), parts, ...fields }
    const bodies = batches.map(({ records }) => records)
    const { item, durable } = this.#staging.add(header, bodies)
    name.open.add(item)
    name.open.staged = new Promise((resolve, reject) => {
      this.#waiting.add(reject)
      void durable.then(resolve).then(() => this.#waiting.delete(reject))
    })
    // The caller that waits gets the error.
    name.open.staged.catch(() => {})
  }

  /** Commits the open transaction, and stores `stored` with it. Resolves to false if `decide` refuses. Call `openTargets` first. */
  async commit(name: LedgerName, stored: LedgerRecord, group: string | undefined, decide: Decide): Promise<boolean> {
    const { items, targets, staged } = name.open
    await Promise.all([staged, this.applied(name)])
    const commit = { isDurable: false }
    const isCommitted = await this.#write(name, async () => {
      const cursors = await decide()
      if (cursors === undefined) return undefined
      const plan = { token: items[0]?.header.token ?? '', group, firsts: {} as Record<string, number> }
      for (const [key, { target }] of targets) plan.firsts[key] = this.#applier(target).sequenceNext
      name.applying = new Map()
      // Reserve all sequences in this one step, so that transactions have the same order in every partition.
      for (const item of items)
        for (const due of this.#duesOf(name, plan, item, commit)) this.#applier(due.part).add(due)
      const topics = Array.from(targets.values(), ({ target }) => target.topic)
      return [{ ...stored, plan }, [...cursors, ...outputEntries(this.#options.log.table, cursors, topics)]]
    })
    if (!isCommitted) return false
    commit.isDurable = true
    for (const item of items) item.isCommitted = true
    this.#endOpen(name, (item) => item.partsLeft === 0)
    for (const applier of name.applying.keys()) applier.wake()
    return true
  }

  /** Stores `stored`, whose token must be new, and thereby aborts the open transaction. */
  async abort(name: LedgerName, stored: LedgerRecord): Promise<void> {
    await this.#write(name, async () => [{ ...stored, plan: name.stored?.plan }, []])
    this.discard(name)
  }

  /** Forgets the staged values of a transaction whose token is not stored. */
  discard(name: LedgerName): void {
    this.#endOpen(name, () => true)
  }

  #endOpen(name: LedgerName, isDone: (item: StagingItem) => boolean): void {
    const { items, timer } = name.open
    timer?.cancel()
    name.open = new OpenTransaction()
    if (!this.isOver) for (const item of items) if (isDone(item)) this.#staging.release(item)
  }

  /** Writes the name's entry and further entries atomically. If that fails, only the log knows the outcome, so the ledger ends. */
  async #write(
    name: LedgerName,
    decide: () => Promise<[LedgerRecord | undefined, NewEntry[]] | undefined>,
  ): Promise<boolean> {
    const { port, writes } = this.#options
    let isDecided = false
    try {
      name.stored = await writes.add(async () => {
        this.#requireCurrent()
        const decision = await decide()
        if (decision === undefined) return [[], name.stored]
        isDecided = true
        const stored = decision[0] && { ...decision[0], dateMs: port.clock.dateMs() }
        const data = stored === undefined ? null : Buffer.from(JSON.stringify(stored))
        return [[groupDataEntry(name.text, 'transaction', data), ...decision[1]], stored]
      })
    } catch (error) {
      if (isDecided) this.#fail(error as Error)
      throw error
    }
    return isDecided
  }

  /** Resolves when the name's last committed transaction is in its partitions. */
  async applied({ applying }: LedgerName): Promise<void> {
    await Promise.all(Array.from(applying, ([applier, end]) => applier.applied(end)))
  }

  /** Resolves when the transactions that have moved the group's cursors are in their partitions. */
  async appliedFor(group: CursorKey['group']): Promise<void> {
    const names = [...this.#allNames()].filter((name) => name.group === group)
    await Promise.all(names.map((name) => this.applied(name)))
  }

  /** By group: the tokens of the transactions that `appliedFor` would wait for. */
  applyingByGroup(): Map<string, string[]> {
    const tokens = new Map<string, string[]>()
    for (const name of this.#allNames())
      if (name.group !== undefined && !name.isApplied) tokens.getOrInsert(name.group, []).push(name.token)
    return tokens
  }

  /** Resolves when the committed records of this topic, or of all topics, are appended or keep failing. */
  async drained(topic?: string): Promise<void> {
    const appliers = [...this.#appliers.values()].filter(({ target }) => target.topic === (topic ?? target.topic))
    await Promise.allSettled(appliers.map((applier) => applier.applied()))
  }

  #applier(target: PartitionKey): TransactionApplier {
    const key = targetText(target)
    if (!this.#appliers.has(key))
      this.#appliers.set(key, new TransactionApplier(target, this.#options.port, this.#staging))
    const applier = this.#appliers.get(key)!
    if (this.#end !== undefined) applier.close(this.#end)
    return applier
  }

  #sweepLater(): void {
    const { native, kafka } = this.#names
    if (this.isOver || (native.size + kafka.size === 0 && this.#staging.isTrimmed)) return
    this.#sweep ??= this.#options.port.clock.after(SWEEP_MS, () => {
      this.#sweep = undefined
      this.#staging.trim()
      this.#expireNames()
      // A failure only delays this until the next sweep.
      this.#dropDeleted().catch(() => {})
    })
  }

  #expireNames(): void {
    const { clock } = this.#options.port
    const hasExpired = ({ stored, open, usedMs, isOrphan }: LedgerName): boolean => {
      if (stored === undefined || open.items.length > 0) return false
      const idleMs = clock.nowMs() - usedMs
      // The entry may have been written while the clock was ahead.
      const ageMs = Math.max(clock.dateMs() - stored.dateMs!, idleMs)
      const expiryMs = stored.kafka === undefined ? NATIVE_EXPIRY_MS : KAFKA_EXPIRY_MS
      return ageMs >= expiryMs && (isOrphan || idleMs >= NATIVE_EXPIRY_MS)
    }
    // A failure only delays this until the next sweep.
    for (const name of this.#allNames())
      if (name.users === 0 && hasExpired(name)) this.#remove(name, hasExpired).catch(() => {})
    this.#sweepLater()
  }

  #remove(name: LedgerName, isRemovable: (name: LedgerName) => boolean): Promise<void> {
    return this.#inTurn(name, async () => {
      await this.applied(name)
      await this.#write(name, async () => (isRemovable(name) ? [undefined, []] : undefined))
    })
  }

  async #dropDeleted(): Promise<void> {
    for (const [key, applier] of [...this.#appliers])
      if ((await this.#options.port.configOf(applier.target)) === undefined && applier.isIdle)
        this.#appliers.delete(key)
  }

  #requireCurrent(): void {
    if (this.#end !== undefined) throw this.#end
  }

  #fail(error: Error): void {
    if (this.isOver) return
    this.close(error)
    this.#onFailed(error)
  }

  /** Rejects all waiting and future calls with `reason`. */
  close(reason: Error): void {
    this.#end ??= reason
    this.#sweep?.cancel()
    this.#staging.close()
    for (const gauge of this.#gauges.splice(0)) gauge.remove()
    for (const name of this.#allNames()) name.open.timer?.cancel()
    for (const applier of this.#appliers.values()) applier.close(reason)
    for (const reject of this.#waiting) reject(reason)
  }
}

export const idOf = (text: string): string => text.slice(KAFKA_PREFIX.length)

/** The numbers and UUIDs by which one application's transactional ids differ. */
const VARYING = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|\d+/g

/** A native name is random, so this describes its last transaction. */
function senderText(stored: LedgerRecord | undefined): string {
  const { group, firsts = {} } = stored?.plan ?? {}
  if (group !== undefined) return `group '${group}'`
  const [target] = Object.keys(firsts)
  return target === undefined ? 'a new sender' : `the writers of topic '${target.split('/')[0]}'`
}

/** Skips invalid entries. In a cluster without tokens, any client can append to the cursor log. */
export function* storedNames(table: CursorTable): Generator<[name: string, stored: LedgerRecord]> {
  for (const entry of table.entries()) {
    if (!isGroupData(entry, 'transaction') || entry.data === undefined || entry.group === '') continue
    let stored: LedgerRecord | undefined
    try {
      stored = JSON.parse(Buffer.from(entry.data).toString())
    } catch {
      continue
    }
    if (Number.isFinite(stored?.dateMs)) yield [entry.group, stored!]
  }
}
