import {
  CURSOR_TOPIC,
  diskBytesOf,
  effectiveSegmentBytes,
  type FileSystem,
  QueueReserve,
  restBytesOf,
  type SegmentLimits,
  type TopicConfig,
  TopicStore,
  WalrusError,
} from '@walrus-log/core'
import { partitionOf } from '../metadata/catalog.js'
import { ReplicaBuffer } from './replica-buffer.js'
import type { ReplicaOptions } from './replica-calls.js'
import { ReplicaLog } from './storage/replica-log.js'
import { markFileOf } from './storage/synced-offset.js'

/**
 * Finds a replica's folder, and owns its log, its reserve and the topic's current settings. Use it only in the replica's thread.
 *
 * Invariant: the segment limits of `log` follow from `config`.
 */
export class ReplicaFiles {
  /** The partition's folder. */
  readonly directory: string
  /** Of the topic in the node's files. */
  readonly createdMs: number
  /** Only a queue and the cursors have one. */
  readonly reserve: QueueReserve | undefined
  readonly log: ReplicaLog
  readonly #fs: FileSystem
  readonly #partition: number
  readonly #diskBytes: ReturnType<typeof diskBytesOf>
  readonly #segmentBytesMax: number
  #config: TopicConfig
  #buffer: ReplicaBuffer | undefined

  /** Throws `TOPIC_MISMATCH` if the folder is that of a deleted topic with the same name. */
  constructor(
    { key, config, partition, areSettingsStored, inherited, thread }: ReplicaOptions,
    segmentBytesMax: number,
  ) {
    const { machine, directory, storage } = thread
    const { fs } = storage
    const topic = config.name
    const store = new TopicStore(fs, directory)
    this.createdMs = (areSettingsStored ? store.get(topic) : store.follow(config)).createdMs
    if (partitionOf(key).deletions > 0 && this.createdMs !== config.createdMs) {
      const message = `${directory} holds a different topic named ${topic} than the cluster's; move that folder away`
      throw new WalrusError('TOPIC_MISMATCH', message)
    }
    this.directory = store.partitionDirectory(topic, partition)
    if (config.owner === 'queue') this.reserve = new QueueReserve(fs, this.directory)
    else if (topic === CURSOR_TOPIC) this.reserve = QueueReserve.ofCursors(fs, this.directory, machine.sooner)
    this.#fs = fs
    this.#partition = partition
    this.#diskBytes = diskBytesOf(directory)
    this.#segmentBytesMax = segmentBytesMax
    this.#config = config
    this.log = new ReplicaLog({
      fs: this.reserve?.fs ?? fs,
      reserve: this.reserve,
      storage,
      directory: this.directory,
      partition,
      ...this.#segmentLimits(),
      restBytes: restBytesOf(config),
      hasMaintenance: true,
      now: machine.dateMs,
      markFile: markFileOf(directory, key),
    })
    Object.assign(this.log.counted, inherited?.counted)
  }

  get config(): TopicConfig {
    return this.#config
  }

  /** Most topics are no buffers, so it is made on first use. */
  get buffer(): ReplicaBuffer {
    this.#buffer ??= new ReplicaBuffer(this.#fs, this.log, this.#partition)
    return this.#buffer
  }

  configure(config: TopicConfig): void {
    this.#config = config
    this.log.setLimits(this.#segmentLimits())
  }

  #segmentLimits(): SegmentLimits {
    return {
      segmentBytes: Math.min(effectiveSegmentBytes(this.#config, this.#diskBytes), this.#segmentBytesMax),
      segmentEntries: this.#config.segmentEntries,
    }
  }
}
