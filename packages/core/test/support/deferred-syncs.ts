import type { FileSystem, OpenFile } from '#core/storage/file-system.js'
import { below, type Random } from './random.js'

/** Adds `startSync` to a file system. Each sync takes effect at either its start or its end, and the test decides when it ends. */
export class DeferredSyncs {
  readonly fs: FileSystem
  readonly #random: Random
  #pending: (() => void)[] = []

  constructor(inner: FileSystem, random: Random) {
    this.#random = random
    this.fs = {
      open: (file, mode) => this.#wrap(inner.open(file, mode)),
      list: (directory) => inner.list(directory),
      makeDirectory: (directory) => inner.makeDirectory(directory),
      syncDirectory: (directory) => inner.syncDirectory(directory),
      rename: (from, to) => inner.rename(from, to),
      remove: (file) => inner.remove(file),
      removeTree: (directory) => inner.removeTree(directory),
      exists: (file) => inner.exists(file),
    }
  }

  /** Ends one of the syncs in flight. Returns whether there was one. */
  endOne(): boolean {
    const [end] = this.#pending.splice(below(this.#random, this.#pending.length), 1)
    end?.()
    return end !== undefined
  }

  /** Drops the syncs in flight, as when their process dies. */
  forget(): void {
    this.#pending = []
  }

  #wrap(file: OpenFile): OpenFile {
    const waiting = new Set<() => void>()
    const startSync = (done: (error?: Error) => void): void => {
      let failure: Error | undefined
      const sync = (): void => {
        if (!waiting.delete(sync)) return
        try {
          file.sync()
        } catch (error) {
          failure = error as Error
        }
      }
      waiting.add(sync)
      if (this.#random() < 0.5) sync()
      this.#pending.push(() => {
        sync()
        done(failure)
      })
    }
    const close = (): void => {
      for (const sync of waiting) sync()
      file.close()
    }
    return { ...file, startSync, close }
  }
}
