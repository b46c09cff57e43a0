import { KNOWN_FEATURES } from '@walrus-log/core'
import { onTestFinished } from 'vitest'
import type { NodeMachine } from '#cluster/machine.js'
import type { RefusalNotice } from '#cluster/net/access/refusals.js'
import { ClientConnections, type ClientConnectionsOptions } from '#cluster/net/client-connections.js'
import { OPENING } from '#cluster/net/wire/binary-protocol.js'
import { type Hello, VERSIONS } from '#cluster/net/wire/messages.js'
import type { AccessState, NameAccess, Rights } from '#cluster/security/access.js'
import { Authenticator } from '#cluster/security/authenticator.js'
import { NO_RIGHTS } from '#cluster/security/rights.js'
import { caKeyOf, makeSecret } from '#cluster/security/secret.js'
import { hashToken, makeToken } from '#cluster/security/token.js'
import { accessStateOf } from '#cluster/security/token-entries.js'
import { type ListenerOptions, startListener } from '#cluster/text/listener.js'
import type { TlsServerSettings } from '#cluster/tls.js'
import { MemoryHandler } from './memory-handler.js'

const IDENTITY: Hello = { ...VERSIONS, node: 1, generation: 1, disk: 'd', cluster: 'c', features: KNOWN_FEATURES }
/** The port adds what it is capable of. */
export const NODE_HELLO: Hello = { ...IDENTITY, readsPastPolls: true }

/** A node's secret and tokens, without the metadata. */
export class TestAccess {
  readonly secret = makeSecret()
  readonly caKey = caKeyOf(this.secret)
  readonly settings: TlsServerSettings = { secrets: [this.secret], names: [] }
  readonly authenticator: Authenticator
  /** Called to refresh the metadata. */
  refresh = async (): Promise<void> => {}
  #state = accessStateOf(undefined, [this.secret], { isPlainAllowed: false, isCurrent: true })

  constructor(machine: NodeMachine) {
    this.authenticator = new Authenticator({ machine, state: this.#state, refresh: () => this.refresh() })
  }

  get state(): AccessState {
    return this.#state
  }

  change(change: Partial<AccessState>): void {
    this.#state = { ...this.#state, ...change }
    this.authenticator.update(this.#state)
  }

  create(name: string, rights: Partial<Rights>, expiresMs: number | null = null, token = makeToken(name, this.caKey)) {
    const tokens = [{ caKey: this.caKey, sha256: hashToken(token), expiresMs }]
    const entry: NameAccess = { rights: { ...NO_RIGHTS, ...rights }, tokens }
    this.change({ names: new Map(this.#state.names).set(name, entry) })
    return token
  }

  revoke(name: string): void {
    this.change({ names: new Map([...this.#state.names].filter(([other]) => other !== name)) })
  }
}

export type PortOptions = Partial<ListenerOptions> & { binary?: Partial<ClientConnectionsOptions> }

/** A client port with a secret. Its text protocol keeps topics in memory, and each binary call returns its caller's name. */
export async function securedPort(machine: NodeMachine, host: string, { binary, ...options }: PortOptions = {}) {
  const access = new TestAccess(machine)
  const { authenticator } = access
  const door = new MemoryHandler()
  const calls: string[] = []
  const notices: RefusalNotice[] = []
  const connections = new ClientConnections({
    machine,
    authenticator,
    hello: () => IDENTITY,
    answer(name, _args, caller) {
      calls.push(name)
      if (name === 'never') return new Promise(() => {})
      return caller.kind === 'token' ? caller.name : caller.kind
    },
    ...binary,
  })
  const listener = await startListener({
    machine,
    host,
    port: 0,
    handler: door,
    authenticator,
    tls: () => access.settings,
    onRefusal: (notice) => notices.push(notice),
    other: { opening: OPENING, accept: (socket, incoming) => connections.accept(socket, incoming) },
    ...options,
  })
  onTestFinished(() => listener.close())
  return { access, door, calls, notices, connections, listener }
}
