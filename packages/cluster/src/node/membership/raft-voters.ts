// Forwards proposals and reads of the metadata to the Raft leader, and changes the membership of the Raft group.

import type { ActorRef } from '@walrus-log/actors'
import { assert, OpenRequests, type Remote, type Timer, WalrusError } from '@walrus-log/core'
import type { Group } from '../../controller/metadata.js'
import type { RaftPeer } from '../../controller/raft.actor.js'
import { requireProposal } from '../../controller/shapes.js'
import { type Machine, pause } from '../../machine.js'
import type { NodeCalls } from '../../net/calls/node-calls.js'
import type { Address } from '../../net/link.js'
import type { Links } from '../../net/links.js'
import type { MembersChange, Proposed, ReadAnswer } from '../../raft/raft.js'

/** More voters make each change of the metadata slower, and two may be gone already. Further nodes have the metadata, and no vote. */
export const VOTERS_MAX = 5
const ASK_MS = 2000
const AGAIN_MS = 200
/** How often a leader looks whether a change of the members is committed. */
const COMMITTED_MS = 10
/** Together as long as a new leader may take. */
const ATTEMPTS_MAX = 20

type Peer = Pick<ActorRef<RaftPeer>, 'ask' | 'tell'>

export class RaftVoters implements Omit<Group, 'compact'> {
  readonly #machine: Machine
  readonly #node: number
  readonly #links: Links
  readonly #peer: Peer
  readonly #reads = new OpenRequests<number | null>()

  constructor(options: { machine: Machine; node: number; links: Links; peer: Peer }) {
    this.#machine = options.machine
    this.#node = options.node
    this.#links = options.links
    this.#peer = options.peer
  }

  /** What other nodes ask of this one as the leader. */
  readonly methods = {
    propose: (data: Uint8Array) => {
      requireProposal(data)
      return this.#peer.ask.propose(data)
    },
    readIndex: () => this.#readHere(),
    changeMembers: (change: MembersChange) => this.#changeHere(change),
  }

  /** This node, and where it does not lead, the leader. */
  async #leader(): Promise<Pick<Remote<NodeCalls>, keyof typeof this.methods>> {
    const { leader } = await this.#peer.ask.status()
    if (leader === this.#node) return this.methods
    if (leader === 0) throw new WalrusError('ASK_TIMEOUT', 'there is no Raft leader now; retry')
    return this.#links.to(leader)
  }

  async propose(data: Uint8Array): Promise<Proposed> {
    return (await this.#leader()).propose(data)
  }

  async readIndex(): Promise<number> {
    const index = await (await this.#leader()).readIndex()
    if (index === null) throw new WalrusError('ASK_TIMEOUT', 'the Raft leader has changed; retry')
    return index
  }

  #readHere(): Promise<number | null> {
    let timer: Timer
    return this.#reads
      .ask((id) => {
        timer = this.#machine.after(ASK_MS, () => this.#reads.resolve(id, null))
        this.#peer.tell.read(id)
      })
      .finally(() => timer.cancel())
  }

  /** Resolves when the change is committed, or refused. */
  async #changeHere(change: MembersChange): Promise<Proposed> {
    if (change.type === 'remove' && change.data !== undefined) requireProposal(change.data)
    const proposed = await this.#peer.ask.changeMembers(change)
    // A retry finds another leader, which can do it. This node may end before that one is there.
    if (proposed.refused === 'isLeader') void this.giveLead().catch(() => {})
    if (proposed.refused !== undefined) return proposed
    for (;;) {
      const { role, term, committed } = await this.#peer.ask.status()
      if (role !== 'leader' || term !== proposed.term) return { refused: 'notLeader' }
      if (committed >= proposed.index) return proposed
      await pause(this.#machine, COMMITTED_MS)
    }
  }

  answered(reads: readonly ReadAnswer[]): void {
    for (const { id, index } of reads) this.#reads.resolve(id, index)
  }

  /** Takes a node in, without a vote; one that is a member stays as it is. Rejects with `ASK_TIMEOUT` where it cannot be done now. */
  async add(id: number, { host, port }: Address): Promise<void> {
    await this.#change({ type: 'set', member: { id, isVoter: false, context: `${host}:${port}` } })
  }

  /** Gives this node a vote, once it has all that the others have, and if there is one to give. */
  async becomeVoter(): Promise<void> {
    for (;;) {
      const { members } = await this.#peer.ask.status()
      const own = members.find(({ id }) => id === this.#node)
      if (own === undefined || own.isVoter || members.filter(({ isVoter }) => isVoter).length >= VOTERS_MAX) return
      await this.#change({ type: 'set', member: { ...own, isVoter: true } }).catch((error) => {
        if (error.code !== 'ASK_TIMEOUT') throw error
      })
      await pause(this.#machine, AGAIN_MS)
    }
  }

  /**
   * Takes a node out, by one entry that also has `data`, and follows the entry `after`. Rejects with `ASK_TIMEOUT` where that cannot be now;
   * where the node leads, another one will.
   */
  async remove(id: number, data?: Uint8Array, after?: number): Promise<void> {
    await this.#change({ type: 'remove', id, data, after })
  }

  async #change(change: MembersChange): Promise<void> {
    const proposed = await (await this.#leader()).changeMembers(change)
    const { refused } = proposed
    // It is as it was to be already.
    if (refused === undefined || refused === 'noSuchMember' || refused === 'isVoter') return
    throw new WalrusError('ASK_TIMEOUT', `the members cannot be changed now (${refused}); retry`)
  }

  /** Resolves when another node leads: one of these, or any, where this one does now. */
  async giveLead(others?: readonly number[]): Promise<void> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const { leader, members } = await this.#peer.ask.status()
      const fit = members.filter(({ id, isVoter }) => isVoter && id !== this.#node && (others?.includes(id) ?? true))
      if ((leader !== 0 && leader !== this.#node) || fit.length === 0) return
      // One that is gone does not take over: the next one may.
      this.#peer.tell.transferLead(fit[attempt % fit.length].id)
      await pause(this.#machine, AGAIN_MS)
    }
  }
}

assert(VOTERS_MAX % 2 === 1, 'an even number of voters is worth no more than one fewer')
