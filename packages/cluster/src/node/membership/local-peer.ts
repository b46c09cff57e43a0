// Starts this node's Raft peer, an actor on another thread, and tracks whether it can write the metadata.

import type { ActorRef } from '@walrus-log/actors'
import { entryUrl } from '@walrus-log/actors/internal/runtime/entries.js'
import { systemErrorCode, WalrusError } from '@walrus-log/core'
import { Metadata } from '../../controller/metadata.js'
import type { RaftPeer, RaftUser } from '../../controller/raft.actor.js'
import type { Actors, Machine } from '../../machine.js'
import { SECURITY_KEY } from '../../metadata/catalog.js'
import type { Address } from '../../net/link.js'
import { FAILURE_TIMEOUT_MS, type FilledNodeOptions } from '../options.js'
import { adoptedRegisters } from './adoption.js'
import type { NodeMembership } from './membership.js'

export const PEER_NAME = 'raft'
/** The mailbox size. It has room for several chunks of large partitions, and a snapshot of the metadata. */
export const MAILBOX_BYTES = 64 * 1024 * 1024

/** The peer replays its log into the parts as it starts, so they must exist first. Until it has started, messages throw `ASK_TIMEOUT`. */
export class LocalPeer {
  readonly #machine: Machine
  readonly #settings: FilledNodeOptions
  readonly #membership: NodeMembership
  #ref: ActorRef<RaftPeer> | undefined
  #failure: { message: string; atMs: number } | undefined
  /** Set while the peer is blocked on its disk. */
  isHanging = false

  constructor(machine: Machine, settings: FilledNodeOptions, membership: NodeMembership) {
    this.#machine = machine
    this.#settings = settings
    this.#membership = membership
  }

  async start(system: Actors, user: ActorRef<RaftUser>, own: Address): Promise<void> {
    const { directory, identity } = this.#membership
    const first = identity.isFounder ? founding(this.#machine, this.#membership, own) : undefined
    const url = entryUrl('node-raft')
    this.#ref = await system
      .spawn<typeof import('../../controller/raft.actor.js')>(url, {
        name: PEER_NAME,
        mailbox: { bytesMax: MAILBOX_BYTES },
        // Restart without limit, because a full disk may have room again at any time.
        supervision: { restartsMax: Number.MAX_SAFE_INTEGER, pauseMsMax: 1000 },
        args: { id: identity.node, directory, user, founding: first },
      })
      .catch((error: Error) => {
        throw isStoreLost(error.cause) ? storeLost(identity.node, error.cause as Error) : error
      })
  }

  get isStarted(): boolean {
    return this.#ref !== undefined
  }

  get ask(): ActorRef<RaftPeer>['ask'] {
    return this.#started.ask
  }

  get tell(): ActorRef<RaftPeer>['tell'] {
    return this.#started.tell
  }

  get offer(): ActorRef<RaftPeer>['offer'] {
    return this.#started.offer
  }

  get #started(): ActorRef<RaftPeer> {
    if (this.#ref === undefined) throw starting(this.#settings.nodeId)
    return this.#ref
  }

  failed(error: Error): void {
    if (!isStoreLost(error)) {
      this.#failure = { message: error.message, atMs: this.#machine.nowMs() }
      this.#settings.onEvent?.({ type: 'peer-failed', message: error.message })
      // During startup, `start` reports this error instead.
    } else if (this.isStarted) this.#membership.end(storeLost(this.#settings.nodeId, error))
  }

  /** The reason why the metadata cannot be written, or undefined if it can. */
  get obstacle(): string | undefined {
    if (this.isHanging) return 'its disk does not answer'
    const failure = this.#failure
    return failure !== undefined && this.#machine.nowMs() - failure.atMs < FAILURE_TIMEOUT_MS
      ? failure.message
      : undefined
  }
}

export const starting = (node: number): WalrusError => new WalrusError('ASK_TIMEOUT', `node ${node} is starting; retry`)

/** The initial state of a new cluster. Used only by a peer whose log is empty. */
function founding({ fs }: Machine, { directory, identity }: NodeMembership, { host, port }: Address) {
  const members = [{ id: identity.node, isVoter: true, context: `${host}:${port}` }]
  const secure = identity.security?.isSecure ? [[SECURITY_KEY, { isSecure: true }] satisfies [string, unknown]] : []
  return { members, data: Metadata.founding([...adoptedRegisters(fs, directory), ...secure]) }
}

const isStoreLost = (error: unknown): boolean => systemErrorCode(error) === 'SEGMENT_CORRUPT'

/** The error for a lost Raft log. Without the log, the node could break its earlier votes, and a founder would create its cluster again. */
function storeLost(node: number, cause: Error): WalrusError {
  const [damage] = cause.message.replace('SEGMENT_CORRUPT: ', '').split(/ \(if it was restored|; /)
  const message = `the folder raft of node ${node} is lost or damaged (${damage}), and its votes and promises cannot be recovered from other nodes; start a node with a new id, an empty directory and --join, then 'walrus cluster remove ${node}'`
  return new WalrusError('INVALID_ARGUMENT', message, { cause, field: 'dataDir' })
}
