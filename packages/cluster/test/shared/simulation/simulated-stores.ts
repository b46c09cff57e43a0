import path from 'node:path'
import openLink from '@walrus-log/actors/internal/log/commit/store-link.js'
import { simulatedStore } from '@walrus-log/actors/internal/log/host/store/load-store.js'
import type { StoreModule, StoreRequest } from '@walrus-log/actors/internal/log/store/store.js'
import type { StartedThread, ThreadEnd } from '@walrus-log/actors/internal/runtime/threads/start-thread.js'
import { answerCall, type CallMessage, type FileSystem } from '@walrus-log/core'
import { StubFileSystem } from '#store/cold/index.js'
import type { StoreThreadData } from '#store/opening/messages.js'
import { openStore } from '#store/opening/open-store.js'
import { storeCalls } from '#store/opening/store-calls.js'
import type { SimulatedHosts } from '../../../../actors/test/simulation/simulated-host.js'
import { replace } from '../../../../actors/test/support/replace.js'
import type { Random } from '../../../../core/test/support/random.js'
import type { VirtualClock } from '../../../../core/test/support/virtual-clock.js'
import { objectSource } from '../../../../store/test/support/object-source.js'
import { SimulatedBucket } from '../../../../store/test/support/simulated-store.js'
import type { Thread } from './thread.js'

/** The name of the host that has this log. The bucket knows its clients by these names. */
const hostOf = (root: string): string => path.basename(path.dirname(root))

/** Runs the store's package on a simulated bucket. A store thread runs as events of the thread that started it, and ends with that thread. */
export class SimulatedStores {
  readonly bucket: SimulatedBucket
  readonly #hosts: SimulatedHosts
  readonly #running: () => Thread
  /** By host. These do not resolve stubs. */
  readonly #disks = new Map<string, FileSystem>()
  readonly #releases: (() => void)[] = []

  constructor(clock: VirtualClock, random: Random, hosts: SimulatedHosts, running: () => Thread) {
    this.bucket = new SimulatedBucket({ clock, random })
    this.#hosts = hosts
    this.#running = running
    const open = async (request: StoreRequest) => {
      const store = await openStore(request, (_entry, { data }) => this.#startThread(data as StoreThreadData))
      // The mounted disk reads the stubs.
      return store && { ...store, fileSystem: undefined as never }
    }
    this.#releases.push(replace(simulatedStore, 'module', { openStore: open } as StoreModule))
  }

  /** The log's URL must have no prefix. */
  mount(root: string, disk: FileSystem): void {
    const source = objectSource((key) => this.bucket.objects.get(key))
    this.#disks.set(hostOf(root), disk)
    this.#hosts.mount(root, new StubFileSystem(disk, source))
  }

  /** Stands in for `store-thread.ts`. */
  #startThread(data: StoreThreadData): StartedThread {
    const { machine, post } = this.#running()
    const name = hostOf(path.dirname(data.directory))
    let onEnded!: (end: ThreadEnd) => void
    const ended = new Promise<ThreadEnd>((resolve) => {
      onEnded = resolve
    })
    let isRunning = true
    let listener: (message: never) => void = () => {}
    const clock = {
      ...machine,
      after: (ms: number, action: () => void) => machine.after(ms, () => isRunning && action()),
    }
    const send = (message: unknown): void => post(() => isRunning && listener(message as never))
    const calls = storeCalls(data, {
      store: this.bucket.open({ name, clock }),
      clock,
      send,
      loadFileSystem: async () => this.#disks.get(name)!,
      openLink: async (place) => openLink(place),
      identity: () => ({ host: name, mount: 'mount' }),
    })
    this.#releases.push(() => data.link?.port.close())
    return {
      ended,
      onMessage(given) {
        listener = given
      },
      postMessage: (call) => post(() => isRunning && answerCall(calls, call as CallMessage, send)),
      ref() {},
      unref() {},
      idleMs: () => undefined,
      terminate() {
        isRunning = false
        post(() => onEnded({ reason: 'exited' }))
        return ended
      },
    }
  }

  release(): void {
    for (const release of this.#releases) release()
  }
}
