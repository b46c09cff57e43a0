import { entryUrl } from '../../runtime/entries.js'
import { barAddons, newFenceWords } from '../../runtime/thread-fence.js'
import { TaskPool } from '../pool/task-pool.js'
import type { ScanPlanRequest, ScanReply, ScanRequest } from './scan-task.js'

export const SCAN_THREADS_MAX = 256

/**
 * The threads that run one scan module, one for each concurrent request. They do nothing else, so user code that blocks or crashes its
 * thread does not affect reads of the log.
 */
export class ScanPool {
  readonly module: string
  readonly #pool: TaskPool
  /** Shared by all threads of the pool. */
  readonly #fenceWords = newFenceWords()

  constructor(module: string) {
    this.module = module
    this.#pool = new TaskPool(entryUrl('scan-pool').href, 'scan', SCAN_THREADS_MAX, 'scans')
  }

  plan(request: ScanPlanRequest): Promise<ScanReply> {
    return this.#pool.run(request, { name: 'scanPlan' })
  }

  scan(request: ScanRequest): Promise<ScanReply> {
    return this.#pool.run({ ...request, fenceWords: this.#fenceWords }, { name: 'scan' })
  }

  /** Terminates the threads, even if they are busy. That would abort an addon, so with one, the running calls first finish in the background. */
  async close(): Promise<void> {
    if (barAddons(this.#fenceWords)) await this.#pool.destroy()
    else void this.#pool.close()
  }
}

/** One thread's scan pools for a log. The most recent pool is kept for the next scan with the same module. */
export class ScanPools {
  #kept: ScanPool | undefined
  #isClosed = false

  /** The caller must `give` the pool back or close it. */
  take(module: string): ScanPool {
    const kept = this.#kept
    if (kept?.module !== module) return new ScanPool(module)
    this.#kept = undefined
    return kept
  }

  /** Takes back an idle pool. */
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
