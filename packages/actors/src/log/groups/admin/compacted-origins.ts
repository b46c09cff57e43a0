// Letters of compacted topics. Compaction would keep a copy in place of its original, so the copy is an ordinary record for all groups, and
// is appended only while the original is its key's newest record.

import { isWalrusError } from '@walrus-log/core'
import type { TopicPlace } from '../../client/place.js'
import { WAS_REDRIVEN_HEADER } from '../../common/redrive.js'
import { readFirstOffset } from '../../common/shared-partition.js'
import type { LogRecord } from '../../read/batch.js'
import { readTopic } from '../../read/reader.js'
import { readRetained } from '../../read/retained.js'
import { DEAD_LETTER_HEADER, type DeadLetter, type FailedRecord } from '../dead-letters.js'
import type { AdministeredTopic } from './administered-topic.js'

type Copy = Pick<FailedRecord, 'key' | 'bytes' | 'headers'>
type Origin = Pick<DeadLetter, 'topic' | 'partition' | 'offset' | 'timestamp'>
/** By `keyId`. */
type Copies = Map<string, Copy>
type Newest = Map<string, Pick<DeadLetter, 'offset' | 'timestamp'> | undefined>

/** Follows the newest records of some keys in one partition. */
class WatchedKeys {
  /** By key: its newest record, once one has been read. */
  readonly #newest: Newest = new Map()
  /** The same as of the first `catchUp`. */
  #first: Newest | undefined
  readonly #topic: AdministeredTopic
  readonly #partition: number
  /** The next offset to read. */
  #next = Number.POSITIVE_INFINITY

  constructor(topic: AdministeredTopic, partition: number) {
    this.#topic = topic
    this.#partition = partition
  }

  /** Call for all letters before the first `catchUp`. */
  watch(key: string, { offset }: DeadLetter): void {
    this.#newest.set(key, undefined)
    this.#next = Math.min(this.#next, Number.isSafeInteger(offset) ? offset : 0)
  }

  /** The time tells the record from one of an earlier topic with the same name. */
  isNewest(key: string, { offset, timestamp }: DeadLetter, when: 'at first' | 'now'): boolean {
    const newest = (when === 'now' ? this.#newest : this.#first!).get(key)
    return newest !== undefined && newest.offset === offset && newest.timestamp === timestamp
  }

  /** Reads to the partition's end, and calls `onRecord` for each new record of a watched key. */
  async catchUp(signal?: AbortSignal, onRecord?: (key: string, record: LogRecord<unknown>) => void): Promise<void> {
    const { client, place, access } = this.#topic
    const partition = this.#partition
    const read = (from: number) =>
      readTopic(client, place, access, { partition, from, follow: false, redriven: true, signal })
    const first = readFirstOffset(client.memory, place.partitions[partition].slot)
    try {
      for await (const batch of readRetained(Math.max(this.#next, first), read))
        for (const record of batch) {
          const { keyId, offset } = record
          this.#next = offset + 1
          if (keyId === undefined || !this.#newest.has(keyId)) continue
          this.#newest.set(keyId, { offset, timestamp: record.timestamp })
          onRecord?.(keyId, record)
        }
    } catch (error) {
      // The partition has lost its end, or the topic was created again, so that all letters lie beyond it.
      if (!(isWalrusError(error) && error.code === 'OFFSET_OUT_OF_RANGE' && error.offset! > error.next!)) throw error
    }
    this.#first ??= new Map(this.#newest)
  }

  /** An append has no condition, so a record that arrives just before its key's copy is copied too, and stays the newest. */
  async append(copies: Copies, append: (copy: Copy) => Promise<void>): Promise<void> {
    const { name: topic } = this.#topic.place.config
    for (let left = copies; left.size > 0;) {
      await Promise.all(Array.from(left.values(), append))
      const unseen = new Map(left)
      const overwritten: Copies = new Map()
      await this.catchUp(undefined, (key, record) => {
        const { partition, offset, timestamp } = record
        if (!unseen.has(key)) overwritten.delete(key)
        else if (originOf(record) === originOf(unseen.get(key)!)) unseen.delete(key)
        else overwritten.set(key, copyOf(record.alone(), { topic, partition, offset, timestamp }))
      })
      left = overwritten
    }
  }
}

/** The compacted topics that some letters have come from. */
export class CompactedOrigins {
  readonly #letters: AdministeredTopic
  /** By name. Undefined for a topic that is missing or not compacted. */
  readonly #places = new Map<string, TopicPlace | undefined>()
  /** By topic and partition. */
  readonly #watched = new Map<string, WatchedKeys>()

  constructor(letters: AdministeredTopic) {
    this.#letters = letters
  }

  /** Whether the letter's topic is compacted. Call `learn` first. */
  has({ topic }: DeadLetter): boolean {
    return this.#places.get(topic) !== undefined
  }

  /** Looks the letter's topic up. Returns undefined if it is known already. */
  learn({ topic }: DeadLetter): Promise<void> | undefined {
    return this.#places.has(topic) ? undefined : this.#open(topic)
  }

  async #open(topic: string): Promise<void> {
    const { control } = this.#letters.client
    const config = (await control.topics(topic)).find(({ name }) => name === topic)
    this.#places.set(topic, config?.cleanup === 'compact' ? await control.openTopic(topic, {}, false) : undefined)
  }

  /** Reads the keys of these letters, which must include all that later calls are given. */
  async watch(
    letters: AsyncIterable<[LogRecord<unknown>, DeadLetter]>,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    for await (const [{ keyId }, letter] of letters) {
      await this.learn(letter)
      const place = this.#places.get(letter.topic)
      if (keyId === undefined || place?.partitions[letter.partition] === undefined) continue
      const create = () => new WatchedKeys({ ...this.#letters, place }, letter.partition)
      this.#watched.getOrInsertComputed(nameOf(letter), create).watch(keyId, letter)
    }
    await this.catchUp(signal)
  }

  async catchUp(signal: AbortSignal | undefined): Promise<void> {
    for (const keys of this.#watched.values()) await keys.catchUp(signal)
  }

  /**
   * Whether the letter is of a compacted topic, and its record was not its key's newest at `watch`. So the copy for one group's letter does not
   * supersede another group's letter of the same record. `'now'` is as of the last `catchUp`.
   */
  isSuperseded({ keyId }: LogRecord<unknown>, letter: DeadLetter, when: 'at first' | 'now' = 'at first'): boolean {
    return (
      this.has(letter) && (keyId === undefined || !this.#watched.get(nameOf(letter))?.isNewest(keyId, letter, when))
    )
  }

  /** Appends copies of the letters that are not superseded. */
  async putBack(
    letters: readonly [LogRecord<unknown>, DeadLetter][],
    append: (letter: DeadLetter, copy: Copy) => Promise<void>,
  ): Promise<void> {
    const current = letters.filter(([record, letter]) => !this.isSuperseded(record, letter, 'now'))
    for (const [name, ofPartition] of Map.groupBy(current, ([, letter]) => nameOf(letter))) {
      const copies: Copies = new Map(ofPartition.map(([record, letter]) => [record.keyId!, copyOf(record, letter)]))
      await this.#watched.get(name)!.append(copies, (copy) => append(ofPartition[0][1], copy))
    }
  }
}

/** The partition that a letter has come from. */
export const nameOf = ({ topic, partition }: DeadLetter): string => `${topic}/${partition}`

function copyOf({ key, bytes, headers }: Copy, origin: Origin): Copy {
  const { [DEAD_LETTER_HEADER]: _letter, ...own } = headers ?? {}
  return { key, bytes, headers: { ...own, [WAS_REDRIVEN_HEADER]: origin } }
}

/** The offset of the record that this one is a copy of. */
const originOf = ({ headers }: Copy): number | undefined =>
  (headers?.[WAS_REDRIVEN_HEADER] as Origin | undefined)?.offset
