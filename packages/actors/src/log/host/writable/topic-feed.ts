import {
  isError,
  isWalrusError,
  type PoolUsage,
  refusesAppends,
  SEGMENT_BYTES_DEFAULT,
  type TopicConfig,
  type TopicRequest,
} from '@walrus-log/core'
import type { TopicPlace } from '../../client/place.js'
import {
  type KnownTopic,
  type NewTopicDefaults,
  type TopicFeedCalls,
  type TopicUpdate,
  topicUpdatesChannel,
} from '../../client/topic-updates.js'
import { requireNotReserved } from '../../groups/coordinator/cursor-log.js'
import { poolsOf } from '../../stats/pools.js'
import { STORE_SEGMENT_BYTES } from '../store/host-store.js'
import type { HostFiles } from './host-files.js'
import { FOREIGN_PRODUCERS, type HostProducers } from './host-producers.js'
import type { OpenTopics } from './open-topics.js'

/** Posts topic changes to the threads that follow them; see `topic-updates.ts`. It costs nothing while there are no followers. */
export class TopicFeed implements TopicFeedCalls {
  readonly #files: HostFiles
  readonly #topics: OpenTopics
  readonly #producers: HostProducers
  #followers = 0
  /** The last state posted for each open topic. */
  #posted = new WeakMap<TopicPlace, KnownTopic>()

  constructor(files: HostFiles, topics: OpenTopics, producers: HostProducers) {
    this.#files = files
    this.#topics = topics
    this.#producers = producers
  }

  async followTopics(): Promise<NewTopicDefaults> {
    this.#followers++
    this.#posted = new WeakMap()
    const topics = await this.#topics.list()
    await Promise.all(topics.map(({ name }) => this.#topics.change(name, () => this.#openExisting(name))))
    const { options, store } = this.#files
    return { durability: options.durability, segmentBytes: store ? STORE_SEGMENT_BYTES : SEGMENT_BYTES_DEFAULT }
  }

  async unfollowTopics(): Promise<void> {
    this.#followers--
  }

  async reportPools(usage: PoolUsage[]): Promise<void> {
    poolsOf(this.#files.memory).reported = usage
  }

  async createTopic(name: string, request: TopicRequest): Promise<boolean> {
    requireNotReserved(name)
    return this.#topics.change(name, async () => {
      if ((await this.#configOf(name)) !== undefined) {
        await this.#openExisting(name)
        return false
      }
      await this.opened(await this.#topics.open(name, request))
      return true
    })
  }

  /** Must be called within the change that opened or altered the topic. Never rejects. */
  async opened(place: TopicPlace): Promise<TopicPlace> {
    if (this.#followers === 0) return place
    const { config, partitions } = place
    const before = this.#posted.get(place)
    if (before?.config === config && (before.recoversProducers || refusesAppends(before.owner))) return place
    // After a failure, the writer still saves it before the first record.
    await this.#topics.histories.savePostponed(place).catch(() => {})
    const owner = await this.#files.pool.store.ownerOf(config).catch(() => config.owner ?? undefined)
    const recoversProducers = before?.recoversProducers || (!refusesAppends(owner) && (await this.#register(place)))
    const topic = { config, partitions, owner, recoversProducers }
    this.#posted.set(place, topic)
    this.#post({ name: config.name, topic })
    return place
  }

  topicDeleted({ name }: TopicConfig): void {
    if (this.#followers > 0) this.#post({ name })
  }

  /** A topic that cannot be opened is posted too. The follower gets the error when it tries to open the topic. */
  async #openExisting(name: string): Promise<void> {
    const config = await this.#configOf(name)
    if (config === undefined) return
    try {
      await this.opened(await this.#topics.open(name, {}))
    } catch {
      this.#post({ name, topic: { config, partitions: undefined, owner: undefined, recoversProducers: false } })
    }
  }

  async #configOf(name: string): Promise<TopicConfig | undefined> {
    try {
      return await this.#files.pool.store.topic(name)
    } catch (error) {
      if (isWalrusError(error) && error.code === 'UNKNOWN_TOPIC') return undefined
      throw error
    }
  }

  /** Opens the placeholder producer. Returns false on failure instead of throwing, because the topic must stay readable on a full disk. */
  async #register({ config: { name: topic }, partitions }: TopicPlace): Promise<boolean> {
    if (this.#files.memory.isFenced) return false
    const request = { topic, slot: partitions[0].slot, name: FOREIGN_PRODUCERS, partition: null }
    return this.#producers.openAll(topic, [request]).then(
      ([answer]) => !isError(answer),
      () => false,
    )
  }

  #post(update: TopicUpdate): void {
    const channel = topicUpdatesChannel(this.#files.memory)
    try {
      channel.postMessage(update)
    } finally {
      channel.close()
    }
  }
}
