// The main thread's handle for one additional data thread: starts it, forwards to its replicas, and cleans up after it exits.

import { type ActorRef, defineActor } from '@walrus-log/actors'
import { entryUrl } from '@walrus-log/actors/internal/runtime/entries.js'
import { freeBytes, WalrusError } from '@walrus-log/core'
import { type Actors, type NodeMachine, pause } from '../../machine.js'
import type { Address, Route } from '../../net/wire/messages.js'
import type { ReplicaInlet, ReplicaProtocol, ReplicaStart } from '../../replication/replica-calls.js'
import { replayWals } from '../../replication/storage/replica-storage.js'
import type { ReplicaHost, StartedReplica } from '../replica-host.js'
import { type SecurityState, stateSender } from '../security/port-security.js'
import {
  type DataThreadArgs,
  type DataThreadProtocol,
  type DataThreadUser,
  forwardedCall,
  type NodeUpdate,
  type ThreadReport,
} from './thread-calls.js'

export interface RemoteThreadOptions extends Pick<DataThreadUser, 'settle' | 'replicating' | 'refused' | 'passOn'> {
  machine: NodeMachine
  system: Actors
  args: Omit<DataThreadArgs, 'main' | 'security'>
  security: () => SecurityState
  raft: Address
  client: Address | null
  isClosed: () => boolean
  /** Called once the thread accepts calls, before it has opened its ports. */
  onSpawned: () => void
  /** Called if the thread has exited, failed to start, or left files that cannot be replayed yet. */
  onFailed: (message: string) => void
}

const MAILBOX = { bytesMax: 16 * 1024 * 1024 }
const NO_TIMEOUT = { timeoutMs: Number.POSITIVE_INFINITY }
/** How long the main thread's actors get to handle the last messages of a thread that has exited. */
const DRAIN_MS = 50
const REPLAY_RETRY_MS = 1000

/** Invariant: a thread's replicas count as ended only once the thread can no longer write and its write-ahead log has been replayed. */
export class RemoteThread implements ReplicaHost {
  readonly thread: number
  raftRoute: Route | undefined
  clientRoute: Route | undefined
  isOver = false
  /** Whether another node has sent a greeting to this thread's port. */
  isReached = false
  /** Heartbeats since the thread last answered one. */
  missedBeats = 0
  /** The latest report, without its latency samples. */
  report: ThreadReport = { load: 0, costs: [], waitsMs: [], bytes: 0 }
  /** Sends the state to the thread. If the thread does not accept calls yet, it receives the newest state with `listen` instead. */
  readonly secure: (state: SecurityState) => Promise<void>
  readonly #options: RemoteThreadOptions
  readonly #ends = new Map<string, (end: { error?: Error | undefined }) => void>()
  /** Resolves when `isOver` is set. */
  readonly #over: Promise<void>
  #ref: ActorRef<DataThreadProtocol> | undefined
  #isBeating = false
  #killedFor: string | undefined

  constructor(options: RemoteThreadOptions) {
    this.thread = options.args.thread
    this.#options = options
    this.secure = stateSender(options.machine, (state) => this.#ref?.ask.with(NO_TIMEOUT).secure(state))
    this.#over = this.#run()
  }

  /** Whether the thread has opened its ports and has not been killed. */
  get isUp(): boolean {
    return this.raftRoute !== undefined
  }

  get hasReplicas(): boolean {
    return this.#ends.size > 0
  }

  async #run(): Promise<void> {
    const { machine, system, settle, replicating, refused, passOn, isClosed, onFailed } = this.#options
    const user: DataThreadUser = {
      settle,
      replicating,
      refused,
      passOn,
      reached: () => {
        this.isReached = true
      },
      ended: (partition, message) => this.#ended(partition, message),
    }
    const main = system.spawn(
      defineActor<DataThreadUser>(() => user),
      { mailbox: MAILBOX },
    )
    const message = await this.#live(main).catch((error: Error) => error.message)
    this.#ref = this.raftRoute = this.clientRoute = undefined
    if (isClosed()) return
    onFailed(this.#killedFor ?? message)
    await pause(machine, DRAIN_MS)
    while (!isClosed() && !this.#replay()) await pause(machine, REPLAY_RETRY_MS)
    if (isClosed()) return
    void system.stop(main).catch(() => {})
    this.isOver = true
    for (const partition of [...this.#ends.keys()]) this.#ended(partition, undefined)
  }

  /** Runs the thread. Once the thread has exited, resolves or rejects with the reason. */
  async #live(main: ActorRef<DataThreadUser>): Promise<string> {
    const { system, args, raft, client, security, onSpawned } = this.#options
    const ref = await system.spawn<typeof import('./data-thread.actor.js')>(entryUrl('node-data'), {
      name: `data-${this.thread}`,
      args: { ...args, main, security: security() },
      mailbox: MAILBOX,
      supervision: { onFailure: 'stop' },
    })
    this.#ref = ref
    const ended = system.watch(ref)
    onSpawned()
    const routes = await ref.ask
      .with(NO_TIMEOUT)
      .listen(raft, client, security())
      .catch((error: Error) => error.message)
    if (typeof routes === 'string') this.kill(routes)
    else if (this.#killedFor === undefined) [this.raftRoute, this.clientRoute] = [routes.raft, routes.client]
    return (await ended).error?.message ?? 'it has ended'
  }

  #replay(): boolean {
    const { machine, args, onFailed } = this.#options
    try {
      replayWals(machine, args.directory, this.thread)
      return true
    } catch (error) {
      onFailed(`its write-ahead log cannot be replayed: ${(error as Error).message}`)
      return false
    }
  }

  #ended(partition: string, message: string | undefined): void {
    const error = message === undefined ? undefined : new Error(message)
    this.#ends.get(partition)?.({ error })
    this.#ends.delete(partition)
  }

  /** Kills the thread. If it is stuck in a system call, it exits only when that call returns. */
  kill(reason: string): void {
    if (this.#ref === undefined || this.#killedFor !== undefined) return
    this.#killedFor = reason
    this.raftRoute = this.clientRoute = undefined
    void this.#options.system.kill(this.#ref).catch(() => {})
  }

  /** Resolves to the thread's latency samples. Only one heartbeat is in flight at a time. */
  async beat(update: NodeUpdate): Promise<number[]> {
    if (this.#ref === undefined || this.#isBeating) return []
    this.#isBeating = true
    const report = await this.#ref.ask
      .with(NO_TIMEOUT)
      .beat(update)
      .catch(() => undefined)
    this.#isBeating = false
    if (report === undefined) return []
    this.missedBeats = 0
    this.report = { ...report, waitsMs: [] }
    return report.waitsMs
  }

  /** Resolves once the thread holds its writes too, or after the timeout. */
  async holdWrites(id: number, ms: number, timeoutMs: number): Promise<void> {
    await this.#ref?.ask
      .with({ timeoutMs })
      .holdWrites(id, ms)
      .catch(() => {})
  }

  closeClientPort(): void {
    this.clientRoute = undefined
    this.#ref?.offer.closeClientPort()
  }

  async start(start: ReplicaStart): Promise<StartedReplica> {
    const { key } = start
    const thread = this.#ref?.ask.with(NO_TIMEOUT)
    const ended = new Promise<{ error?: Error | undefined }>((resolve) => this.#ends.set(key, resolve))
    const ref = await thread?.start(start).catch(() => undefined)
    if (thread === undefined || ref === undefined) {
      // Kill the thread, because the replica may already have started and written to its files.
      this.kill('it did not answer a call')
      await this.#over
      throw new WalrusError('ACTOR_STOPPED', `thread ${this.thread} has ended; retry`)
    }
    if (typeof ref === 'string') {
      this.#ends.delete(key)
      throw new Error(ref)
    }
    const release = (): ReturnType<StartedReplica['release']> => thread.release(key).catch(() => undefined)
    return { ref, inlet: inletOf(ref), read: ref.ask.read, release, ended }
  }
}

function inletOf(ref: ActorRef<ReplicaProtocol>): ReplicaInlet {
  const patient = ref.tell.with({ onFull: 'wait' })
  const { addLeases, trim, configure, setNodes } = patient
  return {
    addLeases,
    trim,
    configure,
    setNodes,
    // If the mailbox is full, the message is dropped and its sender repeats it.
    receive(node, message) {
      ref.offer.receive(node, message)
      if (message.type === 'feed') freeBytes(message.batches)
    },
    async submit(call, firsts, batches) {
      await patient.submit(forwardedCall(call), firsts, batches)
      freeBytes(batches)
    },
  }
}
