// The processes of a shared log on one simulated host. The election, the owner, its host, segment writer and mirror, and each client are the
// production code. The locks, the socket, the disk, the bucket and the threads are simulated.

import path from 'node:path'
import type { OpenOptions, Walrus, WalrusEvent } from '@walrus-log/actors'
import type { DirectChannel } from '@walrus-log/actors/internal/log/direct/frames.js'
import { SharedHost } from '@walrus-log/actors/internal/log/host/remote/shared-host.js'
import { ServedLog } from '@walrus-log/actors/internal/log/raw/served-log.js'
import { checkOpenOptions } from '@walrus-log/actors/internal/walrus/open-options.js'
import { WalrusError } from '@walrus-log/core'
import { sharedDestination } from '#cluster/shared/shared-destination.js'
import type { Channel, SharedMachine } from '#cluster/shared/shared-machine.js'
import { ForwardedLog } from '../../../actors/test/simulation/forwarded-log.js'
import { DISKS, SimulatedHosts } from '../../../actors/test/simulation/simulated-host.js'
import { installVirtualTime, switchTo } from '../../../actors/test/simulation/virtual-time.js'
import type { Random } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'
import { ticks } from '../world/program.js'
import { type Ailment, ailingDisk, systemError } from './simulation/ailments.js'
import { SimulatedStores } from './simulation/simulated-stores.js'
import { socketPair } from './simulation/sockets.js'
import { Thread } from './simulation/thread.js'
// These are imported on first use. Load them now, so that the imports do not wait for the real disk.
import '@walrus-log/actors/internal/log/host/services/host-transactions.js'
import '@walrus-log/actors/internal/log/transaction/transaction-client.js'

const ROOT = path.join(DISKS, 'host', 'data')
export const DIRECTORY = path.join(ROOT, 'default')
const LANE_BYTES_MAX = 64 * 1024 * 1024
/** How often the owner looks at its files in the folder `.shared`. */
const CHECK_MS = 1000
export const TIMEOUT_MS = 8000

export interface Sharer {
  readonly pid: number
  readonly main: Thread
  forwarder: Thread
  readonly log: ForwardedLog
  readonly events: WalrusEvent[]
  ailment: Ailment | undefined
  /** Its end of its latest direct connection. */
  direct: Channel | undefined
}

export class OneHost {
  readonly clock = new VirtualClock()
  readonly disk: SimulatedDisk
  readonly sharers: Sharer[] = []
  /** The holder of the owner's lock. */
  owner: Sharer | undefined
  terms = 0
  /** Whether the owner has yet to open the files. */
  isOpening = false
  /** Whether the owner has begun to close the files. */
  isClosing = false
  /** Whether main threads fail to connect. */
  refusesDirect = false
  /** Receives the events of all processes. */
  onEvent: (event: WalrusEvent, sharer: Sharer) => void = () => {}
  readonly stores: SimulatedStores
  /** The disks of other hosts, by name. */
  readonly elsewhere = new Map<string, SimulatedDisk>()
  readonly #random: Random
  readonly #options: OpenOptions
  readonly #uninstall = installVirtualTime()
  readonly #hosts = new SimulatedHosts()
  readonly #consumers = new Set<string>()
  readonly #declared = new Map<Thread, Parameters<SharedMachine['declare']>[0]>()
  #listener: { thread: Thread; accept(channel: Channel): void; hasKnocked: boolean } | undefined
  #threads = 0
  /** The thread whose event is being handled. */
  #running: Thread | undefined

  /** All processes open the log with `options`. */
  constructor(random: Random, options: OpenOptions = {}) {
    this.#random = random
    this.#options = options
    this.clock.startDateMs = Date.UTC(2030, 0)
    this.disk = new SimulatedDisk(random)
    this.disk.makeDirectory(ROOT)
    this.stores = new SimulatedStores(this.clock, random, this.#hosts, () => this.#running!)
    const ailment = () => this.sharers.find((one) => [one.main, one.forwarder].includes(this.#running!))?.ailment
    this.stores.mount(ROOT, ailingDisk(this.disk, ailment))
  }

  /** Opens a plain log in a process of another host, which keeps its disk. It ends when its thread does. */
  openElsewhere(name: string, options: OpenOptions): { thread: Thread; opened: Promise<Walrus> } {
    const root = path.join(DISKS, name, 'data')
    if (!this.elsewhere.has(name)) {
      const disk = new SimulatedDisk(this.#random)
      disk.makeDirectory(root)
      this.stores.mount(root, disk)
      this.elsewhere.set(name, disk)
    }
    const thread = new Thread(this.clock, this.#random)
    const opened = new Promise<Walrus>((resolve) => thread.post(() => resolve(this.#hosts.openMounted(root, options))))
    return { thread, opened }
  }

  /** Starts a process, which calls `run` once it has opened the log. Without `hasRelay`, its entities use only the inbox, as in 0.6.0. */
  start(
    run: (walrus: Walrus, sharer: Sharer) => Promise<void>,
    { hasRelay = true, isCommand = false } = {},
  ): Promise<void> {
    const main = new Thread(this.clock, this.#random)
    const sharer = { pid: this.sharers.length + 1, main, events: [] as WalrusEvent[] } as Sharer
    const onEvent = (event: WalrusEvent): void => {
      sharer.events.push(event)
      this.onEvent(event, sharer)
    }
    const options = checkOpenOptions({ ...this.#options, onEvent, writerThreadsMax: 1, laneBytesMax: LANE_BYTES_MAX })
    let host!: SharedHost
    switchTo(main.machine)
    const wasMirrored = new Int32Array(1)
    const log = new ForwardedLog({
      opener: main,
      hasRelay,
      laneBytesMax: LANE_BYTES_MAX,
      onShares() {},
      onReleased() {},
      makeHost(given) {
        host = new SharedHost({ ...given, name: DIRECTORY, onEvent }, options)
        return host
      },
      startForwarder: () => {
        const thread = new Thread(this.clock, this.#random)
        sharer.forwarder = thread
        if (main.isOver) thread.end()
        const machine = { ...this.#machineOf(sharer, thread, options), isCommand }
        const destination = sharedDestination({ machine, timeoutMs: TIMEOUT_MS, durability: 'disk', wasMirrored })
        return { machine: thread.machine, post: thread.post, end: thread.end, destination }
      },
    })
    this.sharers.push(Object.assign(sharer, { log }))
    return new Promise((resolve) =>
      main.post(() =>
        resolve(
          host.join().then(() => {
            host.connectDirectly(log.client, async () => {
              if (!this.refusesDirect) sharer.direct = await this.#connect(sharer, main, false)
              return this.refusesDirect ? undefined : (sharer.direct as DirectChannel | undefined)
            })
            host.beginReading(undefined)
            return run(log.walrus(onEvent), sharer)
          }),
        ),
      ),
    )
  }

  kill(sharer: Sharer): void {
    sharer.main.end()
    sharer.forwarder.end()
  }

  /** Like SIGSTOP, or a blocked event loop. */
  freeze(threads: Thread[], ms: number): void {
    this.clock.after(ms, this.suspend(threads))
  }

  /** Freezes the threads until the returned function is called. */
  suspend(threads: Thread[]): () => void {
    const running = threads.filter(({ isStopped }) => !isStopped)
    for (const thread of running) thread.isStopped = true
    return () => {
      for (const thread of running) {
        thread.isStopped = false
        for (const action of thread.postponed.splice(0)) thread.machine.after(0, action)
      }
    }
  }

  async #connect(sharer: Sharer, thread: Thread, knocks: boolean): Promise<Channel | undefined> {
    await new Promise<void>((resolve) => thread.post(resolve))
    if (sharer.ailment === 'EMFILE') throw systemError('EMFILE', DIRECTORY)
    const listener = this.#listener
    if (listener === undefined) return undefined
    listener.hasKnocked ||= knocks
    const [client, server] = socketPair(this.#random, thread, listener.thread)
    listener.thread.post(() =>
      this.#listener === listener && this.owner?.ailment !== 'EMFILE' ? listener.accept(server) : server.close(),
    )
    return client
  }

  #machineOf(sharer: Sharer, thread: Thread, options: ReturnType<typeof checkOpenOptions>): SharedMachine {
    const id = `thread ${++this.#threads}`
    const untilEnd = (release: () => void) => {
      thread.atEnd.add(release)
      return (): void => void (thread.atEnd.delete(release) && release())
    }
    /** The first search starts in a tick of the main thread, which must not run the owner's code. */
    let hasRun = false
    thread.post(() => {
      hasRun = true
    })
    const soon = () => new Promise<void>((resolve) => thread.post(resolve))
    const takeDescriptor = (): void => {
      if (sharer.ailment === 'EMFILE') throw systemError('EMFILE', DIRECTORY)
    }
    return {
      ...thread.machine,
      pid: sharer.pid,
      process: id,
      canOwn: () => sharer.ailment !== 'EMFILE',
      own: () => {
        takeDescriptor()
        if (this.owner !== undefined || !hasRun || thread.isOver) throw new WalrusError('LOCKED', 'it has an owner')
        Object.assign(this, { owner: sharer, terms: this.terms + 1, isOpening: true })
        return {
          release: untilEnd(() => Object.assign(this, { owner: undefined, isOpening: false, isClosing: false })),
        }
      },
      ownerPid: () => this.owner?.pid ?? 0,
      listen: async (accept, _onLost, onTrouble) => {
        await soon()
        takeDescriptor()
        const listener = { thread, accept, hasKnocked: false }
        const check = (): void => {
          if (this.#listener !== listener) return
          if (sharer.ailment === 'EMFILE') onTrouble(systemError('EMFILE', DIRECTORY), listener.hasKnocked)
          listener.hasKnocked = false
          thread.machine.after(CHECK_MS, check)
        }
        this.#listener = listener
        thread.machine.after(CHECK_MS, check)
        return untilEnd(() => {
          this.#listener = undefined
        })
      },
      connect: (knocks) => this.#connect(sharer, thread, knocks),
      register: () => {
        if (!this.#consumers.has(id)) untilEnd(() => this.#consumers.delete(id))
        this.#consumers.add(id)
      },
      declare: (mirroring) => void this.#declared.set(thread, mirroring),
      isDeclared: (mirroring) =>
        [...this.#declared].some(([{ isOver }, declared]) => !isOver && declared === mirroring),
      consumers: () => {
        takeDescriptor()
        return [...this.#consumers]
      },
      openLog: async (hooks) => {
        const data = {
          root: ROOT,
          directory: '',
          directoryId: undefined,
          timeoutMs: TIMEOUT_MS,
          options,
          credentialsChannel: undefined,
        }
        const log = await ServedLog.open(data, hooks, this.#hosts.host)
        this.isOpening = false
        const close = log.close.bind(log)
        log.close = (...args) => {
          this.isClosing = true
          return close(...args)
        }
        return log
      },
      close: () => {
        this.#consumers.delete(id)
        this.#declared.delete(thread)
      },
    }
  }

  /** Advances time by `ms`, or until the condition holds after an event. Returns whether it does. */
  async pass(ms: number, isSo: () => boolean = () => false): Promise<boolean> {
    const { clock } = this
    const endMs = clock.nowMs() + ms
    for (await ticks(); !isSo();) {
      switchTo(undefined)
      if (clock.nextMs > endMs) {
        clock.moveTo(endMs)
        return false
      }
      const event = clock.take()
      const thread = event.owner instanceof Thread ? event.owner : undefined
      if (event.action === undefined || thread?.isOver) continue
      if (thread?.isStopped) {
        thread.postponed.push(() => event.action?.())
        continue
      }
      this.#running = thread
      switchTo(thread?.machine)
      event.action()
      await ticks()
    }
    switchTo(undefined)
    return true
  }

  /** Frees the processes' memory. Only immediate timers still fire, which is enough to close everything. */
  async release(): Promise<void> {
    const due: (() => void)[] = []
    const after = (ms: number, action: () => void) => {
      if (ms <= 1) due.push(action)
      return { cancel() {} }
    }
    for (const sharer of this.sharers) this.kill(sharer)
    switchTo({ ...new Thread(this.clock, this.#random).machine, after })
    for (const { log } of this.sharers) log.kill()
    for (let round = 0; round < 3; round++) {
      await ticks()
      for (const action of due.splice(0)) action()
    }
    await ticks()
    this.stores.release()
    this.#hosts.release()
    this.#uninstall()
  }
}
