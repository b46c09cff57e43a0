// Provides a host that takes over a simulated bucket and mirrors a simulated log to it, and a function that restores a log from the bucket.

import path from 'node:path'
import type { StoreEvent } from '@walrus-log/actors'
import { type FileSystem, PartitionLog, type TopicConfig, TopicStore, verifyLog } from '@walrus-log/core'
import { StubFileSystem } from '#store/cold/index.js'
import { type Lag, Mirror, type MirrorEvent } from '#store/mirror/index.js'
import { catchUp } from '#store/opening/catch-up.js'
import { raiseRevision } from '#store/opening/store-note.js'
import { takeOver } from '#store/opening/take-over.js'
import { type StoreClock, StoreFollower, type StoreWriter, type StoreWriterOptions } from '#store/protocol/index.js'
import { type KeyedRecord, readKeyed } from '../../../core/test/support/keyed.js'
import { type Random, randomOf } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'
import { objectSource } from '../support/object-source.js'
import { SimulatedBucket } from '../support/simulated-store.js'
import { DIRECTORY, producerEpochOf, SimulatedLog } from './simulated-log.js'

export const EVERY_MS = 1000
export const LEASE_MS = 9000
const TUNING = { leaseMs: LEASE_MS, settleMs: 2000, checkpointCommits: 12, dataBytes: 2048, packBelowBytes: 512 }

export class World {
  readonly time = new VirtualClock()
  readonly bucket: SimulatedBucket
  readonly clock: StoreClock
  #ticks = 0
  readonly ticks = (): number => ++this.#ticks

  constructor(random: Random = randomOf(1)) {
    this.clock = { nowMs: this.time.nowMs, after: this.time.after, random }
    this.bucket = new SimulatedBucket({ clock: this.time, random })
  }

  /** Restores the bucket's current content, as a new host would. */
  restore(): Promise<Restored> {
    return restore(new Map(this.bucket.objects), this.clock)
  }
}

const withStubs = (disk: FileSystem, objects: ReadonlyMap<string, Uint8Array>): FileSystem =>
  new StubFileSystem(
    disk,
    objectSource((key) => objects.get(key)),
  )

export class MirroredHost {
  readonly disk: SimulatedDisk
  readonly log: SimulatedLog
  readonly mirror: Mirror
  readonly events: MirrorEvent[] = []
  readonly openingEvents: StoreEvent[] = []
  areRewritesPaused = false
  /** Counts the mirror's own disk accesses. */
  readonly counts = { calls: 0, openFiles: 0, openFilesMax: 0 }
  lag: Lag = { seconds: 0, bytes: 0 }
  writer!: StoreWriter
  /** Runs before each of the mirror's disk calls, to simulate the log's other threads. */
  beforeCall: (call: string, file: string) => void = () => {}
  readonly #world: World

  constructor(world: World, disk = new SimulatedDisk()) {
    this.#world = world
    this.disk = disk
    this.log = new SimulatedLog(withStubs(disk, world.bucket.objects), world.ticks)
    this.mirror = new Mirror({
      fs: this.#watchedDisk(),
      directory: DIRECTORY,
      clock: world.clock,
      everyMs: EVERY_MS,
      link: this.log.link,
      raiseRevision: (revisionMin) => raiseRevision(disk, DIRECTORY, revisionMin),
      onEvent: (event) => this.events.push(event),
      onLag: (lag) => {
        this.lag = lag
      },
      onSettled() {},
      pauseRewrites: (isPaused) => {
        this.areRewritesPaused = isPaused
      },
    })
  }

  async start(name = 'host', tuning: StoreWriterOptions['tuning'] = TUNING): Promise<this> {
    const { bucket, clock, time } = this.#world
    const opening = takeOver({
      fs: this.disk,
      directory: DIRECTORY,
      store: bucket.open({ name }),
      place: { url: 's3://bucket/log', region: 'none', namespace: 'default' },
      clock,
      timeMs: this.log.now,
      host: name,
      lockWaitMs: 600_000,
      writer: { ...this.mirror.writerHooks, graceMs: 20_000, tuning },
      onEvent: (event) => this.openingEvents.push(event),
    })
    this.writer = await time.run(opening)
    this.mirror.start(this.writer)
    return this
  }

  stored(topic?: string): Promise<void> {
    return this.#world.time.run(this.mirror.stored(topic), 120_000)
  }

  close(timeoutMs = 30_000): Promise<void> {
    return this.#world.time.run(this.mirror.close(timeoutMs), 600_000)
  }

  #watchedDisk(): FileSystem {
    const { disk, counts } = this
    const before = (call: string, file: string): void => {
      counts.calls++
      this.beforeCall(call, file)
    }
    const refuse = (): never => {
      throw new Error('the mirror only reads')
    }
    return {
      list(directory) {
        before('list', directory)
        return disk.list(directory)
      },
      exists(file) {
        before('exists', file)
        return disk.exists(file)
      },
      open(file, mode) {
        before('open', file)
        const open = mode === 'read' ? disk.open(file, mode) : refuse()
        counts.openFilesMax = Math.max(counts.openFilesMax, ++counts.openFiles)
        return { ...open, close: () => void counts.openFiles-- }
      },
      makeDirectory: refuse,
      syncDirectory: refuse,
      rename: refuse,
      remove: refuse,
      removeTree: refuse,
    }
  }
}

export interface RestoredPartition {
  offsetFirst: number
  offsetNext: number
  records: KeyedRecord[]
}

export interface RestoredTopic {
  config: TopicConfig
  producerEpoch: number
  partitions: RestoredPartition[]
}

export type Restored = Map<string, RestoredTopic>

/** Restores the objects to an empty disk, recovers every partition, and reads it. Throws if `verify` finds anything. */
export async function restore(
  objects: ReadonlyMap<string, Uint8Array>,
  clock: StoreClock,
  expectedFindings: readonly string[] = [],
): Promise<Restored> {
  const bucket = new SimulatedBucket()
  for (const [key, bytes] of objects) bucket.objects.set(key, bytes)
  const store = bucket.open({})
  const follower = new StoreFollower({ store, clock })
  await follower.poll()
  const disk = new SimulatedDisk()
  disk.makeDirectory(DIRECTORY)
  const { manifest } = follower
  await catchUp({ fs: disk, directory: DIRECTORY, store, manifest, timeMs: 0, onProgress() {}, pause: () => undefined })
  const fs = withStubs(disk, objects)
  const restored: Restored = new Map()
  for (const config of new TopicStore(fs, DIRECTORY).list()) {
    const partitions = Array.from({ length: config.partitions }, (_, partition): RestoredPartition => {
      const directory = path.join(DIRECTORY, config.name, String(partition))
      const log = PartitionLog.open({ ...config, fs, directory, partition, recovery: 'strict', now: () => 0 })
      const { offsetFirst, offsetNext } = log
      log.close()
      const stored = manifest.partitions.get(`${config.name}/${partition}`)
      if (stored?.first !== offsetFirst || stored.next !== offsetNext || log.cutBytes > 0)
        throw new Error(`${directory} has ${offsetFirst}-${offsetNext}, the manifest ${stored?.first}-${stored?.next}`)
      const isRead = offsetFirst < offsetNext && expectedFindings.length === 0
      return { offsetFirst, offsetNext, records: isRead ? readKeyed(directory, offsetFirst, offsetNext, fs) : [] }
    })
    restored.set(config.name, { config, producerEpoch: producerEpochOf(fs, config.name), partitions })
  }
  for (const { findings, partitions } of verifyLog({ fs, directory: DIRECTORY, nowMs: 0 })) {
    const all = [...findings, ...partitions.flatMap((partition) => partition.findings)]
    const unexpected = all.filter(({ kind }) => !expectedFindings.includes(kind))
    if (unexpected.length > 0) throw new Error(`verify finds ${JSON.stringify(unexpected)}`)
  }
  return restored
}

export const valuesOf = (restored: Restored, topic: string, partition = 0): (string | null)[] | undefined =>
  restored.get(topic)?.partitions[partition].records.map(({ value }) => value)
