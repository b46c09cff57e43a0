import { createRequire, syncBuiltinESMExports } from 'node:module'
import type { Worker as NodeWorker } from 'node:worker_threads'
import { onTestFinished } from 'vitest'

const threads = createRequire(import.meta.url)('node:worker_threads') as { Worker: typeof NodeWorker }

export interface WriterThreads {
  alive(): NodeWorker[]
  /** Makes the next start of a thread with this name fail. */
  refuse(name: string): void
}

/** A log reuses no thread that started with another environment. */
function changeEnvironment(): void {
  process.env['WALRUS_TEST_THREADS'] = `${Number(process.env['WALRUS_TEST_THREADS'] ?? 0) + 1}`
}

/**
 * Tracks the writer and sync threads started from now on, so that a test can reach a log's private threads. Each log gets new ones, unless
 * `reuses` is set.
 */
export function writerThreads({ reuses = false } = {}): WriterThreads {
  changeEnvironment()
  const original = threads.Worker
  const alive = new Set<NodeWorker>()
  let refused: string | undefined
  threads.Worker = class extends original {
    constructor(...options: ConstructorParameters<typeof NodeWorker>) {
      if (refused !== undefined && options[1]?.name === refused) {
        refused = undefined
        throw Object.assign(new Error('no more threads'), { code: 'ERR_WORKER_INIT_FAILED' })
      }
      super(...options)
      if (!/^walrus-(writer|sync)-/.test(options[1]?.name ?? '')) return
      if (!reuses) changeEnvironment()
      alive.add(this)
      this.once('exit', () => alive.delete(this))
    }
  }
  syncBuiltinESMExports()
  onTestFinished(() => {
    threads.Worker = original
    syncBuiltinESMExports()
  })
  return {
    alive: () => [...alive],
    refuse(name) {
      refused = name
    },
  }
}
