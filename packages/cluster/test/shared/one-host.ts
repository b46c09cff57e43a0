// The processes of a shared log on one simulated host. The election, the owner, its host and segment writer, and each client are the
// production code. The locks, the socket, the disk and the threads are simulated.

import path from 'node:path'
import type { Walrus, WalrusEvent } from '@walrus-log/actors'
import { SharedHost } from '@walrus-log/actors/internal/log/host/shared-host.js'
import { ServedLog } from '@walrus-log/actors/internal/log/raw/served-log.js'
import { checkOpenOptions } from '@walrus-log/actors/internal/walrus/open-options.js'
import { WalrusError } from '@walrus-log/core'
import { decodeMessage, encodeMessage } from '#cluster/net/wire/binary-protocol.js'
import { sharedDestination } from '#cluster/shared/shared-destination.js'
import type { Channel, SharedMachine } from '#cluster/shared/shared-machine.js'
import { ForwardedLog, type SimulatedThread } from '../../../actors/test/simulation/forwarded-log.js'
import { DISKS, SimulatedHosts } from '../../../actors/test/simulation/simulated-host.js'
import { installVirtualTime, switchTo, waitWhile } from '../../../actors/test/simulation/virtual-time.js'
import type { Random } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { type Owner, VirtualClock } from '../../../core/test/support/virtual-clock.js'
import { ticks } from '../world/program.js'
// These are imported on first use. Load them now, so that the imports do not wait for the real disk.
import '@walrus-log/actors/internal/log/host/host-transactions.js'
import '@walrus-log/actors/internal/log/transaction/transaction-client.js'

const ROOT = path.join(DISKS, 'host', 'data')
const LANE_BYTES_MAX = 64 * 1024 * 1024
export const TIMEOUT_MS = 8000

/** A thread. The owner's writer, sync loop and reader pool run as events of its forwarding thread. */
class Thread implements Owner, SimulatedThread {
  readonly host = 1
  isOver = false
  isStopped = false
  /** The events that came due while it was stopped. */
  readonly postponed: (() => void)[] = []
  readonly atEnd = new Set<() => void>()
  readonly machine
  readonly #posted: (() => void)[] = []

  constructor(clock: VirtualClock, random: Random) {
    const after = (ms: number, action: () => void) => clock.afterFor(this, ms, action)
    this.machine = { nowMs: clock.nowMs, dateMs: clock.dateMs, random, after, waitWhile }
  }

  readonly post = (action: () => void): void => {
    this.#posted.push(action)
    this.machine.after(this.machine.random() / 4, () => this.#posted.shift()!())
  }

  readonly end = (): void => {
    this.isOver = true
    for (const release of [...this.atEnd]) release()
    this.atEnd.clear()
  }
}

export interface Sharer {
  readonly pid: number
  readonly main: Thread
  forwarder: Thread
  readonly log: ForwardedLog
  readonly events: WalrusEvent[]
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
  readonly #random: Random
  readonly #uninstall = installVirtualTime()
  readonly #hosts = new SimulatedHosts()
  readonly #consumers = new Set<string>()
  readonly #declared = new Map<Thread, Parameters<SharedMachine['declare']>[0]>()
  #listener: { thread: Thread; accept(channel: Channel): void } | undefined
  #threads = 0

  constructor(random: Random) {
    this.#random = random
    this.clock.startDateMs = Date.UTC(2030, 0)
    this.disk = new SimulatedDisk(random)
    this.disk.makeDirectory(ROOT)
    this.#hosts.mount(ROOT, this.disk)
  }

  /** Starts a process, which calls `run` once it has opened the log. */
  start(run: (walrus: Walrus, sharer: Sharer) => Promise<void>): Promise<void> {
    const main = new Thread(this.clock, this.#random)
    const sharer = { pid: this.sharers.length + 1, main, events: [] as WalrusEvent[] } as Sharer
    const onEvent = (event: WalrusEvent): void => void sharer.events.push(event)
    const options = checkOpenOptions({ onEvent, writerThreadsMax: 1, laneBytesMax: LANE_BYTES_MAX })
    let host!: SharedHost
    switchTo(main.machine)
    const log = new ForwardedLog({
      opener: main,
      laneBytesMax: LANE_BYTES_MAX,
      onShares() {},
      onReleased() {},
      makeHost(given) {
        host = new SharedHost({ ...given, name: path.join(ROOT, 'default'), onEvent }, options)
        return host
      },
      startForwarder: () => {
        const thread = new Thread(this.clock, this.#random)
        sharer.forwarder = thread
        if (main.isOver) thread.end()
        const machine = this.#machineOf(sharer, thread, options)
        const destination = sharedDestination({ machine, timeoutMs: TIMEOUT_MS, durability: 'disk' })
        return { machine: thread.machine, post: thread.post, end: thread.end, destination }
      },
    })
    this.sharers.push(Object.assign(sharer, { log }))
    return new Promise((resolve) =>
      main.post(() =>
        resolve(
          host.join().then(() => {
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
    for (const thread of threads) {
      if (thread.isStopped) continue
      thread.isStopped = true
      this.clock.after(ms, () => {
        thread.isStopped = false
        for (const action of thread.postponed.splice(0)) thread.machine.after(0, action)
      })
    }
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
    return {
      ...thread.machine,
      pid: sharer.pid,
      process: id,
      own: () => {
        if (this.owner !== undefined || !hasRun || thread.isOver) throw new WalrusError('LOCKED', 'it has an owner')
        Object.assign(this, { owner: sharer, terms: this.terms + 1, isOpening: true })
        return { release: untilEnd(() => Object.assign(this, { owner: undefined, isOpening: false })) }
      },
      ownerPid: () => this.owner?.pid ?? 0,
      listen: async (accept) => {
        await soon()
        this.#listener = { thread, accept }
        return untilEnd(() => {
          this.#listener = undefined
        })
      },
      connect: async () => {
        await soon()
        const listener = this.#listener
        if (listener === undefined) return undefined
        const [client, server] = this.#connection(thread, listener.thread)
        listener.thread.post(() => (this.#listener === listener ? listener.accept(server) : server.close()))
        return client
      },
      register: () => {
        if (!this.#consumers.has(id)) untilEnd(() => this.#consumers.delete(id))
        this.#consumers.add(id)
      },
      consumers: () => [...this.#consumers],
      declare: (mirroring) => void this.#declared.set(thread, mirroring),
      isDeclared: (mirroring) =>
        [...this.#declared].some(([{ isOver }, declared]) => !isOver && declared === mirroring),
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
        return log
      },
      close: () => {
        this.#consumers.delete(id)
        this.#declared.delete(thread)
      },
    }
  }

  /** When an end closes, the other still receives some of what it had sent, as from a socket's buffer. */
  #connection(...threads: [Thread, Thread]): Channel[] {
    const inboxes: (Buffer | 'end')[][] = [[], []]
    const listeners: (Parameters<Channel['listen']> | undefined)[] = []
    const isClosed = [false, false]
    const deliver = (to: number): void => {
      // Now and then the receiver is slow, so that much is in flight when a process dies.
      const delayMs = this.#random() < 0.02 ? 50 * this.#random() : this.#random() / 2
      threads[to].machine.after(delayMs, () => {
        if (listeners[to] === undefined && !isClosed[to]) return deliver(to)
        const frame = inboxes[to].shift()
        if (frame === undefined || isClosed[to]) return
        if (frame === 'end') ends[to].close()
        else listeners[to]![0](decodeMessage(frame.subarray(4)))
      })
    }
    const ends = threads.map((thread, own): Channel => {
      const other = 1 - own
      const close = (): void => {
        if (isClosed[own]) return
        isClosed[own] = true
        thread.atEnd.delete(close)
        inboxes[other].splice(Math.floor(this.#random() * (inboxes[other].length + 1)), Infinity, 'end')
        deliver(other)
        thread.post(() => listeners[own]?.[1]())
      }
      thread.atEnd.add(close)
      return {
        send(message) {
          if (isClosed[own]) return
          inboxes[other].push(encodeMessage(message))
          deliver(other)
        },
        listen(...given) {
          listeners[own] = given
        },
        queuedBytes: 0,
        close,
      }
    })
    return ends
  }

  /** Advances time by `ms`, or until the condition holds after an event. Returns whether it does. */
  async pass(ms: number, isSo: () => boolean = () => false): Promise<boolean> {
    const { clock } = this
    const endMs = clock.nowMs() + ms
    for (await ticks(); !isSo(); ) {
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
    switchTo({ ...this.sharers[0].main.machine, after })
    for (const { log } of this.sharers) log.kill()
    for (let round = 0; round < 3; round++) {
      await ticks()
      for (const action of due.splice(0)) action()
    }
    await ticks()
    this.#hosts.release()
    this.#uninstall()
  }
}
