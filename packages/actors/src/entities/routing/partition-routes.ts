import { WalrusError } from '@walrus-log/core'
import { partitionOfKey } from '../../log/append/partitioner.js'
import type { Kernel } from '../../system/kernel/kernel.js'
import { shardName } from '../entity-type.js'
import type { EntityLog } from '../storage/entity-log.js'
import { BlockedRunners } from './blocked-runners.js'
import { InboxRoute } from './inbox-route.js'
import { LocalRoute } from './local-route.js'
import type { EntityRoute } from './route.js'

/** Closing keeps waiting while at least this many messages finish per interval, so it waits for a backlog but not for a few slow handlers. */
const DRAIN_PROGRESS = 1_000

/** One thread's routes to the partitions of an entity type. */
export class PartitionRoutes {
  readonly kernel: Kernel
  readonly log: EntityLog
  readonly #routes: EntityRoute[]
  #isClosing = false
  #isClosed = false

  constructor(kernel: Kernel, log: EntityLog) {
    this.kernel = kernel
    this.log = log
    const blocked = new BlockedRunners(kernel, log)
    this.#routes = log.partitions.map((_, number) =>
      log.spansProcesses
        ? new InboxRoute(kernel, log, number, blocked)
        : new LocalRoute(kernel, shardName(log.name, number)),
    )
  }

  /** Whether messages are refused. */
  get isClosed(): boolean {
    return this.#isClosing || this.hasEnded
  }

  get hasEnded(): boolean {
    return this.#isClosed || this.kernel.asks.closedBy !== undefined
  }

  /** Refuses new messages. Those in flight continue. */
  beginClosing(): void {
    this.#isClosing = true
  }

  /** The route to the key's partition. Keys map to partitions in the same way as in a producer. */
  of(key: string): EntityRoute {
    const routes = this.#routes
    return routes.length === 1 ? routes[0] : routes[partitionOfKey(Buffer.from(key), routes.length)]
  }

  /** Resolves when no message is open, or when fewer than `DRAIN_PROGRESS` messages finish within `withinMs`. */
  async drain(withinMs: number): Promise<void> {
    const countOpen = (): number => this.#routes.reduce((sum, { open }) => sum + open, 0)
    const idle = Promise.all(this.#routes.map((route) => route.whenIdle()))
    for (let before = Number.POSITIVE_INFINITY; !this.hasEnded && countOpen() + DRAIN_PROGRESS <= before;) {
      before = countOpen()
      const isIdle = await new Promise<boolean>((resolve) => {
        const alarm = this.kernel.setAlarm(withinMs, () => resolve(false))
        void idle.then(() => {
          alarm.cancel()
          resolve(true)
        })
      })
      if (isIdle) return
    }
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    await Promise.all(this.#routes.map((route) => route.close(entitiesClosedError())))
  }
}

export function entitiesClosedError(): WalrusError {
  return new WalrusError('CLOSED', 'the entities are closed; call walrus.entities again')
}
