// Keeps `walrus console` in a shared log while a page polls it, because only the log's owner knows the members of its groups.

import type { Walrus, WalrusEvent } from '@walrus-log/actors'
import { isDirectoryShared, isLockHeld, lockHolder, unlessAborted } from '@walrus-log/core'
import type { CommonOptions } from '../context.js'
import { isUrl, logDirectory } from './log-directory.js'
import { actAsLogUser } from './log-user.js'
import { storeOfDirectory } from './mirrored-log.js'

/** An open page polls every two seconds. */
const IDLE_MS = 10_000
/** A frozen owner must not hide what the files can show. */
const JOIN_WAIT_MS = 5000

/** Whether applications have the log open with `shared`, and this process may join them. If so, its files now go to their user. */
export function isShared(options: CommonOptions): boolean {
  if (options.cluster !== undefined || isUrl(options.dir)) return false
  const directory = logDirectory(options)
  try {
    if (!isLockHeld(directory) || !isDirectoryShared(directory)) return false
    actAsLogUser(options)
    return true
  } catch {
    return false
  }
}

/**
 * Joins on demand, and leaves when idle or as soon as this process has become the owner. So it neither writes for the applications, nor
 * keeps the directory locked after the last one has ended.
 */
export class SharedVisit {
  readonly #options: CommonOptions
  readonly #idle = setTimeout(() => this.#running === 0 && this.leave(), IDLE_MS).unref()
  #joined: Promise<Walrus | undefined> | undefined
  #left: Promise<void> = Promise.resolve()
  #running = 0

  constructor(options: CommonOptions) {
    this.#options = options
  }

  /** Runs the query on the shared log, or on `reader` if there is none to join. Repeats it if the log was left meanwhile. */
  async query<Result>(run: (walrus: Walrus) => Promise<Result>, reader: Walrus, signal: AbortSignal): Promise<Result> {
    this.#running++
    try {
      for (;;) {
        signal.throwIfAborted()
        this.#joined ??= this.#join()
        const joined = this.#joined
        const walrus = await unlessAborted(AbortSignal.timeout(JOIN_WAIT_MS), joined).catch(() => null)
        if (walrus === undefined && this.#joined === joined) this.#joined = undefined
        if (!walrus) return await run(reader)
        const result = run(walrus)
        await result.catch(() => {})
        if (this.#joined !== joined) continue
        // No event reports that this process has been the owner from the start.
        if (lockHolder(walrus.directory) === process.pid) void this.leave()
        return await result
      }
    } finally {
      this.#running--
      this.#idle.refresh()
    }
  }

  /** Resolves to undefined if the log is not shared, or cannot be joined. */
  async #join(): Promise<Walrus | undefined> {
    // Until then, this process's own lock would make the log look shared.
    await this.#left
    if (!isShared(this.#options)) return undefined
    const { dir, namespace } = this.#options
    const onEvent = (event: WalrusEvent): void => {
      if (event.type === 'owner-changed' && event.isThisProcess) void this.leave()
    }
    try {
      const { Walrus } = await import('@walrus-log/actors')
      const store = await storeOfDirectory(this.#options)
      return await Walrus.open(dir, { namespace, shared: true, isGuest: true, isCommand: true, store, onEvent })
    } catch {
      return undefined
    }
  }

  /** Never rejects, because this process has appended nothing that a failed close could lose. */
  leave(): Promise<void> {
    if (this.#joined !== undefined) this.#left = this.#joined.then((walrus) => walrus?.close()).catch(() => {})
    this.#joined = undefined
    return this.#left
  }
}
