import { randomBytes } from 'node:crypto'
import net from 'node:net'
import { availableParallelism, cpus } from 'node:os'
import { ActorSystem, type ActorSystemOptions, type StoreOptions } from '@walrus-log/actors'
import { threadFlags } from '@walrus-log/actors/internal/runtime/threads/thread-flags.js'
import {
  type AnswerMessage,
  type CallMessage,
  type Clock,
  type DirectoryLock,
  type FileSystem,
  lockDirectory,
  NodeFileSystem,
  WalrusError,
} from '@walrus-log/core'
import { opensslTls } from './openssl-tls.js'
import type { Tls } from './tls.js'

/** Time, chance and the disk, as a node and its actors have them. Simulations hand in their own. */
export interface Machine extends Clock {
  readonly fs: FileSystem
  /** A smaller number in place of one that says how rarely something is done, so that a short story has it too. */
  sooner?(count: number): number
}

/** What the node's own thread needs beside that. */
export interface NodeMachine extends Machine {
  readonly net: Pick<typeof net, 'connect' | 'createServer'>
  readonly tls: Tls
  /** Only one process may have it. */
  lock(directory: string): DirectoryLock
  startActors(options: ActorSystemOptions): Promise<Actors>
  startChores(): Promise<MaintenanceThreads>
  /** Throws `INVALID_ARGUMENT` for a wrong option. */
  startTier(store: string | StoreOptions): Promise<TierThread>
  /** The module node/kafka/listener.ts, which alone loads the Kafka package. Its type would make a cycle here. */
  loadKafka(): Promise<unknown>
  /** How long this thread's event loop has been busy so far. */
  busyMs(): number
  /** How long the cores that this process may use have been idle so far, all together. */
  idleMs(): number
}

/** Threads for `Chores`, which start when they are needed, and end when they are idle. */
export interface MaintenanceThreads {
  /** `stop` is one word of shared memory: storing 1 there asks the task to end soon. */
  run(task: { call: CallMessage; stop: Int32Array }): Promise<AnswerMessage>
  close(): Promise<void>
}

/** The thread that has a node's client of the object store, and answers the calls of `TierTasks`. */
export interface TierThread {
  readonly url: string
  readonly endpoint: string | undefined
  /** When a node that has become the collector first looks at the whole bucket, and how often it does from then on. */
  readonly firstSweepMs: number
  readonly sweepMs: number
  run(call: CallMessage): Promise<AnswerMessage>
  /** Totals by method. */
  requests(): Record<string, number>
  close(): Promise<void>
}

const FIRST_SWEEP_MS = 60_000
const SWEEP_MS = 6 * 3600 * 1000

/** A pool of one thread, which replaces that thread if it dies. A node without a store loads none of this. */
async function startTier(store: string | StoreOptions): Promise<TierThread> {
  const [{ Piscina }, { storeSettings }, { requestCounts }, { serveCredentials }] = await Promise.all([
    import('piscina'),
    import('@walrus-log/store/internal/settings.js'),
    import('@walrus-log/store/internal/request-counts.js'),
    import('@walrus-log/store/internal/s3/credentials-channel.js'),
  ])
  const settings = storeSettings(store)
  const pool = new Piscina({
    filename: new URL('./node/tier/tier.worker.js', import.meta.url).href,
    workerData: settings,
    minThreads: 1,
    maxThreads: 1,
    concurrentTasksPerWorker: Number.MAX_SAFE_INTEGER,
    // Otherwise the thread blocks between calls, and its prefetches and sockets stand still.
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

/** One of them at most rewrites segments. */
const CHORE_THREADS_MAX = 3
const CHORE_IDLE_MS = 10_000

async function startChores(): Promise<MaintenanceThreads> {
  const { Piscina } = await import('piscina')
  const filename = new URL('./replication/maintenance/maintenance.worker.js', import.meta.url).href
  const pool = new Piscina({
    filename,
    minThreads: 0,
    maxThreads: CHORE_THREADS_MAX,
    idleTimeout: CHORE_IDLE_MS,
    ...threadFlags('package'),
  })
  // A task whose thread has failed is told so itself.
  return pool.on('error', () => {})
}

/** As much of a system of actors as a node uses. */
export type Actors = Pick<ActorSystem, 'spawn' | 'watch' | 'stop' | 'kill' | 'inspect' | 'ref' | 'close'>

function idleMs(): number {
  const cores = cpus()
  if (availableParallelism() >= cores.length) return cores.reduce((sum, { times }) => sum + times.idle, 0)
  // A container may use only some of the host's cores, which are taken to be its own.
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
  startActors: (options) => ActorSystem.startInternal(options),
  startChores,
  startTier,
  loadKafka: () => import(new URL('./node/kafka/listener.js', import.meta.url).href),
  busyMs: () => performance.eventLoopUtilization().active,
  idleMs,
}

export const pause = (machine: Machine, ms: number): Promise<void> =>
  new Promise((resolve) => void machine.after(ms, resolve))
