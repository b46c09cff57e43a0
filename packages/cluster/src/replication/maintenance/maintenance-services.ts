// Connects a replica's maintenance to the thread that runs its tasks, and to the node.

import type { QueueReserve } from '@walrus-log/core'
import type { Replica } from '../replica.js'
import type { ReplicaOptions } from '../replica-calls.js'
import type { ReplicaFiles } from '../replica-files.js'
import type { ReplicaGuard } from '../replica-guard.js'
import type { ReplicaTurns } from '../replica-turns.js'
import type { MaintenanceServices } from './maintenance.js'
import { type CleanupRequest, type CleanupResult, maintenanceTasksOn } from './maintenance-tasks.js'

/** The part of `RunningReplica` that maintenance needs. */
interface MaintainedReplica {
  readonly files: ReplicaFiles
  readonly guard: ReplicaGuard
  readonly partition: Replica
  readonly turns: ReplicaTurns
  forget(before: number): void
}

export function maintenanceServicesOf(
  replica: MaintainedReplica,
  { key, thread: { machine, user, maintenanceUser } }: ReplicaOptions,
): MaintenanceServices {
  const { files, guard, partition, turns } = replica
  const { directory, reserve } = files
  const tasks = maintenanceUser.ask.with({ timeoutMs: Number.POSITIVE_INFINITY })

  function settle<Result>(task: Promise<Result | undefined>, done: (result?: Result, error?: unknown) => void): void {
    const finish = (result?: Result, error?: unknown): void => {
      if (guard.isOver) return
      done(result, error)
      turns.request()
    }
    void task.then(finish, (error) => finish(undefined, error)).catch(guard.fail)
  }

  /** A trimmed segment is removed only after it has been sealed. On a full disk, the reserve pays for that, and only this thread may use it. */
  async function cleanUpHere({ fs }: QueueReserve, request: CleanupRequest): Promise<CleanupResult> {
    const result = maintenanceTasksOn(fs, () => false).cleanUp(directory, request)
    partition.refillReserve()
    return result
  }

  return {
    dateMs: machine.dateMs,
    cleanUp: (request, done) =>
      settle(
        reserve?.roomBytes === undefined ? tasks.cleanUp(key, directory, request) : cleanUpHere(reserve, request),
        done,
      ),
    rewrite: (request, done) => settle(tasks.rewrite(key, directory, request), done),
    stop: () => void maintenanceUser.offer.stop(key),
    trim: (before) => replica.forget(before),
    failed: (error) => void user.offer.maintenanceFailed(key, (error as Error).message),
  }
}
