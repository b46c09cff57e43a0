import { checkName, Region, WalrusError } from '@walrus-log/core'
import { CODECS } from '../log/values/codec.js'
import { withStoredMaps } from '../log/values/stored-map.js'

/** A record of a `TestTopic`. */
export interface TestRecord {
  /** The record's offset. */
  offset: number
  /** The value, as a real log would return it. */
  value: unknown
  /** The record's headers, or null. A snapshot has `kind: 'snapshot'`. */
  headers: Record<string, unknown> | null
}

/** An append that the log has not answered yet. The test chooses the order of the answers. */
export interface TestAppend {
  /** The values of the append's records. */
  readonly values: readonly unknown[]
  /** Whether the append holds a snapshot rather than events. */
  readonly isSnapshot: boolean
  /** The sequence number of the append's first record. */
  readonly sequence: number
  /** Makes all the records durable, and acknowledges the append. */
  complete(): void
  /** Fails the append. None of its records is stored. */
  fail(error: Error): void
}

/**
 * An in-memory log for journaled actors: `new TestSystem({ walrus: new TestLog() })`. Like a real log it outlives the system,
 * so a second system recovers what the first persisted.
 *
 * @example
 * ```js
 * const log = new TestLog()
 * const system = new TestSystem({ walrus: log })
 * const account = system.spawn(definition, { name: 'alice' })
 * log.isAutomatic = false
 * const deposit = account.ask.deposit(500)
 * await system.run()
 * log.appends[0].fail(new Error('disk full')) // or complete()
 * await system.until(deposit) // rejects with ACTOR_FAILED
 * log.events('journal.alice') // []
 * ```
 */
export class TestLog {
  /** If true, appends are durable at once. If false, each waits in `appends` until the test completes or fails it. Default: true. */
  isAutomatic = true
  /** Unanswered appends, oldest first. */
  readonly appends: TestAppend[] = []
  /** All topics, by name. */
  readonly topics = new Map<string, TestTopic>()

  /** Opens a topic, creating it if necessary. */
  async topic(name: string): Promise<TestTopic> {
    checkName('topic', name)
    let topic = this.topics.get(name)
    if (topic === undefined) {
      topic = new TestTopic(name, this)
      this.topics.set(name, topic)
    }
    return topic
  }

  /** The values of a topic's records, without snapshots. */
  events(name: string): unknown[] {
    return (this.topics.get(name)?.records ?? [])
      .filter(({ headers }) => !isSnapshot(headers))
      .map(({ value }) => value)
  }
}

/** A topic of a `TestLog`. */
export class TestTopic {
  /** @internal */
  readonly config = {}
  /** @internal */
  readonly parts = { client: { hasOtherWriters: false } }
  /** The records of all completed appends, except those that were trimmed. */
  readonly records: TestRecord[] = []
  /** The offset of each trim, in call order. */
  readonly trims: number[] = []
  /** The first offset that has not been trimmed. */
  first = 0
  /** One past the last offset. */
  next = 0
  /**
   * The only producer that may append.
   *
   * @internal
   */
  owner: TestProducer | undefined
  /** The topic's name. */
  readonly name: string
  /** @internal */
  readonly log: TestLog

  constructor(name: string, log: TestLog) {
    this.name = name
    this.log = log
  }

  /** @internal */
  producerAsTopicOwner(): TestProducer {
    return new TestProducer(this)
  }

  /** @internal */
  offsets(): object[] {
    return [{ partition: 0, first: this.first, next: this.next }]
  }

  /** @internal */
  watchLosses(): { losses: number; stop(): void } {
    return { losses: 0, stop() {} }
  }

  /** @internal */
  async trimAsTopicOwner(_partition: number, before: number): Promise<void> {
    this.trims.push(before)
    this.first = Math.max(this.first, before)
    while (this.records.length > 0 && this.records[0].offset < before) this.records.shift()
  }

  /** @internal */
  async *read({ from }: { from: number }) {
    for (const record of this.records.filter(({ offset }) => offset >= from)) {
      yield Object.assign([record], { producerId: 7, baseOffset: record.offset, sequenceShift: 0 })
    }
  }
}

class TestProducer {
  readonly id = 7
  readonly #topic: TestTopic
  #sequenceNext = 0
  #isClosed = false

  constructor(topic: TestTopic) {
    this.#topic = topic
  }

  async ready(): Promise<void> {
    this.#topic.owner = this
    this.#sequenceNext = this.#topic.next
  }

  get lastSequence(): number {
    return this.#topic.next - 1
  }

  append(value: unknown, options: { sequence: number; headers?: Record<string, unknown> }): Promise<unknown> {
    return this.#append([value], options)
  }

  appendBatch(
    values: readonly unknown[],
    options: { sequence: number; headers?: Record<string, unknown> },
  ): Promise<unknown> {
    return this.#append([...values], options)
  }

  async close(): Promise<void> {
    this.#isClosed = true
  }

  #append(given: unknown[], options: { sequence: number; headers?: Record<string, unknown> }): Promise<unknown> {
    const topic = this.#topic
    const { log } = topic
    const { sequence, headers = null } = options
    if (this.#isClosed) return Promise.reject(new WalrusError('CLOSED', 'the producer is closed; create another one'))
    if (topic.owner !== this) return Promise.reject(fenced(topic.name))
    let values: unknown[]
    try {
      values = given.map(asStored)
    } catch (error) {
      return Promise.reject(error)
    }
    return new Promise((resolve, reject) => {
      const settle = (end: () => void) => {
        log.appends.splice(log.appends.indexOf(append), 1)
        end()
      }
      const store = () => {
        if (topic.owner !== this) {
          reject(fenced(topic.name))
          return
        }
        if (sequence !== this.#sequenceNext) {
          reject(new WalrusError('OUT_OF_SEQUENCE', `the next sequence must be ${this.#sequenceNext}; got ${sequence}`))
          return
        }
        this.#sequenceNext += values.length
        for (const value of values) topic.records.push({ offset: topic.next++, value: asStored(value), headers })
        resolve(undefined)
      }
      const append: TestAppend = {
        values,
        isSnapshot: isSnapshot(headers),
        sequence,
        complete: () => settle(store),
        fail: (error) => settle(() => reject(error)),
      }
      log.appends.push(append)
      if (log.isAutomatic) append.complete()
    })
  }
}

const isSnapshot = (headers: TestRecord['headers']): boolean => headers?.['kind'] === 'snapshot'

function fenced(name: string): WalrusError {
  return new WalrusError('PRODUCER_FENCED', `another producer has opened ${name}; this one is fenced`)
}

/** Returns the value as a real log would: a copy that has passed through the journal's codec. */
function asStored(value: unknown): unknown {
  const bytes = CODECS.msgpack.encode(withStoredMaps(value))
  const region = Region.allocate(bytes.length)
  region.u8.set(bytes)
  return CODECS.msgpack.decode(region, 0, bytes.length)
}
