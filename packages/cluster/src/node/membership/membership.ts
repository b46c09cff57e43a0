// This node's identity, which peers it accepts, and whether it is still a member of its cluster.

import { WalrusError } from '@walrus-log/core'
import type { Machine } from '../../machine.js'
import type { Catalog } from '../../metadata/catalog.js'
import { nameOf } from '../../net/addresses.js'
import { type Address, type Hello, type Refusal, VERSIONS } from '../../net/wire/messages.js'
import { type FilledNodeOptions, hasSecret } from '../options.js'
import { beginLife, type Identity, writeIdentity } from './identity.js'
import { OLDER_COPY, OTHER_CLUSTER, refusalOf, storeMismatch, storeNeeded } from './node-admission.js'

/** What the failure detector knows and does about a second process with a member's id. */
export interface Peers {
  isHeard(node: number): boolean
  reportCopy(node: number): void
}

export class NodeMembership {
  readonly #machine: Machine
  /** Of this node alone. */
  readonly directory: string
  readonly #options: FilledNodeOptions
  #identity: Identity
  /** Where other nodes reach this one, once it listens. */
  at: Address | undefined
  /** What this node knows of its cluster, once that is anything. */
  catalog: Catalog | undefined
  peers: Peers | undefined
  /** See `Hello`. */
  readonly #began: Pick<Hello, 'start' | 'stamp'>
  /** The newest incarnation of each node that was accepted. */
  readonly #admitted = new Map<number, Pick<Hello, 'generation' | 'start'>>()
  /** The directory is an older copy. It may be part of a backup, so nothing more is written to `node.json`. */
  #isOlderCopy = false
  #isPrunedOnDisk = false
  /** A cluster has this node's id, and this directory is empty. */
  isKnownElsewhere = false
  /** Why another node last refused this one; nodes keep retrying, and report it each time. */
  #refusal: string | undefined
  #exclude!: (error: WalrusError) => void
  /** Rejects when the node has no part in its cluster any more, or cannot do it. */
  readonly excluded = new Promise<never>((_, reject) => {
    this.#exclude = reject
  })

  /** Counts a start of the node. Throws where the directory has none for it. */
  constructor(machine: Machine, directory: string, options: FilledNodeOptions) {
    this.#machine = machine
    this.directory = directory
    this.#options = options
    this.#identity = beginLife(machine, directory, options.nodeId, hasSecret(options))
    this.excluded.catch(() => {})
    const { store, stamp } = this.#identity
    this.#began = { start: machine.randomBytes(8).toString('hex'), ...(stamp !== undefined && { stamp }) }
    if (options.store !== undefined || store === undefined) return
    if (store.isActive)
      throw new WalrusError('INVALID_ARGUMENT', storeNeeded(options.nodeId, store.url), { field: 'store' })
    this.remember({ store: undefined })
  }

  get identity(): Readonly<Identity> {
    return this.#identity
  }

  /** Whether it knows no other node. */
  get isAlone(): boolean {
    return Object.keys(this.#identity.places).every((id) => Number(id) === this.#identity.node)
  }

  remember(change: Partial<Identity>): void {
    this.assume(change)
    if (!this.#isOlderCopy) writeIdentity(this.#machine.fs, this.directory, this.#identity)
  }

  /** The same in memory only. */
  assume(change: Partial<Identity>): void {
    this.#identity = { ...this.#identity, ...change }
  }

  /** What ends this node, if the metadata names a store that it does not have. */
  get storeError(): WalrusError | undefined {
    const mismatch = this.catalog && storeMismatch(this.hello(), this.#identity, this.catalog)
    return mismatch === undefined ? undefined : new WalrusError('INVALID_ARGUMENT', mismatch, { field: 'store' })
  }

  hello(): Hello {
    const { node, generation, disk, cluster, security, store } = this.#identity
    return {
      ...VERSIONS,
      node,
      generation,
      disk,
      cluster,
      canPrune: true,
      ...this.#began,
      ...(this.at && { at: this.at }),
      ...(security && { security }),
      ...(store && { store: store.id }),
    }
  }

  /** Why another node is not to be talked to, if it is not. */
  check(hello: Hello): Refusal | undefined {
    const { node, disk, cluster } = this.#identity
    if (cluster === '' && hello.disk === disk)
      return { reason: "the address to join is this node's own; pass the address of a cluster member", isFinal: false }
    if (cluster === '' && hello.cluster !== '' && this.#options.join.length === 0) {
      this.isKnownElsewhere = true
      return { reason: `node ${node} belongs to no cluster yet`, isFinal: false }
    }
    // While plain links are allowed, a greeting proves nothing.
    const isMistaken = hello.callee === node && cluster !== '' && hello.cluster !== cluster && !this.#options.allowPlain
    if (isMistaken && hello.at !== undefined) this.contest(hello.at)
    const refusal = refusalOf(hello, this.#identity, this.catalog) ?? this.#besideOriginal(hello)
    const { generation, start } = hello
    if (refusal === undefined && generation > (this.#admitted.get(hello.node)?.generation ?? 0))
      this.#admitted.set(hello.node, { generation, ...(start !== undefined && { start }) })
    return refusal
  }

  /** Whether another node has greeted this one in the incarnation that the metadata has for it. */
  get hasMetRegistered(): boolean {
    return [...this.#admitted].some(
      ([node, { generation }]) =>
        node !== this.#identity.node && this.catalog?.nodes.get(node)?.generation === generation,
    )
  }

  /** A copy of a running node's directory has the current stamp. It waits until the original has raised that, or has fallen silent. */
  #besideOriginal({ node, start, at }: Hello): Refusal | undefined {
    const known = this.catalog?.nodes.get(node)
    if (known?.start === undefined || known.start === start || known.isLeaving || at === undefined) return undefined
    if (at.host === known.host && at.port === known.port) return undefined
    if (this.#admitted.get(node)?.start !== known.start || !this.peers?.isHeard(node)) return undefined
    this.peers.reportCopy(node)
    return { reason: `node ${node} is running at ${nameOf(known)}; stop it before you move it`, isFinal: false }
  }

  /**
   * A node of another cluster expects this one to be a member. If this node has begun its cluster and is still alone, its directory is
   * most likely the mount point of its disk, and clients must not go on writing there.
   */
  contest(other: Address): void {
    const { node, isFounder } = this.#identity
    if (!isFounder || !this.isAlone || this.#options.join.length > 0) return
    const message = `${this.directory} ${OTHER_CLUSTER} than the node at ${nameOf(other)}, because node ${node} was started with an empty directory; mount its disk, or stop the other cluster's nodes. Keep this directory if clients have written to it`
    this.end(new WalrusError('INVALID_ARGUMENT', message, { field: 'dataDir' }))
    try {
      if (!this.#identity.isContested) this.remember({ isContested: true })
    } catch {
      // The next start is contested again.
    }
  }

  /** Notes that an earlier release must not start here. To be called with each beat. */
  notePruned(): void {
    if (this.#isPrunedOnDisk || this.catalog?.isPruned !== true) return
    this.remember({ isPruned: true })
    this.#isPrunedOnDisk = true
  }

  /** Another node does not talk to this one, or this one knows itself why none will. */
  refused({ reason, isFinal }: Refusal): void {
    // A node that is about to join learns it by the answer to that.
    if (reason === this.#refusal || this.#identity.cluster === '') return
    this.#refusal = reason
    this.#options.onEvent?.({ type: isFinal ? 'excluded' : 'refused', reason })
    if (!isFinal) return
    this.#isOlderCopy ||= reason.includes(OLDER_COPY)
    this.end(new WalrusError(this.#isOlderCopy ? 'INVALID_ARGUMENT' : 'CLOSED', reason))
    this.remember({ excluded: reason })
  }

  /** The node cannot do its part any more. */
  end(error: WalrusError): void {
    this.#exclude(error)
  }

  /** Whether the metadata says that the node has no part in the cluster any more. */
  isExcluded(): boolean {
    const refusal = refusalOf(this.hello(), this.#identity, this.catalog)
    if (refusal !== undefined) this.refused(refusal)
    return refusal !== undefined
  }
}
