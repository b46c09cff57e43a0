// The log that `Walrus.open` returns, on a simulated disk and virtual time. The host, the segment writer and its sync loop, the reader
// pool's tasks, the groups and the scheduler are the production code. All their threads run as events of one simulated thread.

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'
import path from 'node:path'
import threads, { type MessagePort, receiveMessageOnPort } from 'node:worker_threads'
import type { Walrus } from '@walrus-log/actors'
import { type FileSystem, NodeFileSystem } from '@walrus-log/core'
import { claimClient, LogClient, openClient } from '#actors/log/client/log-client.js'
import openLink from '#actors/log/commit/store-link.js'
import { SyncLoop } from '#actors/log/commit/sync-loop.js'
import { answerAttachedThreads } from '#actors/log/host/attach/answer-threads.js'
import type { HostedLog } from '#actors/log/host/log-host.js'
import type { FilledLogOptions } from '#actors/log/host/log-options.js'
import { simulatedStore } from '#actors/log/host/store/load-store.js'
import { Host } from '#actors/log/host/writable/host.js'
import { LargeBatches } from '#actors/log/lanes/large-batches.js'
import type { FillRequest } from '#actors/log/pool/read-tasks.js'
import { TaskPool } from '#actors/log/pool/task-pool.js'
import { ahead, fill, readTails, store } from '#actors/log/pool/tasks.js'
import type { LogLink, OpenStore, StoreModule, StoreRequest } from '#actors/log/store/store.js'
import { WriterLoop } from '#actors/log/write/writer-loop.js'
import type { WriterStart, WriterThreads } from '#actors/log/write/writer-threads.js'
import { EventedDoorbell } from '#actors/runtime/lanes/doorbell.js'
import {
  ARENA_CHUNK_BYTES,
  SYNC_DOORBELL_AT,
  syncThreadAt,
  WRITER_DOORBELL_AT,
  writerAt,
} from '#actors/runtime/memory/layout.js'
import { SharedMemory } from '#actors/runtime/memory/shared-memory.js'
import { simulation } from '#actors/runtime/simulation.js'
import type { ThreadEnd } from '#actors/runtime/threads/start-thread.js'
import { setImmediate, setInterval, setTimeout } from '#actors/runtime/timers.js'
import { simulatedChannel } from '#actors/testkit/simulated-port.js'
import { hostActors } from '#actors/walrus/hosting.js'
import { checkOpenOptions, type OpenOptions } from '#actors/walrus/open-options.js'
import { OpenWalrus } from '#actors/walrus/open-walrus.js'
import { replace } from '../support/replace.js'
// The host imports this module on first use. Load it now, so that the import does not wait for the real disk.
import '#actors/log/schedule/scheduler.js'

/** Each subfolder of this folder is a simulated disk. */
export const DISKS = path.resolve('/simulated')
const SYNC_MS_MAX = 10
/** How long a round of syncs takes. A story may `replace` it. */
export const syncs = { delayMs: (): number => Math.random() * SYNC_MS_MAX }
/** The writer loop and the sync loop also run at this interval, so that they can do their periodic work. */
const TURN_MS = 1000
const FILE_CALLS = [
  'open',
  'list',
  'makeDirectory',
  'syncDirectory',
  'rename',
  'remove',
  'removeTree',
  'exists',
] as const

export interface SimulatedHostOptions {
  /** The log's directory, inside a folder of `DISKS`. */
  root: string
  /** The file system of that folder. It must be able to read stubs. */
  fs: FileSystem
  /** The time of the last boot. */
  bootMs: number
  /** Does the work of the store thread. */
  openStore(request: StoreRequest, link: LogLink): Promise<OpenStore>
  onEvent: NonNullable<OpenOptions['onEvent']>
  recovery?: OpenOptions['recovery']
}

/** Replaces the disk and the threads for logs under `DISKS`, until `release`. Requires `installVirtualTime`. */
export class SimulatedHosts {
  readonly #hosts = new Map<string, SimulatedHostOptions>()
  readonly #releases: (() => void)[] = []
  /** The boot time of the most recently opened host. */
  #bootMs = 0

  constructor() {
    const releases = this.#releases
    const { closeSync, existsSync, openSync, statSync } = fs
    const { rename, rm, writeFile } = fs.promises
    const { prototype } = NodeFileSystem
    for (const name of FILE_CALLS) {
      const real = prototype[name]
      const call = (file: string, other: never): unknown => {
        // A log syncs the parents of its directory.
        if (name === 'syncDirectory' && (file === DISKS || file === path.dirname(DISKS))) return undefined
        const disk = this.#hostOf(file)?.fs
        return disk === undefined ? Reflect.apply(real, prototype, [file, other]) : disk[name](file, other)
      }
      releases.push(replace(prototype, name, call as never))
    }
    // A file system that reads stubs lacks this call.
    const rawOf = (file: string): FileSystem | undefined => {
      const disk = this.#hostOf(file)?.fs
      return disk?.raw ?? disk
    }
    const { makeUnsyncedDirectory } = prototype
    releases.push(
      replace(prototype, 'makeUnsyncedDirectory', (directory) => {
        const disk = rawOf(directory)
        if (disk === undefined) makeUnsyncedDirectory(directory)
        else disk.makeUnsyncedDirectory!(directory)
      }),
    )
    const locks = new Set<number>()
    /** The lock needs a real file, which is closed when the story ends, if not before. */
    const openLock = (): number => {
      const file = path.join(os.tmpdir(), `walrus-lock-${process.pid}`)
      const descriptor = openSync(file, 'w+')
      fs.unlinkSync(file)
      locks.add(descriptor)
      return descriptor
    }
    class ClosedAtEnd extends threads.BroadcastChannel {
      constructor(name: string) {
        super(name)
        if (/^walrus-(topics|large-batches|cold|missing)-/.test(name)) releases.push(() => this.close())
      }
    }
    releases.push(
      () => {
        for (const descriptor of locks) closeSync(descriptor)
      },
      replace(fs, 'closeSync', (descriptor) => {
        locks.delete(descriptor)
        closeSync(descriptor)
      }),
      replace(fs, 'existsSync', (file) => this.#hostOf(file)?.fs.exists(String(file)) ?? existsSync(file)),
      replace(fs, 'openSync', (file, ...rest) => (this.#hostOf(file) ? openLock() : openSync(file, ...rest))),
      // The lock looks up its directory's inode and owner.
      replace(fs, 'statSync', ((file: string, options?: fs.StatSyncOptions) =>
        statSync(this.#hostOf(file) ? os.tmpdir() : file, options)) as typeof statSync),
      // Keep simulated hosts from writing their statistics to the real disk.
      replace(fs.promises, 'writeFile', (file, ...rest) =>
        this.#hostOf(file) ? Promise.resolve() : writeFile(file, ...rest),
      ),
      replace(fs.promises, 'rename', (file, to) => (this.#hostOf(file) ? Promise.resolve() : rename(file, to))),
      replace(fs.promises, 'rm', (file, options) => (this.#hostOf(file) ? Promise.resolve() : rm(file, options))),
      replace(os, 'uptime', () => (Date.now() - this.#bootMs) / 1000),
      replace(threads, 'BroadcastChannel', ClosedAtEnd),
      replace(simulation, 'onKill', (release) => void releases.push(release)),
      replace(TaskPool.prototype, 'run', runTask),
      replace(simulatedStore, 'module', { openStore: (request) => this.#openStore(request) } as StoreModule),
    )
    syncBuiltinESMExports()
  }

  /** Opens a log. Must be called on the host's simulated thread. The log is never closed; ending that thread kills it. */
  async open(given: SimulatedHostOptions): Promise<Walrus> {
    const { root, onEvent, recovery } = given
    this.#hosts.set(path.dirname(root), given)
    this.#bootMs = given.bootMs
    return this.openMounted(root, { onEvent, recovery, store: 's3://simulated/log' })
  }

  /** Like `Walrus.open`, on a disk that has been mounted. */
  async openMounted(root: string, given: OpenOptions): Promise<Walrus> {
    const options = checkOpenOptions({
      ...given,
      writerThreadsMax: 1,
      laneBytesMax: 1024 * ARENA_CHUNK_BYTES,
      actors: { polling: false, memoryBytes: 1024 * ARENA_CHUNK_BYTES },
    })
    const { client, host, store } = await this.host(root, options)
    const system = hostActors(options, host, store)
    const { fs } = this.#hostOf(root)!
    return OpenWalrus.hosted({ client, host, system, store, fs, fileSystem: undefined }) as unknown as Walrus
  }

  /** Puts a disk at the parent of `root`. A log there can have a store only if the caller replaces `simulatedStore`. */
  mount(root: string, disk: FileSystem): void {
    this.#hosts.set(path.dirname(root), { fs: disk } as SimulatedHostOptions)
  }

  /** Like `hostLog`, on a disk that has been mounted. */
  readonly host = async (root: string, options: FilledLogOptions): Promise<HostedLog> => {
    const memory = SharedMemory.allocate(options.laneBytesMax)
    const location = { root, options, scratch: undefined }
    const host = await Host.open(location, memory, (start) => this.#startWriter(start, this.#hostOf(root)!.fs))
    const client = new LogClient(memory, claimClient(memory), host, undefined)
    host.begin(client)
    openClient(memory, client.client)
    answerAttachedThreads(client, host)
    this.#releases.push(() => host.groups.close())
    return { client, host, store: host.store, release: async () => {} }
  }

  release(): void {
    for (const release of this.#releases.reverse()) release()
    syncBuiltinESMExports()
  }

  #hostOf(file: unknown): SimulatedHostOptions | undefined {
    if (typeof file !== 'string' || !file.startsWith(DISKS + path.sep)) return undefined
    return this.#hosts.get(path.join(DISKS, file.slice(DISKS.length + 1).split(path.sep)[0]))
  }

  #channel(): [MessagePort, MessagePort] {
    const { port1, port2 } = new threads.MessageChannel()
    this.#releases.push(() => port1.close())
    return [port1, port2]
  }

  #openStore(request: StoreRequest): Promise<OpenStore> {
    const place = request.newLink!()
    this.#releases.push(() => place.port.close())
    return this.#hostOf(request.directory)!.openStore(request, openLink(place))
  }

  /** The loops poll real message ports synchronously, so they do not depend on the real event loop. */
  #startWriter({ memory, writer, filesMax }: WriterStart, disk: FileSystem): WriterThreads {
    const [toWriter, control] = this.#channel()
    const [toSync, fromWriter] = this.#channel()
    const [hostPort, writerPort] = simulatedChannel(setImmediate, setImmediate)
    hostPort.postMessage = (message) => toWriter.postMessage(message)
    const largeBatches = new LargeBatches(memory, writer)
    const loop = new WriterLoop({ memory, writer, fs: disk, filesMax, control, syncs: [toSync], largeBatches })
    const sync = new SyncLoop(memory, writer, 0, disk, fromWriter)
    let [hasEnded, hasSyncEnded] = [false, false]
    let onEnded!: (end: ThreadEnd) => void
    const ended = new Promise<ThreadEnd>((resolve) => {
      onEnded = resolve
    })
    /** When the writer blocks, the sync loop runs. */
    const wait = (words: Int32Array, at: number, value: number): string => {
      while (words[at] === value)
        if (!sync.turn() && words[at] === value)
          throw new Error('deadlock: the writer is waiting, and the sync loop has no work')
      return 'ok'
    }
    runWhenRung(memory, writerAt(writer) + WRITER_DOORBELL_AT, Math.random, () => {
      if (hasEnded) return
      const restore = replace(Atomics, 'wait', wait as never)
      try {
        while (loop.turn());
        hasEnded = loop.isStopping
        if (hasEnded) loop.end()
      } finally {
        restore()
      }
      for (let got = receiveMessageOnPort(toWriter); got; got = receiveMessageOnPort(toWriter))
        writerPort.postMessage(got.message)
    })
    const syncMs = (): number => syncs.delayMs()
    runWhenRung(memory, syncThreadAt(writer, 0) + SYNC_DOORBELL_AT, syncMs, () => {
      if (hasSyncEnded) return
      while (sync.turn());
      hasSyncEnded = sync.isStopping
      if (!hasSyncEnded) return
      sync.end()
      setImmediate(() => onEnded({ reason: 'stopped' }))
    })
    return { control: hostPort, ended, addSyncThread: () => false }
  }
}

function runWhenRung({ words }: SharedMemory, at: number, delayMs: () => number, run: () => void): void {
  let isDue = false
  const poll = (): boolean => {
    if (isDue) return true
    isDue = true
    setTimeout(() => {
      isDue = false
      run()
    }, delayMs())
    return true
  }
  new EventedDoorbell(words, at).listen({ poll })
  setInterval(poll, TURN_MS)
}

/** The tasks must not keep any file open, because their module outlives the host. */
async function runTask<Reply>(task: unknown, { name }: { name: string }): Promise<Reply> {
  await new Promise((resolve) => setTimeout(resolve, 3 * Math.random()))
  return { ahead, fill, readTails, store }[name as 'fill']({
    ...(task as FillRequest),
    closesFile: true,
  }) as Promise<Reply>
}
