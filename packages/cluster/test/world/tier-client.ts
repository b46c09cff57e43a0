import type { DistantPartition } from '@walrus-log/actors/internal/log/forward/protocol/destination.js'
import {
  batchBaseOffset,
  type FileSystem,
  loadState,
  Region,
  systemErrorCode,
  type TopicRequest,
  TopicStore,
} from '@walrus-log/core'
import { openPartition } from '#cluster/backup/partition-files.js'
import { ClusterDestination } from '#cluster/client/cluster-destination.js'
import { isTransient } from '#cluster/client/node-connections.js'
import { type NodeMachine, pause } from '#cluster/machine.js'
import type { Batches } from '#cluster/replication/storage/replica-log.js'
import { batchOf, valuesOf } from '#cluster/replication/values.js'
import { addressOf, CLIENT_PORT, type World, type WorldNode } from './world.js'

export const TOPIC = 'orders'
/** Topic settings under which all sealed segments except the last are removed from the local disks. */
export const TIERED = { codec: 'utf8', segmentEntries: 8, localRetention: { bytes: 0 } } as const
const BATCH_RECORDS = 2

/** The first offset in the node's local files. */
export const firstOnDisk = ({ id, disk }: WorldNode, partition = 0): number =>
  loadState(disk, `/data/node-${id}/${TOPIC}/${partition}`).offsetFirst

/** A client with one topic and one named producer. It remembers everything that it writes. */
export class TierClient {
  readonly machine: NodeMachine
  readonly cluster: ClusterDestination
  place!: DistantPartition
  /** The written records, by offset. Offset 0 has none, because it is used to register the producer's name. */
  records: ({ value: string; timestampMs: number } | undefined)[] = []
  #producer!: { id: number; epoch: number }
  #sequence = 0

  constructor(world: World) {
    this.machine = world.program().machine
    const addresses = world.nodes.map(({ host }) => ({ host: addressOf(host), port: CLIENT_PORT }))
    this.cluster = new ClusterDestination(this.machine, addresses, 30_000)
  }

  /** Returns a client for a copy of the cluster. It has the same producer, and remembers only the first `count` offsets. */
  in(world: World, count = this.records.length): TierClient {
    const client = Object.assign(new TierClient(world), { place: this.place, records: this.records.slice(0, count) })
    client.#producer = this.#producer
    client.#sequence = this.#sequence - (this.records.length - count)
    return client
  }

  /** Retries until the cluster answers. */
  async insist<Result>(ask: (cluster: ClusterDestination) => Promise<Result>): Promise<Result> {
    for (;;) {
      try {
        return await ask(this.cluster)
      } catch (error) {
        if (!isTransient(error) && !/^(NO_QUORUM|UNKNOWN_OUTCOME|STORE_UNAVAILABLE)$/.test(systemErrorCode(error)))
          throw error
      }
      await pause(this.machine, 200)
    }
  }

  async create(settings: TopicRequest = {}, partition = 0): Promise<void> {
    const { config } = await this.insist((cluster) => cluster.openTopic(TOPIC, { ...TIERED, ...settings }))
    this.place = { topic: TOPIC, createdMs: config.createdMs, partition }
    this.#producer = await this.insist((cluster) => cluster.openProducer('till', [this.place]))
    this.#sequence = 0
    this.records = [undefined]
  }

  /** Reopens the named producer, and returns its epoch and last sequence. */
  async reopen(): Promise<{ epoch: number; lastSequence: number }> {
    const { epoch, lastSequences } = await this.insist((cluster) => cluster.openProducer('till', [this.place]))
    return { epoch, lastSequence: lastSequences[0] }
  }

  async append(batches: number, timestampMs?: number): Promise<void> {
    for (let count = 0; count < batches; count++) {
      const sequenceFirst = this.#sequence
      const values = Array.from({ length: BATCH_RECORDS }, () =>
        `${this.place.createdMs} ${this.#sequence++} `.padEnd(100, 'x'),
      )
      const { id: producerId, epoch: producerEpoch } = this.#producer
      const origin = { producerId, producerEpoch, sequenceFirst, timestampMs: timestampMs ?? this.machine.dateMs() }
      const batch = batchOf(
        values.map((value) => ({ key: null, value: Buffer.from(value) })),
        origin,
      )
      const offset = await this.insist((cluster) => cluster.append(this.place, { batch, isFirst: true }))
      if (sequenceFirst > 0 && offset !== this.records.length)
        throw new Error(`a batch is at ${offset}, not at ${this.records.length}`)
      for (const [index, value] of values.entries())
        this.records[offset + index] = { value, timestampMs: origin.timestampMs }
    }
  }

  /** Reads once without retrying, and verifies the records. Returns the offset after them. */
  async readAt(offset: number, cluster = this.cluster): Promise<number> {
    const bytes = (await cluster.read(this.place, offset, 700, this.records.length))!
    const region = Region.allocate(bytes.length)
    region.u8.set(bytes)
    const first = batchBaseOffset(region, 0)
    const next = this.#check({ bytes, first, next: 0 })
    if (first > offset || next <= offset) throw new Error(`a read at ${offset} begins at ${first}`)
    return next
  }

  #check(batches: Batches): number {
    const { first, values } = valuesOf(batches)
    for (const [index, value] of values.entries()) {
      const [found, written] = [value && Buffer.from(value).toString(), this.records[first + index]?.value]
      if (found !== written) throw new Error(`offset ${first + index} has '${found}', where '${written}' was written`)
    }
    return first + values.length
  }

  /** Verifies every record of the backup in `directory`, and returns its offset range. */
  readBackup(fs: FileSystem, directory: string): { first: number; next: number } {
    const config = new TopicStore(fs, directory).get(TOPIC)
    const log = openPartition({ fs, dateMs: () => 0 }, `${directory}/${TOPIC}/0`, config, 0)
    for (let offset = log.first; offset < log.next;) offset = this.#check(log.read(offset)!)
    log.close()
    return { first: log.first, next: log.next }
  }

  /** Reads and verifies all records, and returns the partition's first offset. */
  async readAll(): Promise<number> {
    const { first } = await this.insist((cluster) => cluster.ends(this.place))
    for (let offset = first; offset < this.records.length;) offset = await this.insist(() => this.readAt(offset))
    return first
  }
}
