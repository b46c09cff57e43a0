// Graceful shutdown of a node: it finishes the requests in flight and hands its leases over before it stops.

import { type Machine, pause } from '../machine.js'
import type { ClientListener } from '../text/listener.js'
import type { DiskStamp } from './membership/disk-stamp.js'
import type { Needs } from './part.js'

export interface ShutdownOptions extends Needs<'catalog' | 'voters' | 'peers' | 'replicas'> {
  stamp: DiskStamp
  listener: Pick<ClientListener, 'close'>
}

/** How long a node that stops tries to give its leases away, and to answer its clients. */
const LEAVE_MS = 5000
const LOOK_MS = 50

/** Answers what was accepted, and hands the leases over, as far as the other nodes let it. */
export async function leave(options: ShutdownOptions): Promise<void> {
  const closed = options.listener.close()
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
function hasMajority({ catalog, peers }: ShutdownOptions): boolean {
  const ids = [...catalog.nodes.keys()]
  return ids.filter((id) => peers.isAlive(id)).length > ids.length / 2
}

/** Whether another node stays up, and this one is in the metadata: if it is not, it should not be added now. */
function canHandOver(options: ShutdownOptions): boolean {
  const { node, catalog, peers } = options
  if (!catalog.nodes.has(node)) return false
  const goesOn = [...catalog.nodes].some(([id, { isLeaving }]) => id !== node && !isLeaving && peers.isAlive(id))
  return goesOn && hasMajority(options)
}

async function handOver({ machine, node, catalog, stamp, voters, peers, replicas }: ShutdownOptions): Promise<void> {
  await stamp.raise({ isLeaving: true })
  while (!(await replicas.leave())) await pause(machine, LOOK_MS)
  await voters.giveLead([...catalog.nodes.keys()].filter((id) => id !== node && peers.isAlive(id)))
}
