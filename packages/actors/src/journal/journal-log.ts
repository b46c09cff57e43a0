import { RECORD_BYTES_MAX, WalrusError } from '@walrus-log/core'
import type { OwnProducer } from '../log/append/own-producer.js'
import { openOwnedTopic } from '../log/owned-topic.js'
import { acceptedDamageOf } from '../log/read/accepted-damage.js'
import type { LogRecord } from '../log/read/batch.js'
import type { Topic } from '../log/topic.js'
import type { TopicOptions } from '../log/topic-options.js'
import { CODECS } from '../log/values/codec.js'
import { withStoredMaps } from '../log/values/stored-map.js'
import { activeTrace } from '../runtime/tracing/active-context.js'
import type { ContextParts } from '../system/kernel/context-types.js'
import type { JournalRecord, JournalRecords } from './recovery.js'
import { TakeoverCheck } from './takeover-check.js'
import { requireKnownVersion, type Versioned, type VersionHeaders, versionHeaders, versionOf } from './versions.js'

/** Where and how a journal is stored. */
export interface JournalOptions extends Pick<TopicOptions, 'segmentBytes' | 'segmentEntries' | 'compression'> {
  /** The journal's topic, to which nothing else may write. Default: `journal.` plus the actor's name. */
  topic?: string | undefined
  /** When an event counts as durable. Default: the log's setting. */
  durability?: Exclude<TopicOptions['durability'], 'none'> | undefined
}

/** Marks a record as a snapshot. Events have no `kind`. */
const SNAPSHOT_HEADERS = Object.freeze({ kind: 'snapshot' })
/** Leaves room for the rest of the record. */
const SNAPSHOT_BYTES_MAX = RECORD_BYTES_MAX - 1024
/** How many offsets to search for the last record. In a cluster, opening the producer consumes an offset without writing a record. */
const TAIL_OFFSETS = 16

/**
 * A journal as a topic of the log: one partition and one idempotent producer. Opening the producer fences the journal's
 * previous owner. Each record has an explicit sequence, so none is accepted if an earlier one is missing.
 */
export class JournalLog {
  readonly name: string
  readonly takeover: TakeoverCheck
  readonly #topic: Topic<unknown>
  readonly #producer: OwnProducer<unknown>
  readonly #version: VersionHeaders | undefined
  #sequenceNext: number
  /** Offset of the next record. */
  offsetNext: number
  readonly #offsetFirst: number
  readonly #watch: ReturnType<Topic['watchLosses']>

  private constructor(
    topic: Topic<unknown>,
    producer: OwnProducer<unknown>,
    first: number,
    next: number,
    definition: Versioned,
    onLost: (error: Error) => void,
  ) {
    this.#watch = topic.watchLosses(0, onLost)
    this.#version = versionHeaders(definition)
    this.name = topic.name
    this.#topic = topic
    this.#producer = producer
    this.#sequenceNext = producer.lastSequence + 1
    this.#offsetFirst = first
    this.offsetNext = next
    this.takeover = new TakeoverCheck(topic, {
      next: () => ({ offset: this.offsetNext, sequence: this.#sequenceNext }),
      read: (from) => this.#read(from),
    })
  }

  /** `onLost` is called if the topic loses records while the journal is open. */
  static async open(
    walrus: ContextParts['walrus'],
    { topic: name, ...options }: JournalOptions & { topic: string },
    definition: Versioned,
    onLost: (error: Error) => void,
  ): Promise<JournalLog> {
    const topic = await openOwnedTopic(walrus, name, 'journal', { ...options, partitions: 1, codec: 'msgpack' })
    await refuseNewerJournal(topic, definition)
    const producer = topic.producerAsTopicOwner({ producerId: name, partition: 0, trace: false })
    try {
      // Fences earlier owners, including their appends in flight.
      await producer.ready()
      const { first, next } = topic.offsets()[0]
      return new JournalLog(topic, producer, first, next, definition, onLost)
    } catch (error) {
      await producer.close().catch(ignore)
      throw error
    }
  }

  records(): JournalRecords {
    return {
      name: this.name,
      first: this.#offsetFirst,
      next: this.offsetNext,
      sequenceNext: this.#sequenceNext,
      read: (from) => this.#read(from),
      mayLackBeginning: async () => (await acceptedDamageOf(this.#topic.parts, 0)).mayLackBeginning,
    }
  }

  /** Appends the events atomically, after all earlier appends. Resolves when they are durable. */
  append(events: readonly unknown[]): Promise<unknown> {
    // Consume the sequences even if the events cannot be stored. The gap makes all later appends fail too.
    const sequence = this.#take(events.length)
    let stored: unknown[]
    try {
      stored = events.map((event) => withStoredMaps(event))
    } catch (error) {
      return Promise.reject(error)
    }
    const trace = activeTrace()
    const options = { sequence, headers: trace ? { ...trace, ...this.#version } : this.#version }
    return stored.length === 1 ? this.#producer.append(stored[0], options) : this.#producer.appendBatch(stored, options)
  }

  /** Converts the state to the form that `snapshot` accepts. Throws, before anything is written, if it cannot be stored. */
  storable(state: unknown): unknown {
    const stored = withStoredMaps(state)
    const { length } = CODECS.msgpack.encode(stored)
    if (length <= SNAPSHOT_BYTES_MAX) return stored
    throw new WalrusError(
      'RECORD_TOO_LARGE',
      `a snapshot of ${length} bytes is over the limit of ${SNAPSHOT_BYTES_MAX}; store less of the state (option 'snapshot'), or set snapshotEvery to Infinity`,
    )
  }

  async snapshot(storable: unknown): Promise<void> {
    const place = { offset: this.offsetNext, sequence: this.#take(1) }
    this.takeover.openSnapshot = place
    await this.#producer.append(storable, {
      sequence: place.sequence,
      headers: { ...SNAPSHOT_HEADERS, ...this.#version },
    })
    if (this.takeover.openSnapshot === place) this.takeover.openSnapshot = undefined
  }

  async trim(before: number): Promise<void> {
    if (before > this.#offsetFirst) await this.#topic.trimAsTopicOwner(0, before, this.#watch.losses)
  }

  /** Waits for appends in flight. Never rejects, because their callers get the errors. */
  async close(): Promise<void> {
    this.#watch.stop()
    await this.#producer.close().catch(ignore)
  }

  #take(count: number): number {
    const sequence = this.#sequenceNext
    this.#sequenceNext += count
    this.offsetNext += count
    return sequence
  }

  async *#read(from: number): AsyncGenerator<Iterable<JournalRecord>, void, undefined> {
    const { id } = this.#producer
    for await (const batch of this.#topic.read({ from, partition: 0 })) {
      if (batch.gap === 'data-loss')
        yield [{ offset: batch.from, gapTo: batch.to, isSnapshot: false, value: undefined }]
      // Recovery detects a trim from the missing offsets.
      if (batch.gap !== undefined) continue
      if (batch.producerId !== id) throw foreign(this.name, batch.baseOffset)
      yield recordsOf(batch, batch.sequenceShift)
    }
  }
}

/** Throws if a newer version wrote the journal. Recovery checks this too, but only after fencing the newer actor, which may be running. */
async function refuseNewerJournal(topic: Topic<unknown>, definition: Versioned): Promise<void> {
  const { first, next } = topic.offsets()[0]
  if (first === next) return
  for await (const batch of topic.read({ from: Math.max(first, next - TAIL_OFFSETS), partition: 0 })) {
    if (batch.gap !== undefined) continue
    for (const { headers } of batch) requireKnownVersion(definition, versionOf(headers), `journal ${topic.name}`)
  }
}

/** `shift` is a record's sequence minus its offset. */
function* recordsOf(batch: Iterable<LogRecord<unknown>>, shift: number): Generator<JournalRecord, void, undefined> {
  for (const record of batch) yield new StoredRecord(record, record.offset + shift)
}

/** Decodes the record's fields lazily. */
class StoredRecord implements JournalRecord {
  readonly sequence: number
  readonly #record: LogRecord<unknown>

  constructor(record: LogRecord<unknown>, sequence: number) {
    this.sequence = sequence
    this.#record = record
  }

  get offset(): number {
    return this.#record.offset
  }

  get isSnapshot(): boolean {
    return this.#record.headers?.['kind'] === SNAPSHOT_HEADERS.kind
  }

  get version(): number {
    return versionOf(this.#record.headers)
  }

  get value(): unknown {
    return this.#record.value
  }
}

function foreign(name: string, offset: number): WalrusError {
  return new WalrusError(
    'INVALID_ARGUMENT',
    `the record at offset ${offset} of ${name} is not an event of this journal: another producer writes to its topic; give the journal a topic of its own`,
    { field: 'topic', offset },
  )
}

function ignore(): void {}
