import { randomUUID } from 'node:crypto'
import type { BroadcastChannel } from 'node:worker_threads'
import { entryUrl } from '@walrus-log/actors/internal/runtime/entries.js'
import { type StartedThread, startThread } from '@walrus-log/actors/internal/runtime/threads/start-thread.js'
import { encodeError, type FileSystem, threadNotStarted } from '@walrus-log/core'
import type { StoreSettings } from '../settings.js'
import { CLOSED, ENDED, RUNNING, SharedCache } from './block-cache.js'
import { innerFileSystem } from './inner-file-system.js'
import { answer, type FetchingStart, listen, type ReaderHello } from './messages.js'
import { StubFileSystem } from './stub-file-system.js'
import { closed, ThreadBlockSource } from './thread-source.js'

export interface ColdReadsOptions {
  store: StoreSettings
  /** The URL of the user's `fileSystem` module. */
  fileSystem?: string | undefined
  /** A read fails with `STORE_UNAVAILABLE` once the store has sent nothing for this long. */
  timeoutMs?: number | undefined
  cacheBytes?: number | undefined
  /** The broadcast channel that receives the keys of missing objects. */
  missingChannel?: string | undefined
}

const TIMEOUT_MS = 30_000
/** For this long after `close`, a thread that starts its first cold read still gets a `CLOSED` error. */
const LINGER_MS = 10_000
/** A small young generation makes the thread collect garbage often, which frees its socket buffers sooner. */
const YOUNG_GENERATION_MB = 4

interface Fetching {
  thread: StartedThread
  cache: SharedCache
  listening: Promise<unknown>
}

/**
 * Lets all threads of the process read the stubs of one log. The first cold read starts the fetching thread, which is the only thread that
 * gets the credentials. It does not keep the process alive.
 */
export class ColdReads {
  /** The URL of a `fileSystem` module. Reading a stub through it blocks, except on the main thread, where it throws `COLD_READ`. */
  readonly fileSystem: string
  readonly #options: ColdReadsOptions
  readonly #channel = `walrus-cold-${randomUUID()}`
  readonly #hellos: BroadcastChannel
  #fetching: Fetching | undefined
  #isClosed = false

  constructor(options: ColdReadsOptions) {
    this.#options = options
    const url = entryUrl('store-file-system')
    url.searchParams.set('channel', this.#channel)
    if (options.fileSystem !== undefined) url.searchParams.set('inner', options.fileSystem)
    this.fileSystem = url.href
    this.#hellos = listen<ReaderHello>(this.#channel, (hello) => {
      this.#start().then(
        (cache) => answer(hello, { value: cache.memory }),
        (error) => answer(hello, { error: encodeError(error) }),
      )
    })
    this.#hellos.unref()
  }

  /** Returns a file system whose reads block even the main thread. It is meant for commands that have nothing else to do. */
  async blocking(): Promise<FileSystem> {
    const inner = await innerFileSystem(this.#options.fileSystem)
    return new StubFileSystem(inner, new ThreadBlockSource(this.#channel, await this.#start()))
  }

  async #start(): Promise<SharedCache> {
    if (this.#isClosed) throw closed()
    try {
      this.#fetching ??= this.#startThread()
      const { listening, cache } = this.#fetching
      await listening
      return cache
    } catch (error) {
      throw this.#isClosed ? closed() : threadNotStarted(error)
    }
  }

  #startThread(): Fetching {
    const { store, timeoutMs = TIMEOUT_MS, cacheBytes, missingChannel } = this.#options
    const cache = SharedCache.allocate(cacheBytes)
    const thread = startThread(entryUrl('store-fetching'), {
      name: 'walrus-cold-reads',
      data: {
        channel: this.#channel,
        store,
        cache: cache.memory,
        timeoutMs,
        missingChannel,
      } satisfies FetchingStart,
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
    })
    thread.ref()
    const listening = new Promise<void>((resolve, reject) => {
      thread.onMessage(() => {
        if (!this.#isClosed) thread.unref()
        resolve()
      })
      void thread.ended.then(({ error }) => {
        // Record the exit in the cache's state, which is how readers detect it.
        if (cache.state === RUNNING) cache.state = ENDED
        this.#fetching = undefined
        reject(error)
      })
    })
    return { thread, cache, listening }
  }

  /** Pending reads fail with `CLOSED`. */
  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    setTimeout(() => this.#hellos.close(), LINGER_MS).unref()
    if (this.#fetching === undefined) return
    this.#fetching.cache.state = CLOSED
    await this.#fetching.thread.terminate()
  }
}
