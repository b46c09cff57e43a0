// Schedules the maintenance tasks of a node's replicas. Segments are rewritten for one partition at a time, which leaves the other cores
// free for reads and writes.

import { type AnswerOf, decodeError, WalrusError } from '@walrus-log/core'
import type { MaintenanceThreads, NodeMachine } from '../machine.js'
import type { MaintenanceTasks, RewriteRequest, RewriteResult } from '../replication/maintenance/maintenance-tasks.js'

/** A rewrite that has waited this long is returned to its replica, which has other tasks to run. */
const TURN_MS = 1000

interface Running {
  partition: string
  stop: Int32Array
  ended: Promise<unknown>
}

interface Waiting {
  partition: string
  /** Pass false to cancel the rewrite. */
  begin: (hasTurn: boolean) => void
}

export class MaintenanceQueue {
  readonly #machine: NodeMachine
  readonly #running = new Set<Running>()
  readonly #waiting = new Set<Waiting>()
  #threads: Promise<MaintenanceThreads> | undefined
  #isRewriting = false
  #isClosed = false

  constructor(machine: NodeMachine) {
    this.#machine = machine
  }

  async run<Name extends keyof MaintenanceTasks>(
    partition: string,
    name: Name,
    ...args: Parameters<MaintenanceTasks[Name]>
  ): Promise<AnswerOf<MaintenanceTasks, Name>> {
    if (this.#isClosed) throw new WalrusError('CLOSED', 'this node is closing; try another node')
    this.#threads ??= this.#machine.startMaintenanceThreads().catch((error) => {
      this.#threads = undefined
      throw error
    })
    const stop = new Int32Array(new SharedArrayBuffer(4))
    const ended = this.#threads.then((threads) => threads.run({ call: ['call', 0, name, args], stop }))
    const running = { partition, stop, ended }
    this.#running.add(running)
    const answer = await ended.finally(() => this.#running.delete(running))
    if (answer[0] === 'failure') throw decodeError(answer[2])
    return answer[2] as AnswerOf<MaintenanceTasks, Name>
  }

  /** Resolves to undefined if the rewrite was cancelled before it started. */
  rewrite(partition: string, directory: string, request: RewriteRequest): Promise<RewriteResult | undefined> {
    return new Promise((resolve) => {
      const timer = this.#machine.after(TURN_MS, () => waiting.begin(false))
      const waiting: Waiting = {
        partition,
        begin: (hasTurn) => {
          timer.cancel()
          this.#waiting.delete(waiting)
          if (!hasTurn) return resolve(undefined)
          this.#isRewriting = true
          resolve(this.run(partition, 'rewrite', directory, request).finally(() => this.#rewriteNext()))
        },
      }
      this.#waiting.add(waiting)
      if (!this.#isRewriting) this.#rewriteNext()
    })
  }

  #rewriteNext(): void {
    this.#isRewriting = false
    this.#waiting.values().next().value?.begin(true)
  }

  /** Cancels the tasks of one partition, or of all. Resolves once no thread has their files open. */
  async stop(partition?: string): Promise<void> {
    const matches = (one: Running | Waiting): boolean => one.partition === (partition ?? one.partition)
    for (const waiting of [...this.#waiting].filter(matches)) waiting.begin(false)
    const running = [...this.#running].filter(matches)
    for (const { stop } of running) Atomics.store(stop, 0, 1)
    await Promise.allSettled(running.map(({ ended }) => ended))
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.stop()
    await (await this.#threads)?.close()
  }
}
