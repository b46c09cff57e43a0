// Redrives and discards dead letters. The call is a member of `REDRIVE_GROUP`, so no other one has the same partition at the same time.

import {
  consumerFenced,
  cursorOfSpans,
  OPEN_RECORDS_MAX,
  OPEN_SPANS_MAX,
  openCount,
  REDRIVE_GROUP,
  type Share,
  shown,
  unlessAborted,
  WalrusError,
} from '@walrus-log/core'
import { sleep } from '../../../runtime/timers.js'
import type { OwnProducer } from '../../append/own-producer.js'
import type { Membership } from '../../client/group-messages.js'
import type { LogClient } from '../../client/log-client.js'
import type { TopicPlace } from '../../client/place.js'
import { type LogRecord, REDRIVEN_HEADER } from '../../read/batch.js'
import { highWatermark } from '../../read/reader.js'
import { appendDurably, DEAD_LETTER_HEADER, type DeadLetter, encodedProducer } from '../dead-letters.js'
import { type GroupClient, memberIdentity } from '../group-client.js'
import type { AdministeredTopic } from './group-admin.js'
import { letterMatcher, type RedriveOptions } from './letter-options.js'
import { type LetterRange, letterOf, pendingSpans, planLetters, readSpans, spansWithin } from './pending-letters.js'

/** Letters that share a sync and a commit; this many may be put back twice after a crash. */
const LETTERS_AT_ONCE = 100
const BYTES_AT_ONCE = 1024 * 1024
/** Discarded letters only need the commit. */
const DISCARDS_AT_ONCE = 10_000
/** How long a call waits for partitions that another one has. */
const BUSY_MS = 30_000
const BUSY_PAUSE_MS = 100

type LetterTopic = AdministeredTopic & { access: { groups: GroupClient } }

/** One call of `Topic.redrive` or `Topic.discard`. Letters that come meanwhile are left, because one that fails again would go round forever. */
export class LetterRun {
  done = 0
  skipped = 0
  readonly #topic: LetterTopic
  readonly #options: RedriveOptions
  /** Undefined: the letters are discarded. */
  readonly #origins: Origins | undefined
  #knowsNodes = false

  constructor(topic: LetterTopic, how: 'redrive' | 'discard', options: RedriveOptions) {
    this.#topic = topic
    this.#options = options
    this.#origins = how === 'redrive' ? new Origins(topic.client, topic.place) : undefined
  }

  async run(): Promise<this> {
    const { signal } = this.#options
    signal?.throwIfAborted()
    const { cursors, ranges } = await planLetters(this.#topic, this.#options)
    // A topic that was named by mistake gets no group, whose lag would grow forever.
    if (cursors.size === 0 && !(await this.#hasLetter(ranges))) return this
    try {
      let left = ranges
      for (let waitedMs = 0; left.length > 0 && !this.#isFull; ) {
        const before = left.length
        left = await this.#takeTurn(left)
        if (left.length < before) continue
        if (waitedMs >= BUSY_MS) throw this.#busy()
        waitedMs += BUSY_PAUSE_MS
        await unlessAborted(signal, sleep(BUSY_PAUSE_MS))
      }
      return this
    } finally {
      await this.#origins?.close()
    }
  }

  get #isFull(): boolean {
    return this.done >= (this.#options.limit ?? Number.POSITIVE_INFINITY)
  }

  /** If there is none, the records count as skipped. */
  async #hasLetter(ranges: readonly LetterRange[]): Promise<boolean> {
    let others = 0
    for (const { partition, from, to } of ranges) {
      const spans = spansWithin(pendingSpans(this.#topic, partition, undefined, to), from, to)
      for await (const records of readSpans(this.#topic, partition, spans, this.#options.signal)) {
        if (records.some(letterOf)) return true
        others += records.length
      }
    }
    this.skipped = others
    return false
  }

  /** Joins the group, and does the partitions that it is granted. Returns the others. */
  async #takeTurn(ranges: readonly LetterRange[]): Promise<LetterRange[]> {
    const { client, place, access } = this.#topic
    const { name: topic, createdMs } = place.config
    await access.groups.link()
    await access.groups.writer()
    const request = { client: client.client, life: access.groups.life, group: REDRIVE_GROUP, topic, createdMs }
    const member = await client.control.joinGroup({
      ...request,
      from: 'start',
      ends: undefined,
      identity: memberIdentity(),
    })
    const membership = { group: REDRIVE_GROUP, topic, member }
    try {
      const shares = await client.control.groupShare(membership)
      if (client.hasOtherWriters) await client.control.refresh(topic)
      const left: LetterRange[] = []
      for (const range of ranges) {
        const share = shares.find(({ partition }) => partition === range.partition)
        if (share === undefined) left.push(range)
        else await this.#runPartition(membership, share, range)
      }
      return left
    } finally {
      if (!client.isClosed) await client.control.leaveGroup(membership)
    }
  }

  async #runPartition(membership: Membership, share: Share, { partition, from, to }: LetterRange): Promise<void> {
    const { client, place } = this.#topic
    const next = highWatermark(client, place.partitions[partition])
    const spans = pendingSpans(this.#topic, partition, share, next)
    const matches = letterMatcher(this.#options)
    // The pending offsets are `kept`, and the part of `spans` from `position` on.
    const kept = spansWithin(spans, 0, from)
    let position = from
    let chosen: LogRecord<unknown>[] = []
    let [bytes, skipped] = [0, 0]
    const commit = async (): Promise<void> => {
      await this.#commit(
        membership,
        share,
        chosen,
        cursorOfSpans([...kept, ...spansWithin(spans, position, next)], next),
      )
      this.done += chosen.length
      this.skipped += skipped
      chosen = []
      ;[bytes, skipped] = [0, 0]
    }
    const { limit = Number.POSITIVE_INFINITY, signal } = this.#options
    const atOnce = this.#origins === undefined ? DISCARDS_AT_ONCE : LETTERS_AT_ONCE
    for await (const records of readSpans(this.#topic, partition, spansWithin(spans, from, to), signal)) {
      for (const record of records) {
        if (this.#isFull) return
        const letter = letterOf(record)
        position = record.offset + 1
        if (letter === undefined) skipped++
        else if (!matches(record, letter)) addOffset(kept, record.offset)
        else {
          // Of a discarded letter nothing is read any more.
          chosen.push(this.#origins === undefined ? record : record.alone())
          if (this.#origins !== undefined) bytes += record.storedBytes
        }
        if (chosen.length >= Math.min(atOnce, limit - this.done) || bytes >= BYTES_AT_ONCE) await commit()
      }
    }
    if (chosen.length + skipped > 0) await commit()
  }

  async #commit(
    membership: Membership,
    { partition, generation }: Share,
    letters: readonly LogRecord<unknown>[],
    cursor: ReturnType<typeof cursorOfSpans>,
  ): Promise<void> {
    const { client, place, access } = this.#topic
    const key = { group: REDRIVE_GROUP, topic: place.config.name, createdMs: place.config.createdMs }
    this.#options.signal?.throwIfAborted()
    if (cursor.marks !== undefined && cursor.marks.open.length > 2 * OPEN_SPANS_MAX) throw this.#tooManyGaps()
    if (cursor.marks !== undefined && openCount(cursor.marks) > OPEN_RECORDS_MAX && !this.#knowsNodes) {
      // An earlier coordinator would ignore this cursor. Resuming a group that is not paused does nothing but fail while there is such a node.
      await client.control
        .changeGroup({ ...key, cursors: [], isWhole: false, pause: { isPaused: false, generation: 0 } })
        .catch((error) => Promise.reject(error?.code === 'UNKNOWN_MESSAGE' ? this.#tooOld(error) : error))
      this.#knowsNodes = true
    }
    const requireGrant = async (): Promise<void> => {
      const shares = await client.control.groupShare(membership)
      if (!shares.some((share) => share.partition === partition && share.generation === generation))
        throw consumerFenced(REDRIVE_GROUP)
    }
    await requireGrant()
    await this.#origins?.putBack(letters)
    await (await access.groups.writer()).forTopic(place).write([{ ...key, partition, generation, ...cursor }])
    await requireGrant()
  }

  #busy(): WalrusError {
    const message = `another call is redriving or discarding the dead letters of ${this.#topic.place.config.name}, and this one has done ${this.done}; try again when that has ended`
    return new WalrusError('GROUP_ACTIVE', message)
  }

  #tooManyGaps(): WalrusError {
    const message = `after ${this.done} dead letters, the pending ones would lie in more than ${OPEN_SPANS_MAX} separate runs; redrive or discard some of those in between, then try again`
    return new WalrusError('RESOURCE_EXHAUSTED', message)
  }

  #tooOld(cause: unknown): WalrusError {
    const message = `after ${this.done} dead letters, more than ${OPEN_RECORDS_MAX} older ones would stay pending, which some nodes cannot note; upgrade all nodes`
    return new WalrusError('UNKNOWN_MESSAGE', message, { cause })
  }
}

function addOffset(spans: number[], offset: number): void {
  if (spans.at(-1) === offset) spans[spans.length - 1]++
  else spans.push(offset, offset + 1)
}

/** The partitions from which the letters of one topic came. */
class Origins {
  readonly #client: LogClient
  readonly #letters: TopicPlace
  readonly #topics = new Map<string, TopicPlace>()
  readonly #producers = new Map<string, OwnProducer<Uint8Array>>()

  constructor(client: LogClient, letters: TopicPlace) {
    this.#client = client
    this.#letters = letters
  }

  /** Resolves when all are on the disk. Refuses them before any is sent. */
  async putBack(records: readonly LogRecord<unknown>[]): Promise<void> {
    const appends: (() => Promise<unknown>)[] = []
    const byGroup = new Map<string, DeadLetter>()
    for (const record of records) {
      const { [DEAD_LETTER_HEADER]: header, ...own } = record.headers!
      const letter = header as DeadLetter
      const producer = await this.#producerFor(letter)
      byGroup.set(`${letter.topic}/${letter.group}`, letter)
      const headers = { ...own, [REDRIVEN_HEADER]: letter }
      appends.push(() => appendDurably(this.#client, producer, record.bytes, { key: record.key, headers }))
    }
    for (const letter of byGroup.values()) await this.#requireNativeGroup(letter)
    await Promise.all(appends.map((append) => append()))
    // Kafka's members look for letters after they have claimed a group. One that has come meanwhile may have missed these.
    for (const letter of byGroup.values()) await this.#requireNativeGroup(letter)
  }

  async close(): Promise<void> {
    await Promise.allSettled([...this.#producers.values()].map((producer) => producer.close()))
  }

  /** Kafka's fetches name no group, so its clients are shown no redriven letter, and would commit past it. */
  async #requireNativeGroup({ topic, group }: DeadLetter): Promise<void> {
    const groups = await this.#client.control.groupCursors(topic, this.#topics.get(topic)!.config.createdMs)
    if (!groups.some((each) => each.group === group && each.isKafka)) return
    const { name } = this.#letters.config
    throw new WalrusError(
      'GROUP_ACTIVE',
      `a dead letter in ${name} is for group ${shown(group)} of topic ${topic}, which Kafka's clients read, and they cannot receive redriven letters; have them read ${name}, or replace them with a Walrus consumer and redrive again`,
    )
  }

  async #producerFor({ topic, partition }: DeadLetter): Promise<OwnProducer<Uint8Array>> {
    const place = this.#topics.get(topic) ?? (await this.#open(topic))
    // The topic may have been made again, with fewer partitions: then the key decides.
    const fixed = partition < place.partitions.length ? partition : undefined
    const name = `${topic}/${fixed}`
    const producer = this.#producers.get(name) ?? encodedProducer(this.#client, place, fixed)
    this.#producers.set(name, producer)
    return producer
  }

  async #open(topic: string): Promise<TopicPlace> {
    const { control } = this.#client
    const { name, codec } = this.#letters.config
    const config = (await control.topics(topic)).find((each) => each.name === topic)
    const came = `a dead letter in ${name} came from the topic ${JSON.stringify(topic.slice(0, 200))}`
    if (config === undefined) {
      throw new WalrusError(
        'UNKNOWN_TOPIC',
        `${came}, which no longer exists; create that topic again, or discard its letters`,
      )
    }
    if (config.cleanup === 'compact') {
      throw new WalrusError(
        'INVALID_ARGUMENT',
        `${came}, which is compacted, so the letter would replace the newest value of its key; read ${name} with a consumer, and handle the letters there`,
      )
    }
    const place = await control.openTopic(topic, { codec })
    this.#topics.set(topic, place)
    return place
  }
}
