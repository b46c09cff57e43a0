import { newTopicConfig, type TopicRequest } from '@walrus-log/core'
import { ReplicaMaintenance } from '#cluster/replication/maintenance/maintenance.js'
import { type MaintenanceTasks, maintenanceTasksOn } from '#cluster/replication/maintenance/maintenance-tasks.js'
import type { Replica } from '#cluster/replication/replica.js'
import type { Random } from '../../../core/test/support/random.js'
import type { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import type { VirtualClock } from '../../../core/test/support/virtual-clock.js'
import { namesOf, recordOf } from './story-records.js'

export interface StoryMaintenanceOptions {
  partition: Replica
  disk: SimulatedDisk
  directory: string
  settings: TopicRequest
  time: VirtualClock
  random: Random
  isRunning: () => boolean
  trim: (before: number) => void
}

/** A replica's maintenance, whose tasks take effect at a random moment between their start and their completion. */
export function maintenanceOf({
  partition,
  disk,
  directory,
  settings,
  time,
  random,
  isRunning,
  trim,
}: StoryMaintenanceOptions): ReplicaMaintenance {
  let checksLeft = Number.POSITIVE_INFINITY
  const tasks = maintenanceTasksOn(disk, () => checksLeft-- <= 0)
  const later = (action: () => void): void => void time.after(random() ** 4 * 300, () => isRunning() && action())
  const run = <Result>(
    task: (tasks: MaintenanceTasks) => Result,
    done: (result?: Result, error?: unknown) => void,
  ): void => {
    checksLeft = Number.POSITIVE_INFINITY
    later(() => {
      try {
        const result = task(tasks)
        later(() => done(result))
      } catch (error) {
        later(() => done(undefined, error))
      }
    })
  }
  return new ReplicaMaintenance(partition, newTopicConfig('trips', settings, { durability: 'disk', createdMs: 0 }), {
    dateMs: () => Math.floor(time.nowMs()),
    cleanUp: (request, done) => run((tasks) => tasks.cleanUp(directory, request), done),
    rewrite: (request, done) => run((tasks) => tasks.rewrite(directory, request), done),
    stop: () => {
      checksLeft = Math.floor(random() * 100)
    },
    trim,
    failed: (error) => {
      if (!/^E[A-Z]+$|^SEGMENT_CORRUPT$|^DISK_FULL$/.test(String((error as { code?: string }).code))) throw error
    },
  })
}

/** Checks that the replica has the last value of each key if the topic is compacted, and all records otherwise. */
export function requireComplete(
  { node, log, first, committed }: Replica,
  records: readonly string[],
  isCompacted: boolean,
): void {
  const names: string[] = []
  for (let offset = first; offset < committed;) {
    const { bytes, next } = log.read(offset, committed)!
    for (const [name, at] of namesOf(bytes)) if (at >= first) names.push(name)
    offset = next
  }
  const [found, expected] = [names, records.slice(first, committed)].map(
    (all) => new Set(isCompacted ? lastOfKeys(all) : all),
  )
  for (const name of found) if (!expected.has(name)) throw new Error(`node ${node} has ${name} as the last of its key`)
  for (const name of expected) if (!found.has(name)) throw new Error(`node ${node} lacks ${name}`)
}

function lastOfKeys(names: readonly string[]): string[] {
  const last = new Map(names.map((name) => [recordOf(name).key, name]))
  return [...last.values()].filter((name) => !recordOf(name).isTombstone)
}
