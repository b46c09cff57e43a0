import type { ActorRef } from '@walrus-log/actors'
import { type Remote, remoteOf } from '@walrus-log/core'
import { Metadata } from '#cluster/controller/metadata.js'
import { Peer } from '#cluster/controller/peer.js'
import type { RaftPeer } from '#cluster/controller/raft.actor.js'
import { thisMachine } from '#cluster/machine.js'
import { type NodeCalls, type NodeMethods, runNodeCall } from '#cluster/net/calls/node-calls.js'
import type { Links } from '#cluster/net/links.js'
import { RaftVoters } from '#cluster/node/membership/raft-voters.js'
import type { RaftMessage } from '#cluster/raft/raft.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'

const RAFT_DIRECTORY = '/raft'

/** The metadata components of a node, assembled as in a real node. */
export interface GroupNode {
  id: number
  disk: SimulatedDisk
  /** Undefined while the node is down. */
  peer: Peer | undefined
  metadata: Metadata
  peerGroup: RaftVoters
  /** Keys in the order in which they changed on this node. */
  changed: string[]
  /** The error with which its disk failed. */
  failure: unknown
}

/** Nodes that replicate metadata on simulated disks. The test controls the clock and the delivery of messages. */
export class NodeGroup {
  readonly nodes = new Map<number, GroupNode>()
  /** Nodes that can neither send nor receive. */
  readonly cutOff = new Set<number>()
  readonly sent: RaftMessage[] = []
  readonly contradictions: string[] = []
  #inFlight: RaftMessage[] = []

  /** Node 1 founds the cluster. */
  constructor() {
    this.start(1)
    this.pass(1)
  }

  /** Creates a group of `count` voters. */
  static async of(count: number): Promise<NodeGroup> {
    const group = new NodeGroup()
    for (let id = 2; id <= count; id++) {
      await group.join(id)
      await group.until(group.node(id).peerGroup.becomeVoter())
    }
    return group
  }

  async join(id: number): Promise<void> {
    this.start(id)
    await this.until(this.node(1).peerGroup.add(id, { host: 'localhost', port: id }))
  }

  /** Starts a node from the state on its disk. */
  start(id: number): GroupNode {
    const disk = this.nodes.get(id)?.disk ?? new SimulatedDisk()
    const node = { id, disk, changed: [], failure: undefined } as unknown as GroupNode
    this.nodes.set(id, node)
    node.peerGroup = new RaftVoters({ machine: thisMachine, node: id, links: this.#linksOf(id), peer: refTo(node) })
    node.metadata = new Metadata({
      machine: thisMachine,
      node: id,
      generation: 1,
      group: {
        propose: (data) => node.peerGroup.propose(data),
        readIndex: () => node.peerGroup.readIndex(),
        compact: (index, data) => node.peer!.raft.compact(index, data),
      },
      onChange: (keys) => void node.changed.push(...keys),
    })
    this.startPeer(node)
    return node
  }

  startPeer(node: GroupNode): void {
    const { id, disk, metadata, peerGroup } = node
    const founding = { members: [{ id, isVoter: true, context: '' }], data: Metadata.founding() }
    node.peer = new Peer({
      id,
      machine: { fs: disk, dateMs: Date.now },
      directory: RAFT_DIRECTORY,
      segmentBytes: 1024 * 1024,
      random: () => id / 10,
      ...(id === 1 && { founding }),
      user: {
        send: (messages) => {
          this.sent.push(...messages)
          this.#inFlight.push(...messages)
        },
        restored: (snapshot) => metadata.restored(snapshot),
        applied: (entries) => metadata.appliedEntries(entries),
        answered: (reads) => peerGroup.answered(reads),
        contradicted: (reason) => void this.contradictions.push(reason),
      },
      onSynced: () => {},
      onFailed: (error) => {
        node.failure = error
      },
    })
  }

  /** Calls to other nodes are answered immediately, or time out. */
  #linksOf(from: number): Links {
    const to = (id: number): Remote<NodeCalls> =>
      remoteOf<NodeCalls>(async (name, args) => {
        const other = this.nodes.get(id)
        if (other?.peer === undefined || this.cutOff.has(from) || this.cutOff.has(id)) {
          throw Object.assign(new Error(`node ${id} does not answer`), { code: 'ASK_TIMEOUT' })
        }
        return runNodeCall(other.peerGroup.methods as NodeMethods, name, args)
      })
    return { to } as unknown as Links
  }

  /** Simulates a power failure. */
  crash(id: number): void {
    const node = this.node(id)
    node.peer = undefined
    node.metadata.close()
    node.disk.losePower(() => 0.5)
  }

  node(id: number): GroupNode {
    return this.nodes.get(id)!
  }

  get leader(): GroupNode | undefined {
    return [...this.nodes.values()].find(({ peer }) => peer?.raft.status.role === 'leader')
  }

  /** Ticks all peers, and delivers all messages after each tick. */
  pass(ticks: number): void {
    for (let tick = 0; tick < ticks; tick++) {
      for (const { peer } of this.nodes.values()) peer?.raft.tick()
      this.settle()
    }
  }

  settle(): void {
    // A write in one turn may produce output in the next.
    for (let quiet = 0; quiet < 2; quiet++) {
      for (const { peer } of this.nodes.values()) peer?.turn()
      const messages = this.#inFlight
      this.#inFlight = []
      for (const message of messages) {
        quiet = -1
        if (this.cutOff.has(message.from) || this.cutOff.has(message.to)) continue
        this.nodes.get(message.to)?.peer?.receive(message)
      }
    }
  }

  /** Advances time until the promise settles. */
  async until<Value>(promise: Promise<Value>): Promise<Value> {
    let isSettled = false
    const watched = promise.finally(() => {
      isSettled = true
    })
    watched.catch(() => {})
    while (!isSettled) {
      this.pass(1)
      await new Promise((resolve) => setImmediate(resolve))
    }
    return watched
  }

  /** Sets a register to each of the values in turn, through node `id`. */
  async set(id: number, key: string, ...values: unknown[]): Promise<void> {
    const { metadata } = this.node(id)
    for (const value of values) {
      await this.until(metadata.change({ expected: [[key, metadata.registers.versionOf(key)]], set: [[key, value]] }))
    }
  }
}

/** A ref that forwards to the node's current peer, like the ref of a restarted actor. */
function refTo(node: GroupNode): ActorRef<RaftPeer> {
  const methods: RaftPeer = {
    receive: (message) => node.peer!.receive(message),
    propose: (data) => node.peer!.raft.propose(data),
    read: (id) => node.peer!.raft.read(id),
    changeMembers: (change) => node.peer!.raft.changeMembers(change),
    transferLead: (to) => void node.peer!.raft.transferLead(to),
    miss: () => undefined,
    compact: (index, data) => node.peer!.raft.compact(index, data),
    status: () => node.peer!.raft.status,
    fillReserve: () => undefined,
  }
  const ask = Object.fromEntries(
    Object.entries(methods).map(([name, method]) => [name, async (argument: never) => method(argument, argument)]),
  )
  return { offer: methods, ask } as unknown as ActorRef<RaftPeer>
}
