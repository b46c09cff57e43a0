// The shard: the actor that owns one partition of an entity type. It receives the partition's messages, directly or through the inbox, and
// passes each to the entity of its key. Active entities are its children. If it fails, it stops, and the runner reopens the partition.

import { encodeError, WalrusError } from '@walrus-log/core'
import { setUpJournaled } from '../journal/incarnation.js'
import { tracing } from '../journal/tracing.js'
import { unpack } from '../log/values/msgpack.js'
import { thisClock } from '../runtime/due-alarm.js'
import type { Alarm } from '../runtime/timer-queue.js'
import { entityAttributes } from '../runtime/tracing/messages.js'
import type { Attributes } from '../runtime/tracing/open-telemetry.js'
import type { AnyDefinition, Cell, MessageRouter, ShardReminders } from '../system/kernel/cell.js'
import { IncarnationContext } from '../system/kernel/context.js'
import { defineActor } from '../system/kernel/define-actor.js'
import type { ActorDefinition, End } from '../system/kernel/definition.js'
import type { Envelope } from '../system/kernel/envelope.js'
import { stoppedError, toError } from '../system/kernel/errors.js'
import { type FilledOptions, fillOptions, OPTIONS_OF_DEFINITIONS } from '../system/kernel/options.js'
import type { KernelParts } from '../system/kernel/parts.js'
import { EntityCrashGuard } from './crash-guard.js'
import { Deletions } from './deletions.js'
import type { Drainable, OpenWork } from './drain.js'
import { ENTITY_MAILBOX_BYTES, Entity, type ShardContext } from './entity.js'
import { DueReminder } from './entity-reminders.js'
import { type EntityType, encodeValue, keyText, shardName, warn } from './entity-type.js'
import { Passivation } from './passivation.js'
import { ReminderDriver } from './reminder-driver.js'
import { InboxOrder } from './routing/inbox-order.js'
import { LocalAnswers } from './routing/local-answers.js'
import { LocalInbox, type LocalRecord, partitionId } from './routing/local-inbox.js'
import { type EntityMessage, type InboxHeaders, messageOfInbox, messagesOf } from './routing/messages.js'
import { type Proof, RelayInbox } from './routing/relay-inbox.js'
import { DELETE_METHOD } from './storage/deleted.js'
import type { EntityRelay, LogPartition, StoredRecord } from './storage/entity-log.js'
import type { AnswerHeaders } from './storage/entity-state.js'
import type { KeyEntry } from './storage/entry.js'
import { PartitionStore } from './storage/partition-store.js'
import { RUN_METHOD } from './storage/reminder-set.js'

export interface ShardArgs {
  kind: EntityType
  partition: number
  /** Called once the partition is open and accepts messages. */
  onOpen(shard: Drainable): void
  /** Called when all inbox messages below this offset have been accepted or skipped. */
  onTaken(offset: number): void
}

export const shardActor: ActorDefinition<object, ShardArgs> = defineActor<object, ShardArgs>((context) => {
  const router = IncarnationContext.routeBy(context, (kernel, cell) => new Shard(kernel, cell, context.args))
  return { onStart: () => router.open(), onStop: (end: End) => router.close(end) }
})

/** Invariant: a key has at most one entity, which is the `holder` of its entry. */
class Shard implements MessageRouter, ShardContext, Drainable {
  readonly kernel: KernelParts
  readonly kind: EntityType
  readonly store: PartitionStore
  readonly answers: LocalAnswers
  readonly guard: EntityCrashGuard
  readonly #cell: Cell
  readonly #args: ShardArgs
  readonly #definition: AnyDefinition
  readonly #options: FilledOptions
  readonly #closed = new AbortController()
  readonly #passivation: Passivation
  readonly #reminders = new ReminderDriver(this)
  readonly #deletions = new Deletions(this)
  #backlogAlarm: Alarm | undefined
  readonly #order = new InboxOrder()
  #isDraining = false
  #opening: Promise<void> | undefined
  #isOpen = false
  #isAnnouncing = false
  #localInbox: LocalInbox | undefined
  #relay: RelayInbox | undefined

  constructor(kernel: KernelParts, cell: Cell, args: ShardArgs) {
    const { kind, partition } = args
    const { services } = kernel
    this.kernel = kernel
    this.kind = kind
    this.answers = new LocalAnswers(kernel)
    this.#cell = cell
    this.#args = args
    const storeServices = { nowMs: () => services.nowMs(), random: () => services.random() }
    this.store = new PartitionStore(kind, partition, storeServices, (error) => this.fail(error))
    this.guard = new EntityCrashGuard({
      kernel,
      log: kind.log.partitions[partition],
      store: (marks) => this.store.storeMarks(marks),
      maybeLoadBacklog: () => this.store.storeBacklog(),
      onRefused: (message, error) => {
        const outcome =
          message instanceof DueReminder
            ? `the reminder '${message.name}' is postponed`
            : `'${message.method}' is refused`
        warn(`entity ${JSON.stringify(message.key)} of ${kind.log.name}: ${outcome}`, error)
      },
    })
    this.#passivation = new Passivation(kernel, kind.settings, () => this.store.entries.closeFiles())
    const setUp = setUpJournaled(kind.options, ({ name }) => this.store.entries.entryOf(name).holder as Entity)
    // Allow any number of concurrent handlers, so that none blocks a message that it is waiting for. The entity limits their total size.
    const overlapMax = Number.POSITIVE_INFINITY
    this.#definition = defineActor<object, unknown>(setUp, {
      reentrant: kind.options.reentrant ?? true,
      overlapMax,
      children: kind.options.children,
    })
    // Turn tracing on, because it reveals which inbox messages are sent by entities.
    if (kind.log.spansProcesses) tracing.isOn = true
    const { supervision } = kind.settings
    this.#options = fillOptions({ supervision, mailbox: { bytesMax: ENTITY_MAILBOX_BYTES } }, OPTIONS_OF_DEFINITIONS)
  }

  get isClosing(): boolean {
    return this.#cell.isClosed
  }

  get isDraining(): boolean {
    return this.#isDraining
  }

  get failure(): Error | undefined {
    // The stop timed out. Unanswered messages are not refused, so that their senders resend them to the next shard.
    if (this.kernel.lifecycle.isAbandoned) return stoppedError('shard')
    const { end } = this.#cell
    return end === null || end.reason === 'stopped' ? undefined : (end.error ?? stoppedError('shard'))
  }

  open(): Promise<void> {
    this.#opening = this.#open().catch((error) => this.fail(toError(error)))
    return this.#opening
  }

  async #open(): Promise<void> {
    const { log } = this.kind
    const { partition, onOpen } = this.#args
    for (const topic of Object.values(log.partitions[partition]) as LogPartition[])
      topic.whenLost?.(this.#closed.signal, (error) => this.fail(error))
    await this.store.open(this.guard)
    if (log.spansProcesses) this.store.inboxEnd = (await log.partitions[partition].inbox.ends()).next
    const isAnnounced = !this.isClosing && log.relay !== undefined && (await this.#startRelay(log.relay))
    if (this.isClosing) return
    if (log.spansProcesses && !isAnnounced) this.#announceEpoch()
    if (log.spansProcesses) this.#followInbox().catch((error) => this.fail(toError(error)))
    else await this.kernel.registry.register(shardName(log.name, partition), this.kernel.addressOf(this.#cell))
    if (this.isClosing) return
    this.#backlogAlarm = this.kernel.setAlarm(this.kind.settings.idleMs, () => this.store.storeBacklog())
    this.#reminders.start()
    this.#isOpen = true
    onOpen(this)
  }

  #startRelay(relay: EntityRelay): Promise<boolean> {
    this.#relay = new RelayInbox({
      kernel: this.kernel,
      store: this.store,
      relay,
      partition: this.#args.partition,
      announce: (onDurable) => this.#appendEpoch(onDurable),
      admits: (headers) => !this.isClosing && this.#order.admits(headers) && this.#wants(headers),
      take: (message, headers) => {
        try {
          this.#takeSent(message, headers)
        } catch (error) {
          this.fail(toError(error))
        }
      },
    })
    return this.#relay.start()
  }

  drain(): OpenWork {
    this.#isDraining = true
    this.#reminders.close()
    let work: OpenWork = this.#deletions.size > 0 ? 'earlier' : 'none'
    for (let entity = this.#passivation.oldest; entity !== undefined && work !== 'earlier'; entity = entity.later)
      if (entity.openWork !== 'none') work = entity.openWork
    return work
  }

  /** Called after all its entities have stopped. */
  async close(end: End): Promise<void> {
    this.#closed.abort()
    this.#reminders.close()
    this.#deletions.close()
    this.#passivation.close()
    this.#backlogAlarm?.cancel()
    this.#relay?.close()
    await this.#opening
    this.guard.close()
    await this.store.close(end.reason === 'stopped' && this.#cell.end === end)
  }

  route(cell: Cell, envelope: Envelope): boolean {
    cell.take()
    this.kernel.post.begin(cell, envelope)
    const messages = messagesOf(envelope)
    cell.handled += messages?.length ?? 1
    if (messages === undefined) this.kernel.deadLetters.unknownMessage(envelope, cell)
    else for (const message of messages) this.take(message)
    return true
  }

  onAvailable(): void {}

  onThreadEnded(): void {}

  describeChild({ name }: Cell): Attributes {
    return entityAttributes(this.kind.log.name, name!)
  }

  countReminders(): ShardReminders | undefined {
    if (!this.#isOpen) return undefined
    return { topic: this.kind.log.name, ...this.store.entries.countReminders(thisClock.dateMs()) }
  }

  spawn(key: string): Cell {
    return this.kernel.spawner.spawnKeyed(this.#cell, this.#definition, key, this.kind.settings.args, this.#options)
  }

  onPassivated(entity: Entity): void {
    if (entity.entry.holder !== entity) return
    this.#passivation.onPassivated(entity)
    this.store.entries.release(entity.entry)
    this.#deletions.onPassivated(entity.entry.key)
  }

  isDeleting(key: string): boolean {
    return this.#deletions.has(key)
  }

  #serveThread(): void {
    if (this.#localInbox !== undefined) return
    this.#localInbox = new LocalInbox(this.store.epoch)
    const id = partitionId(this.kind.log, this.#args.partition)
    const take = (record: LocalRecord): void => this.#takeLocal(record)
    this.#localInbox.serve(this.kernel, id, this.#closed.signal, take).catch((error) => this.fail(toError(error)))
  }

  #takeLocal(record: LocalRecord): void {
    const { key, value, number, origin } = record
    if (this.isClosing || !this.#wants(record)) return
    const message = messageOfInbox(key, unpack(value), value.length, number)
    message.local = record
    if (origin !== undefined) message.from(origin)
    this.#takeSent(message, record)
  }

  /** A draining shard accepts only messages from entities. */
  #wants({ isNested }: { isNested?: boolean }): boolean {
    return !this.#isDraining || isNested === true
  }

  #takeSent(message: EntityMessage, { isNested }: { isNested?: boolean }): void {
    if (isNested) this.guard.noteNested(message)
    this.take(message)
  }

  sendAnswer(
    entry: KeyEntry,
    value: Uint8Array,
    headers: AnswerHeaders,
    proof: Proof,
    done: (error: Error | undefined) => void,
  ): void {
    if (this.#relay === undefined) this.store.appendAnswer(entry, value, headers, done)
    else this.#relay.answer(entry, value, headers, proof, done)
  }

  async #followInbox(): Promise<void> {
    const { inbox } = this.kind.log.partitions[this.#args.partition]
    this.#args.onTaken(this.store.inboxEnd)
    for await (const batch of inbox.read(this.store.inboxEnd, this.#closed.signal)) {
      if (this.isClosing) return
      for (const record of batch) this.#takeRecord(record)
      this.#args.onTaken(this.store.inboxEnd)
    }
  }

  #takeRecord(record: StoredRecord): void {
    const headers = (record.headers ?? {}) as InboxHeaders
    const { epoch, call } = headers
    const { key, bytes } = record
    this.store.noteMessage(record.offset, key, bytes)
    if (epoch !== this.store.epoch) return this.#announceEpoch()
    if (!this.#order.admits(headers) || !this.#wants(headers)) return
    let message: EntityMessage
    try {
      message = messageOfInbox(keyText(key!), record.value, bytes!.length, call).from(headers)
    } catch (cause) {
      const error = new WalrusError('INVALID_ARGUMENT', 'the message is malformed; send it with walrus.entities', {
        cause,
      })
      return this.store.appendAnswer(
        undefined,
        encodeValue(encodeError(error)),
        { epoch, call, isRefusal: true },
        () => {},
      )
    }
    this.#takeSent(message, headers)
  }

  /** Announces the epoch to senders. One queued announcement covers all messages read so far, because it is appended after they were read. */
  #announceEpoch(): void {
    if (this.#isAnnouncing) return
    this.#isAnnouncing = true
    void Promise.resolve().then(() => {
      this.#isAnnouncing = false
      this.#appendEpoch()
    })
  }

  #appendEpoch(onDurable?: () => void): void {
    this.store.appendAnswer(undefined, encodeValue(null), { epoch: this.store.epoch }, (error) => {
      if (error !== undefined) return
      this.#serveThread()
      onDurable?.()
    })
  }

  take(message: EntityMessage): void {
    if (this.#deletions.size > 0 && this.#deletions.maybeHold(message)) return
    const isForShard = message.method === DELETE_METHOD || message.method === RUN_METHOD
    if (isForShard && !(message instanceof DueReminder)) return this.#deletions.begin(message)
    const entry = this.store.entries.entryOf(message.key)
    if (entry.holder === undefined) {
      entry.holder = new Entity(this, entry)
      this.#passivation.onCreated()
    }
    const entity = entry.holder as Entity
    this.#passivation.touch(entity)
    message.isLate = this.#isDraining
    entity.take(message)
    this.#passivation.enforceLimits()
  }

  /** All entities share the partition's writers, so they fail together. The runner then reopens the partition. */
  fail(error: Error): void {
    if (!this.#closed.signal.aborted) this.kernel.lifecycle.kill(this.#cell, error)
  }
}
