// Routes everything that reaches a node: other nodes' messages and calls, its own actors' reports, and changes of the metadata. Used only
// by the node's thread.

import { isPromise, nameConflict, systemErrorCode, WalrusError, type WatermarkPlaces } from '@walrus-log/core'
import type { RaftUser } from '../controller/raft.actor.js'
import type { Machine } from '../machine.js'
import { historyKey, leaseKey, nodeKey, partitionOf, STORE_KEY, storedKey } from '../metadata/catalog.js'
import { runCall } from '../net/access/authorizer.js'
import type { ClusterStatus, NodeMethods } from '../net/calls/node-calls.js'
import type { NodeMessage, Places } from '../net/wire/messages.js'
import type { Lease } from '../replication/lease.js'
import type { ReplicaMessage } from '../replication/messages.js'
import type { ReplicaOutlet, ReplicaUser } from '../replication/replica-calls.js'
import type { Settled } from '../replication/submission.js'
import type { Caller } from '../security/access.js'
import { refusal } from './api/appends.js'
import { takeIn } from './membership/joining.js'
import type { NodeMembership } from './membership/membership.js'
import type { NodeParts } from './node-parts.js'
import type { FilledNodeOptions } from './options.js'
import { noStore } from './tier/takeover.js'
import { topicDeleted } from './topics.js'

export class Traffic implements ReplicaOutlet {
  readonly #machine: Machine
  readonly #options: FilledNodeOptions
  readonly #standing: NodeMembership
  readonly watermarks: WatermarkPlaces
  readonly #parts: NodeParts
  /** Partitions of which this node holds the newest lease, by its number. */
  readonly #held = new Map<string, number>()
  /** Why partitions' files cannot be used, as it was told last. */
  readonly #failures = new Map<string, string | null>()
  /** When each pending lease was first proposed. A repeated proposal has to be the same, or it would be queued again. */
  readonly #proposedMs = new Map<string, number>()
  #methods: Partial<NodeMethods> | undefined
  /** What was told last of a partition's maintenance. */
  readonly #upkeepFailures = new Map<string, string>()
  readonly #tierFailures = new Map<string, string>()
  /** Only what hands leases over, and the lead, is dealt with any more. */
  isClosing = false
  /** The peer for the metadata waits for its disk. */
  isPeerHanging = false

  constructor(
    machine: Machine,
    options: FilledNodeOptions,
    standing: NodeMembership,
    watermarks: WatermarkPlaces,
    parts: NodeParts,
  ) {
    this.#machine = machine
    this.#options = options
    this.#standing = standing
    this.watermarks = watermarks
    this.#parts = parts
  }

  /** What the actors of this node say. */
  user(): RaftUser & ReplicaUser {
    return {
      send: (messages) => {
        for (const message of messages) this.#parts.links.send(message.to, { to: 'raft', message })
      },
      restored: (snapshot) => this.#parts.metadata.restored(snapshot),
      applied: (entries) => this.#parts.metadata.appliedEntries(entries),
      answered: (reads) => this.#parts.peerGroup.answered(reads),
      contradicted: (reason) => this.#options.onEvent?.({ type: 'contradicted', reason }),
      hangs: (isHanging) => {
        this.isPeerHanging = isHanging
      },
      propose: (partition, lease) => void this.propose(partition, lease),
      failed: (partition, message) => this.copyFailed(partition, message),
      trim: (partition, lease, before, isLost = false) => {
        const { tier, topics, tasks } = this.#parts
        tasks.watch('trimming', tier?.trim(partition, lease, before, isLost) ?? topics.trim(partition, lease, before))
      },
      fetchProducers: (partition, offset) => void this.#parts.tier?.fetchProducers(partition, offset),
      upkeepFailed: (partition, message) => this.upkeepFailed(partition, message),
      watermarkPlace: (topic, createdMs, partition) => this.watermarks.take(topic, createdMs, partition),
    }
  }

  send(partition: string, node: number, message: ReplicaMessage): void {
    this.#parts.links.send(node, { to: 'copy', partition, message })
  }

  settle(partition: string, call: number, settled: Settled): void {
    this.#parts.programs.appends.settled(partition, call, settled)
  }

  copyFailed(partition: string, message: string | null): void {
    // Files that cannot be used are tried again each second.
    if ((this.#failures.get(partition) ?? null) === message || this.#parts.catalog.isDeleted(partition)) return
    this.#failures.set(partition, message)
    this.#options.onEvent?.({ type: 'copy-failed', partition, message })
  }

  upkeepFailed(partition: string, message: string): void {
    if (this.#upkeepFailures.get(partition) === message) return
    this.#upkeepFailures.set(partition, message)
    this.#options.onEvent?.({ type: 'upkeep-failed', partition, message })
  }

  tierFailed(partition: string, message: string): void {
    if (this.#tierFailures.get(partition) === message) return
    this.#tierFailures.set(partition, message)
    this.#options.onEvent?.({ type: 'tier-failed', partition, message })
  }

  /**
   * One whose files cannot be used now. A topic with a name that only an earlier version accepted does not count: where the file system
   * cannot store it, it fails on all nodes, and the cluster must stay ready for the other topics.
   */
  get failedCopy(): { partition: string; message: string } | undefined {
    for (const [partition, message] of this.#failures) {
      if (message === null) continue
      const conflict = nameConflict(partitionOf(partition).topic, this.#parts.catalog.topics.keys())
      if (conflict === undefined) return { partition, message }
    }
    return undefined
  }

  /** The caller sees the result in the partition's leases. */
  async propose(partition: string, { number, ...lease }: Lease): Promise<void> {
    const { metadata, catalog } = this.#parts
    const key = leaseKey(partition, number)
    if (number <= (catalog.chains.get(partition)?.at(-1)?.number ?? 0) || catalog.isDeleted(partition)) return
    // The first lease after a start of the whole cluster has to follow the record of that start. A failover proposes again with each beat.
    if (catalog.nodes.get(this.#options.nodeId)?.generation !== this.#standing.identity.generation) return
    // A removal that is decided first has not seen this lease, whose partition leader may be its only replica.
    if (catalog.isRemoved(lease.holder)) return
    const holder = nodeKey(lease.holder)
    const expected: [string, number][] = [
      [key, 0],
      [holder, metadata.registers.versionOf(holder)],
    ]
    const set: [string, unknown][] = [[key, lease]]
    const stored = catalog.stored(partition)
    // The only replica has lost records that the store has. As after a rescue, it starts over where the store ends.
    if (lease.copies.length === 1 && lease.first < stored.next) {
      lease.first = stored.next
      expected.push([storedKey(partition), metadata.registers.versionOf(storedKey(partition))])
      set.push([storedKey(partition), { ...stored, local: stored.next }])
    }
    // Only a leader that hands its lease over knows that the log continues. Otherwise all nodes may have been restored from a cold backup,
    // and an only replica may have lost records.
    const before = catalog.chains.get(partition)?.at(-1)
    const { nodeId } = this.#options
    if (
      before?.holder !== nodeId ||
      before.generation !== this.#standing.identity.generation ||
      lease.copies.length === 1
    ) {
      if (!this.#proposedMs.has(key)) this.#proposedMs.set(key, this.#machine.dateMs())
      expected.push([historyKey(partition), metadata.registers.versionOf(historyKey(partition))])
      set.push(catalog.epochFor(partition, lease.first, this.#proposedMs.get(key)!))
    }
    await metadata.change({ expected, set }).catch((error) => this.#parts.tasks.failed('taking a lease', error))
    this.#proposedMs.delete(key)
  }

  /** What another node says. */
  receive(from: number, message: NodeMessage): void {
    if (this.isClosing && message.to !== 'raft' && message.to !== 'copy') return
    if (message.to === 'beat' && message.isCopied === true) this.#parts.stamp?.wake()
    if (message.to === 'beat') this.#parts.neighbours?.heard(from, message)
    else if (message.to === 'raft') this.#parts.peer?.tell.receive(message.message)
    else if (message.to === 'copy') this.#receiveCopy(from, message)
  }

  #receiveCopy(from: number, { partition, message }: Extract<NodeMessage, { to: 'copy' }>): void {
    const { catalog, copies } = this.#parts
    const inlet = copies?.inletOf(partition)
    if (inlet !== undefined) inlet.receive(from, message)
    // A topic that this node does not know yet will be known when this is said again.
    else if (catalog?.chains.has(partition))
      void copies.awaitInlet(partition, true).then((made) => made?.receive(from, message))
  }

  /** Runs a call of another node or of a client, if the caller has the right. */
  answer(name: string, args: readonly unknown[], caller: Caller): unknown {
    if (this.#parts.peerGroup === undefined)
      throw new WalrusError('ASK_TIMEOUT', `node ${this.#options.nodeId} is starting; retry`)
    this.#methods ??= this.#allMethods()
    const answer = runCall(caller, this.#methods, name, args)
    const [partition] = args
    if (!isPromise(answer) || typeof partition !== 'string' || !partition.includes('/')) return answer
    // However a call fails when its partition's replica stops under it.
    return answer.catch((error) => {
      if (this.#parts.catalog.isDeleted(partition)) throw topicDeleted(partition)
      // The replica, or its thread, has failed. It restarts, so the caller is to try again.
      throw systemErrorCode(error) === 'ACTOR_FAILED' ? refusal(partition, 'not-holder') : error
    })
  }

  #allMethods(): Partial<NodeMethods> {
    return {
      ...this.#parts.peerGroup.methods,
      ...this.#parts.keeping.methods,
      ...this.#parts.door.methods,
      ...this.#parts.programs.methods,
      ...this.#parts.groups.methods,
      ...this.#parts.schedule.methods,
      ...this.#parts.operations.methods,
      ...this.#parts.balancer.methods,
      ...this.#parts.backup.methods,
      ...this.#parts.backup.writes,
      ...this.#parts.tokens.methods,
      ...this.#parts.securing.methods,
      status: () => this.#parts.securing.addTo(this.#status()),
      kafkaOffsets: (topic, partition) => this.#parts.kafka?.backend.offsetsHere(topic, partition) ?? null,
      threads: () => this.#parts.threads.statuses(),
      takeOverStore: (acceptsLoss) => this.#parts.tier?.takeOver(acceptsLoss) ?? Promise.reject(noStore()),
      places: (places) => {
        this.#parts.neighbours.learn(places)
        return this.#parts.neighbours.places
      },
      join: (joining) => takeIn(joining, this.#standing, this.#parts),
      // A node that is to remove itself learns by the others' refusal that it is done.
      remove: (node) => {
        const removed = this.#parts.operations.methods.remove(node)
        return node === this.#options.nodeId
          ? Promise.race([removed, this.#standing.excluded.catch(() => null)])
          : removed
      },
    }
  }

  /** A node that does not answer, or runs an earlier version, is shown without threads. */
  async #status(): Promise<ClusterStatus> {
    const { catalog, links, neighbours, operations, threads } = this.#parts
    const threadsOf = async (id: number) =>
      id === this.#options.nodeId
        ? threads.statuses()
        : await links
            .to(id)
            .threads()
            .catch(() => undefined)
    const alive = [...catalog.nodes.keys()].filter((id) => neighbours.isAlive(id))
    const [status, ...found] = await Promise.all([operations.methods.status(), ...alive.map(threadsOf)])
    const nodes = status.nodes.map((node) => {
      const threads = found[alive.indexOf(node.id)]
      return threads === undefined ? node : { ...node, threads }
    })
    return { ...status, nodes }
  }

  /** Registers of the metadata have changed. */
  changed(all: readonly string[]): void {
    const { catalog, copies, door, groups, links, neighbours, peerGroup } = this.#parts
    const leased = catalog.update(all)
    // A deletion that was pruned is no news.
    const keys = all.filter((key) => !key.startsWith('deleted/') || catalog.deleted.has(key.slice('deleted/'.length)))
    this.#parts.securing.changed(keys)
    if (keys.includes(STORE_KEY)) this.#storeActivated()
    this.#parts.tier?.changed(keys, leased)
    copies.changed(keys)
    this.#parts.kafka?.changed(keys)
    if (keys.some((key) => key.startsWith('deleted/'))) this.#dropDeleted()
    for (const partition of leased) {
      copies.leased(partition)
      door.leased(partition)
      groups.leased(partition)
      this.#parts.schedule.leased(partition)
      this.#tellLease(partition)
    }
    if (!keys.some((key) => key.startsWith('node/')) || this.#standing.isExcluded()) return
    links.recheck()
    const nodes = [...catalog.nodes].map(([id, { generation, host, port }]) => [id, { generation, host, port }])
    neighbours.learn(Object.fromEntries(nodes) as Places)
    // The node that left may have had a vote, which this node can take now.
    if (peerGroup !== undefined) this.#parts.tasks.watch('becoming a voter', peerGroup.becomeVoter())
    neighbours.look()
  }

  #storeActivated(): void {
    const error = this.#standing.storeError
    if (error !== undefined) this.#standing.end(error)
    else this.#parts.links.recheck()
  }

  #dropDeleted(): void {
    const { catalog, door, groups, programs } = this.#parts
    this.#parts.pruner.wake()
    door.dropDeleted()
    groups.dropDeleted()
    this.#parts.schedule.dropDeleted()
    programs.appends.drop(({ partition }) => catalog.isDeleted(partition))
    for (const known of [this.#held, this.#failures, this.#upkeepFailures, this.#tierFailures]) {
      for (const partition of known.keys()) if (catalog.isDeleted(partition)) known.delete(partition)
    }
  }

  #tellLease(partition: string): void {
    const { holder, generation, number } = this.#parts.catalog.chains.get(partition)!.at(-1)!
    const isMine = holder === this.#standing.identity.node && generation === this.#standing.identity.generation
    const held = this.#held.get(partition)
    if (isMine) this.#held.set(partition, number)
    else this.#held.delete(partition)
    if (isMine && held === undefined) this.#options.onEvent?.({ type: 'lease-taken', partition, lease: number })
    if (!isMine && held !== undefined) this.#options.onEvent?.({ type: 'lease-lost', partition, lease: held })
  }
}
