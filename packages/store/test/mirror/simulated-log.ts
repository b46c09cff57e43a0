// A writable log as the mirror sees it: real partitions on a simulated disk, with the host's points and notices, but no threads.

import path from 'node:path'
import type { LogNotice } from '@walrus-log/actors/internal/log/store/store.js'
import {
  compactPartition,
  compressSegment,
  encodeBatch,
  type FileSystem,
  loadRegistry,
  loadState,
  openWatermarks,
  PartitionLog,
  type RolledSegment,
  registerProducers,
  removeTrimmed,
  type SettledSegment,
  sealUnlessTrimmed,
  segmentBases,
  stubSegment,
  type TopicConfig,
  type TopicRequest,
  TopicStore,
  truncatePartition,
  WATERMARKS_FILE,
  WatermarkPlaces,
  WatermarkSlot,
  WatermarkWriter,
  writeState,
} from '@walrus-log/core'
import type { MirrorOptions } from '#store/mirror/index.js'
import type { Point } from '#store/mirror/mirrored-partition.js'
import type { Keyed } from '../../../core/test/support/keyed.js'

export const DIRECTORY = path.resolve('/data/default')
const START_MS = 1_700_000_000_000
const PRODUCER = 'named'

const bytesOf = (text: string | null): Uint8Array | null => (text === null ? null : Buffer.from(text))

export class SimulatedPartition {
  /** The end of the acknowledged records. */
  point: Point
  /** The point that the mirror has reported as committed. */
  committed: Point | undefined
  log: PartitionLog
  readonly directory: string
  readonly #host: SimulatedLog
  readonly #config: TopicConfig
  readonly #partition: number
  readonly #rolled: RolledSegment[] = []

  constructor(host: SimulatedLog, config: TopicConfig, partition: number) {
    this.#host = host
    this.#config = config
    this.#partition = partition
    this.directory = path.join(DIRECTORY, config.name, String(partition))
    this.log = this.#open(true)
    this.point = this.#written()
  }

  #open(isExclusive: boolean): PartitionLog {
    const [host, config, partition] = [this.#host, this.#config, this.#partition]
    return PartitionLog.open({
      fs: host.fs,
      directory: this.directory,
      partition,
      segmentBytes: config.segmentBytes,
      segmentEntries: config.segmentEntries,
      recovery: host.recovery,
      now: host.now,
      isExclusive,
      mayBeUnsynced: config.durability === 'os',
      onRolled: (rolled) => this.#rolled.push(rolled),
      producersSince: loadRegistry(host.fs, path.dirname(this.directory))?.since[partition] ?? undefined,
    })
  }

  get offsetFirst(): number {
    return loadState(this.#host.fs, this.directory).offsetFirst
  }

  /** Writes a batch, followed by zeros, without acknowledging it. */
  write(records: readonly Keyed[], producer = { id: 7, epoch: 0 }): void {
    const raw = records.map(({ key, value }) => ({ key: bytesOf(key), value: bytesOf(value) }))
    const origin = { producerId: producer.id, producerEpoch: producer.epoch, sequenceFirst: this.log.offsetNext }
    this.log.appendBatch(encodeBatch(raw, { ...origin, timestampMs: this.#host.now() }).region, 0)
  }

  acknowledge(): void {
    if (this.#config.durability !== 'os') {
      this.log.sync()
      this.log.acknowledgedOffset = this.log.offsetNext
    }
    // Sync the directory so that only data can be lost. Strict recovery rejects a partition that lacks its first segment file but has a
    // later one.
    else this.#host.fs.syncDirectory(this.directory)
    this.point = this.#written()
  }

  /** Removes unacknowledged records, as the writer does after a failed write. */
  discard(): void {
    this.log.abandon()
    this.seal()
    truncatePartition(this.#host.fs, this.directory, this.point, this.#host.now())
    this.log = this.#open(false)
  }

  append(...values: string[]): void {
    this.write(values.map((value) => ({ key: null, value })))
    this.acknowledge()
  }

  /** Seals the full segments, as the sync thread does some time after a roll. */
  seal(): void {
    const { fs, now } = this.#host
    for (const rolled of this.#rolled.splice(0))
      sealUnlessTrimmed(fs, this.directory, rolled, now(), () => this.offsetFirst)
  }

  trim(offsetFirst: number, isLarge = false): void {
    writeState(this.#host.fs, this.directory, { offsetFirst })
    removeTrimmed(this.#host.fs, this.directory, this.point.baseOffset)
    if (isLarge && this.point.offset === this.log.offsetNext) {
      this.log.rollIfTrimmed(0)
      this.seal()
      this.acknowledge()
      this.log.removeTrimmedRest(0)
    }
    this.#notify()
  }

  compact(): void {
    const { fs, now } = this.#host
    const nowMs = now() + 1000
    const place = { fs, directory: this.directory, openBase: this.point.baseOffset }
    const times = { nowMs, topicCreatedMs: START_MS, openSinceMs: nowMs }
    if (compactPartition({ ...place, ...times, deleteGraceMs: 0, isStopped: () => false }).rewritten > 0)
      this.#notify('all')
  }

  compress(base: number): void {
    if (compressSegment(this.#host.fs, this.directory, base, 'lz4') === 'compressed') this.#notify(base)
  }

  stub(settled: SettledSegment): boolean {
    return stubSegment(this.#host.fs, DIRECTORY, this.directory, settled)
  }

  /** The base offsets of the segments that maintenance may rewrite. */
  fullBases(): number[] {
    const end = Math.min(this.point.baseOffset, this.#rolled[0]?.baseOffset ?? Infinity)
    return segmentBases(this.#host.fs.list(this.directory)).filter((base) => base < end)
  }

  #written(): Point {
    return { baseOffset: this.log.openBaseOffset, position: this.log.positionWritten, offset: this.log.offsetNext }
  }

  #notify(rewritten?: number | 'all'): void {
    this.#host.notices.push({ type: 'partition', topic: this.#config.name, partition: this.#partition, rewritten })
  }
}

export class SimulatedLog {
  readonly fs: FileSystem
  readonly notices: LogNotice[] = []
  readonly open = new Map<string, SimulatedPartition[]>()
  readonly topics: TopicStore
  readonly now: () => number
  recovery: 'strict' | 'tail' | 'skip' = 'strict'
  isFenced = false
  /** Runs before the mirror reads a point. */
  beforePoint = (): void => {}
  hurry = (): void => {}
  readonly #slots: SimulatedPartition[] = []

  readonly link: MirrorOptions['link'] = {
    localPoint: (slot, into = { baseOffset: 0, position: 0, offset: 0 }) => {
      this.beforePoint()
      return Object.assign(into, this.#slots[slot].point)
    },
    takeNotices: () => this.notices.splice(0),
    onWaiting: (hurry) => {
      this.hurry = hurry
    },
    committed: (points) => {
      for (const { slot, point } of points) this.#slots[slot].committed = point
    },
    fence: () => {
      this.isFenced = true
    },
  }

  /** `ticks` is a monotonic counter that provides the timestamps. */
  constructor(fs: FileSystem, ticks: () => number) {
    this.fs = fs
    this.now = () => START_MS + ticks()
    fs.makeDirectory(DIRECTORY)
    this.topics = new TopicStore(fs, DIRECTORY)
  }

  topic(name: string, request: TopicRequest = {}): SimulatedPartition[] {
    const known = this.open.get(name)
    if (known !== undefined) return known
    const config = this.topics.open(name, { segmentBytes: 4096, ...request }, { durability: 'disk' }, this.now())
    this.notices.push({ type: 'topic', topic: name })
    const partitions = Array.from({ length: config.partitions }, (_, at) => new SimulatedPartition(this, config, at))
    const slots = partitions.map((partition) => this.#slots.push(partition) - 1)
    this.open.set(name, partitions)
    this.#publishWatermarks(config, partitions)
    this.notices.push({ type: 'opened', topic: name, createdMs: config.createdMs, slots })
    return partitions
  }

  /** The mirror does not read watermarks. The next open uses them to recognize that a missing topic was deleted. */
  #publishWatermarks({ name, createdMs }: TopicConfig, partitions: readonly SimulatedPartition[]): void {
    const entries = openWatermarks(this.fs, DIRECTORY, { opening: 1, pid: 1, openedMs: START_MS })
    const places = new WatermarkPlaces(DIRECTORY, 1, entries)
    const writer = new WatermarkWriter(this.fs, path.join(DIRECTORY, WATERMARKS_FILE), new Uint8Array(0))
    for (const [partition, { point, offsetFirst, log }] of partitions.entries()) {
      const watermark = { ...point, offsetFirst, leaseEpoch: log.leaseEpoch, opening: 1, isSynced: false }
      writer.set(new WatermarkSlot(places.take(name, createdMs, partition)), watermark)
    }
    writer.flush()
  }

  closeTopic(name: string): void {
    const partitions = this.open.get(name)
    if (partitions === undefined) return
    this.notices.push({ type: 'closed', topic: name })
    for (const { log } of partitions) log.close()
    this.open.delete(name)
  }

  deleteTopic(name: string): void {
    this.closeTopic(name)
    this.topics.delete(name, this.now())
    this.notices.push({ type: 'topic', topic: name })
  }

  /** Reopens the topic's only named producer. */
  openProducer(name: string): { id: number; epoch: number } {
    const offsets = this.topic(name).map(({ point }) => point.offset)
    const [producer] = registerProducers(this.fs, path.join(DIRECTORY, name), [{ name: PRODUCER, offsets }]).opened
    this.notices.push({ type: 'topic', topic: name })
    if (!('id' in producer)) throw producer
    return producer
  }
}

export const producerEpochOf = (fs: FileSystem, topic: string): number =>
  loadRegistry(fs, path.join(DIRECTORY, topic))?.producers[PRODUCER]?.epoch ?? 0
