// Reports partition failures as events. Failed work is retried, so a failure is reported only when its message changes.

import { nameConflict } from '@walrus-log/core'
import { partitionOf } from '../metadata/catalog.js'
import type { Part, PartDependencies } from './part.js'

/** A failure crosses threads as its message, which begins with its code. */
const NO_ROOM = /\b(ENOSPC|EDQUOT|DISK_FULL):/

export class PartitionFailures implements Part {
  readonly #options: PartDependencies<'catalog'>
  /** The reason why each partition's files are unusable, or null once they are usable again. */
  readonly #failures = new Map<string, string | null>()
  readonly #others = { 'upkeep-failed': new Map<string, string>(), 'tier-failed': new Map<string, string>() }

  constructor(options: PartDependencies<'catalog'>) {
    this.#options = options
  }

  readonly replicaFailed = (partition: string, message: string | null): void => {
    if ((this.#failures.get(partition) ?? null) === message || this.#options.catalog.isDeleted(partition)) return
    this.#failures.set(partition, message)
    this.#options.settings.onEvent?.({ type: 'copy-failed', partition, message })
  }

  readonly maintenanceFailed = (partition: string, message: string) => this.#report('upkeep-failed', partition, message)
  readonly tierFailed = (partition: string, message: string) => this.#report('tier-failed', partition, message)

  #report(type: 'upkeep-failed' | 'tier-failed', partition: string, message: string): void {
    if (this.#others[type].get(partition) === message) return
    this.#others[type].set(partition, message)
    this.#options.settings.onEvent?.({ type, partition, message })
  }

  /**
   * A replica whose files are currently unusable. Topics with names that only an earlier version accepted are ignored: if the file system
   * cannot store such a name, it fails on all nodes, and the cluster must stay ready for the other topics.
   */
  get failedReplica(): { partition: string; message: string } | undefined {
    for (const [partition, message] of this.#failures) {
      if (message === null) continue
      const conflict = nameConflict(partitionOf(partition).topic, this.#options.catalog.topics.keys())
      if (conflict === undefined) return { partition, message }
    }
    return undefined
  }

  /** Whether a replica or the metadata lacks room. `metadata` is the reason why that cannot be written. */
  isDiskFull(metadata: string | undefined): boolean {
    for (const message of this.#failures.values()) if (message !== null && NO_ROOM.test(message)) return true
    return NO_ROOM.test(metadata ?? '')
  }

  dropDeleted(): void {
    for (const known of [this.#failures, ...Object.values(this.#others)]) {
      for (const partition of known.keys()) if (this.#options.catalog.isDeleted(partition)) known.delete(partition)
    }
  }
}
