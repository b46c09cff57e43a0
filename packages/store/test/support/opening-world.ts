// Hosts on simulated disks that take over one simulated bucket from each other. Each runs the real takeover, mirror and engine code.

import path from 'node:path'
import type { StoreEvent } from '@walrus-log/actors'
import type { LogNotice } from '@walrus-log/actors/internal/log/store/store.js'
import {
  type FileSystem,
  PartitionLog,
  removeTrimmed,
  type TopicRequest,
  TopicStore,
  viewTopic,
  writeState,
} from '@walrus-log/core'
import { StubFileSystem } from '#store/cold/index.js'
import { Mirror } from '#store/mirror/index.js'
import type { ObjectStore } from '#store/object-store.js'
import { raiseRevision } from '#store/opening/store-note.js'
import { takeOver } from '#store/opening/take-over.js'
import type { StoreClock, Tuning } from '#store/protocol/index.js'
import { append, readRecords } from '../../../core/test/support/partition.js'
import { type Random, randomOf } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'
import { objectSource } from './object-source.js'
import { SimulatedBucket } from './simulated-store.js'

export const DIRECTORY = '/data/default'
export const PLACE = { url: 's3://bucket/shop', region: 'us-east-1', namespace: 'default' }
export const LEASE_MS = 30_000
export const GRACE_MS = 600_000

export class OpeningWorld {
  readonly time = new VirtualClock()
  readonly random: Random
  readonly bucket: SimulatedBucket
  tuning: Partial<Tuning> = {}
  graceMs = GRACE_MS
  #hosts = 0

  constructor(seed = 1) {
    this.random = randomOf(seed)
    this.bucket = new SimulatedBucket({ clock: this.time, random: this.random })
  }

  get clock(): StoreClock {
    return { nowMs: this.time.nowMs, after: this.time.after, random: this.random }
  }

  host(disk = new SimulatedDisk(), name = `host${this.#hosts++}`): Host {
    return new Host(this, disk, name)
  }

  /** The disk as readers see it. */
  withStubs(disk: FileSystem): FileSystem {
    return new StubFileSystem(
      disk,
      objectSource((key) => this.bucket.objects.get(key)),
    )
  }

  /** The values of each topic, as a read-only process on that disk finds them. */
  contents(disk: FileSystem, directory = DIRECTORY): Record<string, string[]> {
    const fs = this.withStubs(disk)
    const valuesOf = (name: string): string[] =>
      viewTopic(fs, directory, name).partitions.flatMap(({ directory, readable: { offsetFirst, offset } }) =>
        offsetFirst === offset ? [] : readRecords(directory, offsetFirst, offset, { fs }).map(({ value }) => value),
      )
    return Object.fromEntries(new TopicStore(fs, directory).list().map(({ name }) => [name, valuesOf(name)]))
  }
}

interface Running {
  store: ObjectStore
  mirror: Mirror
  isDead: boolean
}

/** A host whose topics have one partition, and four records per segment. */
export class Host {
  readonly world: OpeningWorld
  readonly disk: SimulatedDisk
  readonly name: string
  readonly events: StoreEvent[] = []
  /** Identifies the mount. A clone of the disk has a different value, and so does the same disk after a reboot. */
  mount = 'mount'
  endpoint: string | undefined
  readonly #logs = new Map<string, PartitionLog>()
  readonly #slots: PartitionLog[] = []
  readonly #notices: LogNotice[] = []
  #running: Running | undefined

  constructor(world: OpeningWorld, disk: SimulatedDisk, name: string) {
    this.world = world
    this.disk = disk
    this.name = name
    disk.makeDirectory(DIRECTORY)
  }

  open(lockWaitMs = 0): Promise<Host> {
    return this.world.time.run(this.opening(lockWaitMs))
  }

  /** Like `open`, but the caller must advance the clock. */
  async opening(lockWaitMs = 0): Promise<Host> {
    const { time, random, bucket, tuning, graceMs } = this.world
    const after: StoreClock['after'] = (ms, action) => time.after(ms, () => running.isDead || action())
    const clock = { nowMs: time.nowMs, random, after }
    const onEvent = (event: StoreEvent): void => void this.events.push(event)
    const link = {
      localPoint: (slot: number, into = { baseOffset: 0, position: 0, offset: 0 }) => {
        const log = this.#slots[slot]
        return Object.assign(into, {
          baseOffset: log.openBaseOffset,
          position: log.positionWritten,
          offset: log.offsetNext,
        })
      },
      takeNotices: () => this.#notices.splice(0),
      onWaiting() {},
      committed() {},
      fence() {},
    }
    const common = { fs: this.disk, directory: DIRECTORY, clock, onEvent }
    // Tests trigger commits explicitly.
    const mirror = new Mirror({
      ...common,
      everyMs: 1e9,
      link,
      raiseRevision: (revisionMin) => raiseRevision(this.disk, DIRECTORY, revisionMin),
      onLag() {},
      onSettled() {},
    })
    const store = bucket.open({ name: this.name, clock })
    const running: Running = { store, mirror, isDead: false }
    this.#running = running
    const writer = { ...mirror.writerHooks, graceMs, tuning }
    const timeMs = (): number => Math.floor(time.nowMs())
    mirror.start(
      await takeOver({
        ...common,
        store,
        place: { ...PLACE, endpoint: this.endpoint },
        timeMs,
        host: this.name,
        mount: this.mount,
        lockWaitMs,
        writer,
      }),
    )
    await mirror.stored()
    return this
  }

  log(topic: string, request: TopicRequest = {}): PartitionLog {
    const known = this.#logs.get(topic)
    if (known !== undefined) return known
    const fs = this.world.withStubs(this.disk)
    const now = (): number => Math.floor(this.world.time.nowMs()) + 1
    const { createdMs } = new TopicStore(fs, DIRECTORY).open(topic, request, { durability: 'os' }, now())
    const directory = path.join(DIRECTORY, topic, '0')
    const log = PartitionLog.open({
      fs,
      directory,
      partition: 0,
      segmentBytes: 1 << 14,
      segmentEntries: 4,
      recovery: 'strict',
      now,
    })
    this.#logs.set(topic, log)
    this.#notices.push({ type: 'opened', topic, createdMs, slots: [this.#slots.push(log) - 1] })
    return log
  }

  /** Appends the values. Only full segments are synced. */
  append(topic: string, values: readonly string[]): this {
    for (const value of values) append(this.log(topic), value)
    return this
  }

  trim(topic: string, offsetFirst: number): void {
    const { directory, openBaseOffset } = this.log(topic)
    writeState(this.disk, directory, { offsetFirst })
    removeTrimmed(this.world.withStubs(this.disk), directory, openBaseOffset)
    this.changed(topic)
  }

  /** Notifies the mirror of a change that a test has made. */
  changed(topic: string): void {
    this.#notices.push({ type: 'topic', topic }, { type: 'partition', topic, partition: 0, rewritten: 'all' })
  }

  delete(topic: string): void {
    this.#logs.get(topic)?.close()
    this.#logs.delete(topic)
    new TopicStore(this.disk, DIRECTORY).delete(topic, 0)
    this.#notices.push({ type: 'closed', topic }, { type: 'topic', topic })
  }

  /** Recovers the topic if it is not open yet. */
  values(topic: string): string[] {
    const { directory, offsetFirst, offsetNext } = this.log(topic)
    const fs = this.world.withStubs(this.disk)
    return offsetFirst === offsetNext
      ? []
      : readRecords(directory, offsetFirst, offsetNext, { fs }).map(({ value }) => value)
  }

  get topics(): string[] {
    return new TopicStore(this.disk, DIRECTORY).list().map(({ name }) => name)
  }

  async stored(): Promise<this> {
    await this.world.time.run(this.#running!.mirror.stored())
    return this
  }

  async close(): Promise<this> {
    for (const log of this.#logs.values()) log.close()
    if (this.#running !== undefined) await this.world.time.run(this.#running.mirror.close(30_000))
    return this.crash()
  }

  /** Simulates a process crash. The disk keeps all writes until `disk.losePower` is called. */
  crash(): this {
    if (this.#running !== undefined) this.#running.isDead = true
    this.#running = undefined
    this.#logs.clear()
    this.#notices.length = 0
    this.disk.restart()
    return this
  }
}

export const numbered = (prefix: string, count: number, from = 0): string[] =>
  Array.from({ length: count }, (_, index) => `${prefix}${from + index}`)

/** All files below a directory, with their bytes. */
export function filesIn(fs: FileSystem, directory = DIRECTORY): Record<string, string> {
  const files: Record<string, string> = {}
  for (const name of fs.list(directory).map((name) => path.join(directory, name))) {
    try {
      Object.assign(files, filesIn(fs, name))
    } catch {
      const file = fs.open(name, 'read')
      const bytes = Buffer.alloc(file.size())
      file.read(bytes, 0, bytes.length, 0)
      file.close()
      files[name] = bytes.toString('base64')
    }
  }
  return files
}
