import { isLoopback, isWalrusError, WalrusError } from '@walrus-log/core'
import { type Machine, pause } from '../../machine.js'
import { type NodeEntry, nodeKey, STORE_KEY } from '../../metadata/catalog.js'
import { STARTS_KEY } from '../../metadata/cluster-starts.js'
import { OWN_FEATURES } from '../../metadata/features.js'
import { isWildcard, nameOf } from '../../net/addresses.js'
import type { JoinResult } from '../../net/calls/node-calls.js'
import { isOtherClusterError } from '../../net/calls/single-call.js'
import { type Links, reasonOf } from '../../net/links.js'
import { type Address, type Hello, OTHER_CLUSTER } from '../../net/wire/messages.js'
import { type FilledNodeOptions, isTlsOnly } from '../options.js'
import type { PartDependencies } from '../part.js'
import type { Securing } from '../security/securing.js'
import { CURSORS_PARTITION } from '../topics.js'
import { isAdopted } from './adoption.js'
import type { DiskStamp } from './disk-stamp.js'
import type { NodeMembership } from './membership.js'
import { otherDisk, storeMismatch } from './node-admission.js'

/** How long a node waits for an existing cluster to contact it, before it founds one. */
const FOUNDING_MS = 1000
const RETRY_MS = 200
/** The retry interval for an unanswered announcement. */
const ANNOUNCE_RETRY_MS = 2000
/** Nodes that all wait to join each other are starting forever. */
const NEVER_CREATED =
  "if the cluster has never run and all nodes have --join, stop one and run 'walrus cluster create' for it"

/** Whether a node has answered, but cannot tell its cluster yet. */
const isStarting = (error: unknown): boolean => isWalrusError(error) && /^node \d+ is starting$/.test(reasonOf(error))

/** Ensures that the node belongs to a cluster, by joining the one at `join` or founding one. Other nodes reach it at `own`. */
export async function joinOrFound(
  machine: Machine,
  own: Address,
  options: FilledNodeOptions,
  membership: NodeMembership,
  links: Links,
): Promise<void> {
  const { join, peers, onEvent, signal } = options
  requireReachable(own.host, join)
  if (membership.identity.isContested) {
    // At the last start, another cluster claimed this node (see `contest`). Before serving, give that cluster time to do so again.
    await Promise.race([
      Promise.all([pause(machine, FOUNDING_MS), requireOwnPeers(peers, membership, links)]),
      membership.excluded,
    ])
    membership.remember({ isContested: false })
  }
  // Check the cluster of the node at `join` only if this node is alone. Otherwise a mismatch is more likely the other node's fault.
  if (membership.identity.cluster !== '')
    return membership.isAlone ? requireSameCluster(join, membership, links) : undefined
  if (!membership.mayFound) {
    const joined = await joinCluster({
      machine,
      links,
      addresses: join,
      own: { ...membership.hello(), ...own },
      onWaiting: (reason) => onEvent?.({ type: 'joining', reason }),
      signal,
    })
    membership.remember(joined)
    return
  }
  // The members may not know this address, so contact them. Their greetings show whether they have a cluster.
  const asked = [...join, ...peers].map((peer) => links.at(peer).places({}))
  await Promise.allSettled([pause(machine, FOUNDING_MS), ...asked])
  if (membership.isKnownElsewhere) throw existingClusterError(machine, membership)
  const security = isTlsOnly(options) && { security: { isSecure: true, version: 0 } }
  const cluster = machine.randomBytes(8).toString('hex')
  membership.remember({ cluster, isFounder: true, mayFound: undefined, ...security })
}

/** The error of a node that was about to found a cluster, but has met a member of one. */
function existingClusterError({ fs }: Machine, { directory, identity }: NodeMembership): WalrusError {
  const { node, mayFound } = identity
  let message = `${directory} is empty, but the cluster already has a node ${node} with another disk; mount that disk, or start a node with a new id and --join, then 'walrus cluster remove ${node}'`
  if (isAdopted(fs, directory))
    message = `${directory} has an adopted log, which founds its own cluster, but the other nodes already have one; start them with empty directories, and have them join this node`
  else if (mayFound)
    message = `${directory} was prepared to found a cluster, but the other nodes already have one; to join it, remove that folder, and start the node again`
  return new WalrusError('INVALID_ARGUMENT', message, { field: 'dataDir' })
}

/** Throws if the cluster's members could not reach a joining node at `host`. */
function requireReachable(host: string, [member]: readonly Address[]): void {
  if (member === undefined || !(isWildcard(host) || (isLoopback(host) && !isLoopback(member.host)))) return
  const message = `other nodes cannot reach this one at ${host}; listen at an address of this host with --raft-host, or name one with --raft-advertise-host`
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'raftAdvertiseHost' })
}

/** Rejects if the node at `join` is in another cluster. A node that first started without `join` has founded a cluster of its own. */
async function requireSameCluster(
  join: readonly Address[],
  { directory }: NodeMembership,
  links: Links,
): Promise<void> {
  for (const address of join) {
    const places = links.at(address).places({})
    const error = await places.catch((error: Error) => error)
    const wrongCluster = wrongClusterError(directory, address, error)
    if (wrongCluster !== undefined) throw wrongCluster
  }
}

async function requireOwnPeers(peers: readonly Address[], membership: NodeMembership, links: Links): Promise<void> {
  const ask = async (peer: Address): Promise<void> => {
    const answer = await links
      .at(peer)
      .places({})
      .catch((error: Error) => error)
    if (wrongClusterError(membership.directory, peer, answer) !== undefined) membership.contest(peer)
  }
  await Promise.all(peers.map(ask))
}

/** Returns a fatal error if the member at that address answered that it belongs to another cluster. */
function wrongClusterError(directory: string, address: Address, answer: unknown): WalrusError | undefined {
  if (!isOtherClusterError(answer)) return undefined
  const message = `${directory} belongs to another cluster than ${nameOf(address)}, because the node was started without --join, or joined a different cluster; start it with an empty directory and --join, and keep this one if clients have written to it`
  return new WalrusError('INVALID_ARGUMENT', message, { field: 'join' })
}

export interface JoiningOptions {
  machine: Machine
  links: Links
  /** The addresses of members. */
  addresses: readonly Address[]
  own: Hello & Address
  /** Called with the reason why the node is not admitted yet, whenever that reason changes. */
  onWaiting: (reason: string) => void
  /** Aborts the node's start. */
  signal?: AbortSignal | undefined
}

/** Asks the members in turn to admit the node, until one does. Rejects if they refuse. */
export async function joinCluster(options: JoiningOptions): Promise<JoinResult> {
  const { machine, links, addresses, own, onWaiting, signal } = options
  let lastReason: string | undefined
  for (let attempt = 0; ; attempt++) {
    signal?.throwIfAborted()
    try {
      return await links.at(addresses[attempt % addresses.length]).join(own)
    } catch (error) {
      signal?.throwIfAborted()
      // Retry only if no node answers yet or there is no Raft leader.
      if (!isWalrusError(error) || (error.code !== 'ASK_TIMEOUT' && error.code !== 'NOT_CONNECTED')) throw error
      const reason = isStarting(error) ? `${reasonOf(error)} (${NEVER_CREATED})` : reasonOf(error)
      if (reason !== lastReason) onWaiting(reason)
      lastReason = reason
      await pause(machine, RETRY_MS)
    }
  }
}

/** Runs on a member to admit another node. Rejects if the node's id belongs to another disk, or its address is unreachable. */
export async function admitNode(
  joining: Hello & Address,
  {
    membership,
    peers,
    metadata,
    catalog,
    voters,
  }: PartDependencies<'membership' | 'peers' | 'metadata' | 'catalog' | 'voters'>,
): Promise<JoinResult> {
  const { identity } = membership
  const { node, disk, host, port } = joining
  // Refresh first, because a member that has just started may not know which disk the joining node's id belongs to.
  await metadata.refresh()
  const mismatch = storeMismatch(joining, identity, catalog)
  if (mismatch !== undefined) throw new WalrusError('INVALID_ARGUMENT', mismatch, { field: 'store' })
  const own = peers.places[identity.node].host
  if (isWildcard(own) || isWildcard(host)) {
    const [id, where] = isWildcard(own) ? [identity.node, own] : [node, host]
    const message = `other nodes cannot reach node ${id} at ${where}; start it with --raft-advertise-host`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'raftAdvertiseHost' })
  }
  const known = catalog.nodes.get(node)
  if (known !== undefined && known.disk !== disk) throw new WalrusError('INVALID_ARGUMENT', otherDisk(node))
  await voters.add(node, { host, port })
  return { cluster: identity.cluster, places: peers.places }
}

/** Sends this node's address to a member. If all addresses have changed, this is how the nodes find each other again. */
export async function announce(
  { machine, settings, membership, peers, links }: PartDependencies<'membership' | 'peers' | 'links'>,
  address: Address,
  isClosing: () => boolean,
): Promise<void> {
  const { nodeId, join, onEvent } = settings
  const places = { [nodeId]: { generation: membership.identity.generation, ...membership.at! } }
  for (let isReported = false; !isClosing(); await pause(machine, ANNOUNCE_RETRY_MS)) {
    try {
      return peers.learn(await links.at(address).places(places))
    } catch (error) {
      // It is probably joining this node. If not, a later answer will tell.
      if (isStarting(error)) continue
      // The check at startup got no answer, so repeat it here. A mismatch is fatal only if this node knows no other member.
      const wrongCluster = wrongClusterError(membership.directory, address, error)
      const isDoubtful = Object.keys(peers.places).length === 1 && join.includes(address)
      if (wrongCluster !== undefined && isDoubtful) return membership.end(wrongCluster)
      if (wrongCluster !== undefined) membership.contest(address)
      const reason = `${reasonOf(error as WalrusError)}, and this node serves a cluster of its own`
      if (isDoubtful && !isReported) onEvent?.({ type: 'joining', reason })
      else if (wrongCluster !== undefined && !isReported)
        onEvent?.({ type: 'refused', reason: `${nameOf(address)} ${OTHER_CLUSTER}` })
      isReported ||= isDoubtful || wrongCluster !== undefined
    }
  }
}

interface RegisterOptions
  extends PartDependencies<'membership' | 'metadata' | 'catalog' | 'replicas' | 'voters' | 'security' | 'starts'> {
  securing: Securing
  stamp: DiskStamp
}

/** Registers this incarnation of the node in the metadata, and makes it a voter. `listener` and `kafka` are its client addresses. */
export async function register(node: RegisterOptions, listener: Address, kafka: Address | undefined): Promise<void> {
  const {
    machine,
    settings: options,
    membership,
    metadata,
    catalog,
    replicas,
    voters,
    security,
    securing,
    stamp,
    starts,
  } = node
  const key = nodeKey(options.nodeId)
  const own = membership.at!
  const { disk, generation, store } = membership.identity
  // Clients cannot connect to a wildcard address, so register the node's own host instead.
  const reachable = { host: isWildcard(listener.host) ? own.host : listener.host, port: listener.port }
  const { host: clientHost, port: clientPort } = options.clientAdvertise ?? reachable
  const entry: NodeEntry = { ...own, clientHost, clientPort, disk, generation, isLeaving: false, isDraining: false }
  Object.assign(entry, OWN_FEATURES)
  if (options.zone !== undefined) entry.zone = options.zone
  if (store !== undefined) entry.store = store.id
  if (kafka !== undefined) entry.kafka = options.kafkaAdvertise ?? { host: clientHost, port: kafka.port }
  await security.refresh()
  if (membership.mismatch !== undefined) throw membership.mismatch
  if (membership.isExcluded()) return membership.excluded
  replicas.open()
  const raised = stamp.raiseOnDisk()
  if (raised !== undefined) entry.stamp = raised
  entry.start = membership.hello().start!
  for (let isDone = false; !isDone;) {
    await metadata.refresh()
    if (membership.mismatch !== undefined) throw membership.mismatch
    // Two nodes may have joined with the same id at the same time.
    if (membership.isExcluded()) return
    const before = catalog.nodes.get(options.nodeId)
    const isDraining = before?.isDraining ?? false
    const { fields, expected } = securing.registration()
    const cursorsLease = catalog.chains.get(CURSORS_PARTITION)?.at(-1)?.number
    // This incarnation may already be registered, by an earlier attempt whose answer was lost.
    const isFirst = !membership.hasMetRegistered && before?.generation !== generation
    const started = starts.registration(options.nodeId, isFirst, machine.dateMs(), cursorsLease)
    isDone = await metadata.change({
      expected: [
        [key, metadata.registers.versionOf(key)],
        expected,
        [STORE_KEY, metadata.registers.versionOf(STORE_KEY)],
        [STARTS_KEY, metadata.registers.versionOf(STARTS_KEY)],
      ],
      set: [[key, { ...entry, ...fields, isDraining }], ...started],
    })
  }
  await securing.registered()
  await voters.becomeVoter()
}
