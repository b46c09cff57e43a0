import { KNOWN_FEATURES } from '@walrus-log/core'
import type { NodeMachine } from '#cluster/machine.js'
import { ClientConnections } from '#cluster/net/client-connections.js'
import { Links, type LinksOptions } from '#cluster/net/links.js'
import { OPENING } from '#cluster/net/wire/binary-protocol.js'
import { type Address, type Hello, type LinkRefusal, VERSIONS } from '#cluster/net/wire/messages.js'
import type { AccessState } from '#cluster/security/access.js'
import { Authenticator } from '#cluster/security/authenticator.js'
import { NO_RIGHTS } from '#cluster/security/rights.js'
import { caKeyOf } from '#cluster/security/secret.js'
import { hashToken, parseToken, secretTokenOf } from '#cluster/security/token.js'
import type { TextHandler } from '#cluster/text/handler.js'
import { startListener } from '#cluster/text/listener.js'

export const greetingOf = (node: number, generation = 1): Hello => ({
  ...VERSIONS,
  features: KNOWN_FEATURES,
  node,
  generation,
  disk: 'd',
  cluster: 'c',
})

/** Starts only a node's links, and records everything that they report. */
export async function linkedNode(
  machine: NodeMachine,
  at: Address,
  hello: Hello,
  security: { secrets: string[]; allowPlain: boolean },
  options: Partial<LinksOptions> = {},
) {
  const seen = { messages: 0, denials: [] as string[], refusals: [] as LinkRefusal[], gone: [] as number[] }
  const links = new Links({
    machine,
    hello: () => hello,
    check: () => undefined,
    security: () => security,
    onMessage: () => void seen.messages++,
    answer: () => [],
    onRefused: (refusal) => void seen.refusals.push(refusal),
    onDenied: (reason) => void seen.denials.push(reason),
    onGone: (node) => void seen.gone.push(node),
    ...options,
  })
  const address = { host: at.host, port: await links.listen(at) }
  return { links, security, address, seen }
}

/** A real client port for node 1 that accepts these tokens. It answers `nodes`, and leaves all other calls pending. */
export async function clientPort(machine: NodeMachine, at: Address, secrets: string[], tokens: string[] = []) {
  const hashOf = (token: string) => ({ caKey: parseToken(token)!.caKey, sha256: hashToken(token), expiresMs: null })
  const stateOf = (valid: string[], lines: string[]): AccessState => ({
    isPlainAllowed: false,
    isCurrent: true,
    secrets: lines.map((line) => ({ caKey: caKeyOf(line), sha256: hashToken(secretTokenOf(line)) })),
    names: new Map(valid.map((token) => [parseToken(token)!.name, { rights: NO_RIGHTS, tokens: [hashOf(token)] }])),
  })
  const tls = secrets.length === 0 ? undefined : { secrets, names: [] }
  const authenticator = tls && new Authenticator({ machine, state: stateOf(tokens, secrets), refresh: async () => {} })
  const calls: string[] = []
  const connections = new ClientConnections({
    machine,
    authenticator,
    hello: () => greetingOf(1),
    answer: (name) => {
      calls.push(name)
      return name === 'nodes' ? [] : new Promise(() => {})
    },
  })
  const listener = await startListener({
    machine,
    ...at,
    authenticator,
    tls: () => tls,
    handler: { metrics: async () => ({}) } as unknown as TextHandler,
    other: { opening: OPENING, accept: (socket, incoming) => connections.accept(socket, incoming) },
  })
  const setTokens = (valid: string[], lines = secrets): void => authenticator!.update(stateOf(valid, lines))
  return { address: { host: at.host, port: listener.port }, listener, calls, setTokens }
}
