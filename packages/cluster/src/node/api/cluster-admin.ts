// Answers an operator's calls about the cluster, such as status, drain and remove. Any node can answer them.

import { maxOf, systemErrorCode, WalrusError } from '@walrus-log/core'
import { pause } from '../../machine.js'
import { type Catalog, type LeaseEntry, type NodeEntry, nodeKey, partitionOf } from '../../metadata/catalog.js'
import { nameOf } from '../../net/addresses.js'
import type { ClusterStatus, NodeState, PartitionStatus } from '../../net/calls/node-calls.js'
import type { RaftStatus } from '../../raft/raft.js'
import { isMajoritySilent } from '../../replication/lease.js'
import { VOTERS_MAX } from '../membership/raft-voters.js'
import type { PartDependencies } from '../part.js'
import type { ReadApi } from './reads.js'
import { type RescueOptions, rescue } from './rescue.js'

/** How often, and for how long, a removal or a rescue checks whether it can proceed. */
const POLL_MS = 100
const WAIT_MS = 8000

export interface ClusterAdminApiOptions
  extends Pick<RescueOptions, 'groupsAt'>,
    PartDependencies<'catalog' | 'metadata' | 'starts' | 'voters' | 'peers'> {
  reads: ReadApi
  status: () => Promise<RaftStatus>
}

export class ClusterAdminApi {
  readonly #options: ClusterAdminApiOptions

  constructor(options: ClusterAdminApiOptions) {
    this.#options = options
  }

  readonly methods = {
    status: () => this.#status(),
    drain: (node: number) => this.#drain(node),
    undoDrain: (node: number) => this.#undoDrain(node),
    remove: (node: number) => this.#remove(node),
    rescue: (topic: string, partition: number, loseFrom: number | null) =>
      this.#retry(() => rescue(this.#options, topic, partition, loseFrom)),
  }

  async #status(): Promise<ClusterStatus> {
    const { catalog, peers, status } = this.#options
    const { leader, members } = await status()
    const topics = await Promise.all(
      [...catalog.topics].map(async ([name, { partitions, copies }]) => {
        const statuses = Array.from({ length: partitions }, (_, partition) => this.#partitionStatus(name, partition))
        return { name, copiesWanted: copies, partitions: await Promise.all(statuses) }
      }),
    )
    const voters = members.filter(({ isVoter }) => isVoter)
    const isVoter = (id: number): boolean => voters.some((voter) => voter.id === id)
    const behind = new Set(topics.flatMap(({ partitions }) => partitions.flatMap((partition) => partition.behind)))
    const stateOf = (id: number, entry?: NodeEntry): NodeState => {
      if (!peers.isAlive(id)) return 'gone'
      if (entry?.isDraining) return 'draining'
      if (entry?.isLeaving) return 'leaving'
      return behind.has(id) || (!isVoter(id) && voters.length < VOTERS_MAX) ? 'catching up' : 'up'
    }
    const hasMajority = voters.filter(({ id }) => peers.isAlive(id)).length > voters.length / 2
    // Also list members that are missing from the catalog: a node that starts without a majority knows them only from its own Raft log.
    const unregistered = hasMajority ? [] : members.filter(({ id }) => !catalog.nodes.has(id))
    const nodes = [
      ...[...catalog.nodes].map(([id, entry]) => {
        const address = nameOf({ host: entry.clientHost, port: entry.clientPort })
        const zone = entry.zone !== undefined && { zone: entry.zone }
        return { id, address, state: stateOf(id, entry), isLeader: id === leader, isVoter: isVoter(id), ...zone }
      }),
      ...unregistered.map(({ id, context: address }) => {
        return { id, address, state: stateOf(id), isLeader: false, isVoter: isVoter(id) }
      }),
    ]
    return { hasMajority, nodes: nodes.sort((one, other) => one.id - other.id), topics }
  }

  /** Omits a lag of zero for a node that is down. The leader of an idle partition does not poll its followers, so that value is stale. */
  async #partitionStatus(topic: string, partition: number): Promise<PartitionStatus> {
    const { reads, peers } = this.#options
    const status = await reads.partitionStatus(topic, partition)
    const lags = Object.entries(status.lags).filter(([id, records]) => records > 0 || peers.isAlive(Number(id)))
    return { ...status, lags: Object.fromEntries(lags) }
  }

  async #require(node: number): Promise<NodeEntry> {
    const { metadata, catalog } = this.#options
    await metadata.refresh()
    const entry = catalog.nodes.get(node)
    if (entry !== undefined) return entry
    const known = [...catalog.nodes.keys()].sort((one, other) => one - other).join(', ')
    throw new WalrusError('INVALID_ARGUMENT', `there is no node ${node} in this cluster; it has ${known}`, {
      field: 'node',
    })
  }

  /** Marks the node as draining, so that its leases and replicas move to other nodes. Returns how many nodes must join before that can finish. */
  async #drain(node: number): Promise<number> {
    await this.#require(node)
    await this.#change(node, (entry) => ({ ...entry, isDraining: true }))
    const { topics, nodes } = this.#options.catalog
    const staying = [...nodes.values()].filter(({ isDraining }) => !isDraining)
    const wanted = [...topics.values()].map(({ copies }) => copies)
    return Math.max(0, Math.max(0, maxOf(wanted)) - staying.length)
  }

  async #undoDrain(node: number): Promise<null> {
    await this.#require(node)
    await this.#change(node, (entry) => ({ ...entry, isDraining: false }))
    return null
  }

  /** Removes the node from the cluster. Its replicas are then recreated on other nodes. */
  async #remove(node: number): Promise<null> {
    const { catalog, metadata } = this.#options
    return this.#retry(async () => {
      await metadata.refresh()
      // The node may already be removed, because a caller retries if it gets no answer.
      if (!catalog.isRemoved(node)) await this.#tryRemove(node)
      return null
    })
  }

  /** Repeats an attempt that rejects with `ASK_TIMEOUT`, as it does while a leader or the group coordinator changes. */
  async #retry<Result>(attempt: () => Promise<Result>): Promise<Result> {
    const { machine } = this.#options
    for (const beganMs = machine.nowMs(); ; await pause(machine, POLL_MS)) {
      try {
        return await attempt()
      } catch (error) {
        if (systemErrorCode(error) !== 'ASK_TIMEOUT' || machine.nowMs() - beganMs > WAIT_MS) throw error
      }
    }
  }

  /**
   * Removes the node's vote and register atomically, and only if the nodes and replicas are unchanged since they were checked. Another
   * operator may be removing another node concurrently.
   */
  async #tryRemove(node: number): Promise<void> {
    const { catalog, metadata, voters } = this.#options
    await this.#require(node)
    await this.#requireVoters(node)
    await this.#keepLeaderEpochs(node)
    const checked = await this.#requireReplicas(node)
    const { applied } = metadata
    if (checked !== assignmentOf(catalog))
      throw new WalrusError('ASK_TIMEOUT', 'the replicas are being reassigned; retry')
    const key = nodeKey(node)
    const data = metadata.entryOf({ expected: [[key, metadata.registers.versionOf(key)]], set: [[key, null]] })
    await this.#requireVoters(node)
    await voters.remove(node, data, applied)
    // Waits until the removal is applied here. If an older Raft leader removed only the vote, this also deletes the register.
    await this.#change(node, () => null)
  }

  async #keepLeaderEpochs(node: number): Promise<void> {
    const { metadata, starts } = this.#options
    for (let isDone = false; !isDone;) {
      const set = starts.removal(node)
      const expected = set.map(([key]): [string, number] => [key, metadata.registers.versionOf(key)])
      isDone = set.length === 0 || (await metadata.change({ expected, set }))
    }
  }

  /** Throws unless a majority of the remaining voters is alive. Otherwise the metadata could not change and no node could join. */
  async #requireVoters(node: number): Promise<void> {
    const { peers, status } = this.#options
    const { members } = await status()
    const staying = members.filter(({ id, isVoter }) => isVoter && id !== node).map(({ id }) => id)
    const silent = staying.filter((id) => !peers.isAlive(id))
    if (silent.length === 0 || silent.length < staying.length / 2) return
    const message = `without node ${node} there would be no majority, because ${silent.length} of the other ${staying.length} voters do not answer (${silent.join(', ')}); start them first, or remove one that does not answer`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'node' })
  }

  /**
   * Throws unless each partition has enough other replicas that have caught up. Waits briefly for lagging replicas, and for the
   * replacements of a node that was just removed. Returns the replica assignment that passed the check.
   */
  async #requireReplicas(node: number): Promise<string> {
    const { machine, catalog, peers, reads } = this.#options
    const isThere = (id: number): boolean => catalog.nodes.has(id) && peers.isAlive(id)
    const isShort = (copies: readonly number[], behind: readonly number[] = []): boolean => {
      const others = copies.filter((copy) => copy !== node && isThere(copy) && !behind.includes(copy))
      return isMajoritySilent(copies, others.length)
    }
    const hasAll = async (key: string, { copies }: LeaseEntry): Promise<boolean> => {
      const { topic, partition } = partitionOf(key)
      const { next, behind, lags } = await reads.partitionStatus(topic, partition)
      // The partition leader did not answer, and only it knows the replicas' lag.
      if (next === null) return false
      const lacking = [...behind]
      // Ask each replica too: the leader may not know yet that a node has restarted with fewer records.
      for (const copy of copies.filter((copy) => copy !== node && isThere(copy) && copy in lags)) {
        const own = await reads
          .at(copy)
          .copyHere(key)
          .catch(() => null)
        if ((own?.end ?? -1) < next - lags[copy]) lacking.push(copy)
      }
      return !isShort(copies, lacking)
    }
    for (const beganMs = machine.nowMs(); ;) {
      const checked = assignmentOf(catalog)
      const leases = [...catalog.chains].map(([partition, chain]) => [partition, chain.at(-1)!] as const)
      const kept = leases.filter(([, { copies }]) => copies.includes(node))
      const silent = kept.filter(([, { copies }]) => isShort(copies))
      const isChanging = silent.every(([, { copies }]) => copies.some((copy) => catalog.isRemoved(copy)))
      const have = await Promise.all(
        kept.map(([partition, lease]) => !isShort(lease.copies) && hasAll(partition, lease)),
      )
      const short = kept.filter((_, index) => !have[index]).map(([partition]) => partition)
      if (short.length === 0) return checked
      if (!isChanging || machine.nowMs() - beganMs > WAIT_MS) throw neededBy(node, short)
      await pause(machine, POLL_MS)
    }
  }

  /** Retries after a concurrent change. Does nothing if the node is removed in the meantime. */
  async #change(node: number, change: (entry: NodeEntry) => NodeEntry | null): Promise<void> {
    const { metadata, catalog } = this.#options
    const key = nodeKey(node)
    for (let isDone = false; !isDone;) {
      const entry = catalog.nodes.get(node)
      if (entry === undefined) return
      const expected: [string, number][] = [[key, metadata.registers.versionOf(key)]]
      isDone = await metadata.change({ expected, set: [[key, change(entry)]] })
    }
  }
}

/** The members and each partition's replicas, as a string for comparison. */
function assignmentOf({ nodes, chains }: Catalog): string {
  return JSON.stringify([[...nodes.keys()], [...chains.values()].map((chain) => chain.at(-1)?.copies)])
}

function neededBy(node: number, partitions: readonly string[]): WalrusError {
  const more = partitions.length > 5 ? ` and ${partitions.length - 5} more` : ''
  const message = `too few other nodes with replicas of ${partitions.slice(0, 5).join(', ')}${more} answer and have caught up to continue without node ${node}; start them and wait until 'walrus cluster status' shows them up. If there are none, run 'walrus cluster drain ${node}' while it is up, and remove it once other nodes have replicas`
  return new WalrusError('INVALID_ARGUMENT', message, { field: 'node' })
}
