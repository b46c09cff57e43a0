import { type History, isDivergence } from '@walrus-log/core'
import type { LogClient } from '../client/log-client.js'
import type { TopicPlace } from '../client/place.js'
import { replacedRecordsError } from '../forward/protocol/losses.js'

/**
 * Stops a reader that follows a remote topic if records before its offset were lost. Otherwise the reader would skip the records that
 * replace them. This watch covers the batches that are read before the forwarding thread has noted the loss, and nodes that report none.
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
    throw replacedRecordsError(this.#topic.config.name, partition, lost.offset, offset)
  }

  #histories(): Promise<History[]> {
    const { config, partitions } = this.#topic
    return this.#client.control.histories({ topic: config.name, slot: partitions[0].slot })
  }
}
