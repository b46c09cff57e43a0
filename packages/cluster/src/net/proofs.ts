// The credentials that a dialler can present to a node, and the errors for when they fail. No message quotes a token or a secret.

import { type FileSystem, isWalrusError, WalrusError } from '@walrus-log/core'
import type { Credentials } from '../security/access.js'
import { parseSecrets, readSecrets } from '../security/secret.js'
import { checkToken, parseToken, readToken, secretTokenOf } from '../security/token.js'
import type { HandshakeFailure, TlsClientSettings } from '../tls.js'

/** A node's security settings for its links. */
export interface LinkSecurity {
  /** The lines of the node's secret. If empty, all its links are plain. */
  secrets: readonly string[]
  allowPlain: boolean
}

/** One way to connect with TLS. */
export interface Proof {
  /** The secret or token that the proof comes from, or empty if there is neither. */
  readonly id: string
  readonly token?: string | undefined
  settings(host: string): TlsClientSettings
}

/** A snapshot of a dialler's credentials. */
export interface Proofs {
  /** Tried in order. If empty, the dialler connects without TLS. */
  readonly all: readonly Proof[]
  readonly allowPlain: boolean
  readonly kind: 'node' | 'token' | 'secret' | 'own'
  /** Set if the token or secret cannot be read. */
  readonly unreadable?: WalrusError
}

export function proofsOfNode({ secrets, allowPlain }: LinkSecurity): Proofs {
  return { all: secrets.map((secret) => ({ id: secret, settings: () => ({ secret }) })), allowPlain, kind: 'node' }
}

/** Reads the token or secret file, if there is one. */
export function proofsOfClient(fs: FileSystem, credentials: Credentials): Proofs {
  const { tls, allowPlain = false } = credentials
  const hasSecret = credentials.secret !== undefined || credentials.secretFile !== undefined
  const kind = tls !== undefined ? 'own' : hasSecret ? 'secret' : 'token'
  try {
    const all = tokensOf(fs, credentials).map(
      (token): Proof => ({
        id: token,
        token,
        settings: (host) => (tls === undefined ? { caKey: parseToken(token)!.caKey } : { ...tls, host }),
      }),
    )
    if (all.length === 0 && tls !== undefined) all.push({ id: '', settings: (host) => ({ ...tls, host }) })
    return { all, allowPlain, kind }
  } catch (error) {
    if (!isWalrusError(error)) throw error
    const unreadable = new WalrusError('UNAUTHENTICATED', error.message.replace(`${error.code}: `, ''))
    return { all: [], allowPlain: false, kind, unreadable }
  }
}

function tokensOf(fs: FileSystem, { token, tokenFile, secret, secretFile }: Credentials): string[] {
  if (token !== undefined) return [checkToken(token).token]
  if (tokenFile !== undefined) return [readToken(fs, tokenFile).token]
  if (secret !== undefined) return parseSecrets(secret).map(secretTokenOf)
  return secretFile === undefined ? [] : readSecrets(fs, secretFile).map(secretTokenOf)
}

/** Changes whenever the proofs do. */
export const fingerprintOf = ({ all, allowPlain, unreadable }: Proofs): string =>
  unreadable?.message ?? [allowPlain, ...all.map(({ id }) => id)].join(' ')

const IF_PLAIN: Record<Proofs['kind'], string> = {
  node: "start that node with --secret-file, or this one with --allow-plain until all nodes have the secret. If this node has missed 'walrus cluster secure --undo', restart any other with its secret file and --allow-plain",
  token: 'start that node with --secret-file, or connect without a token (check WALRUS_TOKEN and WALRUS_TOKEN_FILE)',
  secret:
    'start that node with --secret-file, or connect without a secret (check WALRUS_SECRET and WALRUS_SECRET_FILE)',
  own: 'start that node with --secret-file, or connect without TLS settings',
}

const IF_UNTRUSTED: Record<Proofs['kind'], readonly [what: string, advice: string]> = {
  node: ["does not have this node's secret", 'give all nodes of a cluster the same secret file'],
  token: [
    'is not a node of the cluster that issued this token, or the secret has been changed since',
    "check the address, or get a new token with 'walrus token create NAME --again'",
  ],
  secret: ['does not have this secret', "check the address, and use a copy of the nodes' secret file"],
  own: ['has failed TLS verification', "check the CA, the server name and this client's certificate"],
}

/** The error for a handshake with the node at `name` that has failed permanently. */
export function untrustedNode(name: string, { kind }: Proofs, { failure, reason }: HandshakeFailure): WalrusError {
  const [what, advice] = IF_UNTRUSTED[kind]
  const message =
    failure === 'plain'
      ? `${name} does not speak TLS, so it has no secret or is not a node; ${IF_PLAIN[kind]}`
      : `${name} ${what} (${reason}); ${advice}`
  return new WalrusError('UNTRUSTED_NODE', message)
}
