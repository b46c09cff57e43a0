// This node's identity, which peers it accepts, and whether it is still a member of its cluster.

import { isDeepEqual, KNOWN_FEATURES, missingFeatures, WalrusError } from '@walrus-log/core'
import type { Machine } from '../../machine.js'
import type { Catalog } from '../../metadata/catalog.js'
import { nameOf } from '../../net/addresses.js'
import { type Address, type Hello, type LinkRefusal, OTHER_CLUSTER, VERSIONS } from '../../net/wire/messages.js'
import { type FilledNodeOptions, hasSecret } from '../options.js'
import { isAdopted } from './adoption.js'
import { beginIncarnation, featureError, type NodeIdentity, writeIdentity } from './identity.js'
import { OLDER_COPY, refusalOf, storeMismatch, storeNeeded } from './node-admission.js'
import { withRoomToStart } from './start-room.js'

/** The part of the failure detector that is needed to handle a second process with a member's id. */
export interface Peers {
  hasRecentHeartbeat(node: number): boolean
  reportCopy(node: number): void
}

export class NodeMembership {
  readonly #machine: Machine
  /** This node's own directory. */
  readonly directory: string
  readonly #options: FilledNodeOptions
  #identity: NodeIdentity
  /** The address at which other nodes reach this one. Set once it listens. */
  at: Address | undefined
  /** Set once the node's parts are assembled. */
  catalog: Catalog | undefined
  peers: Peers | undefined
  readonly #began: Pick<Hello, 'start' | 'stamp'>
  /** The newest incarnation of each node that was accepted. */
  readonly #admitted = new Map<number, Pick<Hello, 'generation' | 'start'>>()
  /** True if the directory is an older copy. It may be part of a backup, so nothing more is written to `node.json`. */
  #isOlderCopy = false
  #featuresOnDisk: readonly string[]
  /** The nodes whose last greeting was refused, with the features in use that they lack. */
  readonly outdated = new Map<number, string[]>()
  /** Whether this node founds a cluster if it has none: it has no address to join, or an operator has prepared its directory. */
  readonly mayFound: boolean
  /** True if this node was about to found a cluster, but has met a node of an existing one. */
  isKnownElsewhere = false
  /** The last refusal from another node. Nodes keep redialling, so repeats are not reported. */
  #refusal: string | undefined
  #exclude!: (error: WalrusError) => void
  /** Rejects when the node is no longer a member of its cluster, or cannot continue. */
  readonly excluded = new Promise<never>((_, reject) => {
    this.#exclude = reject
  })

  /** Begins a new incarnation. Throws if the directory is not usable by this node. */
  constructor(machine: Machine, directory: string, options: FilledNodeOptions) {
    this.#machine = machine
    this.directory = directory
    this.#options = options
    this.#identity = beginIncarnation(machine, directory, options.nodeId, hasSecret(options))
    this.#featuresOnDisk = this.#identity.features ?? []
    this.mayFound = options.join.length === 0 || this.#identity.mayFound === true || isAdopted(machine.fs, directory)
    this.excluded.catch(() => {})
    const { store, stamp } = this.#identity
    this.#began = { start: machine.randomBytes(8).toString('hex'), ...(stamp !== undefined && { stamp }) }
    if (options.store !== undefined || store === undefined) return
    if (store.isActive)
      throw new WalrusError('INVALID_ARGUMENT', storeNeeded(options.nodeId, store.url), { field: 'store' })
    this.remember({ store: undefined })
  }

  get identity(): Readonly<NodeIdentity> {
    return this.#identity
  }

  /** Whether this node knows no other node. */
  get isAlone(): boolean {
    return Object.keys(this.#identity.places).every((id) => Number(id) === this.#identity.node)
  }

  remember(change: Partial<NodeIdentity>): void {
    this.assume(change)
    if (this.#isOlderCopy) return
    const { fs } = this.#machine
    const write = (): void => writeIdentity(fs, this.directory, this.#identity)
    // Until the parts are assembled, a failed write ends the start. Later callers retry, or do without.
    if (this.catalog === undefined) withRoomToStart(fs, this.directory, write)
    else write()
  }

  /** Like `remember`, but without writing `node.json`. */
  assume(change: Partial<NodeIdentity>): void {
    this.#identity = { ...this.#identity, ...change }
  }

  /** A fatal error if the metadata names a store that this node was not started with, or a feature that its release lacks. */
  get mismatch(): WalrusError | undefined {
    if (this.catalog === undefined) return undefined
    const ofStore = storeMismatch(this.hello(), this.#identity, this.catalog)
    if (ofStore === undefined) return featureError(this.catalog.features)
    return new WalrusError('INVALID_ARGUMENT', ofStore, { field: 'store' })
  }

  hello(): Hello {
    const { node, generation, disk, cluster, security, store } = this.#identity
    return {
      ...VERSIONS,
      node,
      generation,
      disk,
      cluster,
      features: KNOWN_FEATURES,
      ...this.#began,
      ...(this.at && { at: this.at }),
      ...(security && { security }),
      ...(store && { store: store.id }),
    }
  }

  /** Returns a refusal if the other node must be rejected. */
  check(hello: Hello): LinkRefusal | undefined {
    const { node, disk, cluster } = this.#identity
    if (cluster === '' && hello.disk === disk)
      return { reason: "the address to join is this node's own; pass the address of a cluster member", isFinal: false }
    if (cluster === '' && hello.cluster !== '' && this.mayFound) {
      this.isKnownElsewhere = true
      return { reason: `node ${node} belongs to no cluster yet`, isFinal: false }
    }
    // Do not contest while plain links are allowed, because a forged greeting could then stop this node.
    const isMistaken = hello.callee === node && cluster !== '' && hello.cluster !== cluster && !this.#options.allowPlain
    if (isMistaken && hello.at !== undefined) this.contest(hello.at)
    const refusal =
      refusalOf(hello, this.#identity, this.catalog) ?? this.#checkFeatures(hello) ?? this.#besideOriginal(hello)
    const { generation, start } = hello
    if (refusal === undefined && generation > (this.#admitted.get(hello.node)?.generation ?? 0))
      this.#admitted.set(hello.node, { generation, ...(start !== undefined && { start }) })
    return refusal
  }

  /** Refuses a node whose release lacks a feature in use. `node.json` names those features until the metadata has been replayed. */
  #checkFeatures(hello: Hello): LinkRefusal | undefined {
    const { node } = hello
    // CLI commands identify themselves as node 0.
    if (node === 0) return undefined
    const used = new Set([...(this.#identity.features ?? []), ...(this.catalog?.features ?? [])])
    const missing = missingFeatures(used, hello.features ?? []).sort()
    this.outdated.delete(node)
    if (missing.length === 0) return undefined
    if (this.catalog?.nodes.has(node)) this.outdated.set(node, missing)
    const reason = `this cluster uses features that the release of node ${node} lacks (${missing.join(', ')}); upgrade it`
    return { reason, isFinal: false }
  }

  /** Whether another node has greeted this one as its currently registered incarnation. */
  get hasMetRegistered(): boolean {
    return [...this.#admitted].some(
      ([node, { generation }]) =>
        node !== this.#identity.node && this.catalog?.nodes.get(node)?.generation === generation,
    )
  }

  /** A copy of a running node's directory has the current stamp. It is refused until the original raises the stamp or goes silent. */
  #besideOriginal({ node, start, at }: Hello): LinkRefusal | undefined {
    const known = this.catalog?.nodes.get(node)
    if (known?.start === undefined || known.start === start || known.isLeaving || at === undefined) return undefined
    if (at.host === known.host && at.port === known.port) return undefined
    if (this.#admitted.get(node)?.start !== known.start || !this.peers?.hasRecentHeartbeat(node)) return undefined
    this.peers.reportCopy(node)
    return { reason: `node ${node} is running at ${nameOf(known)}; stop it before you move it`, isFinal: false }
  }

  /**
   * Call when a node of another cluster expects this one to be a member. If this node founded its cluster and is still alone, its directory
   * is most likely an empty mount point, and clients must not keep writing there.
   */
  contest(other: Address): void {
    const { node, isFounder } = this.#identity
    if (!isFounder || !this.isAlone || this.#options.join.length > 0) return
    const message = `${this.directory} ${OTHER_CLUSTER} than the node at ${nameOf(other)}, because node ${node} was started with an empty directory; mount its disk, or stop the other cluster's nodes. Keep this directory if clients have written to it`
    this.end(new WalrusError('INVALID_ARGUMENT', message, { field: 'dataDir' }))
    try {
      if (!this.#identity.isContested) this.remember({ isContested: true })
    } catch {
      // Ignore the failure, because the other cluster will contest the next start too.
    }
  }

  /** Records the features in use, so that a release without them does not start in this directory. The catalog must have caught up. */
  noteFeatures(): void {
    const features = [...this.catalog!.features].sort()
    if (isDeepEqual(features, this.#featuresOnDisk)) return
    this.remember({ features })
    this.#featuresOnDisk = features
  }

  /** Handles a refusal from another node, or one that this node has derived from the metadata. */
  refused({ reason, isFinal }: LinkRefusal): void {
    // Do not report a refusal while joining, because the answer to `join` gives the reason.
    if (reason === this.#refusal || this.#identity.cluster === '') return
    this.#refusal = reason
    this.#options.onEvent?.({ type: isFinal ? 'excluded' : 'refused', reason })
    if (!isFinal) return
    this.#isOlderCopy ||= reason.includes(OLDER_COPY)
    this.end(new WalrusError(this.#isOlderCopy ? 'INVALID_ARGUMENT' : 'CLOSED', reason))
    this.remember({ excluded: reason })
  }

  /** Reports a fatal error through `excluded`. */
  end(error: WalrusError): void {
    this.#exclude(error)
  }

  /** Whether the metadata shows that this node is no longer a member. */
  isExcluded(): boolean {
    const refusal = refusalOf(this.hello(), this.#identity, this.catalog)
    if (refusal !== undefined) this.refused(refusal)
    return refusal !== undefined
  }
}
