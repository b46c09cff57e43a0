// Forwards metadata proposals and reads to the Raft leader, and changes the membership of the Raft group.

import type { ActorRef } from '@walrus-log/actors'
import { assert, OpenRequests, type Remote, type Timer, WalrusError } from '@walrus-log/core'
import type { RaftGroup } from '../../controller/metadata.js'
import type { RaftPeer } from '../../controller/raft.actor.js'
import { requireProposal } from '../../controller/shapes.js'
import { type Machine, pause } from '../../machine.js'
import type { NodeCalls } from '../../net/calls/node-calls.js'
import type { Address } from '../../net/link.js'
import type { Links } from '../../net/links.js'
import type { MembersChange, ProposalResult, ReadAnswer } from '../../raft/raft.js'

/** Five voters tolerate two failures, and more would slow every metadata change. Further nodes replicate the metadata without voting. */
export const VOTERS_MAX = 5
const ASK_MS = 2000
const RETRY_MS = 200
/** How often the leader checks whether a membership change is committed. */
const COMMITTED_MS = 10
/** The maximum number of attempts, chosen so that the retries last as long as a leader election may take. */
const ATTEMPTS_MAX = 20

type Peer = Pick<ActorRef<RaftPeer>, 'ask' | 'offer'>

export class RaftVoters implements Omit<RaftGroup, 'compact'> {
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

  /** The calls that this node answers as the Raft leader. */
  readonly methods = {
    propose: (data: Uint8Array) => {
      requireProposal(data)
      return this.#peer.ask.propose(data)
    },
    readIndex: () => this.#readHere(),
    changeMembers: (change: MembersChange) => this.#changeHere(change),
  }

  /** The Raft leader's calls, local or remote. */
  async #leader(): Promise<Pick<Remote<NodeCalls>, keyof typeof this.methods>> {
    const { leader } = await this.#peer.ask.status()
    if (leader === this.#node) return this.methods
    if (leader === 0) throw new WalrusError('ASK_TIMEOUT', 'there is no Raft leader now; retry')
    return this.#links.to(leader)
  }

  async propose(data: Uint8Array): Promise<ProposalResult> {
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
        this.#peer.offer.read(id)
      })
      .finally(() => timer.cancel())
  }

  /** Resolves once the change is committed or refused. */
  async #changeHere(change: MembersChange): Promise<ProposalResult> {
    if (change.type === 'remove' && change.data !== undefined) requireProposal(change.data)
    const proposed = await this.#peer.ask.changeMembers(change)
    // A leader cannot apply this change to itself, so hand over and let the caller retry. This node may stop before the handover completes.
    if (proposed.refused === 'isLeader') void this.transferLeadership().catch(() => {})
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

  /** Adds a node as a non-voter. An existing member is unchanged. Rejects with `ASK_TIMEOUT` if the change is not possible now. */
  async add(id: number, { host, port }: Address): Promise<void> {
    await this.#change({ type: 'set', member: { id, isVoter: false, context: `${host}:${port}` } })
  }

  /** Makes this node a voter once it has caught up, unless there are already `VOTERS_MAX`. */
  async becomeVoter(): Promise<void> {
    for (;;) {
      const { members } = await this.#peer.ask.status()
      const own = members.find(({ id }) => id === this.#node)
      if (own === undefined || own.isVoter || members.filter(({ isVoter }) => isVoter).length >= VOTERS_MAX) return
      await this.#change({ type: 'set', member: { ...own, isVoter: true } }).catch((error) => {
        if (error.code !== 'ASK_TIMEOUT') throw error
      })
      await pause(this.#machine, RETRY_MS)
    }
  }

  /**
   * Removes a node with one entry that also carries `data` and follows the entry `after`. Rejects with `ASK_TIMEOUT` if that is not
   * possible now. If the node is the leader, this also starts a handover.
   */
  async remove(id: number, data?: Uint8Array, after?: number): Promise<void> {
    await this.#change({ type: 'remove', id, data, after })
  }

  async #change(change: MembersChange): Promise<void> {
    const proposed = await (await this.#leader()).changeMembers(change)
    const { refused } = proposed
    // `noSuchMember` and `isVoter` mean that the change is already in effect.
    if (refused === undefined || refused === 'noSuchMember' || refused === 'isVoter') return
    throw new WalrusError('ASK_TIMEOUT', `the members cannot be changed now (${refused}); retry`)
  }

  /** If this node is the Raft leader, transfers leadership to one of `others`, or to any voter. Resolves once another node leads. */
  async transferLeadership(others?: readonly number[]): Promise<void> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const { leader, members } = await this.#peer.ask.status()
      const fit = members.filter(({ id, isVoter }) => isVoter && id !== this.#node && (others?.includes(id) ?? true))
      if ((leader !== 0 && leader !== this.#node) || fit.length === 0) return
      // Try the candidates in turn, because one may be down.
      this.#peer.offer.transferLead(fit[attempt % fit.length].id)
      await pause(this.#machine, RETRY_MS)
    }
  }
}

assert(VOTERS_MAX % 2 === 1, 'an even number of voters is worth no more than one fewer')
