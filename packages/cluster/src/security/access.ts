// Who is calling, what it may do, and what each side of a connection needs to decide that. All of it can be cloned to another thread.

/** Each pattern is a name, or a prefix followed by `*`. `admin` includes `produce` and `consume`, and `operate` includes `monitor`. */
export interface Rights {
  produce: readonly string[]
  consume: readonly string[]
  admin: readonly string[]
  group: readonly string[]
  monitor: boolean
  operate: boolean
  /** Types of entities that it may send messages to, but not delete. Left out if there are none, because an earlier release refuses it. */
  askOnly?: readonly string[] | undefined
}

export type Caller =
  /** Another node, on a node link. */
  | { kind: 'node' }
  /** A client that has the secret. */
  | { kind: 'secret' }
  /** A client without credentials, while the cluster has no secret or still allows plain connections. */
  | { kind: 'plain' }
  | TokenCaller

/** A client with a token or a certificate, or with the rights of `anonymous`. `Authenticator.watch` keeps `rights` up to date. */
export interface TokenCaller {
  kind: 'token'
  name: string
  rights: Rights
}

export const NODE_CALLER: Caller = { kind: 'node' }
export const PLAIN_CALLER: Caller = { kind: 'plain' }

/** The name whose rights clients without credentials have. */
export const ANONYMOUS = 'anonymous'

/** All that a thread needs to authenticate clients. It has hashes, but no secret and no token. */
export interface AccessState {
  /** Whether a client without credentials has all rights on topics and nodes. */
  isPlainAllowed: boolean
  /** Whether the node has caught up with the metadata since it started. Until then `names` may have tokens that were revoked. */
  isCurrent: boolean
  /** For each line of the secret, the key of its CA and the hash of the token that stands for it. */
  secrets: readonly TokenHash[]
  names: ReadonlyMap<string, NameAccess>
}

export interface TokenHash {
  caKey: string
  sha256: string
}

export interface NameAccess {
  rights: Rights
  /** None: the name is for a client certificate, or is `anonymous`. */
  tokens: readonly (TokenHash & { expiresMs: number | null })[]
}

/** A client's own TLS settings, for proxies and client certificates. All but `servername` are PEM. */
export interface ClientTls {
  ca?: string | undefined
  cert?: string | undefined
  key?: string | undefined
  servername?: string | undefined
}

/** How a client proves who it is. With none of these it connects without TLS. Files are read at each dial. */
export interface Credentials {
  token?: string | undefined
  tokenFile?: string | undefined
  secret?: string | undefined
  secretFile?: string | undefined
  tls?: ClientTls | undefined
  /** For the client of a node that is being secured: falls back to a plain connection to a node that has never spoken TLS. */
  allowPlain?: boolean | undefined
}
