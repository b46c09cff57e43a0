import type { ActorRef } from '@walrus-log/actors'
import { type Remote, remoteOf } from '@walrus-log/core'
import { Metadata } from '#cluster/controller/metadata.js'
import { Peer } from '#cluster/controller/peer.js'
import type { RaftPeer } from '#cluster/controller/raft.actor.js'
import { thisMachine } from '#cluster/machine.js'
import { type NodeCalls, type NodeMethods, runNodeCall } from '#cluster/net/calls/node-calls.js'
import type { Links } from '#cluster/net/links.js'
import { RaftVoters } from '#cluster/node/membership/raft-voters.js'
import type { Message } from '#cluster/raft/raft.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'

const RAFT_DIRECTORY = '/raft'

/** What a node has of the metadata, put together as a node does it. */
export interface GroupNode {
  id: number
  disk: SimulatedDisk
  /** Undefined: the node is down. */
  peer: Peer | undefined
  metadata: Metadata
  peerGroup: RaftVoters
  /** Keys in the order in which they changed here. */
  changed: string[]
  /** By which its disk has failed. */
  failure: unknown
}

/** Nodes that keep metadata together, on simulated disks. Time passes, and messages arrive, when the test says so. */
export class NodeGroup {
  readonly nodes = new Map<number, GroupNode>()
  /** Who neither sends nor receives. */
  readonly cutOff = new Set<number>()
  readonly sent: Message[] = []
  readonly contradictions: string[] = []
  #underWay: Message[] = []

  /** Node 1 begins the cluster. */
  constructor() {
    this.start(1)
    this.pass(1)
  }

  /** Several nodes with a vote each. */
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

  /** Starts a node from what its disk has. */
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
          this.#underWay.push(...messages)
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

  /** Other nodes' answers are there at once, or there are none. */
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

  /** The power goes. */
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

  /** Peers tick, and messages travel until there are none. */
  pass(ticks: number): void {
    for (let tick = 0; tick < ticks; tick++) {
      for (const { peer } of this.nodes.values()) peer?.raft.tick()
      this.settle()
    }
  }

  settle(): void {
    // An output may follow from what was written in the turn before.
    for (let quiet = 0; quiet < 2; quiet++) {
      for (const { peer } of this.nodes.values()) peer?.turn()
      const messages = this.#underWay
      this.#underWay = []
      for (const message of messages) {
        quiet = -1
        if (this.cutOff.has(message.from) || this.cutOff.has(message.to)) continue
        this.nodes.get(message.to)?.peer?.receive(message)
      }
    }
  }

  /** Lets time pass until the promise has settled. */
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

  /** Sets one register to values, one after the other, from a node's side. */
  async set(id: number, key: string, ...values: unknown[]): Promise<void> {
    const { metadata } = this.node(id)
    for (const value of values) {
      await this.until(metadata.change({ expected: [[key, metadata.registers.versionOf(key)]], set: [[key, value]] }))
    }
  }
}

/** Asks and tells the peer that the node has at that moment, as the ref of a restarted actor does. */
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
  }
  const ask = Object.fromEntries(
    Object.entries(methods).map(([name, method]) => [name, async (argument: never) => method(argument, argument)]),
  )
  return { tell: methods, ask } as unknown as ActorRef<RaftPeer>
}
