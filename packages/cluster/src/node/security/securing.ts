// Whether the cluster is secure: the register that says so, this node's note of it in `node.json`, and `walrus cluster secure`.
//
// Invariant: the note's version never falls. A starting node replays old states of the register, so it follows the register only after
// its first refresh. Until then it learns from the greetings of TLS peers.

import { systemErrorCode, WalrusError } from '@walrus-log/core'
import type { Metadata } from '../../controller/metadata.js'
import { type Machine, pause } from '../../machine.js'
import { type Catalog, type NodeEntry, nodeKey, SECURITY_KEY, type SecurityNote } from '../../metadata/catalog.js'
import type { AdmissionReport } from '../../net/access/admission.js'
import type { ClusterStatus } from '../../net/calls/node-calls.js'
import type { Links } from '../../net/links.js'
import type { Hello } from '../../net/wire/messages.js'
import type { NodeSecurityStatus, Secured } from '../../security/status.js'
import { TOKEN_PREFIX } from '../../security/token-entries.js'
import type { FailureDetector } from '../membership/failure-detector.js'
import { secretMissing } from '../membership/identity.js'
import type { NodeMembership } from '../membership/membership.js'
import { type FilledNodeOptions, GONE_MS, hasSecret, isTlsOnly } from '../options.js'
import type { NodeSecurity } from './node-security.js'

export interface SecuringOptions {
  machine: Machine
  settings: FilledNodeOptions
  standing: NodeMembership
  security: NodeSecurity
  /** Its signal aborts while there is no majority. */
  majority: { readonly signal: AbortSignal }
  /** Filled as the node starts. Only `greeted` is called before they are all there. */
  parts: { metadata: Metadata; catalog: Catalog; neighbours: FailureDetector; links: Links }
  /** The connections at all client ports of this node. */
  clients: () => AdmissionReport
}

const LOOK_MS = 50

export class Securing {
  readonly #options: SecuringOptions
  #isCurrent = false
  #isRegistered = false
  /** Of this node's entry from its last start. Undefined: there was none. */
  #wasTlsOnly: boolean | undefined
  /** False while the note is only in memory, because the disk has refused it. */
  #isWritten = true
  #isSecuredOnDisk = false

  constructor(options: SecuringOptions) {
    this.#options = options
    this.#isSecuredOnDisk = this.#note.isSecure
    options.security.setSecure(this.#note.isSecure)
  }

  readonly methods = {
    secure: (isSecure: boolean) => this.#secure(isSecure),
    security: () => this.#ownStatus(),
  }

  get #note(): SecurityNote {
    return this.#options.standing.identity.security ?? { isSecure: false, version: 0 }
  }

  /** Only for greetings that came over TLS. */
  greeted({ cluster, security }: Hello): void {
    if (security !== undefined && cluster === this.#options.standing.identity.cluster) this.#learn(security)
  }

  /** Registers have changed. */
  changed(keys: readonly string[]): void {
    if (keys.includes(SECURITY_KEY)) this.#follow()
    if (keys.some((key) => key.startsWith(TOKEN_PREFIX))) this.#options.security.publish()
  }

  /** Refreshes the metadata, and follows its register from then on. */
  async refresh(): Promise<void> {
    const { metadata, catalog } = this.#options.parts
    await metadata.refresh()
    if (this.#isCurrent) return
    const before = catalog.nodes.get(this.#options.settings.nodeId)
    this.#wasTlsOnly = before && before.isTlsOnly === true
    this.#isCurrent = true
    this.#follow()
  }

  #follow(): void {
    const { settings, standing } = this.#options
    const { catalog } = this.#options.parts
    if (!this.#isCurrent) return
    if (catalog.security.isSecure && !hasSecret(settings)) standing.end(secretMissing(standing.directory))
    else this.#learn(catalog.security)
  }

  #learn({ isSecure, version }: SecurityNote): void {
    const before = this.#note
    if (version <= before.version) return
    this.#write({ isSecure, version })
    if (isSecure !== before.isSecure) this.#options.security.setSecure(isSecure)
  }

  #write(security: SecurityNote): void {
    try {
      this.#options.standing.remember({ security })
      this.#isWritten = true
      this.#isSecuredOnDisk = security.isSecure
    } catch {
      this.#isWritten = false
    }
  }

  /** To be called with each of the node's beats. */
  beat(): void {
    if (!this.#isWritten) this.#write(this.#note)
  }

  /**
   * To be called after a refresh, for each attempt to write this node's entry. That change must expect `expected`, and `secure` expects
   * the entries that it has checked, so the two cannot both succeed for a node that has lost its secret.
   */
  registration(): { fields: Pick<NodeEntry, 'keyIds' | 'isTlsOnly'>; expected: [string, number] } {
    const { settings, standing, security } = this.#options
    const { catalog } = this.#options.parts
    if (catalog.security.isSecure && !hasSecret(settings)) throw secretMissing(standing.directory)
    const fields = hasSecret(settings) ? { keyIds: security.secret.keyIds, isTlsOnly: isTlsOnly(settings) } : {}
    return { fields, expected: [SECURITY_KEY, catalog.security.version] }
  }

  /** The last member that drops `--allow-plain` secures the cluster. Otherwise a forgotten flag could open it again. */
  async registered(): Promise<void> {
    const { catalog } = this.#options.parts
    this.#isRegistered = true
    await this.publishKeys()
    const isDue = (): boolean =>
      !catalog.security.isSecure &&
      [...catalog.nodes.values()].every((entry) => entry.isTlsOnly) &&
      this.#obstacle() === undefined
    while (this.#wasTlsOnly === false && isDue()) await this.#trySet(true)
  }

  /** Brings this node's entry up to date with its secret. */
  async publishKeys(): Promise<void> {
    const { settings, security } = this.#options
    const { metadata, catalog } = this.#options.parts
    const key = nodeKey(settings.nodeId)
    while (this.#isRegistered) {
      const { keyIds } = security.secret
      const entry = catalog.nodes.get(settings.nodeId)
      if (entry?.keyIds === undefined || entry.keyIds.join() === keyIds.join()) return
      if (entry.generation !== this.#options.standing.identity.generation) return
      const expected: [string, number][] = [[key, metadata.registers.versionOf(key)]]
      await metadata.change({ expected, set: [[key, { ...entry, keyIds }]] })
    }
  }

  /** Answers `walrus cluster secure`, and with `false` its `--undo`. */
  async #secure(isSecure: boolean): Promise<Secured> {
    const { metadata, catalog } = this.#options.parts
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
    const { metadata, catalog, neighbours } = this.#options.parts
    const nodes = new Set([...catalog.nodes.keys(), ...Object.keys(neighbours.places).map(Number)])
    const keys = [SECURITY_KEY, ...[...nodes].map(nodeKey)]
    const expected = keys.map((key): [string, number] => [key, metadata.registers.versionOf(key)])
    return metadata.change({ expected, set: [[SECURITY_KEY, { isSecure }]] })
  }

  /** Why securing would cut a node off. A node that is down counts with the secret of its last start. */
  #obstacle(): string | undefined {
    const { catalog, neighbours } = this.#options.parts
    const members = [...catalog.nodes].sort(([one], [other]) => one - other)
    const without = members.filter(([, { keyIds }]) => keyIds === undefined).map(([id]) => id)
    if (without.length > 0)
      return `there is no secret on ${namesOf(without)}; restart each such node with --secret-file and --allow-plain, or remove it`
    const unknown = Object.entries(neighbours.places)
      .filter(([id, { generation }]) => {
        const entry = catalog.nodes.get(Number(id))
        return entry === undefined ? neighbours.isAlive(Number(id)) : entry.generation < generation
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
    const { machine, parts } = this.#options
    for (const endMs = machine.nowMs() + GONE_MS; machine.nowMs() < endMs; await pause(machine, LOOK_MS)) {
      if (!parts.neighbours.isAlive(node)) return false
      const isSecured = await this.#statusOf(node).then(
        (status) => status.isSecured,
        // An earlier version is never secured.
        (error) => (systemErrorCode(error) === 'UNKNOWN_MESSAGE' ? false : undefined),
      )
      if (isSecured === isSecure) return true
    }
    return false
  }

  #statusOf(node: number): Promise<NodeSecurityStatus> {
    const { settings, parts } = this.#options
    return node === settings.nodeId ? this.#ownStatus() : parts.links.to(node).security()
  }

  /** A new mode is reported only when it is on the disk and in all threads. */
  async #ownStatus(): Promise<NodeSecurityStatus> {
    const { security, clients } = this.#options
    const isSecured = this.#isSecuredOnDisk
    await security.published()
    return { ...security.status(), isSecured, plainClients: clients().plainHosts }
  }

  /** Adds the cluster's mode, and the status of each node that answers. */
  async addTo(pending: Promise<ClusterStatus>): Promise<ClusterStatus> {
    const { catalog, neighbours } = this.#options.parts
    const alive = [...catalog.nodes.keys()].filter((id) => neighbours.isAlive(id))
    const [status, ...found] = await Promise.all([
      pending,
      ...alive.map((id) => this.#statusOf(id).catch(() => undefined)),
    ])
    const nodes = status.nodes.map((node) => {
      const security = found[alive.indexOf(node.id)]
      return security === undefined ? node : { ...node, security }
    })
    const hasSecrets =
      hasSecret(this.#options.settings) || [...catalog.nodes.values()].some(({ keyIds }) => keyIds !== undefined)
    return { ...status, nodes, security: this.#note.isSecure ? 'secure' : hasSecrets ? 'migrating' : 'none' }
  }
}

const namesOf = (nodes: readonly number[]): string => `${nodes.length === 1 ? 'node' : 'nodes'} ${nodes.join(', ')}`
