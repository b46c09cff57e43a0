import assert from 'node:assert'
import type { Walrus } from '@walrus-log/actors'
import { type HeldPartition, NodeFileSystem, type Share, type Timer, type TopicRequest } from '@walrus-log/core'
import type { Membership } from '#actors/log/client/group-messages.js'
import { claimClient, LogClient, openClient } from '#actors/log/client/log-client.js'
import type { Machine } from '#actors/log/common/machine.js'
import { ForwardingLoop } from '#actors/log/forward/forwarding-loop.js'
import type { ForwardedPartition } from '#actors/log/forward/messages.js'
import type { Destination } from '#actors/log/forward/protocol/destination.js'
import { GroupClient } from '#actors/log/groups/group-client.js'
import { answerAttachedThreads } from '#actors/log/host/attach/answer-threads.js'
import { ForwardingHost, type ForwardingHostOptions } from '#actors/log/host/remote/forwarding-host.js'
import type { LargeBatches } from '#actors/log/lanes/large-batches.js'
import { Topic } from '#actors/log/topic.js'
import type { WriterStart, WriterThreads } from '#actors/log/write/writer-threads.js'
import { ARENA_CHUNK_BYTES } from '#actors/runtime/memory/layout.js'
import { SharedMemory } from '#actors/runtime/memory/shared-memory.js'
import type { ThreadEnd } from '#actors/runtime/threads/start-thread.js'
import type { SystemHost } from '#actors/system/system-host.js'
import { simulatedChannel } from '#actors/testkit/simulated-port.js'
import { hostActors } from '#actors/walrus/hosting.js'
import type { LazyWalrus } from '#actors/walrus/lazy-walrus.js'
import { checkOpenOptions, type OpenOptions } from '#actors/walrus/open-options.js'
import { OpenWalrus } from '#actors/walrus/open-walrus.js'
// `walrus.entities`, `walrus.queue`, `redrive` and `transform` import these modules on first use. Load them now, so that the imports do not wait for the real disk.
import '#actors/entities/open-entities.js'
import '#actors/log/groups/admin/redrive.js'
import '#actors/log/groups/each/transform-run.js'
import '#actors/log/queue/job-queue.js'
import '#actors/walrus/nodemon.js'

/** No batch here is larger than its lane. */
const NO_LARGE_BATCHES = {} as LargeBatches
const FAILED: ThreadEnd = { reason: 'failed', error: new Error('the thread was killed') }

export interface SimulatedThread {
  machine: Machine
  /** Runs the action on this thread soon, after any actions posted earlier. */
  post(action: () => void): void
  /** Stops the thread and closes its connections. */
  end(): void
}

export interface ForwardedLogOptions {
  opener: SimulatedThread
  startForwarder: () => SimulatedThread & { destination: Destination }
  /** The option of `Walrus.open`, but with a small default. It determines how many batches a lane can have in flight. */
  laneBytesMax?: number | undefined
  /** If false, entities use only the inbox, as in earlier releases. */
  hasRelay?: boolean | undefined
  /** By default, the host of a cluster's client. */
  makeHost?: (options: ForwardingHostOptions) => ForwardingHost
  /** Called when a consumer receives its assignment. */
  onShares: (member: number, shares: readonly Share[]) => void
  onReleased: (releases: readonly HeldPartition[]) => void
}

/** Gives the simulated threads of one process their channels. As with a `BroadcastChannel`, a message reaches only the ends that are open. */
function simulatedChannels(): (thread: SimulatedThread) => Machine {
  const ends = new Set<{ name: string; receive: (message: unknown) => void }>()
  return ({ machine, post }) => ({
    ...machine,
    openChannel(name, onMessage) {
      const own = { name, receive: (message: unknown) => post(() => ends.has(own) && onMessage(message)) }
      ends.add(own)
      return {
        post(message) {
          for (const end of ends) if (end !== own && end.name === name) end.receive(structuredClone(message))
        },
        close: () => void ends.delete(own),
      }
    },
  })
}

/** The log that `Cluster.connect` returns. `Topic` and the layers below it are production code; only the two threads are simulated. */
export class ForwardedLog {
  readonly #options: ForwardedLogOptions
  readonly #host: ForwardingHost
  readonly #client: LogClient
  readonly #groups: GroupClient
  readonly #machineOf = simulatedChannels()
  #membership: Membership | undefined
  #actors: { walrus: OpenWalrus; system: SystemHost } | undefined
  #kill: () => void = () => {}
  readonly #killed = new Promise<void>((resolve) => {
    this.#kill = resolve
  })
  /** Kills the forwarding thread. The host then starts a new one. */
  killForwarder: () => void = () => {}

  constructor(options: ForwardedLogOptions) {
    const machine = options.hasRelay === false ? options.opener.machine : this.#machineOf(options.opener)
    const memory = SharedMemory.allocate(options.laneBytesMax ?? 256 * ARENA_CHUNK_BYTES)
    // These timers fire immediately once the process is killed; see `kill`.
    const after: Machine['after'] = (ms, action) => {
      let timer!: Timer
      const due = new Promise<void>((resolve) => {
        timer = machine.after(ms, resolve)
      })
      void Promise.race([due, this.#killed]).then(action)
      return timer
    }
    this.#options = options
    const { makeHost = (given) => new ForwardingHost(given) } = options
    const host = makeHost({
      memory,
      name: 'a cluster',
      start: (start) => this.#start(start),
      machine: { ...machine, after },
      onEvent: undefined,
    })
    host.groupShare = async (membership) => {
      this.#membership = membership
      const shares = await host.groups.groupShare(membership)
      options.onShares(membership.member, shares)
      return shares
    }
    host.releasePartitions = (membership, releases) => {
      options.onReleased(releases)
      return host.groups.releasePartitions(membership, releases)
    }
    this.#host = host
    this.#client = new LogClient(memory, claimClient(memory), host, undefined, machine)
    host.begin(this.#client)
    openClient(memory, this.#client.client)
    this.#groups = new GroupClient(this.#client, host.groups.place)
  }

  get client(): LogClient {
    return this.#client
  }

  /** Mirrors `forwarding.actor.ts`. */
  #start({ memory, writer, resume }: WriterStart<ForwardedPartition>): WriterThreads {
    const { opener, startForwarder } = this.#options
    const thread = startForwarder()
    const { destination } = thread
    const machine = this.#machineOf(thread)
    const [hostPort, control] = simulatedChannel(opener.post, thread.post)
    const loop = new ForwardingLoop({ memory, writer, destination, control, largeBatches: NO_LARGE_BATCHES, machine })
    thread.post(() => loop.begin(resume))
    const ended = new Promise<ThreadEnd>((resolve) => {
      const end = (how: ThreadEnd): void => {
        thread.end()
        // The exit may overtake the thread's last replies, which are then lost.
        opener.machine.after(0, () => {
          hostPort.removeAllListeners()
          resolve(how)
        })
      }
      this.killForwarder = () => end(FAILED)
      void this.#killed.then(() => resolve(FAILED)).then(thread.end)
      void loop.stopped.then(() => destination.close()).then(() => end({ reason: 'stopped' }))
    })
    return { control: hostPort, ended, addSyncThread: () => false }
  }

  async topic(name: string, request: TopicRequest): Promise<Topic<string>> {
    const place = await this.#host.openTopic(name, { ...request, codec: 'utf8' })
    return new Topic<string>(this.#client, place, {
      fs: new NodeFileSystem(),
      fileSystem: undefined,
      groups: this.#groups,
      openStage: () => assert.fail('a simulated log has no threads'),
    })
  }

  /** Builds a full `Walrus` on this log, with an actor system on the opener's thread. Requires `installVirtualTime`. */
  walrus(onEvent: OpenOptions['onEvent']): Walrus {
    const [client, host] = [this.#client, this.#host]
    const options = checkOpenOptions({ onEvent, actors: { polling: false, memoryBytes: 1024 * ARENA_CHUNK_BYTES } })
    const system = hostActors(options, host)
    answerAttachedThreads(client, host)
    const walrus = OpenWalrus.hosted({ client, host, system, fs: new NodeFileSystem(), fileSystem: undefined })
    this.#actors = { walrus, system }
    return walrus as unknown as Walrus
  }

  /** The current assignment of the consumer that most recently asked for one. */
  async shares(): Promise<Share[]> {
    return this.#membership === undefined ? [] : this.#host.groups.groupShare(this.#membership).catch(() => [])
  }

  /** Like `Walrus.close`, but does not wait for producers; they are treated as if they were on an attached thread. */
  async close(): Promise<void> {
    await this.#groups.close()
    this.#host.groups.close()
    try {
      await this.#host.close()
    } finally {
      this.#client.close()
    }
  }

  /** Kills the simulated process. Its restarted threads fail immediately until the host stops retrying, so no timer or channel is left behind. */
  kill(): void {
    this.#options.opener.end()
    this.killForwarder()
    this.#kill()
    this.#client.close()
    this.close().catch(() => {})
    if (this.#actors === undefined) return
    // Close the logs and actor systems. Otherwise module-level registries would retain them and their memory.
    this.#host.groups.close()
    this.#actors.system.close({ deadlineMs: 0 }).catch(() => {})
    this.#actors.walrus.close().catch(() => {})
    const actorsWalrus = this.#actors.system.part.kernel.services.walrus() as LazyWalrus
    actorsWalrus.end().catch(() => {})
  }
}
