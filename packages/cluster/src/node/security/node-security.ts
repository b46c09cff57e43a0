// Combines a node's secret, its certificates, the tokens and the cluster's mode into one `SecurityState`, and sends it to all its threads.

import { isLoopback } from '@walrus-log/core'
import type { NodeMachine } from '../../machine.js'
import type { Registers } from '../../metadata/registers.js'
import { type RefusalNotice, refusalText } from '../../net/access/refusals.js'
import { isWildcard } from '../../net/addresses.js'
import { type CertificateExpiry, OwnCertificateFiles } from '../../security/own-certificates.js'
import type { NodeSecurityStatus } from '../../security/status.js'
import { accessStateOf } from '../../security/token-entries.js'
import type { FilledNodeOptions } from '../options.js'
import { NodeSecret } from './node-secret.js'
import { PortSecurity, type SecurityState } from './port-security.js'

/** Other threads of the node that have ports. */
export interface SecuredThreads {
  /** Resolves once all threads have the state, or are considered hung. */
  secure(state: SecurityState): Promise<void>
}

export interface MetadataSource {
  registers: Registers
  /** Resolves when `registers` is up to date, and `setSecure` has been called if the mode has changed. */
  refresh(): Promise<void>
}

export class NodeSecurity {
  /** The ports of thread 0. */
  readonly ports: PortSecurity
  readonly secret: NodeSecret
  state: SecurityState
  /** Called after each new state has been applied to the client connections of thread 0. */
  onChange: () => void = () => {}
  readonly #machine: NodeMachine
  readonly #settings: FilledNodeOptions
  readonly #certificates: OwnCertificateFiles
  readonly #threads: SecuredThreads[] = []
  #metadata: MetadataSource | undefined
  /** The cluster is assumed to be secure until `node.json` has been read. */
  #isSecure = true
  #isCurrent = false
  #published: Promise<unknown> = Promise.resolve()

  /** Throws `INVALID_ARGUMENT` if the options or their files cannot be used. Writes nothing. */
  constructor(machine: NodeMachine, settings: FilledNodeOptions) {
    this.#machine = machine
    this.#settings = settings
    this.secret = new NodeSecret(machine, settings)
    this.#certificates = new OwnCertificateFiles({
      machine,
      files: settings,
      onChange: () => {
        this.log('the certificate files have changed, and new connections use them', 'info')
        this.publish()
      },
      onWarning: (message) => this.log(message, 'warn'),
    })
    this.state = this.#build()
    this.ports = new PortSecurity(machine, this.state, () => this.refresh())
    this.secret.watch(() => this.publish(), this.log)
  }

  readonly log = (message: string, level: 'info' | 'warn'): void =>
    this.#settings.onEvent?.({ type: 'security', level, message })

  readonly onRefusal = (notice: RefusalNotice): void => this.log(refusalText(notice), 'warn')

  get #hasSecret(): boolean {
    return this.secret.lines.length > 0
  }

  get #allowsPlain(): boolean {
    return !this.#hasSecret || (this.#settings.allowPlain === true && !this.#isSecure)
  }

  #build(): SecurityState {
    const { lines: secrets } = this.secret
    const allowPlain = this.#allowsPlain
    const isCurrent = this.#isCurrent
    // The cluster may have been secured while this node was down, so plain clients wait for its first refresh.
    const isPlainAllowed = allowPlain && (isCurrent || !this.#hasSecret)
    return {
      tls: this.#hasSecret ? { secrets, names: namesOf(this.#settings), own: this.#certificates.current } : undefined,
      allowPlain,
      access: accessStateOf(this.#metadata?.registers, secrets, { isPlainAllowed, isCurrent }),
    }
  }

  /** Registers threads for all later states. The caller must send them `state` before they listen. */
  addThreads(threads: SecuredThreads): void {
    this.#threads.push(threads)
  }

  /** Call after any input of the state has changed. */
  publish(): void {
    this.state = this.#build()
    this.ports.update(this.state)
    this.#published = Promise.all(this.#threads.map((threads) => threads.secure(this.state)))
    this.onChange()
  }

  /** Resolves once all threads have the newest state, or are considered hung. */
  async published(): Promise<void> {
    await this.#published
  }

  /** Call with the value in `node.json`, at startup and whenever it changes. */
  setSecure(isSecure: boolean): void {
    this.#isSecure = isSecure
    this.publish()
    if (!this.#hasSecret) return
    const keys = `key ids: ${this.secret.keyIds.join(', ')}`
    if (this.#allowsPlain) {
      const danger = 'anyone who can reach this node can still read, write and delete everything'
      this.log(`--allow-plain: ${danger}, until 'walrus cluster secure' is run; ${keys}`, 'warn')
    } else if (isSecure) {
      const flag = this.#settings.allowPlain ? ', so --allow-plain has no effect' : ''
      this.log(`the cluster is secure${flag}; ${keys}`, 'info')
    } else this.log(`this node requires TLS; ${keys}`, 'info')
  }

  follow(metadata: MetadataSource): void {
    this.#metadata = metadata
  }

  /** Resolves once all threads know every change committed before the call. Rejects while the node has no metadata. */
  async refresh(): Promise<void> {
    if (this.#metadata === undefined) throw new Error('this node is starting')
    await this.#metadata.refresh()
    if (!this.#isCurrent) {
      this.#isCurrent = true
      this.publish()
    }
    await this.published()
  }

  expiries(): CertificateExpiry[] {
    return this.#certificates.expiries()
  }

  status(): Omit<NodeSecurityStatus, 'isSecured' | 'plainClients'> {
    const { clientHost, raftHost } = this.#settings
    const expiry = this.expiries().find(({ file }) => file === 'cert')
    return {
      mode: this.#hasSecret ? (this.#allowsPlain ? 'allow-plain' : 'tls-only') : 'none',
      keyIds: this.secret.keyIds,
      isExposed: this.#allowsPlain && !(isLoopback(clientHost) && isLoopback(raftHost)),
      ...(expiry && { certificateExpiresMs: Math.ceil(this.#machine.dateMs() / 1000 + expiry.seconds) * 1000 }),
    }
  }

  close(): void {
    this.secret.close()
    this.#certificates.close()
  }
}

function namesOf({
  tlsNames = [],
  clientAdvertise,
  kafkaAdvertise,
  clientHost,
  raftAdvertiseHost,
  raftHost,
}: FilledNodeOptions): string[] {
  const hosts = [clientAdvertise?.host, kafkaAdvertise?.host, clientHost, raftAdvertiseHost, raftHost, ...tlsNames]
  return [...new Set(hosts)].filter((host): host is string => host !== undefined && !isWildcard(host))
}
