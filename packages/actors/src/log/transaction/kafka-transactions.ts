// The transactions of Kafka producers, which span many requests. Pure.
//
// Invariant: a transaction is open if and only if it has a staged value, so the next coordinator can continue it.

import {
  type CommitRefusal,
  type Cursors,
  type KafkaCursor,
  type KafkaGroups,
  kafkaSequenceAfter,
  newKafkaProducerId,
  type PartitionKey,
  RunningClock,
  refusesAppends,
  type TopicConfig,
} from '@walrus-log/core'
import { idOf, KAFKA_PREFIX, type Ledger, type LedgerName, type LedgerProducer } from './ledger.js'
import {
  type Added,
  type KafkaOffsets,
  type KafkaSender,
  type KafkaTransactionCalls,
  type KafkaTransactionState,
  type ProduceRefusal,
  type ProducerEpoch,
  type RequireRoom,
  type TargetedRecords,
  type TransactionPort,
  type TransactionRefusal,
  targetText,
} from './protocol.js'
import type { StagingHeader } from './staging.js'

const BYTES_MAX = 1024 * 1024 * 1024
/** Limit on a transaction's offsets, which are committed in one batch. */
const OFFSETS_BYTES_MAX = 4 * 1024 * 1024
/** After this epoch, the producer gets a new id, as in Kafka. */
const EPOCH_MAX = 32_766
/** The maximum number of partitions whose sequences are stored for one producer. The least recently written are dropped. */
const SEQUENCES_MAX = 10_000
/** The delay before another attempt to abort a transaction that has timed out. */
const ABORT_RETRY_MS = 1000

export interface KafkaTransactionsOptions {
  port: TransactionPort
  requireRoom?: RequireRoom | undefined
  groups: Pick<KafkaGroups, 'refusals' | 'commitEntries'>
  log: Pick<Cursors, 'table' | 'catchUp'>
  open(): Promise<Ledger>
  wasUsed(): boolean
  /** Rejects if the coordinator is deposed. Call it before an answer that no write has confirmed, because the ledger may be stale. */
  confirm(): Promise<void>
  /** Called before a transaction moves the group's cursors. */
  onGroup(group: string): void
  /** See `TransactionCoordinator.settle`. */
  settle(group: string): Promise<void> | undefined
}

type Action<Result> = (ledger: Ledger, name: LedgerName, producer: LedgerProducer) => Promise<Result>

export class KafkaTransactions implements KafkaTransactionCalls {
  readonly #options: KafkaTransactionsOptions
  /** The commits with offsets that are not decided yet, and their groups. */
  readonly #deciding = new Map<Promise<unknown>, string>()
  /** A producer cannot commit while this thread is paused, so that time is not held against it. */
  readonly #timeouts: RunningClock

  constructor(options: KafkaTransactionsOptions) {
    this.#options = options
    this.#timeouts = new RunningClock(options.port.clock)
  }

  /** Continues the open transactions of a ledger that has just been opened. */
  recover(ledger: Ledger): void {
    for (const name of ledger.kafkaNames) if (name.open.items.length > 0) this.#setTimer(ledger, name)
  }

  /** Resolves once the group's commits that have arrived are decided. */
  async decided(group: string): Promise<void> {
    await Promise.allSettled([...this.#deciding].flatMap(([decided, of]) => (of === group ? [decided] : [])))
  }

  async #use<Result>(
    { name }: KafkaSender,
    action: (ledger: Ledger, name: LedgerName) => Promise<Result>,
  ): Promise<Result> {
    const ledger = await this.#options.open()
    const result = await ledger.use(KAFKA_PREFIX + name, async (name) => {
      // After a loss in the staging topic, a commit could silently omit acknowledged records. Values that were in the bucket have survived.
      const { lossId = ledger.lossId } = name.stored?.kafka ?? {}
      const mayBeIncomplete = lossId !== ledger.lossId && !waitsForStore(name)
      if (mayBeIncomplete) await this.#fence(ledger, name)
      return action(ledger, name)
    })
    // Most refusals are fatal to the producer.
    if (typeof result === 'string') await this.#options.confirm()
    return result
  }

  #asSender<Result>(sender: KafkaSender, action: Action<Result>): Promise<Result | 'unknown' | 'fenced'> {
    return this.#use<Result | 'unknown' | 'fenced'>(sender, async (ledger, name) => {
      const producer = name.stored?.kafka
      if (producer === undefined) return 'unknown'
      return isSame(producer, sender) ? action(ledger, name, producer) : 'fenced'
    })
  }

  init(sender: KafkaSender, timeoutMs: number): Promise<ProducerEpoch | TransactionRefusal> {
    return this.#use(sender, async (ledger, name) => {
      const known = name.stored?.kafka
      const isRunning = known !== undefined && sender.producerId >= 0
      if (!isRunning || isSame(known, sender)) {
        if (known === undefined) await ledger.admit(name)
        const kafka = { ...this.#newEpoch(ledger, known), timeoutMs, outcome: null }
        await ledger.abort(name, { kafka: isRunning ? kafka : { ...kafka, last: null } })
      } else if (!isSame(known.last, sender)) return 'fenced'
      await ledger.applied(name)
      return epochOf(name.stored!.kafka!)
    })
  }

  #newEpoch(ledger: Ledger, known: LedgerProducer | undefined): Omit<LedgerProducer, 'timeoutMs' | 'outcome'> {
    const { clock } = this.#options.port
    const next =
      known === undefined || known.epoch >= EPOCH_MAX
        ? { producerId: newKafkaProducerId(clock.dateMs(), clock.randomBytes(6)), epoch: 0 }
        : { producerId: known.producerId, epoch: known.epoch + 1 }
    const last = known === undefined ? null : epochOf(known)
    return { ...next, last, token: ledger.newToken(), sequences: {}, lossId: ledger.lossId }
  }

  /** Aborts the open transaction. The new epoch keeps the producer from committing its later records as if they were all. */
  async #fence(ledger: Ledger, name: LedgerName): Promise<'fenced'> {
    const known = name.stored!.kafka!
    await ledger.abort(name, { kafka: { ...known, ...this.#newEpoch(ledger, known), outcome: 'abort' } })
    return 'fenced'
  }

  #setTimer(ledger: Ledger, name: LedgerName): void {
    const { clock } = this.#options.port
    const { open } = name
    const { timeoutMs } = name.stored!.kafka!
    const abort = (): void => {
      ledger
        .use(name.text, async () => name.open === open && this.#fence(ledger, name))
        .catch(() => {
          if (!ledger.isOver) open.timer = clock.after(ABORT_RETRY_MS, abort)
        })
    }
    const ageMs = Math.min(Math.max(clock.dateMs() - open.items[0].header.dateMs, 0), timeoutMs)
    open.timer ??= this.#timeouts.after(timeoutMs - ageMs, abort)
  }

  #stage(ledger: Ledger, name: LedgerName, batches: readonly TargetedRecords[], fields: Partial<StagingHeader>): void {
    ledger.requireRoom(name)
    // Once one value waits for the object store, all later ones do, so that a loss takes either all or none of the acknowledged values.
    const stored = waitsForStore(name) && { isStored: true }
    ledger.stage(name, batches, { ...fields, ...stored, token: name.stored!.kafka!.token })
    this.#setTimer(ledger, name)
  }

  begin(sender: KafkaSender, added: Added): Promise<TransactionRefusal | null> {
    return this.#asSender(sender, async (ledger, name) => {
      if (name.open.items.length === 0) {
        this.#stage(ledger, name, [], {})
        admitted.set(name.open, new Set())
      }
      const keys = admitted.get(name.open)
      for (const key of Array.isArray(added) ? added.map(partitionText) : [groupText(added.group)]) keys?.add(key)
      if (keys !== undefined && keys.size > SEQUENCES_MAX) admitted.delete(name.open)
      await name.open.staged
      return null
    })
  }

  async produce(
    sender: KafkaSender,
    sequence: number,
    batches: TargetedRecords[],
    mayBegin: boolean,
  ): Promise<number | ProduceRefusal> {
    const { port } = this.#options
    const key = targetText(batches[0])
    const count = batches.reduce((sum, { recordCount }) => sum + recordCount, 0)
    const result = await this.#asSender(sender, async (ledger, name, { sequences }) => {
      const { open } = name
      if (!mayBegin && !admits(name, partitionText(batches[0]))) return 'state'
      const config = await port.configOf(batches[0])
      if (config === undefined) return 'deleted'
      if (refusesAppends(config.owner)) return 'owned'
      const known = open.targets.get(key)
      // The subtraction wraps around, like the sequences.
      const behind = ((known?.sequenceNext ?? sequences[partitionText(batches[0])] ?? 0) - sequence) & 0x7fff_ffff
      const before = (known?.count ?? 0) - behind
      if (before < 0 || (behind > 0 && !hasBatch(name, key, before, count))) return 'sequence'
      if (behind === 0) {
        if (batches.reduce((bytes, { records }) => bytes + records.length, open.bytes) > BYTES_MAX) return 'size'
        // An open transaction may never commit, so its batches are not counted.
        if (config.bufferBytes) (await this.#options.requireRoom?.(batches, 0, ''))?.()
        if (port.freeBytes !== undefined) await ledger.requireDiskRoom(batches)
        const sequenceNext = kafkaSequenceAfter(sequence, count)
        this.#stage(ledger, name, batches, { sequenceNext, ...(isStored(config) && { isStored: true }) })
      }
      return { before, isStored: waitsForStore(name), staged: open.staged }
    })
    if (typeof result === 'string') return result
    // Wait outside the name's turn, so that the producer's batches share their syncs.
    await result.staged
    await this.#stored(result.isStored, [])
    return result.before
  }

  addOffsets(
    sender: KafkaSender,
    offsets: KafkaOffsets,
    mayBegin: boolean,
    isChecked: boolean,
  ): Promise<(CommitRefusal | null)[] | TransactionRefusal> {
    return this.#asSender(sender, async (ledger, name) => {
      const { group } = offsets
      if (!mayBegin && !admits(name, groupText(group))) return 'state'
      const known = offsetsOf(name)
      if ((known.group ?? group) !== group) return 'state'
      const all = [...known.cursors.values(), ...offsets.cursors]
      const bytes = all.reduce((sum, cursor) => sum + cursorBytes(group, cursor), 0)
      if (name.open.bytes > BYTES_MAX || bytes > OFFSETS_BYTES_MAX) return 'size'
      const refusals = await this.#options.groups.refusals(group, offsets.cursors, isChecked)
      const { table } = this.#options.log
      await this.#options.log.catchUp()
      const cursors = offsets.cursors
        .filter((_cursor, index) => refusals[index] === null)
        .map((cursor) => ({ ...cursor, generation: table.generationOf({ ...cursor, group }) }))
      if (cursors.length > 0) this.#stage(ledger, name, [], { offsets: { ...offsets, cursors } })
      await name.open.staged
      await this.#stored(waitsForStore(name), cursors)
      return refusals
    })
  }

  /** Waits for the object store if `isNeeded` is set, or one of the cursors belongs to a topic with `'store'` durability. */
  async #stored(isNeeded: boolean, cursors: readonly PartitionKey[]): Promise<void> {
    const { port } = this.#options
    if (port.stored === undefined) return
    const configs = await Promise.all(cursors.map((cursor) => port.configOf(cursor)))
    if (isNeeded || configs.some(isStored)) await port.stored()
  }

  committers(sender: KafkaSender): Promise<KafkaOffsets[]> {
    return this.#use(sender, async (_ledger, name) =>
      Array.from(offsetsOf(name).members.values(), (sent) => ({ ...sent, cursors: [...sent.cursors.values()] })),
    )
  }

  async unstable(group: string): Promise<PartitionKey[]> {
    const { open, wasUsed, confirm, settle } = this.#options
    if (!wasUsed()) return []
    await confirm()
    const offsets = [...(await open()).kafkaNames].filter((name) => name.open.items.length > 0).map(offsetsOf)
    const cursors = offsets.flatMap((each) => (each.group === group ? [...each.cursors.values()] : []))
    await settle(group)
    return cursors.map(({ topic, createdMs, partition }) => ({ topic, createdMs, partition }))
  }

  async describe(ids: readonly string[] | null): Promise<KafkaTransactionState[]> {
    const { open, wasUsed, confirm } = this.#options
    await confirm()
    if (!wasUsed()) return []
    const ledger = await open()
    const names = ids?.map((id) => ledger.find(KAFKA_PREFIX + id)) ?? [...ledger.kafkaNames]
    return names.filter((name) => name?.stored?.kafka !== undefined).map((name) => stateOf(name!))
  }

  async end(
    sender: KafkaSender,
    outcome: 'commit' | 'abort' | 'fence',
    group: string | null,
    raisesEpoch: boolean,
  ): Promise<ProducerEpoch | TransactionRefusal> {
    const decided = this.#use(sender, async (ledger, name) => {
      // A repeated request no longer has the values, so it cannot tell which topics were involved.
      const mayBeStored = name.open.items.length === 0 || waitsForStore(name)
      const cursors = [...offsetsOf(name).cursors.values()]
      const { stored } = name
      const refusal = await this.#end(ledger, name, sender, { outcome, group, raisesEpoch })
      if (refusal === undefined && name.stored === stored) await this.#options.confirm()
      return refusal ?? { ledger, name, next: epochOf(name.stored!.kafka!), mayBeStored, cursors }
    })
    if (group !== null) {
      this.#options.onGroup(group)
      this.#deciding.set(decided, group)
    }
    const result = await decided.finally(() => this.#deciding.delete(decided))
    if (typeof result === 'string') return result
    if (outcome !== 'abort') await this.#stored(result.mayBeStored, result.cursors)
    await result.ledger.applied(result.name)
    return result.next
  }

  async #end(
    ledger: Ledger,
    name: LedgerName,
    sender: KafkaSender,
    {
      outcome,
      group,
      raisesEpoch,
    }: { outcome: 'commit' | 'abort' | 'fence'; group: string | null; raisesEpoch: boolean },
  ): Promise<TransactionRefusal | undefined> {
    const known = name.stored?.kafka
    if (known === undefined) return 'unknown'
    const wanted = outcome === 'abort' ? 'abort' : 'commit'
    if (!isSame(known, sender)) {
      if (!raisesEpoch || !isSame(known.last, sender)) return 'fenced'
      if (known.outcome === wanted) return undefined
      return known.outcome === 'commit' ? 'state' : 'fenced'
    }
    // With a new epoch for each transaction, the request cannot be a repeat. The producer may abort when its first Produce has failed.
    if (name.open.items.length === 0 && !(raisesEpoch && wanted === 'abort'))
      return !raisesEpoch && known.outcome === wanted ? undefined : 'state'
    const next = raisesEpoch ? this.#newEpoch(ledger, known) : { last: null, sequences: sequencesOf(name) }
    const kafka = { ...known, ...next, token: ledger.newToken(), lossId: ledger.lossId, outcome: wanted } as const
    if (outcome === 'abort') return void (await ledger.abort(name, { kafka }))
    if (outcome === 'fence' || offsetsOf(name).group !== group) return this.#fence(ledger, name)
    return this.#commit(ledger, name, kafka, group)
  }

  async #commit(
    ledger: Ledger,
    name: LedgerName,
    kafka: LedgerProducer,
    group: string | null,
  ): Promise<TransactionRefusal | undefined> {
    const { port, groups } = this.#options
    const targets = Array.from(name.open.targets.values(), ({ target }) => target)
    await port.refresh?.()
    const configs = await Promise.all(targets.map((target) => port.configOf(target)))
    if (configs.includes(undefined)) return this.#fence(ledger, name)
    await ledger.openTargets(targets)
    const cursors = [...offsetsOf(name).cursors.values()]
    let refusals: (CommitRefusal | null)[] = []
    const isCommitted = await ledger.commit(name, { kafka }, group ?? undefined, async () => {
      if (group === null) return []
      refusals = await groups.refusals(group, cursors, true)
      // A commit that came after the offset was staged, and got further, stays.
      const current = cursors.filter((cursor) => {
        const entry = this.#options.log.table.get({ ...cursor, group })
        return entry === undefined || entry.generation === cursor.generation || entry.offset <= cursor.offset
      })
      return refusals.every((refusal) => refusal === null) ? groups.commitEntries(group, current) : undefined
    })
    if (isCommitted) return undefined
    return refusals.every((refusal) => refusal === null || refusal === 'busy') ? 'busy' : this.#fence(ledger, name)
  }
}

const isSame = (one: ProducerEpoch | null, other: ProducerEpoch): boolean =>
  one?.producerId === other.producerId && one.epoch === other.epoch

const epochOf = ({ producerId, epoch }: ProducerEpoch): ProducerEpoch => ({ producerId, epoch })

const isStored = (config: TopicConfig | undefined): boolean => config?.durability === 'store'

const waitsForStore = ({ open }: LedgerName): boolean => open.items.at(-1)?.header.isStored === true

/** Whether one staged batch has exactly these records of the partition. A batch with other bounds is no repeat. */
function hasBatch({ open }: LedgerName, key: string, before: number, count: number): boolean {
  for (let index = open.items.length - 1; index >= 0; index--) {
    const { parts } = open.items[index].header
    if (parts[0]?.before === before && targetText(parts[0]) === key)
      return parts.reduce((sum, { recordCount }) => sum + recordCount, 0) === count
  }
  return false
}

/** An upper bound for the cursor's size in the cursor log. */
const cursorBytes = (group: string, { topic, metadata }: KafkaCursor): number =>
  100 + Buffer.byteLength(group + topic + metadata)

/** The offsets in the first `itemCount` values of an open transaction. Later offsets of a partition replace earlier ones. */
interface StagedOffsets {
  itemCount: number
  group: string | null
  cursors: Map<string, KafkaOffsets['cursors'][number]>
  /** By member id. */
  members: Map<string, Omit<KafkaOffsets, 'cursors'> & Pick<StagedOffsets, 'cursors'>>
}

/** Cached, because a transaction may have very many values. */
const stagedOffsets = new WeakMap<LedgerName['open'], StagedOffsets>()

function offsetsOf({ open }: LedgerName): StagedOffsets {
  const known = stagedOffsets.get(open) ?? { itemCount: 0, group: null, cursors: new Map(), members: new Map() }
  stagedOffsets.set(open, known)
  for (; known.itemCount < open.items.length; known.itemCount++) {
    const { offsets } = open.items[known.itemCount].header
    if (offsets === undefined) continue
    const cursors = known.members.get(offsets.member.memberId)?.cursors ?? new Map()
    known.group = offsets.group
    known.members.set(offsets.member.memberId, { ...offsets, cursors })
    for (const cursor of offsets.cursors)
      for (const map of [cursors, known.cursors]) map.set(targetText(cursor), cursor)
  }
  return known
}

/** Omits the topic's creation time, because a client continues its sequences in a topic that was recreated. */
const partitionText = ({ topic, partition }: Omit<PartitionKey, 'createdMs'>): string => `${topic}/${partition}`

const groupText = (group: string): string => `/${group}`

/**
 * The partitions and groups that were added to an open transaction. They keep a late request of an aborted transaction out of the next
 * one. Only memory has them, so a recovered or very wide transaction admits everything.
 */
const admitted = new WeakMap<LedgerName['open'], Set<string>>()

const admits = ({ open }: LedgerName, key: string): boolean =>
  open.items.length > 0 && (admitted.get(open)?.has(key) ?? true)

const ENDED_STATES = { commit: 'CompleteCommit', abort: 'CompleteAbort' } as const

function stateOf({ text, stored, open, isApplied }: LedgerName): KafkaTransactionState {
  const { producerId, epoch, timeoutMs, outcome } = stored!.kafka!
  const keys = new Set(admitted.get(open))
  for (const { target } of open.targets.values()) keys.add(partitionText(target))
  const partitions = [...keys]
    .map((key) => key.split('/'))
    .flatMap(([topic, partition]) => (topic === '' ? [] : [{ topic, partition: Number(partition) }]))
  const ended = outcome === null ? 'Empty' : ENDED_STATES[outcome]
  const state = open.items.length > 0 ? 'Ongoing' : isApplied ? ended : 'PrepareCommit'
  const startMs = open.items[0]?.header.dateMs ?? -1
  return { name: idOf(text), producerId, epoch, state, timeoutMs, startMs, partitions }
}

/** The producer's next sequences after its open transaction. They continue after an abort too. */
function sequencesOf({ stored, open }: LedgerName): Record<string, number> {
  const later = new Map<string, number>()
  for (const { target, sequenceNext } of open.targets.values()) later.set(partitionText(target), sequenceNext!)
  const earlier = Object.entries(stored!.kafka!.sequences).filter(([key]) => !later.has(key))
  return Object.fromEntries([...earlier, ...later].slice(-SEQUENCES_MAX))
}
