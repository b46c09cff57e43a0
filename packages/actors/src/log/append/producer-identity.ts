// The id and epoch that a producer stamps on its batches. An idempotent producer (one with a `producerId`) gets them from
// the host, with the last sequences stored under that name. Any other producer gets a random id.

import { WalrusError } from '@walrus-log/core'
import type { OpenedProducer, OpenProducerRequest } from '../client/calls.js'
import { type LogClient, randomProducerId } from '../client/log-client.js'
import type { TopicPlace } from '../client/place.js'

/** A producer's id and epoch, and where its predecessor stopped. */
export interface ProducerIdentity {
  id: number
  epoch: number
  /** The last accepted sequence in each partition, or -1 if there is none. */
  lastSequences: readonly number[]
  /** See `OpenedProducer`. */
  losses?: readonly number[] | undefined
}

/** A producer without a `producerId` has no predecessor. */
export function anonymousIdentity(client: LogClient): ProducerIdentity {
  return { id: randomProducerId(client), epoch: 0, lastSequences: [] }
}

/**
 * Opens a `producerId`: the host raises its epoch, and each partition's writer reports the last sequence. Owned by one
 * producer.
 */
export class ProducerName {
  /** Undefined while the `producerId` is opening, or if that failed. */
  identity: ProducerIdentity | undefined
  /** Why nothing can be sent: the `producerId` could not be opened, or a newer producer has fenced this one. */
  error: unknown
  /** Resolves when the open has succeeded or failed. Never rejects. */
  readonly opening: Promise<void>
  readonly #client: LogClient
  readonly #request: OpenProducerRequest

  constructor(client: LogClient, topic: TopicPlace, name: string, partition: number | undefined) {
    this.#client = client
    this.#request = { topic: topic.config.name, slot: topic.partitions[0].slot, name, partition: partition ?? null }
    this.opening = client.control.openProducer(this.#request).then(
      ({ id, epoch, lastSequences, losses }: OpenedProducer) => {
        this.identity = { id, epoch, lastSequences, losses }
      },
      (error) => {
        this.error = error
      },
    )
  }

  /** In a cluster, extends the identity to partitions that were added since the producer was opened. */
  async resume(): Promise<void> {
    const { id, epoch, lastSequences: known, losses } = this.require()
    const resumed = { epoch, from: known.length }
    const { lastSequences } = await this.#client.control.openProducer({ ...this.#request, resumed })
    this.identity = { id, epoch, lastSequences: [...known, ...lastSequences.slice(known.length)], losses }
  }

  get isOpening(): boolean {
    return this.identity === undefined && this.error === undefined
  }

  /** Returns the identity. Throws if the `producerId` has failed or is still opening. */
  require(): ProducerIdentity {
    if (this.error !== undefined) throw this.error
    if (this.identity !== undefined) return this.identity
    throw new WalrusError(
      'INVALID_ARGUMENT',
      `producer ${JSON.stringify(this.#request.name)} is still being opened; await producer.ready() first`,
      { field: 'producerId' },
    )
  }
}
