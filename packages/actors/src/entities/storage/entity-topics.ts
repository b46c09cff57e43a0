// Implements `EntityLog` on real topics. It creates the four topics of an entity type, and provides their writers, their readers, and the
// group that assigns partitions to runners.

import { type Assignment, followsDefault, type TopicOwner, whenAborted } from '@walrus-log/core'
import { type AckState, offsetOf } from '../../log/append/ack.js'
import type { OwnProducer } from '../../log/append/own-producer.js'
import { RelayPort } from '../../log/client/relay-port.js'
import { encodedProducer } from '../../log/groups/dead-letters.js'
import { memberIdentity, type OpenConsumer } from '../../log/groups/group-client.js'
import { openOwnedTopic } from '../../log/owned-topic.js'
import { type AcceptedDamage, acceptedDamageOf } from '../../log/read/accepted-damage.js'
import { checkReadOptions } from '../../log/read/read-options.js'
import { readStored } from '../../log/read/reader.js'
import { lookUpRecords, type RecordLookup } from '../../log/read/record-lookup.js'
import type { Topic } from '../../log/topic.js'
import type { TopicOptions } from '../../log/topic-options.js'
import { CODECS, EncodedHeaders } from '../../log/values/codec.js'
import { HEADER_SHARED_TIMEOUT_MS_AT } from '../../runtime/memory/layout.js'
import { queueMicrotask } from '../../runtime/timers.js'
import type { ContextParts } from '../../system/kernel/context-types.js'
import type { FilledEntitiesOptions } from '../entities-options.js'
import {
  type AnonymousWriter,
  type EntityGroupMember,
  type EntityLog,
  type EntityRelay,
  type LogPartition,
  type LostOffsets,
  lostRecordsError,
  type NewRecords,
  type SoleWriter,
  type StoredBatch,
} from './entity-log.js'

/** The default number of partitions. More partitions need more syncs, and fewer leave cores idle. */
const PARTITIONS = 4
/** The segment size of every topic except the events topic. It is small because only sealed segments are compacted or trimmed. */
const SEGMENT_BYTES = 8 * 1024 * 1024
/** The batch size of the states topic. It is small because looking up one state reads and checksums its whole batch. */
const STATES_BATCH_BYTES = 2048
/** The name of the producer that writes a partition, and of the group that assigns the partitions. */
const NAME = 'entities'

export { NAME as ENTITIES_GROUP }

/** Opens the topics of an entity type, creating them if necessary. */
export async function openEntityLog(
  walrus: Pick<ContextParts['walrus'], 'topic' | 'topics'>,
  settings: FilledEntitiesOptions,
): Promise<EntityLog> {
  const { topic: name, durability, segmentBytes, compression, replicas } = settings
  const known = (await walrus.topics()).find((config) => config.name === name)
  const partitions = settings.partitions ?? known?.partitions ?? PARTITIONS
  const open = (topic: string, owner: TopicOwner, options: TopicOptions): Promise<Topic<unknown>> =>
    openOwnedTopic(walrus, topic, owner, { ...options, partitions, replicas, codec: 'msgpack' })
  const events = await open(name, 'events', { durability, segmentBytes, compression })
  const small = {
    segmentBytes: Math.min(events.config.segmentBytes, SEGMENT_BYTES),
    durability: followsDefault(events.parts.place.config) ? undefined : events.config.durability,
  }
  const [states, answers, inbox] = await Promise.all([
    // Always sync the states: events are trimmed once a state includes them, so that state must survive a power failure.
    open(`${name}.states`, 'states', { ...small, durability: 'disk', cleanup: 'compact' }),
    open(`${name}.answers`, 'answers', small),
    open(`${name}.inbox`, 'inbox', small),
  ])
  return {
    name,
    id: `${name} ${events.config.createdAt}`,
    spansProcesses: events.parts.client.isForwarded,
    takeoverMs: events.parts.client.memory.words[HEADER_SHARED_TIMEOUT_MS_AT],
    partitions: Array.from({ length: partitions }, (_, partition) => ({
      events: new EntityTopicPartition(events, partition),
      states: new EntityTopicPartition(states, partition, STATES_BATCH_BYTES),
      answers: new EntityTopicPartition(answers, partition),
      inbox: new EntityTopicPartition(inbox, partition),
    })),
    relay: relayOf(answers),
    // On one host a shard is found by its name, which a blocked thread cannot give up.
    join: (onChange) => join(inbox, onChange, events.parts.client.isForwarded ? settings.blockedTimeoutMs : undefined),
    runners: () => runnersOf(inbox),
  }
}

function relayOf({
  name: topic,
  config: { createdAt: createdMs },
  parts: { client },
}: Topic<unknown>): EntityRelay | undefined {
  const port = RelayPort.of(client)
  if (port === undefined) return undefined
  return {
    canCheck: !client.memory.hasStore,
    ask: (partition, request) => port.ask({ topic, createdMs, partition }, request),
  }
}

async function runnersOf({ name, parts: { client, place } }: Topic<unknown>): Promise<Assignment[]> {
  const groups = await client.control.groupCursors(name, place.config.createdMs)
  return groups.find(({ group }) => group === NAME)?.assignments ?? []
}

/** Joins the inbox's consumer group, but only to be assigned partitions. The shards read the inbox themselves. */
async function join(
  inbox: Topic<unknown>,
  onChange: () => void,
  blockedTimeoutMs: number | undefined,
): Promise<EntityGroupMember> {
  const { client, access, place } = inbox.parts
  const { groups } = access
  const { name: topic, createdMs } = place.config
  await groups.link()
  const cursorWriter = (await groups.writer()).forTopic(place)
  const request = { client: client.client, life: groups.life, group: NAME, topic, createdMs }
  const start = { from: 'start', ends: undefined, identity: memberIdentity(), blockedTimeoutMs } as const
  const member = await client.control.joinGroup({ ...request, ...start })
  const membership = { group: NAME, topic, member }
  const leave = async (): Promise<void> => {
    if (!groups.consumers.delete(consumer)) return
    groups.unlisten(member)
    await client.control.leaveGroup(membership).catch(ignore)
  }
  const consumer: OpenConsumer = { notice: onChange, end: leave }
  groups.consumers.add(consumer)
  groups.listen(member, consumer)
  return {
    share: () => client.control.groupShare(membership),
    release: ({ partition, generation }) => client.control.releasePartitions(membership, [{ partition, generation }]),
    commit: (cursors) => cursorWriter.write(cursors.map((cursor) => ({ ...cursor, group: NAME, topic, createdMs }))),
    leave,
  }
}

export class EntityTopicPartition implements LogPartition {
  readonly name: string
  readonly #topic: Topic<unknown>
  readonly #partition: number
  readonly #batchBytes: number
  /** The count of losses when a shard last began to rely on the partition. Its trims apply to that count. */
  #losses: number | undefined

  constructor(topic: Topic<unknown>, partition: number, batchBytes = Number.POSITIVE_INFINITY) {
    this.name = `${topic.name}/${partition}`
    this.#topic = topic
    this.#partition = partition
    this.#batchBytes = batchBytes
  }

  async ends(): Promise<{ first: number; next: number }> {
    const { client } = this.#topic.parts
    if (client.hasOtherWriters) await client.control.refresh(this.#topic.name)
    return this.#topic.offsets()[this.#partition]
  }

  async take(): Promise<SoleWriter> {
    const producer = this.#producer(`${NAME}.${this.#partition}`)
    try {
      await producer.ready()
      return new ProducerWriter(producer, this.#batchBytes)
    } catch (error) {
      await producer.close().catch(ignore)
      throw error
    }
  }

  writer(): AnonymousWriter {
    const producer = this.#producer(undefined)
    return {
      append: (key, headers, value, onDurable, onFailed) =>
        producer.appendThen(value, { key, headers }, onDurable, (error) => queueMicrotask(() => onFailed(error))),
      close: () => producer.close().catch(ignore),
    }
  }

  async *read(
    from: number,
    signal?: AbortSignal,
    onGap?: (gap: LostOffsets) => void,
  ): AsyncGenerator<StoredBatch, void, undefined> {
    const { client, access, place } = this.#topic.parts
    const options = checkReadOptions({ from, partition: this.#partition, follow: signal !== undefined, signal })
    client.requireAccepting()
    for await (const batch of readStored(client, place, access, { ...options, reuseMemory: true })) {
      if (batch.gap === undefined) yield batch
      else if (batch.gap === 'data-loss' && onGap !== undefined) onGap([batch.from, batch.to])
      else throw lostRecordsError(this.name, [batch.from, batch.to])
    }
  }

  acceptedDamage(): Promise<AcceptedDamage> {
    return acceptedDamageOf(this.#topic.parts, this.#partition)
  }

  lookup(): RecordLookup {
    const { client, access, place } = this.#topic.parts
    return lookUpRecords(client, access.fs, place.partitions[this.#partition], CODECS.msgpack)
  }

  async trim(before: number): Promise<void> {
    if (before > this.#topic.offsets()[this.#partition].first)
      await this.#topic.trimAsTopicOwner(this.#partition, before, this.#losses)
  }

  whenLost(signal: AbortSignal, onLost: (error: Error) => void): void {
    if (!this.#topic.parts.client.isForwarded || signal.aborted) return
    const { losses, stop } = this.#topic.watchLosses(this.#partition, onLost)
    whenAborted(signal, stop)
    this.#losses = losses
  }

  /** The producer takes encoded values, so that a value that cannot be stored is refused before it gets a sequence. */
  #producer(producerId: string | undefined): OwnProducer<Uint8Array> {
    const { client, place } = this.#topic.parts
    return encodedProducer(client, place, this.#partition, producerId)
  }
}

type Headers = Record<string, unknown>

/** Passes each record's sequence to an idempotent producer, so that no record is accepted if an earlier one is missing. */
class ProducerWriter implements SoleWriter {
  readonly producerId: number
  readonly sequenceFirst: number
  readonly #producer: OwnProducer<Uint8Array>
  readonly #batchBytesMax: number
  #sequenceNext: number
  #batchBytes = 0
  #lastHeaders: Headers | undefined
  #lastEncoded: EncodedHeaders | undefined

  constructor(producer: OwnProducer<Uint8Array>, batchBytesMax: number) {
    this.producerId = producer.id
    this.sequenceFirst = producer.lastSequence + 1
    this.#producer = producer
    this.#sequenceNext = this.sequenceFirst
    this.#batchBytesMax = batchBytesMax
  }

  append(records: readonly NewRecords[]): Promise<number | undefined> {
    const producer = this.#producer
    let last: Promise<AckState | AckState[]> | undefined
    try {
      for (let index = 0; index < records.length; index++) {
        const { key, headers, values } = records[index]
        const options = { key, headers: headers && this.#encoded(headers), sequence: this.#sequenceNext }
        const isLast = index === records.length - 1
        this.#sequenceNext += values.length
        // Sequences allow no gaps, so the last acknowledgement covers all records.
        if (values.length > 1) last = producer.appendBatch(values, options)
        else if (isLast || !producer.sendWithoutYielding(values[0], options)) last = producer.append(values[0], options)
        else last = undefined
        if (!isLast) last?.catch(ignore)
        this.#maybeEndBatch((values[0]?.length ?? 0) + (key?.length ?? 0))
      }
    } catch (error) {
      return Promise.reject(error)
    }
    this.#endBatch()
    return last!.then((receipts) => {
      const offset = offsetOf(Array.isArray(receipts) ? receipts.at(-1)! : receipts)
      return offset === undefined ? undefined : offset + 1
    })
  }

  async close(): Promise<void> {
    await this.#producer.close().catch(ignore)
  }

  #encoded(given: Headers): Headers {
    if (this.#lastHeaders !== given) this.#lastEncoded = new EncodedHeaders(given)
    this.#lastHeaders = given
    return this.#lastEncoded as unknown as Headers
  }

  #maybeEndBatch(bytes: number): void {
    this.#batchBytes += bytes + RECORD_OVERHEAD_BYTES
    if (this.#batchBytes >= this.#batchBytesMax) this.#endBatch()
  }

  #endBatch(): void {
    this.#batchBytes = 0
    this.#producer.endBatch()
  }
}

/** Approximate size of a record's fixed header, headers and padding. */
const RECORD_OVERHEAD_BYTES = 32

function ignore(): void {}
