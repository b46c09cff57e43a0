import { newTopicConfig, type TopicRequest } from '@walrus-log/core'
import { ReplicaMaintenance } from '#cluster/replication/maintenance/maintenance.js'
import { type MaintenanceTasks, maintenanceTasksOn } from '#cluster/replication/maintenance/maintenance-tasks.js'
import type { Replica } from '#cluster/replication/replica.js'
import type { Random } from '../../../core/test/support/random.js'
import type { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import type { VirtualClock } from '../../../core/test/support/virtual-clock.js'
import { namesOf, recordOf } from './story-records.js'

export interface StoryUpkeepOptions {
  partition: Replica
  disk: SimulatedDisk
  directory: string
  settings: TopicRequest
  time: VirtualClock
  random: Random
  isLiving: () => boolean
  trim: (before: number) => void
}

/** A copy's upkeep, whose chores are done at some moment between their beginning and their end. */
export function upkeepOf({
  partition,
  disk,
  directory,
  settings,
  time,
  random,
  isLiving,
  trim,
}: StoryUpkeepOptions): ReplicaMaintenance {
  let checksLeft = Number.POSITIVE_INFINITY
  const chores = maintenanceTasksOn(disk, () => checksLeft-- <= 0)
  const later = (action: () => void): void => void time.after(random() ** 4 * 300, () => isLiving() && action())
  const run = <Result>(
    chore: (chores: MaintenanceTasks) => Result,
    done: (result?: Result, error?: unknown) => void,
  ): void => {
    checksLeft = Number.POSITIVE_INFINITY
    later(() => {
      try {
        const result = chore(chores)
        later(() => done(result))
      } catch (error) {
        later(() => done(undefined, error))
      }
    })
  }
  return new ReplicaMaintenance(partition, newTopicConfig('trips', settings, { durability: 'disk', createdMs: 0 }), {
    dateMs: () => Math.floor(time.nowMs()),
    tidy: (request, done) => run((chores) => chores.tidy(directory, request), done),
    rewrite: (request, done) => run((chores) => chores.rewrite(directory, request), done),
    stop: () => {
      checksLeft = Math.floor(random() * 100)
    },
    trim,
    failed: (error) => {
      if (!/^E[A-Z]+$|^SEGMENT_CORRUPT$|^DISK_FULL$/.test(String((error as { code?: string }).code))) throw error
    },
  })
}

/** Whoever reads the copy from its first offset finds the last value of each key, or all records if none is to be removed. */
export function requireWhole(
  { node, log, first, committed }: Replica,
  told: readonly string[],
  isCompacted: boolean,
): void {
  const names: string[] = []
  for (let offset = first; offset < committed; ) {
    const { bytes, next } = log.read(offset, committed)!
    for (const [name, at] of namesOf(bytes)) if (at >= first) names.push(name)
    offset = next
  }
  const [found, expected] = [names, told.slice(first, committed)].map(
    (all) => new Set(isCompacted ? lastOfKeys(all) : all),
  )
  for (const name of found) if (!expected.has(name)) throw new Error(`node ${node} has ${name} as the last of its key`)
  for (const name of expected) if (!found.has(name)) throw new Error(`node ${node} lacks ${name}`)
}

function lastOfKeys(names: readonly string[]): string[] {
  const last = new Map(names.map((name) => [recordOf(name).key, name]))
  return [...last.values()].filter((name) => !recordOf(name).isTombstone)
}
