import type { Walrus } from '@walrus-log/actors'
import { type Holding, NodeFileSystem, type Share, type Timer, type TopicRequest } from '@walrus-log/core'
import type { Membership } from '#actors/log/client/group-messages.js'
import { claimClient, LogClient, openClient } from '#actors/log/client/log-client.js'
import { ForwardingLoop } from '#actors/log/forward/forwarding-loop.js'
import type { ForwardedPartition } from '#actors/log/forward/messages.js'
import { GroupClient } from '#actors/log/groups/group-client.js'
import { answerAttachedThreads } from '#actors/log/host/answer-threads.js'
import { ForwardingHost } from '#actors/log/host/forwarding-host.js'
import type { LargeBatches } from '#actors/log/lanes/large-batches.js'
import type { Destination } from '#actors/log/shared/destination.js'
import type { Machine } from '#actors/log/shared/machine.js'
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
// `walrus.entities` imports this on first use, which would otherwise wait for the real disk.
import '#actors/entities/open-entities.js'

/** No batch here is larger than its lane. */
const NO_LARGE_BATCHES = {} as LargeBatches
const FAILED: ThreadEnd = { reason: 'failed', error: new Error('the thread was killed') }

export interface SimulatedThread {
  machine: Machine
  /** Runs the action in this thread a moment later, behind those that were posted before. */
  post(action: () => void): void
  /** Nothing happens in it any more, and its connections end. */
  end(): void
}

export interface ForwardedLogOptions {
  opener: SimulatedThread
  startForwarder: () => SimulatedThread & { destination: Destination }
  /** As the option of `Walrus.open`; by default small. It decides how many batches a lane has in flight. */
  laneBytesMax?: number | undefined
  /** A consumer is told what it has. */
  onShares: (member: number, shares: readonly Share[]) => void
  onReleased: (releases: readonly Holding[]) => void
}

/** The log that `Cluster.connect` gives, with all its classes from `Topic` down. Only its two threads are simulated. */
export class ForwardedLog {
  readonly #options: ForwardedLogOptions
  readonly #host: ForwardingHost
  readonly #client: LogClient
  readonly #groups: GroupClient
  #membership: Membership | undefined
  #actors: { walrus: OpenWalrus; system: SystemHost } | undefined
  #kill: () => void = () => {}
  readonly #killed = new Promise<void>((resolve) => {
    this.#kill = resolve
  })
  /** The forwarding thread dies, and the host starts another one. */
  killForwarder: () => void = () => {}

  constructor(options: ForwardedLogOptions) {
    const { machine } = options.opener
    const memory = SharedMemory.allocate(options.laneBytesMax ?? 256 * ARENA_CHUNK_BYTES)
    // See `kill`.
    const after: Machine['after'] = (ms, action) => {
      let timer!: Timer
      const due = new Promise<void>((resolve) => {
        timer = machine.after(ms, resolve)
      })
      void Promise.race([due, this.#killed]).then(action)
      return timer
    }
    this.#options = options
    const host = new ForwardingHost({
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

  /** What `forwarding.actor.ts` does. */
  #start({ memory, writer, resume }: WriterStart<ForwardedPartition>): WriterThreads {
    const { opener, startForwarder } = this.#options
    const thread = startForwarder()
    const { destination, machine } = thread
    const [near, control] = simulatedChannel(opener.post, thread.post)
    const loop = new ForwardingLoop({ memory, writer, destination, control, largeBatches: NO_LARGE_BATCHES, machine })
    thread.post(() => loop.begin(resume))
    const ended = new Promise<ThreadEnd>((resolve) => {
      const end = (how: ThreadEnd): void => {
        thread.end()
        // It may overtake the thread's last answers, which are lost then.
        opener.machine.after(0, () => {
          near.removeAllListeners()
          resolve(how)
        })
      }
      this.killForwarder = () => end(FAILED)
      void this.#killed.then(() => resolve(FAILED)).then(thread.end)
      void loop.stopped.then(() => destination.close()).then(() => end({ reason: 'stopped' }))
    })
    return { control: near, ended, addSyncThread: () => false }
  }

  async topic(name: string, request: TopicRequest): Promise<Topic<string>> {
    const place = await this.#host.openTopic(name, { ...request, codec: 'utf8' })
    return new Topic<string>(this.#client, place, {
      fs: new NodeFileSystem(),
      fileSystem: undefined,
      groups: this.#groups,
    })
  }

  /** The whole `Walrus` of this log, with an actor system in the opener's thread. It needs `installVirtualTime`. */
  walrus(onEvent: OpenOptions['onEvent']): Walrus {
    const [client, host] = [this.#client, this.#host]
    const options = checkOpenOptions({ onEvent, actors: { polling: false, memoryBytes: 1024 * ARENA_CHUNK_BYTES } })
    const system = hostActors(options, host)
    answerAttachedThreads(client, host)
    const walrus = OpenWalrus.hosted({ client, host, system, fs: new NodeFileSystem(), fileSystem: undefined })
    this.#actors = { walrus, system }
    return walrus as unknown as Walrus
  }

  /** What the consumer that has asked last would be told now. */
  async shares(): Promise<Share[]> {
    return this.#membership === undefined ? [] : this.#host.groups.groupShare(this.#membership).catch(() => [])
  }

  /** As `Walrus.close`; but the producers are not waited for, as those of an attached thread are not. */
  async close(): Promise<void> {
    await this.#groups.close()
    this.#host.groups.close()
    try {
      await this.#host.close()
    } finally {
      this.#client.close()
    }
  }

  /** Nobody hears of the process any more. Its threads fail at once until the host gives up, so that it leaves no timer or channel behind. */
  kill(): void {
    this.#options.opener.end()
    this.killForwarder()
    this.#kill()
    this.#client.close()
    this.close().catch(() => {})
    if (this.#actors === undefined) return
    // The modules keep open logs and systems by name, and with them their memory.
    this.#host.groups.close()
    this.#actors.system.close({ deadlineMs: 0 }).catch(() => {})
    this.#actors.walrus.close().catch(() => {})
    const ofActors = this.#actors.system.part.kernel.services.walrus() as LazyWalrus
    ofActors.end().catch(() => {})
  }
}
