// Runs the transaction coordinator of a single-host log. Loaded only if the log uses transactions.

import { randomBytes } from 'node:crypto'
import { isDivergence, STAGING_TOPIC, STAGING_TOPIC_REQUEST, type Timer } from '@walrus-log/core'
import { thisClock } from '../../../runtime/due-alarm.js'
import { KeepAlive } from '../../../runtime/lanes/doorbell.js'
import { RawAppender } from '../../append/raw-appender.js'
import type { TopicPlace } from '../../client/place.js'
import { LEVEL_DISK } from '../../common/durability.js'
import { thisMachine } from '../../common/machine.js'
import { SharedPartition } from '../../common/shared-partition.js'
import { decodeRefusal } from '../../lanes/outcome.js'
import { poolsOf } from '../../stats/pools.js'
import { attributesOf, producerNameOf } from '../../transaction/closed-batches.js'
import { TransactionCoordinator, type TransactionCoordinatorOptions } from '../../transaction/coordinator.js'
import type {
  PartitionProducer,
  RequireRoom,
  StagingLog,
  TransactionPort,
  TransactionReply,
  TransactionRequest,
} from '../../transaction/protocol.js'
import { freeBytesOf, type HostServices, openTarget, partitionReader, targetConfig, warner } from './host-services.js'

/** A lane that has been idle for this long is closed, so that the application can use it. */
const IDLE_MS = 10_000

export class HostTransactions extends TransactionCoordinator {
  readonly #writers: Writers
  readonly #keepAlive = new KeepAlive()

  constructor(host: HostServices, groups: Omit<TransactionCoordinatorOptions, 'port'>) {
    const writers = new Writers(host)
    const requireRoom: RequireRoom = async (...request) => (await host.bufferKeeper()).requireRoom(...request)
    super({ ...groups, requireRoom, port: portOf(host, writers) })
    this.#writers = writers
  }

  override commit(request: TransactionRequest): Promise<TransactionReply> {
    return this.#held(super.commit(request))
  }

  override settle(group: string): Promise<void> | undefined {
    const settling = super.settle(group)
    return settling && this.#held(settling)
  }

  override drained(topic?: string): Promise<void> {
    return this.#held(super.drained(topic))
  }

  /** Keeps the process alive during a call, which may be waiting for the timer of a retry. */
  #held<Result>(call: Promise<Result>): Promise<Result> {
    this.#keepAlive.hold()
    return call.finally(() => this.#keepAlive.release())
  }

  override close(): void {
    super.close()
    this.#keepAlive.close()
    this.#writers.close()
  }
}

function portOf(host: HostServices, writers: Writers): TransactionPort {
  const { memory, localControl } = host.client
  return {
    clock: { ...thisClock, nowMs: thisMachine.nowMs, randomBytes },
    hasRemoteClients: host.hasRemoteClients,
    pools: poolsOf(memory),
    freeBytes: () => freeBytesOf(host),
    openStaging: () => openStaging(host, writers),
    async allowCopies() {
      await host.open(STAGING_TOPIC, { ...STAGING_TOPIC_REQUEST, features: ['copied-transactions'] })
    },
    openWriter: async (target) => writers.open(await openTarget(host, target), target.partition),
    async configOf(target) {
      const config = await targetConfig(host, target)
      return config !== undefined && target.partition < config.partitions ? config : undefined
    },
    ...(memory.hasStore && { stored: () => localControl.stored(false, STAGING_TOPIC) }),
    onFailed: warner('WALRUS_TRANSACTIONS_FAILED', host),
  }
}

async function openStaging(host: HostServices, writers: Writers): Promise<StagingLog> {
  const place = await host.open(STAGING_TOPIC, STAGING_TOPIC_REQUEST)
  const [partition] = place.partitions
  const { slot } = partition
  const writer = await writers.open(place, 0)
  const shared = new SharedPartition(host.client.memory, slot)
  return {
    ...writer,
    first: shared.firstOffset,
    next: shared.durableOffset,
    lossId: host.historyOf(place).findLast(isDivergence)?.id ?? 0,
    read: partitionReader(host.pool, shared, STAGING_TOPIC, partition),
    trim: (before) => host.trim(slot, before),
  }
}

/** The coordinator's producers. A partition holds a lane only while it is being written to. */
class Writers {
  readonly #host: HostServices
  readonly #appender: RawAppender
  #sweep: Timer | undefined

  constructor(host: HostServices) {
    this.#host = host
    this.#appender = new RawAppender(host.client)
  }

  async open({ config: { name: topic }, partitions }: TopicPlace, partition: number): Promise<PartitionProducer> {
    const request = { topic, slot: partitions[0].slot, name: producerNameOf(partition), partition }
    const { id: producerId, epoch: producerEpoch, lastSequences } = await this.#host.openProducer(request)
    return {
      sequenceFirst: lastSequences[partition] + 1,
      append: (batches, sequence) => {
        this.#sweepLater()
        const appends = batches.map((batch) => {
          const attributes = LEVEL_DISK | attributesOf(batch)
          const producer = { producerId, producerEpoch, sequenceFirst: sequence, attributes }
          sequence += batch.recordCount
          return new Promise<number>((resolve, reject) =>
            this.#appender.append(partitions[partition], batch, producer, (outcome) =>
              outcome >= 0 ? resolve(outcome) : reject(decodeRefusal(outcome, `${topic}/${partition}`)),
            ),
          )
        })
        return Promise.all(appends)
      },
    }
  }

  #sweepLater(): void {
    this.#sweep ??= thisClock.after(IDLE_MS, () => {
      this.#sweep = undefined
      if (this.#appender.sweep()) this.#sweepLater()
    })
  }

  close(): void {
    this.#sweep?.cancel()
    this.#appender.closeIdle()
  }
}
