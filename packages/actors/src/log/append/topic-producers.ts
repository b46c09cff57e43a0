import type { TopicConfig } from '@walrus-log/core'
import { type LogClient, randomProducerId } from '../client/log-client.js'
import type { TopicPlace } from '../client/place.js'
import { SharedPartition } from '../common/shared-partition.js'
import type { TopicTurn } from './joining.js'
import { Producer } from './producer.js'
import type { ProducerOptions } from './producer-options.js'
import { TopicRefusals } from './refused-records.js'
import { ShortLivedProducers } from './short-lived-producers.js'

/** A thread that creates more producers than this for one topic probably does not keep them. */
const KEPT_PRODUCERS_MAX = 64

const byClient = new WeakMap<LogClient, Map<string, TopicProducers>>()

/** Creates one thread's producers of a topic. All `Topic` objects of that topic share an instance, until the topic is deleted. */
export class TopicProducers {
  readonly #client: LogClient
  readonly #place: TopicPlace
  readonly #refusals = new TopicRefusals()
  readonly #onRefused = (): void => this.#default?.watchRefusals(this.#refusals)
  readonly #turn: TopicTurn | undefined
  #created = 0
  #shortLived: ShortLivedProducers | undefined
  #default: Producer | undefined

  private constructor(client: LogClient, place: TopicPlace) {
    this.#client = client
    this.#turn = client.isForwarded ? { end: client.turnEnd, joining: undefined } : undefined
    // A copy, because `configure` changes it.
    this.#place = { ...place }
  }

  static of(client: LogClient, place: TopicPlace): TopicProducers {
    const topics = byClient.get(client) ?? new Map<string, TopicProducers>()
    byClient.set(client, topics)
    const { name } = place.config
    const known = topics.get(name)
    if (known !== undefined && known.#slot === place.partitions[0].slot) return known
    for (const [other, producers] of topics) if (producers.#isDeleted) topics.delete(other)
    const producers = new TopicProducers(client, place)
    if (!producers.#isDeleted) topics.set(name, producers)
    return producers
  }

  /** Passes a topic's latest durability on to the producer of `topic.append`. */
  static configure(client: LogClient, place: TopicPlace): void {
    const known = byClient.get(client)?.get(place.config.name)
    if (known !== undefined && known.#slot === place.partitions[0].slot) known.#setDurability(place.config.durability)
  }

  /** The producer of `topic.append`. */
  get default(): Producer {
    if (this.#default !== undefined) return this.#default
    this.#default = this.#create(this.#place, {}, undefined)
    if (!this.#refusals.isEmpty) this.#onRefused()
    return this.#default
  }

  /** `isOwner` is for the journal that owns the topic. */
  create<Value>(place: TopicPlace, options: ProducerOptions, isOwner = false): Producer<Value> {
    const isShortLived = options.producerId === undefined && ++this.#created > KEPT_PRODUCERS_MAX
    if (isShortLived) this.#shortLived ??= new ShortLivedProducers(randomProducerId(this.#client))
    return this.#create(place, options, isShortLived ? this.#shortLived : undefined, isOwner)
  }

  #create<Value>(
    place: TopicPlace,
    options: ProducerOptions,
    shortLived: ShortLivedProducers | undefined,
    isOwner = false,
  ): Producer<Value> {
    const { producers } = this.#client
    const producer = new Producer<Value>(this.#client, place, options, (closed) => producers.delete(closed), {
      shortLived,
      refusals: this.#refusals,
      turn: this.#turn,
      onRefused: this.#onRefused,
      isOwner,
    })
    if (options.trace !== false) producer.carryTraces(place.config.name)
    return producer
  }

  #setDurability(durability: TopicConfig['durability']): void {
    this.#place.config = { ...this.#place.config, durability }
    this.#default?.applyDurability()
  }

  get #slot(): number {
    return this.#place.partitions[0].slot
  }

  get #isDeleted(): boolean {
    return new SharedPartition(this.#client.memory, this.#slot).isDeleted
  }
}
