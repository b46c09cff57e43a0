// Access to an embedded log for a thread that serves another protocol. It appends and reads whole batches, and its lookups never wait for
// the host's thread. This module is an entry point of the bundle, and not part of the public API.

import { type BroadcastChannel, type MessagePort, receiveMessageOnPort } from 'node:worker_threads'
import {
  type FileSystem,
  isDeepEqual,
  loadLogId,
  type PoolGauges,
  type PoolUsage,
  type TopicRequest,
  WalrusError,
} from '@walrus-log/core'
import { HEADER_FORWARDED_AT, HEADER_READ_ONLY_AT } from '../../runtime/memory/layout.js'
import { clearTimeout, setTimeout } from '../../runtime/timers.js'
import { RawAppender } from '../append/raw-appender.js'
import type { ControlCalls, TopicSlot, TopicStats } from '../client/calls.js'
import type { LogClient } from '../client/log-client.js'
import {
  type KnownTopic,
  type NewTopicDefaults,
  type TopicFeedCalls,
  type TopicUpdate,
  topicUpdatesChannel,
} from '../client/topic-updates.js'
import { readOnlyError, unknownTopicError } from '../common/errors.js'
import { loadFileSystem } from '../common/file-system.js'
import { connectToHost, type HostConnection } from '../host/attach/host-connection.js'
import { copyLogHandle, type LogHandle, memoryOf } from '../host/attach/log-handle.js'
import { requireNoStoreSettings } from '../store/store-options.js'
import { RawPartition, type RawServices } from './raw-partition.js'
import { RawReader } from './raw-reader.js'

export type { RawPartition }

/** The interval between sweeps. A sweep closes the lanes and files that have not been used since the previous one. */
const SWEEP_MS = 5000
/** How often the pools are sampled for the metrics. */
const POOLS_MS = 1000

export interface RawTopic extends Omit<KnownTopic, 'partitions'> {
  /** Undefined if the topic could not be opened; see `reopen`. Each `RawPartition` object is kept for as long as its topic exists. */
  partitions: readonly RawPartition[] | undefined
}

export class RawLog {
  readonly client: LogClient
  /** The log's id, or undefined if the disk was too full to store one. */
  readonly id: string | undefined
  /** Resolves when the log stops accepting work. */
  readonly closing: Promise<void>
  readonly fs: FileSystem
  topicDefaults!: NewTopicDefaults
  /** Incremented on each change of `topics`. */
  topicsVersion = 0
  readonly #connection: HostConnection
  readonly #control: ControlCalls & TopicFeedCalls
  readonly #services: RawServices
  readonly #updates: BroadcastChannel
  readonly #topics = new Map<string, RawTopic>()
  #sweep: NodeJS.Timeout | undefined

  private constructor(handle: LogHandle, fs: FileSystem) {
    this.fs = fs
    this.id = loadLogId(fs, handle.directory)
    const { client, connection } = connectToHost(handle)
    this.client = client
    this.#connection = connection
    this.#control = client.control as ControlCalls & TopicFeedCalls
    this.#services = {
      client,
      appender: new RawAppender(client),
      reader: new RawReader(client, fs, handle.fileSystem),
      onUse: () => this.#sweepLater(),
    }
    this.#updates = topicUpdatesChannel(client.memory)
    this.#updates.onmessage = (event) => this.#applyUpdate((event as { data: TopicUpdate }).data)
    this.#updates.unref()
    this.closing = new Promise((resolve) => {
      const poll = (): boolean => {
        if (client.isClosed) resolve()
        return true
      }
      client.doorbell.listen({ poll })
    })
  }

  /** Opens all topics. Rejects with `READ_ONLY`, or with `INVALID_ARGUMENT` for a cluster's log. `user` and `remedy` appear in the messages. */
  static async attach(given: LogHandle, user: string, remedy: string): Promise<RawLog> {
    const handle = copyLogHandle(given)
    const { words } = memoryOf(handle)
    if (words[HEADER_READ_ONLY_AT] === 1) throw readOnlyError(user)
    if (words[HEADER_FORWARDED_AT] !== 0)
      throw new WalrusError('INVALID_ARGUMENT', `${user} needs a log from Walrus.open; ${remedy}`, { field: 'walrus' })
    const log = new RawLog(handle, await loadFileSystem(handle.fileSystem))
    try {
      log.topicDefaults = await log.#control.followTopics()
    } catch (error) {
      await log.close()
      throw error
    }
    return log
  }

  /** All topics except the hidden ones. Reflects every completed change, made in any thread. When a topic changes, its object is replaced. */
  get topics(): ReadonlyMap<string, RawTopic> {
    // `receiveMessageOnPort` also accepts a `BroadcastChannel`, but the types of the oldest supported Node do not say so.
    const port = this.#updates as unknown as MessagePort
    for (let got = receiveMessageOnPort(port); got; got = receiveMessageOnPort(port)) this.#applyUpdate(got.message)
    return this.#topics
  }

  /** Throws `INVALID_ARGUMENT` for settings that need an object store, if the log has none. */
  checkRequest(request: TopicRequest): void {
    if (!this.client.memory.hasStore) requireNoStoreSettings(request)
  }

  /** Resolves to false if the topic already exists. */
  createTopic(name: string, request: TopicRequest): Promise<boolean> {
    return this.#control.createTopic(name, request)
  }

  /** Retries opening the topic and registering its producers for recovery. Rejects if the topic cannot be opened. */
  async reopen(name: string): Promise<void> {
    await this.#control.openTopic(name, {}, false)
  }

  async alterTopic(name: string, request: TopicRequest): Promise<void> {
    await this.#control.alterTopic(await this.#slotOf(name), request)
  }

  async topicStats(name: string): Promise<TopicStats> {
    return this.#control.topicStats(await this.#slotOf(name))
  }

  deleteTopic(name: string): Promise<void> {
    return this.#control.deleteTopic(name)
  }

  /** Resolves to the new first offset. */
  async trim(name: string, partition: RawPartition, before: number): Promise<number> {
    const { partitions } = this.topics.get(name) ?? {}
    if (!partitions?.includes(partition)) throw unknownTopicError(name)
    const request = { topic: name, slot: partitions[0].place.slot, partition: partition.place.partition, before }
    const [{ first }] = await this.#control.trim(request)
    return first
  }

  /** Shows this thread's pools in the log's metrics, until `close` is called on the result. */
  reportPools(pools: PoolGauges): { close(): Promise<void> } {
    let reported: PoolUsage[] = []
    const report = async (usage: PoolUsage[]): Promise<void> => {
      if (isDeepEqual(usage, reported)) return
      reported = usage
      // The call fails once the log is closing.
      await this.#control.reportPools(usage).catch(() => {})
    }
    let timer: NodeJS.Timeout
    const sample = (): void => {
      void report(pools.usage())
      timer = setTimeout(sample, POOLS_MS).unref()
    }
    sample()
    return {
      close() {
        clearTimeout(timer)
        return report([])
      },
    }
  }

  /** Waits for the batches in flight, and detaches. */
  async close(): Promise<void> {
    await this.#services.appender.close()
    await this.#control.unfollowTopics().catch(() => {})
    await this.#connection.close()
    clearTimeout(this.#sweep)
    this.#services.reader.close()
    this.#updates.close()
    this.client.close()
    this.#connection.leave()
  }

  async #slotOf(name: string): Promise<TopicSlot> {
    const { partitions } = await this.#control.openTopic(name, {}, false)
    return { topic: name, slot: partitions[0].slot }
  }

  #applyUpdate({ name, topic }: TopicUpdate): void {
    this.topicsVersion++
    const before = this.#topics.get(name)?.partitions ?? []
    const partitions = topic?.partitions?.map((place, index) =>
      before[index]?.place.slot === place.slot ? before[index] : new RawPartition(this.#services, name, place),
    )
    if (topic === undefined) this.#topics.delete(name)
    else this.#topics.set(name, { ...topic, partitions })
    if (partitions === undefined) for (const { place } of before) this.#services.reader.closeFile(place)
  }

  #sweepLater(): void {
    if (this.#sweep !== undefined) return
    this.#sweep = setTimeout(() => {
      this.#sweep = undefined
      const { appender, reader } = this.#services
      if ([appender.sweep(), reader.sweep()].includes(true)) this.#sweepLater()
    }, SWEEP_MS).unref()
  }
}
