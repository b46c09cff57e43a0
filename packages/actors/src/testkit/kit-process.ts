import { isUrlObject, NodeFileSystem } from '@walrus-log/core'
import type { EntitiesOptions } from '../entities/entities-options.js'
import { claimClient, LogClient, openClient } from '../log/client/log-client.js'
import { type Machine, thisMachine } from '../log/common/machine.js'
import { ForwardingLoop } from '../log/forward/forwarding-loop.js'
import type { ForwardedPartition } from '../log/forward/messages.js'
import type { Destination } from '../log/forward/protocol/destination.js'
import { answerAttachedThreads } from '../log/host/attach/answer-threads.js'
import { warnOfFailures } from '../log/host/event-warnings.js'
import { LargeBatches } from '../log/lanes/large-batches.js'
import type { WriterStart, WriterThreads } from '../log/write/writer-threads.js'
import { loadPart } from '../runtime/load-part.js'
import { SharedMemory } from '../runtime/memory/shared-memory.js'
import { ModuleCopies } from '../runtime/threads/module-copies.js'
import { loadModule } from '../runtime/threads/module-loader.js'
import type { ActorDefinition } from '../system/kernel/definition.js'
import type { SystemHost } from '../system/system-host.js'
import { hostActors } from '../walrus/hosting.js'
import { LazyWalrus } from '../walrus/lazy-walrus.js'
import { checkOpenOptions, type OpenOptions } from '../walrus/open-options.js'
import { OpenWalrus } from '../walrus/open-walrus.js'
import type { Walrus } from '../walrus/walrus.js'
import { KitHost } from './kit-host.js'
import { memoryDestination, notInKitError } from './memory-destination.js'
import type { MemoryLog } from './memory-log.js'
import { simulatedChannel } from './simulated-port.js'
import type { VirtualThread } from './virtual-time.js'

/** The answer to an append is delayed by up to this many events, depending on the seed. */
const ANSWER_EVENTS_MAX = 4

/** The kit's event loop waits for `loadPart`, so no event runs while the module is loading. */
const load = (url: string): Promise<unknown> => loadPart(() => loadModule(url))

/**
 * One run of the application's process. It assembles the same parts as `Cluster.connect`, with a `MemoryLog` as the cluster, and with the
 * forwarding thread and all actors in the test's thread.
 */
export class KitProcess {
  readonly walrus: Walrus
  readonly modules = new ModuleCopies()
  readonly #thread: VirtualThread
  readonly #host: KitHost
  readonly #system: SystemHost
  #isKilled = false

  constructor(thread: VirtualThread, log: MemoryLog, onEvent: OpenOptions['onEvent']) {
    this.#thread = thread
    const options = checkOpenOptions({ onEvent, actors: { polling: false } })
    const memory = SharedMemory.allocate(options.laneBytesMax)
    // A real channel would deliver outside virtual time. Without one there is no relay, and entities use their inbox.
    const machine = { ...thisMachine, after: thread.after, openChannel: undefined }
    const start = (writer: WriterStart<ForwardedPartition>) => this.#forward(writer, log, machine)
    const name = 'the test kit'
    const host = new KitHost({ memory, name, start, machine, onEvent: onEvent ?? warnOfFailures(name) })
    log.onStored = (records, bytes) => host.count(records, bytes)
    const client = new LogClient(memory, claimClient(memory), host, undefined, machine)
    host.begin(client)
    openClient(memory, client.client)
    answerAttachedThreads(client, host)
    const system = hostActors(options, host)
    Object.assign(system.part.kernel.services, { place: async () => 0, load })
    this.walrus = inOneThread(
      OpenWalrus.hosted({ client, host, system, fs: new NodeFileSystem(), fileSystem: undefined }),
    )
    const handle = this.walrus.handle()
    system.setLog(handle, new LazyWalrus(handle, async () => inOneThread(await OpenWalrus.attach(handle))))
    this.#host = host
    this.#system = system
  }

  /** Mirrors `forwarding.actor.ts`. */
  #forward({ memory, writer }: WriterStart<ForwardedPartition>, log: MemoryLog, machine: Machine): WriterThreads {
    const post = (action: () => void): void => void machine.after(0, () => this.#isKilled || action())
    const [near, control] = simulatedChannel(post, post)
    const largeBatches = new LargeBatches(memory, writer)
    const destination = this.#connect(memoryDestination(log))
    const loop = new ForwardingLoop({ memory, writer, destination, control, largeBatches, machine })
    loop.begin([])
    const ended = loop.stopped.then(() => destination.close()).then(() => ({ reason: 'stopped' as const }))
    return { control: near, ended, addSyncThread: () => false }
  }

  /** Wraps the destination to delay acknowledgements. After a kill, the wrapper stores nothing, and new records do not wake the process. */
  #connect(destination: Destination): Destination {
    const { random, after } = this.#thread
    const append: Destination['append'] = async (place, batch) => {
      if (this.#isKilled) return new Promise(() => {})
      const offset = await destination.append(place, batch)
      for (let left = random() * ANSWER_EVENTS_MAX; left > 0; left--)
        await new Promise<void>((resolve) => after(0, resolve))
      return offset
    }
    const ends: Destination['ends'] = (...args) =>
      destination.ends(...args).finally(() => (this.#isKilled ? new Promise(() => {}) : undefined))
    return { ...destination, append, ends }
  }

  /** Stops running actors and storing records. The caller must drop the process's events. */
  kill(): void {
    this.#isKilled = true
    this.#system.part.loop.close()
  }

  /** Call this once the process's promises have settled. Later calls are refused with `CLOSED`, but pending calls are not woken. */
  release(): void {
    this.#host.memory.markClosed()
    this.#host.groups.close()
    this.modules.close()
  }
}

/** Replaces the calls that would start threads. */
function inOneThread(walrus: OpenWalrus): Walrus {
  const open = walrus.entities.bind(walrus)
  const entities = async (what: unknown, options: EntitiesOptions) => {
    const definition = typeof what === 'string' || isUrlObject(what) ? await load(String(what)) : what
    return open(definition as ActorDefinition<object, unknown>, options)
  }
  return Object.assign(walrus, { entities, scan: () => Promise.reject(notInKitError('scan()')) })
}
