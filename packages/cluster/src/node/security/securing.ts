// Tracks whether the cluster is secure: the register, this node's note of it in `node.json`, and `walrus cluster secure`.
//
// Invariant: the note's version never decreases. A starting node replays old states of the register, so it follows the register only after
// its first refresh. Until then it learns the mode from the greetings of TLS peers.

import { WalrusError } from '@walrus-log/core'
import { pause } from '../../machine.js'
import { type NodeEntry, nodeKey, SECURITY_KEY, type SecurityNote } from '../../metadata/catalog.js'
import type { AdmissionReport } from '../../net/access/admission.js'
import type { ClusterStatus } from '../../net/calls/node-calls.js'
import type { Hello } from '../../net/wire/messages.js'
import type { NodeSecurityStatus, SecuringResult } from '../../security/status.js'
import { TOKEN_PREFIX } from '../../security/token-entries.js'
import { secretMissing } from '../membership/identity.js'
import type { NodeMembership } from '../membership/membership.js'
import { FAILURE_TIMEOUT_MS, hasSecret, isTlsOnly } from '../options.js'
import type { Part, PartDependencies } from '../part.js'
import type { NodeSecurity } from './node-security.js'

interface SecuringOptions
  extends PartDependencies<'membership' | 'security' | 'majority' | 'metadata' | 'catalog' | 'peers' | 'links'> {
  mode: SecurityMode
  /** The connections at all client ports of this node. */
  clients: () => AdmissionReport
}

const POLL_MS = 50

/** This node's note of the mode, which is available before the node has any metadata. */
export class SecurityMode implements Part {
  readonly #membership: NodeMembership
  readonly #security: NodeSecurity
  /** False while the note is only in memory, because writing it failed. */
  #isWritten = true
  isSecuredOnDisk: boolean

  constructor(membership: NodeMembership, security: NodeSecurity) {
    this.#membership = membership
    this.#security = security
    this.isSecuredOnDisk = this.note.isSecure
    security.setSecure(this.note.isSecure)
  }

  get note(): SecurityNote {
    return this.#membership.identity.security ?? { isSecure: false, version: 0 }
  }

  /** Call only for greetings that arrived over TLS. */
  greeted({ cluster, security }: Hello): void {
    if (security !== undefined && cluster === this.#membership.identity.cluster) this.learn(security)
  }

  learn({ isSecure, version }: SecurityNote): void {
    const before = this.note
    if (version <= before.version) return
    this.#write({ isSecure, version })
    if (isSecure !== before.isSecure) this.#security.setSecure(isSecure)
  }

  #write(security: SecurityNote): void {
    try {
      this.#membership.remember({ security })
      this.#isWritten = true
      this.isSecuredOnDisk = security.isSecure
    } catch {
      this.#isWritten = false
    }
  }

  tick(): void {
    if (!this.#isWritten) this.#write(this.note)
  }
}

export class Securing implements Part {
  readonly #options: SecuringOptions
  #isCurrent = false
  #isRegistered = false
  /** Read from the entry that this node registered at its previous start. Undefined if there was no entry. */
  #wasTlsOnly: boolean | undefined

  constructor(options: SecuringOptions) {
    this.#options = options
  }

  readonly methods = {
    secure: (isSecure: boolean) => this.#secure(isSecure),
    security: () => this.#ownStatus(),
  }

  changed(keys: readonly string[]): void {
    if (keys.includes(SECURITY_KEY)) this.#follow()
    if (keys.some((key) => key.startsWith(TOKEN_PREFIX))) this.#options.security.publish()
  }

  /** Refreshes the metadata, and follows its register from then on. */
  async refresh(): Promise<void> {
    const { metadata, catalog } = this.#options
    await metadata.refresh()
    if (this.#isCurrent) return
    const before = catalog.nodes.get(this.#options.settings.nodeId)
    this.#wasTlsOnly = before && before.isTlsOnly === true
    this.#isCurrent = true
    this.#follow()
  }

  #follow(): void {
    const { settings, membership, catalog } = this.#options
    if (!this.#isCurrent) return
    if (catalog.security.isSecure && !hasSecret(settings)) membership.end(secretMissing(membership.directory))
    else this.#options.mode.learn(catalog.security)
  }

  /**
   * The security fields of this node's entry. Call after a refresh, before each attempt to write the entry. The write must be conditional
   * on `expected`, so that a node without a secret cannot register while the cluster is being secured.
   */
  registration(): { fields: Pick<NodeEntry, 'keyIds' | 'isTlsOnly'>; expected: [string, number] } {
    const { settings, membership, security, catalog } = this.#options
    if (catalog.security.isSecure && !hasSecret(settings)) throw secretMissing(membership.directory)
    const fields = hasSecret(settings) ? { keyIds: security.secret.keyIds, isTlsOnly: isTlsOnly(settings) } : {}
    return { fields, expected: [SECURITY_KEY, catalog.security.version] }
  }

  /** Secures the cluster when the last member drops `--allow-plain`. Otherwise a forgotten flag could later allow plain connections again. */
  async registered(): Promise<void> {
    const { catalog } = this.#options
    this.#isRegistered = true
    await this.publishKeys()
    const isDue = (): boolean =>
      !catalog.security.isSecure &&
      [...catalog.nodes.values()].every((entry) => entry.isTlsOnly) &&
      this.#obstacle() === undefined
    while (this.#wasTlsOnly === false && isDue()) await this.#trySet(true)
  }

  /** Updates the key ids in this node's entry to match its secret. */
  async publishKeys(): Promise<void> {
    const { settings, security, metadata, catalog } = this.#options
    const key = nodeKey(settings.nodeId)
    while (this.#isRegistered) {
      const { keyIds } = security.secret
      const entry = catalog.nodes.get(settings.nodeId)
      if (entry?.keyIds === undefined || entry.keyIds.join() === keyIds.join()) return
      if (entry.generation !== this.#options.membership.identity.generation) return
      const expected: [string, number][] = [[key, metadata.registers.versionOf(key)]]
      await metadata.change({ expected, set: [[key, { ...entry, keyIds }]] })
    }
  }

  /** Implements `walrus cluster secure`, or `--undo` if `isSecure` is false. */
  async #secure(isSecure: boolean): Promise<SecuringResult> {
    const { metadata, catalog } = this.#options
    for (;;) {
      await metadata.refresh(this.#options.majority.signal)
      if (catalog.security.isSecure === isSecure) break
      const obstacle = isSecure ? this.#obstacle() : undefined
      if (obstacle !== undefined)
        throw new WalrusError('INVALID_ARGUMENT', `the cluster cannot be secured yet: ${obstacle}`)
      await this.#trySet(isSecure)
    }
    const nodes = [...catalog.nodes.keys()].sort((one, other) => one - other)
    const confirmed = await Promise.all(nodes.map((node) => this.#confirms(node, isSecure)))
    return { unconfirmed: nodes.filter((_, index) => !confirmed[index]) }
  }

  #trySet(isSecure: boolean): Promise<boolean> {
    const { metadata, catalog, peers } = this.#options
    const nodes = new Set([...catalog.nodes.keys(), ...Object.keys(peers.places).map(Number)])
    const keys = [SECURITY_KEY, ...[...nodes].map(nodeKey)]
    const expected = keys.map((key): [string, number] => [key, metadata.registers.versionOf(key)])
    return metadata.change({ expected, set: [[SECURITY_KEY, { isSecure }]] })
  }

  /** The reason why securing the cluster would cut off a node, if any. A node that is down is judged by the secret that it last started with. */
  #obstacle(): string | undefined {
    const { catalog, peers } = this.#options
    const members = [...catalog.nodes].sort(([one], [other]) => one - other)
    const without = members.filter(([, { keyIds }]) => keyIds === undefined).map(([id]) => id)
    if (without.length > 0)
      return `there is no secret on ${namesOf(without)}; restart each such node with --secret-file and --allow-plain, or remove it`
    const unknown = Object.entries(peers.places)
      .filter(([id, { generation }]) => {
        const entry = catalog.nodes.get(Number(id))
        return entry === undefined ? peers.isAlive(Number(id)) : entry.generation < generation
      })
      .map(([id]) => Number(id))
    if (unknown.length > 0)
      return `the last start of ${namesOf(unknown)} has not completed, so its secret is unknown; retry when 'walrus cluster status' shows it up, or remove it`
    const isEverywhere = (keyId: string): boolean => members.every(([, { keyIds }]) => keyIds!.includes(keyId))
    if (members.some(([, { keyIds }]) => keyIds!.some(isEverywhere))) return undefined
    const each = members.map(([id, { keyIds }]) => `node ${id} has ${keyIds!.join(' and ')}`).join(', ')
    return `no line of the secret is on all nodes (${each}); copy the same secret file to each node`
  }

  async #confirms(node: number, isSecure: boolean): Promise<boolean> {
    const { machine, peers } = this.#options
    for (const endMs = machine.nowMs() + FAILURE_TIMEOUT_MS; machine.nowMs() < endMs; await pause(machine, POLL_MS)) {
      if (!peers.isAlive(node)) return false
      const isSecured = await this.#statusOf(node).then(
        (status) => status.isSecured,
        () => undefined,
      )
      if (isSecured === isSecure) return true
    }
    return false
  }

  #statusOf(node: number): Promise<NodeSecurityStatus> {
    const { settings, links } = this.#options
    return node === settings.nodeId ? this.#ownStatus() : links.to(node).security()
  }

  /** A new mode is reported only once it is on disk and all threads have it. */
  async #ownStatus(): Promise<NodeSecurityStatus> {
    const { security, clients } = this.#options
    const isSecured = this.#options.mode.isSecuredOnDisk
    await security.published()
    return { ...security.status(), isSecured, plainClients: clients().plainHosts }
  }

  /** Adds the cluster's mode, and the status of each node that answers. */
  async addTo(pending: Promise<ClusterStatus>): Promise<ClusterStatus> {
    const { settings, mode, catalog, peers } = this.#options
    const alive = [...catalog.nodes.keys()].filter((id) => peers.isAlive(id))
    const [status, ...found] = await Promise.all([
      pending,
      ...alive.map((id) => this.#statusOf(id).catch(() => undefined)),
    ])
    const nodes = status.nodes.map((node) => {
      const security = found[alive.indexOf(node.id)]
      return security === undefined ? node : { ...node, security }
    })
    const hasSecrets = hasSecret(settings) || [...catalog.nodes.values()].some(({ keyIds }) => keyIds !== undefined)
    return { ...status, nodes, security: mode.note.isSecure ? 'secure' : hasSecrets ? 'migrating' : 'none' }
  }
}

const namesOf = (nodes: readonly number[]): string => `${nodes.length === 1 ? 'node' : 'nodes'} ${nodes.join(', ')}`
