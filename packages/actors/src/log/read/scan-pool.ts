import { TaskPool } from '../pool/task-pool.js'
import type { ScanPlanRequest, ScanReply, ScanRequest } from './scan-task.js'

/** Most threads of a scan. */
export const SCAN_THREADS_MAX = 256

/**
 * Threads for scans through one module. They do nothing else, so whatever the user's code does to its thread, reads
 * of the log continue. There are as many as there are requests at a time.
 */
export class ScanPool {
  readonly module: string
  readonly #pool: TaskPool

  constructor(module: string) {
    this.module = module
    this.#pool = new TaskPool(new URL('./scan-task.js', import.meta.url).href, 'scan', SCAN_THREADS_MAX, 'scans')
  }

  plan(request: ScanPlanRequest): Promise<ScanReply> {
    return this.#pool.run(request, { name: 'scanPlan' })
  }

  scan(request: ScanRequest): Promise<ScanReply> {
    return this.#pool.run(request, { name: 'scan' })
  }

  /** Ends the threads, also in the middle of something. */
  async close(): Promise<void> {
    await this.#pool.destroy()
  }
}

/** The pools of one thread's scans of a log: that of the last one is kept for the next one through the same module. */
export class ScanPools {
  #kept: ScanPool | undefined
  #isClosed = false

  /** The caller's until he gives it back, or closes it. */
  take(module: string): ScanPool {
    const kept = this.#kept
    if (kept?.module !== module) return new ScanPool(module)
    this.#kept = undefined
    return kept
  }

  /** Takes back a pool in which nothing runs. */
  async give(pool: ScanPool): Promise<void> {
    const former = this.#isClosed ? pool : this.#kept
    if (!this.#isClosed) this.#kept = pool
    await former?.close()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    const kept = this.#kept
    this.#kept = undefined
    await kept?.close()
  }
}
