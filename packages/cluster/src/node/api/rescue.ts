// Rescue forces a partition to continue from one replica, when too few are reachable to commit or to establish what was committed. Like
// Kafka's unclean leader election, it may lose records.

import { CURSOR_TOPIC, maxOf, type Remote, WalrusError } from '@walrus-log/core'
import {
  CURSORS_LOST_KEY,
  historyKey,
  type Lease,
  type LeaseEntry,
  leaseKey,
  storedKey,
  trimmedKey,
} from '../../metadata/catalog.js'
import type { NodeCalls, RescueResult } from '../../net/calls/node-calls.js'
import { copiesForward, isCopiedForward } from '../../replication/copied-forward.js'
import { isMajoritySilent } from '../../replication/lease.js'
import type { ReplicaStatus } from '../../replication/replica-calls.js'
import type { PartDependencies } from '../part.js'
import { CURSORS_PARTITION, FORMER_CURSORS_TOPIC, isOwnTopic } from '../topics.js'
import type { ReadApi } from './reads.js'

export interface RescueOptions extends PartDependencies<'catalog' | 'metadata' | 'peers'> {
  reads: ReadApi
  /** The group calls of a node, local or remote. */
  groupsAt: (node: number) => Pick<Remote<NodeCalls>, 'rewindGroups'>
}

/**
 * The next lease begins where the chosen replica ends. Nothing changes unless the operator accepts the loss of the records from `loseFrom`
 * on. A replica that returns with more records moves them aside. If the log is copied forward, trims that the replica has not applied are
 * undone, which restores the log to its state when the replica fell behind.
 */
export async function rescue(
  options: RescueOptions,
  topic: string,
  number: number,
  loseFrom: number | null,
): Promise<RescueResult> {
  const { catalog, metadata } = options
  await metadata.refresh()
  const partition = catalog.keyOf(topic, number)
  const lease = catalog.chains.get(partition)?.at(-1)
  if (lease === undefined)
    throw refused(`there is no partition ${partition}; 'walrus cluster status' lists the partitions`)
  const statuses = await statusesOf(partition, lease, options)
  const intact = intactReplicas(lease, statuses)
  if (!isMajoritySilent(lease.copies, intact.length)) {
    const message = `${partition} needs no rescue, because enough of its replicas answer (on nodes ${intact.join(', ')}); choose another partition with --partition, or wait with 'walrus cluster wait'`
    throw refused(message)
  }
  const config = catalog.configOf(topic)!
  const isCopied = isCopiedForward(config, catalog.store !== undefined)
  const [best] = [...statuses]
    .flatMap(([node, { end, isHolding, keptFrom = null, hasStartedOver }]) => {
      const isComplete = !isCopied || isHolding || (keptFrom !== null && !hasStartedOver)
      return end === null ? [] : [{ node, end, isHolding, keptFrom, isComplete }]
    })
    .sort((one, other) => Number(other.isComplete) - Number(one.isComplete) || other.end - one.end)
  if (best === undefined) throw refused(`no reachable node has a usable replica of ${partition}; start more nodes`)
  const { node, isHolding, keptFrom, isComplete } = best
  const trimmedBefore = catalog.trimmed(partition)
  const canTakeBack = isCopied && !isHolding && keptFrom !== null
  const trimmed = canTakeBack ? Math.min(keptFrom, trimmedBefore) : trimmedBefore
  // With a store, a journal or queue is trimmed only once all replicas have the copies. But the chosen replica may have lost its files since.
  const mayLackSnapshot = copiesForward(config.owner) && (best.end <= trimmed || statuses.get(node)!.hasStartedOver)
  const mayLoseOlder =
    !isHolding && (isCopied ? trimmed > (isComplete ? keptFrom! : 0) : trimmed > 0 && mayLackSnapshot)
  // Trimmed and uploaded records are not lost, and their offsets are not reused.
  const stored = catalog.stored(partition)
  const end = Math.max(best.end, trimmed, stored.next)
  const unchanged = [trimmedKey(partition), storedKey(partition), historyKey(partition), CURSORS_LOST_KEY].map(
    (key): [string, number] => [key, metadata.registers.versionOf(key)],
  )
  const plan: RescueResult = {
    node,
    end,
    acknowledged: maxOf([...statuses.values()].map(({ acknowledged }) => acknowledged)),
    // Unreachable replicas do not matter if the chosen one is the leader, because the leader has every committed record.
    silent: isHolding ? [] : lease.copies.filter((copy) => !statuses.has(copy)),
    damaged: lease.copies.filter((copy) => statuses.get(copy)?.end === null),
    ...(mayLoseOlder && { mayLoseOlder }),
  }
  const groups = isOwnTopic(topic) ? undefined : catalog.chains.get(CURSORS_PARTITION)?.at(-1)
  if (groups !== undefined) await requireCursors(groups, options)
  if (!isOwnTopic(topic) && catalog.topics.has(FORMER_CURSORS_TOPIC))
    throw refused(`${FORMER_CURSORS_TOPIC}, which stores the cursors of GET, is still in use; rescue that first`)
  if (loseFrom === null) return plan
  if (end < loseFrom) throw refused(`the longest reachable replica of ${partition} now ends at ${end}; check again`)
  // Consumers may have read records that are lost. Rewind them, so that they also read the new records at those offsets.
  if (groups !== undefined) await options.groupsAt(groups.holder).rewindGroups(topic, number, end)
  const { generation } = catalog.nodes.get(node)!
  const next: LeaseEntry = { holder: node, generation, first: end, copies: [node] }
  const key = leaseKey(partition, lease.number + 1)
  const set: [string, unknown][] = [
    [key, next],
    catalog.epochFor(partition, end, options.machine.dateMs(), lease.number + 1),
  ]
  if (trimmed < trimmedBefore) set.push([trimmedKey(partition), trimmed])
  if (mayLoseOlder && topic === CURSOR_TOPIC) set.push([CURSORS_LOST_KEY, options.machine.dateMs()])
  // The replica starts over where the store ends.
  if (stored.next > best.end) set.push([storedKey(partition), { ...stored, local: stored.next }])
  const isNewest = catalog.chains.get(partition)?.at(-1) === lease
  const isDone = isNewest && (await metadata.change({ expected: [[key, 0], ...unchanged], set }))
  if (!isDone) throw refused(`${partition} has just received a new lease; check again`)
  return plan
}

/** The status of each replica that knows the newest lease, by node. */
async function statusesOf(
  partition: string,
  { number }: Lease,
  { catalog, peers, reads }: RescueOptions,
): Promise<Map<number, ReplicaStatus>> {
  const statuses = new Map<number, ReplicaStatus>()
  const asked = [...catalog.nodes.keys()].filter((node) => peers.isAlive(node))
  await Promise.all(
    asked.map(async (node) => {
      const status = await Promise.resolve(reads.at(node).copyHere(partition)).catch(() => null)
      if (status?.lease === number) statuses.set(node, status)
    }),
  )
  return statuses
}

/** The replicas that count towards a failover without loss. */
const intactReplicas = ({ copies, first }: Lease, statuses: ReadonlyMap<number, ReplicaStatus>): number[] =>
  copies.filter((copy) => (statuses.get(copy)?.end ?? -1) >= first)

async function requireCursors(lease: Lease, options: RescueOptions): Promise<void> {
  const statuses = await statusesOf(CURSORS_PARTITION, lease, options)
  const intact = intactReplicas(lease, statuses)
  if (!isMajoritySilent(lease.copies, intact.length)) return
  const what = `${CURSOR_TOPIC}, which stores the cursors of GET and of consumer groups,`
  // Just after their own rescue, the replicas may not know the newest lease yet.
  const late = lease.copies.filter((copy) => options.peers.isAlive(copy) && !statuses.has(copy))
  if (isMajoritySilent(lease.copies, intact.length + late.length))
    throw refused(`${what} is stuck too; rescue that first`)
  throw new WalrusError('ASK_TIMEOUT', `${what} does not answer yet; retry, or rescue that first`)
}

const refused = (message: string): WalrusError => new WalrusError('INVALID_ARGUMENT', message, { field: 'topic' })
