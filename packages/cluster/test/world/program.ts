import { type ActorRef, TestSystem } from '@walrus-log/actors'
import { QueueServices } from '@walrus-log/actors/internal/log/queue/service/queue-services.js'
import { entryUrl } from '@walrus-log/actors/internal/runtime/entries.js'
import { partsLoaded } from '@walrus-log/actors/internal/runtime/load-part.js'
import { answerCall, type FileSystem, type OpenFile } from '@walrus-log/core'
import { raftPeerOn } from '#cluster/controller/raft.actor.js'
import { type Actors, type NodeMachine, pause, type TierThread } from '#cluster/machine.js'
import * as kafkaListener from '#cluster/node/kafka/listener.js'
import { dataThreadOn } from '#cluster/node/threads/data-thread.actor.js'
import type { ReplicaSetup } from '#cluster/node/threads/thread-replicas.js'
import type { Raft } from '#cluster/raft/raft.js'
import { maintenanceTasksOn } from '#cluster/replication/maintenance/maintenance-tasks.js'
import { type OnReplica, replicaOn } from '#cluster/replication/replica.actor.js'
import { type Random, randomBytes } from '../../../core/test/support/random.js'
import type { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import type { Owner, VirtualClock } from '../../../core/test/support/virtual-clock.js'
import { ProgramThread } from './program-thread.js'
import type { SimulatedNet } from './sockets.js'
import { simulatedTls } from './tls.js'

type ActorOptions = Parameters<NodeMachine['startActors']>[0]

/** How often a hung sync checks whether it may finish. */
const HANGING_MS = 200
const MAINTENANCE_MS_MAX = 100
const STOP_MS_MAX = 10_000
/** Allowance for files that a node opens briefly, in addition to those of its replicas. */
const FILES_EXTRA = 2

/** The settings of a world's nodes, and the speed of their disks. */
export interface Ways {
  leaseEntriesMax: number
  leaseCheckMs: number
  segmentBytes: number
  journalSegmentBytes: number
  /** Limit on the open files of a node's replicas. */
  filesMax: number
  /** Limit on each node's data threads. With `threadsVary`, a node may start with a lower limit. */
  threads: number
  threadsVary: boolean
  syncMsMax: number
  /** The maximum sync time of the Raft journal, which does not queue behind records. */
  journalSyncMsMax: number
  /** The maximum number of entries between metadata snapshots, and between trims of the cursor log. */
  entriesMax: number
}

export interface ProgramOptions {
  host: number
  clock: VirtualClock
  net: SimulatedNet
  random: Random
  disk: SimulatedDisk
  /** Secrets and tokens by path. They are on a separate volume that never fails. */
  files: ReadonlyMap<string, string>
  /** Whether syncs currently hang. */
  isHanging: () => boolean
  /** The current extra delay of topic syncs. */
  slowMs?: () => number
  ways: Ways
  /** Omit if the host has no object store. */
  startTier?: ((machine: NodeMachine, url: string) => TierThread) | undefined
  onCopy?: OnReplica
  onPeer?: (raft: Raft) => void
  /** Called when an actor fails, or when too many files are open. */
  onFailed?: (error: Error) => void
}

/** One process on a simulated host, with its view of the machine. */
export class Program implements Owner {
  readonly host: number
  isOver = false
  isStopped = false
  readonly machine: NodeMachine
  readonly replicaSetup: ReplicaSetup
  /** The live data threads other than thread 0. */
  threads: ProgramThread<Program>[] = []
  /** The load that each data thread reports, by thread number. */
  readonly loads: number[] = []
  idleCores = 1
  readonly #options: ProgramOptions
  readonly #clock: VirtualClock
  readonly #seed: number
  #system: TestSystem | undefined
  #onEvent: NonNullable<ActorOptions>['onEvent']
  /** The first actor that the process spawned in its main thread. */
  #ownActor: ActorRef<object> | undefined
  /** The number of files that each thread has open, not counting the files of the Raft journal. */
  readonly #filesOpen = new Map<Owner, number>()
  bytesRead = 0
  #eventsForwarded = 0
  #wakesAtMs = Number.POSITIVE_INFINITY

  constructor(options: ProgramOptions) {
    const { host, clock, random, ways } = options
    this.#options = options
    this.host = host
    this.#clock = clock
    this.#seed = Math.floor(random() * 2 ** 31)
    this.machine = this.#machineOf(this, 0)
    this.replicaSetup = { definition: replicaOn(ways.segmentBytes, options.onCopy), filesMax: ways.filesMax }
  }

  #machineOf(owner: Owner, thread: number): NodeMachine {
    const { clock, net, random, disk, isHanging, slowMs = () => 0, ways } = this.#options
    const busy = { ms: 0, atMs: clock.nowMs() }
    const after: NodeMachine['after'] = (ms, action) => {
      return clock.afterFor(owner, ms, action)
    }
    return {
      fs: withLateSyncs(
        disk,
        (path, mode) => this.#open(owner, path, mode),
        (path) =>
          /[\\/]raft[\\/]/.test(path) ? random() * ways.journalSyncMsMax : random() * ways.syncMsMax + slowMs(),
        isHanging,
        after,
      ),
      nowMs: () => clock.nowMs(),
      dateMs: () => clock.dateMs(),
      random,
      randomBytes: (count) => randomBytes(random, count),
      after,
      soon: (action) => void clock.afterFor(owner, 0, action),
      sooner: (count) => Math.min(count, ways.entriesMax),
      net: net.of(owner),
      tls: simulatedTls,
      busyMs: () => {
        busy.ms += (this.loads[thread] ?? 0) * (clock.nowMs() - busy.atMs)
        busy.atMs = clock.nowMs()
        return busy.ms
      },
      idleMs: () => this.idleCores * clock.nowMs(),
      lock: () => ({ release() {} }),
      startActors: async (options) => this.#startActors(options),
      startTier: async (store) => this.#options.startTier!(this.machine, String(store)),
      loadKafka: async () => kafkaListener,
      loadQueues: async () => ({ QueueServices }),
      startMaintenanceThreads: async () => ({
        run: ({ call, stop }) =>
          new Promise((resolve) => {
            after(random() * MAINTENANCE_MS_MAX, () =>
              answerCall(
                maintenanceTasksOn(disk, () => stop[0] === 1),
                call,
                resolve,
              ),
            )
          }),
        close: async () => {},
      }),
    }
  }

  #open(owner: Owner, path: string, mode: Parameters<FileSystem['open']>[1]): OpenFile {
    const { disk, files, ways, onFailed } = this.#options
    if (files.has(path)) return textFile(files.get(path)!)
    const file = disk.open(path, mode)
    const { read } = file
    let counted = path.includes('raft') ? 0 : 1
    const count = (more: number): void => void this.#filesOpen.set(owner, (this.#filesOpen.get(owner) ?? 0) + more)
    count(counted)
    // Each thread gets an extra allowance, because it may open a file however low the limit is.
    const open = [this, ...this.threads].reduce((sum, one) => sum + (this.#filesOpen.get(one) ?? 0), 0)
    if (open > ways.filesMax + FILES_EXTRA + this.threads.length * FILES_EXTRA)
      onFailed?.(
        new Error(`host ${this.host} has ${open} files open, but its replicas are limited to ${ways.filesMax}`),
      )
    file.read = (target, offset, length, position) => {
      const bytes = read(target, offset, length, position)
      this.bytesRead += bytes
      return bytes
    }
    file.close = () => {
      count(-counted)
      counted = 0
    }
    return file
  }

  /** Kills the first actor, as its supervisor does after too many failures. */
  endOwnActor(): void {
    this.machine.soon(() => this.#ownActor && void this.#system!.kernel(0).kill(this.#ownActor))
  }

  /** Kills the thread as if it had run out of memory. */
  killThread({ actorThread }: ProgramThread): void {
    const error = Object.assign(new Error('the thread was killed'), { code: 'ERR_WORKER_OUT_OF_MEMORY' })
    this.#system!.killThread(actorThread, { reason: 'failed', error })
    this.#reapThreads()
    this.machine.soon(() => {})
  }

  /** Pauses only the thread's actors; `World.hangThread` does the rest. */
  pauseThread(thread: ProgramThread, isPaused: boolean): void {
    thread.isHanging = isPaused
    this.#system!.pauseThread(thread.actorThread, isPaused)
    this.machine.soon(() => {})
  }

  #reapThreads(): void {
    for (const thread of this.threads) {
      if (this.#system!.hasThread(thread.actorThread)) continue
      thread.hasEnded = true
      this.threads = this.threads.filter((other) => other !== thread)
      this.#options.net.end(thread, true)
    }
  }

  #startActors(options: ActorOptions): Actors {
    const { machine } = this
    const { ways, onPeer } = this.#options
    const system = new TestSystem({
      seed: this.#seed,
      settle: tick,
      laneBytes: 64 * 1024 * 1024,
      modules: {
        [entryUrl('node-raft').href]: raftPeerOn(machine, ways.journalSegmentBytes, onPeer),
        [entryUrl('node-data').href]: dataThreadOn(
          ({ args, self }) => {
            const thread = new ProgramThread<Program>(this, args.thread, self.address.thread)
            this.threads.push(thread)
            return this.#machineOf(thread, args.thread)
          },
          () => this.replicaSetup,
        ),
      },
    })
    this.#system = system
    this.#onEvent = options?.onEvent
    const kernel = system.kernel(0)
    return {
      spawn: (what: never, ...rest: never[]) => {
        if (typeof what === 'string' || (what as object) instanceof URL) return kernel.spawn(what, ...(rest as []))
        const ref = system.spawn(what, ...(rest as []))
        this.#ownActor ??= ref
        return ref
      },
      watch: (ref: never) => kernel.watch(ref),
      stop: (ref: never) => kernel.endings.stop(ref),
      kill: (ref: never) => kernel.endings.kill(ref),
      // Actors that have not stopped in time are abandoned.
      close: () => Promise.race([system.stopAll(), pause(machine, STOP_MS_MAX)]),
      ref() {},
    } as unknown as Actors
  }

  /** Runs the promises, actors and stream callbacks that the last event has triggered. */
  async settle(): Promise<void> {
    // If there is no actor system yet, let pending promises settle, because they may start it.
    if (this.#system === undefined) await ticks()
    const system = this.#system
    if (system === undefined) return
    await system.runAt(this.#clock.nowMs())
    this.#reapThreads()
    for (; this.#eventsForwarded < system.events.length; this.#eventsForwarded++) {
      const event = system.events[this.#eventsForwarded]
      if (event.type === 'failed') this.#options.onFailed?.(event.error)
      this.#onEvent?.(event as never)
    }
    // Streams emit their events in later ticks.
    if (this.#options.net.takeStir()) {
      await ticks()
      await system.run()
      this.#reapThreads()
    }
    const { dueMs } = system
    if (this.#wakesAtMs <= dueMs && this.#wakesAtMs > this.#clock.nowMs()) return
    this.#wakesAtMs = dueMs
    if (dueMs < Number.POSITIVE_INFINITY) this.#clock.at(dueMs, this, () => {})
  }
}

/**
 * Lets promises settle and streams emit their events: each tick runs once the microtask queue is empty. A turn of the event loop would do
 * the same, but takes ten times as long.
 */
export async function ticks(): Promise<void> {
  for (let count = 0; count < TICKS; count++) await tick()
  // On a busy machine, even the import of a cached part yields to the event loop, which no tick reaches.
  while (loaded !== partsLoaded()) {
    loaded = partsLoaded()
    await loaded
    await tick()
  }
}

let loaded = partsLoaded()

const tick = (): Promise<void> => new Promise((resolve) => process.nextTick(resolve))

/** A stream needs one tick to emit `end`, and another to emit `close`. */
const TICKS = 2

function textFile(text: string): OpenFile {
  const read: OpenFile['read'] = (target, offset, length, position) =>
    Buffer.from(text).copy(target, offset, position, position + length)
  return { read, close() {} } as OpenFile
}

/** Wraps a disk so that its syncs take virtual time. */
function withLateSyncs(
  disk: SimulatedDisk,
  open: FileSystem['open'],
  syncMs: (path: string) => number,
  isHanging: () => boolean,
  after: NodeMachine['after'],
): FileSystem {
  const late = (file: OpenFile, path: string): OpenFile => ({
    ...file,
    startSync(done) {
      const sync = (): void => {
        if (isHanging()) return void after(HANGING_MS, sync)
        let failure: Error | undefined
        try {
          file.sync()
        } catch (error) {
          failure = error as Error
        }
        done(failure)
      }
      after(syncMs(path), sync)
    },
  })
  return {
    open: (path, mode) => late(open(path, mode), path),
    list: (directory) => disk.list(directory),
    makeDirectory: (directory) => disk.makeDirectory(directory),
    syncDirectory: (directory) => disk.syncDirectory(directory),
    rename: (from, to) => disk.rename(from, to),
    remove: (path) => disk.remove(path),
    removeTree: (directory) => disk.removeTree(directory),
    exists: (path) => disk.exists(path),
  }
}
