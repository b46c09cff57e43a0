// Callers, their rights, and the data that each side of a connection needs for authentication. All of it can be cloned to another thread.

/** Each pattern is a name, or a prefix followed by `*`. `admin` includes `produce` and `consume`, and `operate` includes `monitor`. */
export interface Rights {
  produce: readonly string[]
  consume: readonly string[]
  admin: readonly string[]
  group: readonly string[]
  monitor: boolean
  operate: boolean
  /** The entity types whose entities the caller may message but not delete. Omitted if empty. */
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

/** The name whose rights apply to clients without credentials. */
export const ANONYMOUS = 'anonymous'

/** Everything that a thread needs to authenticate clients. It contains hashes, but no secret and no token. */
export interface AccessState {
  /** Whether a client without credentials has all rights on topics and nodes. */
  isPlainAllowed: boolean
  /** Whether the node has caught up with the metadata since it started. Until then, `names` may include revoked tokens. */
  isCurrent: boolean
  /** For each line of the secret, the key of its CA and the hash of the token derived from it. */
  secrets: readonly TokenHash[]
  names: ReadonlyMap<string, NameAccess>
}

export interface TokenHash {
  caKey: string
  sha256: string
}

export interface NameAccess {
  rights: Rights
  /** Empty if the name is for a client certificate, or is `anonymous`. */
  tokens: readonly (TokenHash & { expiresMs: number | null })[]
}

/** A client's own TLS settings, for proxies and client certificates. All but `servername` are PEM. */
export interface ClientTls {
  ca?: string | undefined
  cert?: string | undefined
  key?: string | undefined
  servername?: string | undefined
}

/** A client's credentials. If none is set, it connects without TLS. Files are read at each dial. */
export interface Credentials {
  token?: string | undefined
  tokenFile?: string | undefined
  secret?: string | undefined
  secretFile?: string | undefined
  tls?: ClientTls | undefined
  /** Falls back to a plain connection if the other node has never used TLS. Set for the client of a node that is being secured. */
  allowPlain?: boolean | undefined
}
