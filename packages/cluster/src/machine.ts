import { randomBytes } from 'node:crypto'
import net from 'node:net'
import { availableParallelism, cpus } from 'node:os'
import { ActorSystem, type ActorSystemOptions, type StoreOptions } from '@walrus-log/actors'
import type { QueueServices } from '@walrus-log/actors/internal/log/queue/service/queue-services.js'
import { entryUrl, importEntry } from '@walrus-log/actors/internal/runtime/entries.js'
import { threadFlags } from '@walrus-log/actors/internal/runtime/threads/thread-flags.js'
import {
  type AnswerMessage,
  type CallMessage,
  type Clock,
  type DirectoryLock,
  type FileSystem,
  ignoreInGitIfNew,
  lockDirectory,
  NodeFileSystem,
  WalrusError,
} from '@walrus-log/core'
import { opensslTls } from './openssl-tls.js'
import type { Tls } from './tls.js'

/** The clock, randomness and file system of a node and its actors. Simulations supply their own. */
export interface Machine extends Clock {
  readonly fs: FileSystem
  /** Lowers the threshold that triggers a rare action, so that the action also occurs in short simulations. */
  sooner?(count: number): number
}

/** The additional services that the node's main thread needs. */
export interface NodeMachine extends Machine {
  readonly net: Pick<typeof net, 'connect' | 'createServer'>
  readonly tls: Tls
  /** Locks the directory against other processes. */
  lock(directory: string): DirectoryLock
  ignoreInGitIfNew?(directory: string): void
  startActors(options: ActorSystemOptions): Promise<Actors>
  startMaintenanceThreads(): Promise<MaintenanceThreads>
  /** Starts the object store's thread. Throws `INVALID_ARGUMENT` for an invalid option. */
  startTier(store: string | StoreOptions): Promise<TierThread>
  /** Loads node/kafka/listener.ts, the only module that imports the Kafka package. Naming its type here would create an import cycle. */
  loadKafka(): Promise<unknown>
  loadQueues(): Promise<{ QueueServices: typeof QueueServices }>
  /** Total busy time of this thread's event loop. */
  busyMs(): number
  /** Total idle time of all the cores that this process may use. */
  idleMs(): number
}

/** A pool for maintenance tasks. Its threads start on demand and exit when idle. */
export interface MaintenanceThreads {
  /** `stop` is one word of shared memory. Storing 1 in it cancels the task. */
  run(task: { call: CallMessage; stop: Int32Array }): Promise<AnswerMessage>
  close(): Promise<void>
}

/** The thread that runs a node's object store client and answers the calls of `TierTasks`. */
export interface TierThread {
  readonly url: string
  readonly endpoint: string | undefined
  /** The delay before a new collector's first sweep of the bucket, and the interval between later sweeps. */
  readonly firstSweepMs: number
  readonly sweepMs: number
  run(call: CallMessage): Promise<AnswerMessage>
  /** Request counts by HTTP method. */
  requests(): Record<string, number>
  close(): Promise<void>
}

const FIRST_SWEEP_MS = 60_000
const SWEEP_MS = 6 * 3600 * 1000

/** Uses a pool of one thread, so that the thread is replaced if it dies. The imports are lazy because most nodes have no store. */
async function startTier(store: string | StoreOptions): Promise<TierThread> {
  const [{ Piscina }, { storeSettings }, { requestCounts }, { serveCredentials }] = await Promise.all([
    import('piscina'),
    import('@walrus-log/store/internal/settings.js'),
    import('@walrus-log/store/internal/request-counts.js'),
    import('@walrus-log/store/internal/s3/credentials-channel.js'),
  ])
  const settings = storeSettings(store)
  const pool = new Piscina({
    filename: entryUrl('node-tier').href,
    workerData: settings,
    minThreads: 1,
    maxThreads: 1,
    concurrentTasksPerWorker: Number.MAX_SAFE_INTEGER,
    // With atomics, the thread would block between calls, which would stall its prefetches and sockets.
    atomics: 'disabled',
    ...threadFlags('package'),
  }).on('error', () => {})
  const stopServing = serveCredentials(settings, store)
  return {
    url: settings.url,
    endpoint: settings.endpoint,
    firstSweepMs: FIRST_SWEEP_MS,
    sweepMs: SWEEP_MS,
    run: (call) =>
      pool.run(call).catch((cause: Error) => {
        const message = `the node's thread for the object store has ended (${cause.message}); retry`
        throw new WalrusError('STORE_UNAVAILABLE', message, { cause })
      }),
    requests: () => requestCounts(settings.requests),
    close: () => pool.destroy().finally(stopServing),
  }
}

/** The size of the maintenance pool. Only one of its threads rewrites segments at a time. */
const MAINTENANCE_THREADS_MAX = 3
const MAINTENANCE_IDLE_MS = 10_000

async function startMaintenanceThreads(): Promise<MaintenanceThreads> {
  const { Piscina } = await import('piscina')
  const filename = entryUrl('node-maintenance').href
  const pool = new Piscina({
    filename,
    minThreads: 0,
    maxThreads: MAINTENANCE_THREADS_MAX,
    idleTimeout: MAINTENANCE_IDLE_MS,
    ...threadFlags('package'),
  })
  // A thread's failure also rejects its task, so the event can be ignored.
  return pool.on('error', () => {})
}

/** The part of `ActorSystem` that a node uses. */
export type Actors = Pick<ActorSystem, 'spawn' | 'watch' | 'stop' | 'kill' | 'inspect' | 'ref' | 'close'>

function idleMs(): number {
  const cores = cpus()
  if (availableParallelism() >= cores.length) return cores.reduce((sum, { times }) => sum + times.idle, 0)
  // A container may be limited to some of the host's cores. Assume that no other process uses those cores.
  const { user, system } = process.cpuUsage()
  return availableParallelism() * performance.now() - (user + system) / 1000
}

export const thisMachine: NodeMachine = {
  fs: new NodeFileSystem(),
  nowMs: () => performance.now(),
  dateMs: () => Date.now(),
  random: Math.random,
  randomBytes: (count) => randomBytes(count),
  after: (ms, action) => {
    const timer = setTimeout(action, ms).unref()
    return { cancel: () => clearTimeout(timer) }
  },
  soon: (action) => void setImmediate(action),
  net,
  tls: opensslTls,
  lock: lockDirectory,
  ignoreInGitIfNew,
  startActors: (options) => ActorSystem.startInternal(options),
  startMaintenanceThreads,
  startTier,
  loadKafka: () => importEntry('node-kafka'),
  loadQueues: () => import('@walrus-log/actors/internal/log/queue/service/queue-services.js'),
  busyMs: () => performance.eventLoopUtilization().active,
  idleMs,
}

export const pause = (machine: Machine, ms: number): Promise<void> =>
  new Promise((resolve) => void machine.after(ms, resolve))
