import type { Socket } from 'node:net'
import path from 'node:path'
import type { Walrus } from '@walrus-log/actors'
import { RawLog } from '@walrus-log/actors/internal/log/raw/raw-log.js'
import type { LogLink, OpenStore, StoreRequest } from '@walrus-log/actors/internal/log/store/store.js'
import type { FileSystem } from '@walrus-log/core'
import { pause } from '#cluster/machine.js'
import { EmbeddedBackend } from '#kafka/embedded/embedded-backend.js'
import { openGroupStore } from '#kafka/embedded/embedded-group-store.js'
import { startHandlers } from '#kafka/server/handlers.js'
import { KafkaServer } from '#kafka/server/server.js'
import { StubFileSystem } from '#store/cold/index.js'
import { Mirror } from '#store/mirror/index.js'
import { raiseRevision } from '#store/opening/store-note.js'
import { takeOver } from '#store/opening/take-over.js'
import type { SimulatedHosts } from '../../../actors/test/simulation/simulated-host.js'
import type { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { objectSource } from '../../../store/test/support/object-source.js'
import type { SimulatedBucket } from '../../../store/test/support/simulated-store.js'
import { KAFKA_PORT } from '../kafka/simulation/brokers.js'
import type { Program } from '../world/program.js'
import { addressOf, type World } from '../world/world.js'
import type { Application } from './clients.js'

const EVERY_MS = 500
const TIMEOUT_MS = 8000
const TUNING = { leaseMs: 6000, settleMs: 2000, checkpointCommits: 12, dataBytes: 2048, packBelowBytes: 512 }

/** One computer that may run the log. */
export interface Computer {
  /** Its folder in `DISKS`. The log is in `data`. */
  readonly folder: string
  readonly disk: SimulatedDisk
  /** The log's prefix in the bucket. */
  readonly prefix: string
  bootMs: number
}

export interface Surroundings {
  world: World
  hosts: SimulatedHosts
  bucket: SimulatedBucket
  /** The address that Kafka clients know. It moves to each new process, while open connections stay with the old one. */
  serviceHost: number
}

/** A process that opens a log with a store and serves it to Kafka's clients: `Walrus.open` and `listenKafka` on a simulated computer. */
export class MirroredProcess implements Application {
  readonly computer: Computer
  /** The computer's disk, with stubs read from the bucket. */
  readonly fs: FileSystem
  readonly program: Program
  isFenced = false
  readonly #around: Surroundings
  #walrus!: Walrus

  constructor(around: Surroundings, computer: Computer) {
    this.#around = around
    this.computer = computer
    const source = objectSource((key) => around.bucket.objects.get(computer.prefix + key))
    this.fs = new StubFileSystem(computer.disk, source)
    this.program = around.world.program(around.serviceHost)
  }

  get isOver(): boolean {
    return this.program.isOver
  }

  run<Result>(use: (walrus: Walrus) => Promise<Result>): Promise<Result> {
    return new Promise((resolve) => this.program.machine.soon(() => resolve(use(this.#walrus))))
  }

  pause(ms: number): Promise<void> {
    return pause(this.program.machine, ms)
  }

  /** Resolves once the log is open and its Kafka port accepts connections. */
  start(recovery?: 'truncate'): Promise<void> {
    return this.run(async () => {
      this.#walrus = await this.#around.hosts.open({
        root: path.join(this.computer.folder, 'data'),
        fs: this.fs,
        bootMs: this.computer.bootMs,
        openStore: (request, link) => this.#openStore(request, link),
        onEvent: this.#onEvent,
        recovery,
      })
      await this.#listenKafka()
    })
  }

  kill(losesPower: boolean): void {
    const { world } = this.#around
    this.program.isOver = true
    world.net.end(this.program, !losesPower)
    if (losesPower) this.computer.disk.losePower(world.random)
    else this.computer.disk.restart()
  }

  readonly #onEvent = (event: { type: string; error?: unknown }): void => {
    this.isFenced ||= event.type === 'store-fenced'
    if (/^(cursor|store-restoring)/.test(event.type)) this.#around.world.say(`  ${JSON.stringify(event)}`)
    else this.#around.world.say(`${this.computer.folder}: ${JSON.stringify(event)} ${event.error ?? ''}`)
  }

  /** Simulates `store-thread.ts`. */
  async #openStore({ directory, onEvent, onSettled }: StoreRequest, link: LogLink): Promise<OpenStore> {
    const { disk: fs, prefix, folder, bootMs } = this.computer
    const { machine: clock } = this.program
    const url = `s3://bucket/${prefix.slice(0, -1)}`
    const lag = { lagSeconds: 0, lagBytes: 0 }
    const health = { progress: 0, failure: undefined, hasDamage: false, areRewritesPaused: false }
    const mirror = new Mirror({
      fs,
      directory,
      clock,
      everyMs: EVERY_MS,
      link,
      raiseRevision: (revisionMin) => raiseRevision(fs, directory, revisionMin),
      onEvent,
      onSettled,
      onProgress: () => void health.progress++,
      pauseRewrites: (areRewritesPaused) => Object.assign(health, { areRewritesPaused }),
      onCut: (hasDamage) => Object.assign(health, { hasDamage }),
      onLag: ({ seconds, bytes }) => Object.assign(lag, { lagSeconds: seconds, lagBytes: bytes }),
    })
    const { bucket, world } = this.#around
    const writer = await takeOver({
      fs,
      directory,
      store: bucket.open({ prefix, name: folder, clock }),
      place: { url, region: 'none', namespace: 'default' },
      clock,
      timeMs: clock.dateMs,
      host: folder,
      mount: String(bootMs),
      lockWaitMs: 600_000,
      writer: {
        ...mirror.writerHooks,
        onBroken: (error) => world.fail(error as Error),
        graceMs: 60_000,
        tuning: TUNING,
      },
      onEvent,
    })
    return {
      url,
      timeoutMs: TIMEOUT_MS,
      fileSystem: undefined as never,
      start: async () => mirror.start(writer),
      stored: (topic) => mirror.stored(topic),
      health: () => health,
      settled: async (topic, partition, baseOffsets) => mirror.offloadable(topic, partition, baseOffsets),
      refresh: async () => {},
      stats: () => ({ ...lag, requests: bucket.counts }),
      close: (limitMs) => mirror.close(limitMs),
    }
  }

  /** Simulates `listener.worker.ts`. */
  async #listenKafka(): Promise<void> {
    const { world, serviceHost } = this.#around
    const { machine: clock } = this.program
    const onError = (error: unknown): void => world.fail(error as Error)
    const log = await RawLog.attach(this.#walrus.handle(), 'listenKafka', '')
    const backend = Object.assign(new EmbeddedBackend(log, { autoCreate: false, partitions: 1 }, onError), { clock })
    const { handlers } = startHandlers(backend, await openGroupStore(log.client, backend.brokerId))
    const server = new KafkaServer({ handlers, clock, onError })
    backend.advertise(addressOf(serviceHost), KAFKA_PORT)
    clock.net
      .createServer({}, (socket: Socket) => server.accept(socket))
      .listen(KAFKA_PORT, addressOf(serviceHost), () => {})
  }
}
