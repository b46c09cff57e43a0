// Turns what a client presents into a `Caller`, and reports when a caller is no longer valid. Each thread with a listener has one.

import { maxOf, type Timer, WalrusError } from '@walrus-log/core'
import type { Machine } from '../machine.js'
import { type AccessState, ANONYMOUS, type Caller, PLAIN_CALLER, type TokenHash } from './access.js'
import { NO_RIGHTS } from './rights.js'
import { hashToken, isCallerName, isSameHash, parseToken, SECRET_NAME } from './token.js'

/** The credentials that a connection has presented. */
export interface PresentedCredentials {
  isTls: boolean
  /** Untrusted input. A token takes precedence over a certificate. */
  token?: unknown
  /** The CN of a client certificate that TLS has verified against `--tls-client-ca`. */
  certificateName?: string | undefined
  /** Why a client certificate was rejected. */
  certificateFault?: string | undefined
}

export interface AuthenticatorOptions {
  machine: Pick<Machine, 'after' | 'dateMs' | 'nowMs'>
  state: AccessState
  /** Resolves once `update` has received every change committed before the call. May reject, or never settle. */
  refresh: () => Promise<void>
}

/** The minimum interval between refreshes, so that invalid tokens put little load on the Raft leader. */
export const REFRESH_PAUSE_MS = 200
/** How long to wait for a refresh. This is shorter than the time that a client waits for the greeting. */
export const REFRESH_MS = 2000
/** The wall clock may jump, so a distant expiry is rechecked at this interval. */
const EXPIRY_CHECK_MS = 60_000

/** The credentials with which a caller was admitted. Only a token's hash is kept. */
type Claim = { by: 'nothing' } | { by: 'certificate'; name: string } | { by: 'token'; name: string; hash: TokenHash }

/** `mayBeNew`: a change that this node has not seen yet could make the claim valid. */
type Verdict = { caller: Caller; expiresMs: number } | { caller?: undefined; reason: string; mayBeNew?: boolean }

interface Watch {
  caller: Caller
  end: (error: WalrusError) => void
}

const NEVER = Number.POSITIVE_INFINITY
const NOTHING: Claim = { by: 'nothing' }
const NEEDS_TOKEN =
  "this cluster needs a token; create one with 'walrus token create NAME', and name its file in WALRUS_TOKEN_FILE or --token-file (tokenFile)"

export class Authenticator {
  readonly #options: AuthenticatorOptions
  readonly #claims = new WeakMap<Caller, Claim>()
  readonly #watches = new Set<Watch>()
  #state: AccessState
  #hasRefreshed = false
  /** The refresh that is scheduled but has not started. Callers do not join a running refresh, because it may miss a newly created token. */
  #nextRefresh: Promise<void> | undefined
  #refreshedMs = Number.NEGATIVE_INFINITY
  #expiry: { timer: Timer; dateMs: number } | undefined

  constructor(options: AuthenticatorOptions) {
    this.#options = options
    this.#state = options.state
  }

  /** Ends the watches of callers that are no longer valid, and updates the rights of the other callers. */
  update(state: AccessState): void {
    this.#state = state
    this.#review()
  }

  /**
   * Throws or rejects with `UNAUTHENTICATED`, which is final, or with `NOT_CONNECTED` if this node cannot decide yet. Returns a promise
   * only if the metadata must be refreshed, which takes at most `REFRESH_PAUSE_MS + REFRESH_MS`.
   */
  authenticate(presented: PresentedCredentials): Caller | Promise<Caller> {
    return this.#authenticate(claimOf(presented))
  }

  /** Like `authenticate`, for a client that has proved by SCRAM that it has the token with this hash. */
  authenticateProven(name: string, hash: TokenHash): Caller | Promise<Caller> {
    return this.#authenticate({ by: 'token', name, hash })
  }

  #authenticate(claim: Claim): Caller | Promise<Caller> {
    const verdict = this.#judge(claim)
    const dependsOnNames =
      verdict.caller === undefined ? verdict.mayBeNew !== undefined : verdict.caller.kind === 'token'
    const isStale = dependsOnNames && !this.#state.isCurrent && !this.#hasRefreshed
    if (!isStale && (verdict.caller !== undefined || !verdict.mayBeNew)) return this.#admit(claim, verdict)
    return this.refresh().then(() => this.#admit(claim, this.#judge(claim)))
  }

  /**
   * Calls `end` once when the caller becomes invalid, possibly immediately. Until then, grants take effect in `caller.rights`. Every
   * connection that outlives a request must be watched. Returns a function that stops the watch.
   */
  watch(caller: Caller, end: (error: WalrusError) => void): () => void {
    const watch = { caller, end }
    this.#watches.add(watch)
    this.#check(watch)
    return () => {
      this.#watches.delete(watch)
      if (this.#watches.size === 0) this.#cancelExpiry()
    }
  }

  #admit(claim: Claim, verdict: Verdict): Caller {
    if (verdict.caller === undefined) throw new WalrusError('UNAUTHENTICATED', verdict.reason)
    if (claim !== NOTHING) this.#claims.set(verdict.caller, claim)
    return verdict.caller
  }

  #judge(claim: Claim): Verdict {
    const { isPlainAllowed, secrets, names } = this.#state
    if (claim.by === 'nothing') {
      if (isPlainAllowed) return { caller: PLAIN_CALLER, expiresMs: NEVER }
      const rights = names.get(ANONYMOUS)?.rights
      if (rights === undefined) return { reason: NEEDS_TOKEN, mayBeNew: false }
      return { caller: { kind: 'token', name: ANONYMOUS, rights }, expiresMs: NEVER }
    }
    const { name } = claim
    const entry = names.get(name)
    let tokens = entry?.tokens ?? []
    if (claim.by === 'token') {
      const isSame = ({ sha256 }: TokenHash): boolean => isSameHash(sha256, claim.hash.sha256)
      if (name === SECRET_NAME) {
        if (secrets.some(isSame)) return { caller: { kind: 'secret' }, expiresMs: NEVER }
        return { reason: "this node does not have that secret; use the cluster's current secret" }
      }
      if (!secrets.some(({ caKey }) => caKey === claim.hash.caKey))
        return {
          reason: `token ${name} was made with a secret that this node does not have; ${renew(`${name} --again`)}`,
        }
      tokens = tokens.filter(isSame)
      // An unknown name gets the same message, so that the error does not reveal which names exist.
      if (tokens.length === 0)
        return { reason: `token ${name} is unknown or was revoked; ${renew(name)}`, mayBeNew: true }
    } else if (entry === undefined) {
      const reason = `the client certificate names ${name}, which has no rights; create it with 'walrus token create ${name} --certificate'`
      return { reason, mayBeNew: true }
    }
    // A client certificate is accepted until the last token with the same name expires.
    const expiresMs = tokens.length === 0 ? NEVER : maxOf(tokens.map((token) => token.expiresMs ?? NEVER))
    if (expiresMs <= this.#options.machine.dateMs()) {
      const advice = renew(`${name} --again --expires LIFETIME`)
      return { reason: `token ${name} expired at ${new Date(expiresMs).toISOString()}; ${advice}` }
    }
    return { caller: { kind: 'token', name, rights: entry!.rights }, expiresMs }
  }

  #review(): void {
    this.#cancelExpiry()
    for (const watch of this.#watches) this.#check(watch)
  }

  #check(watch: Watch): void {
    const { caller } = watch
    const claim = this.#claims.get(caller) ?? NOTHING
    const verdict = this.#judge(claim)
    if (verdict.caller !== undefined && verdict.caller.kind === caller.kind) {
      if (caller.kind === 'token' && verdict.caller.kind === 'token') caller.rights = verdict.caller.rights
      this.#reviewBy(verdict.expiresMs)
      return
    }
    this.#watches.delete(watch)
    if (caller.kind === 'token') caller.rights = NO_RIGHTS
    // A client without credentials may be accepted again with different rights, so its error must not be final.
    if (verdict.caller === undefined) watch.end(new WalrusError('UNAUTHENTICATED', verdict.reason))
    else watch.end(new WalrusError('NOT_CONNECTED', 'the rights of clients without a token have changed; reconnect'))
  }

  #reviewBy(dateMs: number): void {
    if (dateMs >= (this.#expiry?.dateMs ?? NEVER)) return
    const { machine } = this.#options
    this.#cancelExpiry()
    const timer = machine.after(Math.min(dateMs - machine.dateMs(), EXPIRY_CHECK_MS), () => this.#review())
    this.#expiry = { timer, dateMs }
  }

  #cancelExpiry(): void {
    this.#expiry?.timer.cancel()
    this.#expiry = undefined
  }

  /** Resolves once this node knows every token created before the call. Rejects with `NOT_CONNECTED` if it cannot catch up. */
  refresh(): Promise<void> {
    const { machine, refresh } = this.#options
    this.#nextRefresh ??= new Promise((resolve, reject) => {
      machine.after(Math.max(this.#refreshedMs + REFRESH_PAUSE_MS - machine.nowMs(), 0), () => {
        this.#nextRefresh = undefined
        this.#refreshedMs = machine.nowMs()
        const timer = machine.after(REFRESH_MS, () => reject(cannotKnow()))
        const run = async (): Promise<void> => {
          await refresh()
          this.#hasRefreshed = true
        }
        void run()
          .then(resolve, () => reject(cannotKnow()))
          .finally(() => timer.cancel())
      })
    })
    return this.#nextRefresh
  }
}

function claimOf({ isTls, token, certificateName: name, certificateFault }: PresentedCredentials): Claim {
  if (token !== undefined) {
    if (!isTls) throw refused('a token is accepted only over TLS; revoke this one, which others may have read')
    const parsed = parseToken(token)
    if (parsed === undefined) throw refused("the token is malformed; use the line that 'walrus token create' printed")
    return { by: 'token', name: parsed.name, hash: { caKey: parsed.caKey, sha256: hashToken(token as string) } }
  }
  if (certificateFault !== undefined)
    throw refused(
      `the client certificate was rejected (${certificateFault}); it needs valid dates, one CN, and a chain to a root CA in --tls-client-ca`,
    )
  if (name === undefined) return NOTHING
  if (isCallerName(name) && name !== SECRET_NAME) return { by: 'certificate', name }
  throw refused(
    "the client certificate's CN cannot have rights; issue one whose CN has 1 to 64 letters, digits, '.', '_' or '-', and is not 'secret'",
  )
}

const renew = (args: string): string => `ask an operator for a new one ('walrus token create ${args}')`
const refused = (reason: string): WalrusError => new WalrusError('UNAUTHENTICATED', reason)
const cannotKnow = (): WalrusError =>
  new WalrusError(
    'NOT_CONNECTED',
    'this node cannot check credentials now, because it is starting or has no majority; retry, or try another node',
  )
