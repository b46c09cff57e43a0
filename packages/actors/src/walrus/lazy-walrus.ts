import { WalrusError } from '@walrus-log/core'
import type { TopicOptions } from '../log/shared/options.js'
// biome-ignore lint/suspicious/noImportCycles: only the dynamic import in walrus.ts closes the cycle
import type { Walrus } from './walrus.js'
import type { WalrusHandle } from './walrus-handle.js'

/** What any `Walrus` can do. */
type Face = Pick<Walrus, keyof Walrus>

/** `Walrus.attach`, which is not to be loaded before it is wanted. */
export type AttachLog = (handle: WalrusHandle) => Promise<Walrus>

/**
 * `context.walrus` in a system's own thread: the opener's log, which the thread attaches to when the first of its actors
 * uses it; loading the log's own code waits for that too. It belongs to all actors of the thread, and is closed with the
 * thread: what an actor has sent is settled then.
 */
export class LazyWalrus implements Face {
  readonly directory: string
  readonly isReadOnly: boolean
  readonly #handle: WalrusHandle
  readonly #attach: AttachLog
  #attaching: Promise<Walrus> | undefined

  constructor(handle: WalrusHandle, attach: AttachLog) {
    this.directory = handle.directory
    this.isReadOnly = handle.isReadOnly === true
    this.#handle = handle
    this.#attach = attach
  }

  topic: Face['topic'] = async (name: string, options?: TopicOptions) => (await this.#attached()).topic(name, options)
  topics: Face['topics'] = async (...args) => (await this.#attached()).topics(...args)
  deleteTopic: Face['deleteTopic'] = async (...args) => (await this.#attached()).deleteTopic(...args)
  stored: Face['stored'] = async (...args) => (await this.#attached()).stored(...args)
  backup: Face['backup'] = async (...args) => (await this.#attached()).backup(...args)
  scan: Face['scan'] = async (...args) => (await this.#attached()).scan(...args)
  publishedStats: Face['publishedStats'] = async () => (await this.#attached()).publishedStats()
  clusterState: Face['clusterState'] = async (options) => (await this.#attached()).clusterState(options)
  actors: Face['actors'] = async () => (await this.#attached()).actors()
  spawn: Face['spawn'] = async (what: never, ...options: never) =>
    (await this.#attached()).spawn(what, ...(options as []))
  entities: Face['entities'] = async (what: never, options: never) => (await this.#attached()).entities(what, options)
  storedEntities: Face['storedEntities'] = async (topic) => (await this.#attached()).storedEntities(topic)
  find: Face['find'] = async (...args) => (await this.#attached()).find(...args)
  watch: Face['watch'] = async (...args) => (await this.#attached()).watch(...args)
  stop: Face['stop'] = async (...args) => (await this.#attached()).stop(...args)
  kill: Face['kill'] = async (...args) => (await this.#attached()).kill(...args)
  subscribe: Face['subscribe'] = async (topic: never, to: never, options: never) =>
    (await this.#attached()).subscribe(topic, to, options)
  inspect: Face['inspect'] = async (options) => (await this.#attached()).inspect(options)

  handle(): WalrusHandle {
    return this.#handle
  }

  stats(): never {
    throw new WalrusError('INVALID_ARGUMENT', 'stats() is for the thread that opened the log; call it there', {
      field: 'thread',
    })
  }

  /** Does nothing: the log is closed with the thread. */
  async close(): Promise<void> {}

  async [Symbol.asyncDispose](): Promise<void> {}

  /** Does nothing: the thread lives as long as its actors. */
  ref: Face['ref'] = () => this as unknown as Walrus
  unref: Face['unref'] = () => this as unknown as Walrus

  settle(): void {
    void this.#attaching?.then(
      (walrus) => walrus.settle(),
      () => {},
    )
  }

  leave(): void {}

  /** The thread ends. */
  async end(): Promise<void> {
    await (await this.#attaching?.catch(() => undefined))?.close()
  }

  #attached(): Promise<Walrus> {
    if (this.#attaching !== undefined) return this.#attaching
    const attaching = this.#attach(this.#handle)
    this.#attaching = attaching
    attaching.catch(() => {
      this.#attaching = undefined
    })
    return attaching
  }
}
