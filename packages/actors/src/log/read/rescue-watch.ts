import { type History, isDivergence, systemErrorCode, WalrusError } from '@walrus-log/core'
import type { LogClient } from '../client/log-client.js'
import type { TopicPlace } from '../client/place.js'

/**
 * Stops a reader that follows a cluster's topic if a rescue has discarded records before its offset. Otherwise the reader would skip the
 * records that replace them. A single-host log needs no watch, because none of its readers outlives such a loss.
 */
export class RescueWatch {
  readonly #client: LogClient
  readonly #topic: TopicPlace
  #atStart: History[] = []

  constructor(client: LogClient, topic: TopicPlace) {
    this.#client = client
    this.#topic = topic
  }

  async start(): Promise<void> {
    this.#atStart = await this.#histories()
  }

  /** Called when the lease epoch changes at a reader's `offset`. `leaseEpochLast` is that of its previous batch, or 0 if there was none. */
  async check(partition: number, offset: number, leaseEpochLast: number): Promise<void> {
    const known = this.#atStart[partition]?.findLast(isDivergence)?.leaderEpoch ?? 0
    const lost = (await this.#histories())[partition]
      ?.filter(isDivergence)
      .find((epoch) => epoch.leaderEpoch > Math.max(known, leaseEpochLast) && epoch.offset < offset)
    if (lost === undefined) return
    const topic = this.#topic.config.name
    throw new WalrusError(
      'LOG_DIVERGED',
      `a rescue has replaced the records from offset ${lost.offset} on in partition ${partition} of ${topic}, and this reader is at ${offset}; read again from ${lost.offset}`,
      { topic, partition, offset: lost.offset },
    )
  }

  /** Fetches the partitions' histories. Returns an empty list if the node runs an earlier release, which keeps none. */
  #histories(): Promise<History[]> {
    const { config, partitions } = this.#topic
    return this.#client.control
      .histories({ topic: config.name, slot: partitions[0].slot })
      .catch((error) => (systemErrorCode(error) === 'UNKNOWN_MESSAGE' ? [] : Promise.reject(error)))
  }
}
