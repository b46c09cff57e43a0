// Graceful shutdown of a node: it finishes the requests in flight and hands its leases over before it stops.

import { type Machine, pause } from '../machine.js'
import type { Catalog } from '../metadata/catalog.js'
import type { ClientListener } from '../text/listener.js'
import type { DiskStamp } from './membership/disk-stamp.js'
import type { FailureDetector } from './membership/failure-detector.js'
import type { RaftVoters } from './membership/raft-voters.js'
import type { Replicas } from './replicas.js'

export interface ShutdownOptions {
  machine: Machine
  node: number
  catalog: Catalog
  stamp: DiskStamp
  peerGroup: RaftVoters
  neighbours: FailureDetector
  copies: Replicas
  openDoor: ClientListener
}

/** How long a node that stops tries to give its leases away, and to answer its clients. */
const LEAVE_MS = 5000
const LOOK_MS = 50

/** Answers what was accepted, and hands the leases over, as far as the other nodes let it. */
export async function leave(options: ShutdownOptions): Promise<void> {
  const closed = options.openDoor.close()
  const leaving = async (): Promise<void> => {
    await whilePossible(
      options.machine,
      () => canHandOver(options),
      () => handOver(options),
    )
    await whilePossible(
      options.machine,
      () => hasMajority(options),
      () => closed,
    )
  }
  await Promise.race([leaving(), pause(options.machine, LEAVE_MS)])
}

/** Resolves when the work is done, or is in vain. */
async function whilePossible(machine: Machine, isPossible: () => boolean, work: () => Promise<void>): Promise<void> {
  if (!isPossible()) return
  let isDone = false
  const inVain = async (): Promise<void> => {
    while (!isDone && isPossible()) await pause(machine, LOOK_MS)
  }
  await Promise.race([work(), inVain()]).finally(() => {
    isDone = true
  })
}

/** Without one, clients get no answer, and no node gets a lease. */
function hasMajority({ catalog, neighbours }: ShutdownOptions): boolean {
  const ids = [...catalog.nodes.keys()]
  return ids.filter((id) => neighbours.isAlive(id)).length > ids.length / 2
}

/** Whether another node stays up, and this one is in the metadata: if it is not, it should not be added now. */
function canHandOver(options: ShutdownOptions): boolean {
  const { node, catalog, neighbours } = options
  if (!catalog.nodes.has(node)) return false
  const goesOn = [...catalog.nodes].some(([id, { isLeaving }]) => id !== node && !isLeaving && neighbours.isAlive(id))
  return goesOn && hasMajority(options)
}

async function handOver({
  machine,
  node,
  catalog,
  stamp,
  peerGroup,
  neighbours,
  copies,
}: ShutdownOptions): Promise<void> {
  await stamp.raise({ isLeaving: true })
  while (!(await copies.leave())) await pause(machine, LOOK_MS)
  await peerGroup.giveLead([...catalog.nodes.keys()].filter((id) => id !== node && neighbours.isAlive(id)))
}
