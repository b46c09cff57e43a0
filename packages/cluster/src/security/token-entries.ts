// Pure functions that update the `token/NAME` registers when a token is created, granted rights or revoked.

import { WalrusError } from '@walrus-log/core'
import type { Registers } from '../metadata/registers.js'
import { type AccessState, ANONYMOUS, type NameAccess, type Rights, type TokenHash } from './access.js'
import { checkRights, mergeRights, NO_RIGHTS } from './rights.js'
import { caKeyOf, keyIdOf } from './secret.js'
import {
  checkToken,
  hashToken,
  isCallerName,
  isTokenName,
  type ScramKeys,
  SECRET_NAME,
  scramKeysOf,
  scramSaltOf,
  secretTokenOf,
} from './token.js'

export const TOKEN_PREFIX = 'token/'
export const tokenKey = (name: string): string => TOKEN_PREFIX + name
/** This register is set to null when a token is created. Its version then permanently records that the hash has been used. */
export const usedHashKey = (sha256: string): string => `used-hash/${sha256}`

export const NAMES_MAX = 1000
/** The maximum number of tokens per name. A rotation needs two. */
export const TOKENS_MAX = 4

/** What a cluster needs to recognise a token. */
export interface TokenKeys extends TokenHash {
  scramSha256: ScramKeys
  scramSha512: ScramKeys
}

export interface StoredToken extends TokenKeys {
  createdMs: number
  expiresMs: number | null
}

export interface TokenEntry {
  rights: Rights
  createdMs: number
  /** Oldest first. */
  tokens: StoredToken[]
}

export interface NewToken {
  rights: Rights
  /** null if the name is for a client certificate, and gets no token. */
  keys: TokenKeys | null
  /** How long the token is valid, by the node's clock. Null if the token never expires. */
  lifetimeMs: number | null
  /** Whether to add the token and the rights to a name that already exists. */
  isAgain: boolean
}

/** An entry without its hashes. `keyId` names the line of the secret that a token depends on. */
export interface TokenListing {
  name: string
  rights: Rights
  createdMs: number
  tokens: { keyId: string; createdMs: number; expiresMs: number | null }[]
}

/** Derives the token's hash and SCRAM keys. Deriving them takes a few milliseconds, so the CLI command does it instead of a node. */
export function tokenKeysOf(token: string): TokenKeys {
  const { name, caKey } = checkToken(token)
  return {
    caKey,
    sha256: hashToken(token),
    scramSha256: scramKeysOf(token, 'sha256', scramSaltOf(name)),
    scramSha512: scramKeysOf(token, 'sha512', scramSaltOf(name)),
  }
}

export function tokenEntries(registers: Registers): [name: string, entry: TokenEntry][] {
  return [...registers.keys()]
    .filter((key) => key.startsWith(TOKEN_PREFIX))
    .sort()
    .map((key) => [key.slice(TOKEN_PREFIX.length), registers.get(key)!.value as TokenEntry])
}

/** `registers` is undefined while the node has no metadata. `secrets` has the lines of its secret, and may be empty. */
export function accessStateOf(
  registers: Registers | undefined,
  secrets: readonly string[],
  flags: Pick<AccessState, 'isPlainAllowed' | 'isCurrent'>,
): AccessState {
  const names = new Map<string, NameAccess>()
  for (const [name, { rights, tokens }] of registers === undefined ? [] : tokenEntries(registers))
    names.set(name, { rights, tokens: tokens.map(({ caKey, sha256, expiresMs }) => ({ caKey, sha256, expiresMs })) })
  const hashes = secrets.map((secret) => ({ caKey: caKeyOf(secret), sha256: hashToken(secretTokenOf(secret)) }))
  return { ...flags, secrets: hashes, names }
}

export function listingOf(name: string, { rights, createdMs, tokens }: TokenEntry): TokenListing {
  const listed = tokens.map(({ caKey, createdMs, expiresMs }) => ({ keyId: keyIdOf(caKey), createdMs, expiresMs }))
  return { name, rights, createdMs, tokens: listed }
}

/** Set `hasToken` if a token will be created for the name. Such a name must not contain dots. */
export function checkTokenName(name: string, hasToken = false): void {
  // The name is not quoted, because it may be a token that was passed by mistake.
  if (!(hasToken ? isTokenName(name) : isCallerName(name)))
    throw invalid(
      "a token's name has 1 to 64 letters, digits, '_' or '-', and begins with a letter or digit; use one. A name created with --certificate may also contain dots",
    )
  if (name === SECRET_NAME) throw invalid(`the name ${SECRET_NAME} is reserved for the cluster's secret; use another`)
}

/** Returns the entry with that token added. An entry that already has it is returned unchanged, so the call is idempotent. */
export function withToken(name: string, entry: TokenEntry | undefined, token: NewToken, nowMs: number): TokenEntry {
  const { keys, lifetimeMs, isAgain } = token
  checkTokenName(name, keys !== null)
  if (name === ANONYMOUS)
    throw invalid(
      `the name ${ANONYMOUS} is for clients without a token; use 'walrus token grant ${ANONYMOUS} --consume PATTERN', or another right`,
    )
  if (keys === null && (lifetimeMs !== null || isAgain))
    throw invalid('a name for a client certificate has no token that could expire or be added; leave that option out')
  if (entry !== undefined && isRepeated(entry, token)) return entry
  if (entry !== undefined && !isAgain)
    throw invalid(
      `token ${name} exists; add a second token with --again, or add rights with 'walrus token grant ${name} --consume PATTERN' or the like`,
    )
  if (entry === undefined && isAgain) throw unknownToken(name)
  const tokens = (entry?.tokens ?? []).filter(({ expiresMs }) => expiresMs === null || expiresMs > nowMs)
  if (tokens.length >= TOKENS_MAX) {
    const message = `${name} has reached the limit of ${TOKENS_MAX} tokens; run 'walrus token revoke ${name} --older'`
    throw new WalrusError('RESOURCE_EXHAUSTED', message)
  }
  if (keys !== null) tokens.push({ ...keys, createdMs: nowMs, expiresMs: lifetimeMs && nowMs + lifetimeMs })
  return { ...withRights(entry, token.rights, nowMs), tokens }
}

function isRepeated({ rights, tokens }: TokenEntry, { keys, rights: wanted }: NewToken): boolean {
  if (keys !== null) return tokens.some(({ sha256 }) => sha256 === keys.sha256)
  return tokens.length === 0 && JSON.stringify(mergeRights(NO_RIGHTS, wanted)) === JSON.stringify(rights)
}

export function withRights(entry: TokenEntry | undefined, added: Rights, nowMs: number): TokenEntry {
  // Check the limits before merging as well, because merging a very long list of patterns would be slow.
  checkRights(added)
  const rights = mergeRights(entry?.rights ?? NO_RIGHTS, added)
  checkRights(rights)
  return { createdMs: nowMs, tokens: [], ...entry, rights }
}

export const unknownToken = (name: string): WalrusError =>
  invalid(`there is no token ${name}; see 'walrus token list', or create it with 'walrus token create ${name}'`)

const invalid = (message: string): WalrusError => new WalrusError('INVALID_ARGUMENT', message, { field: 'name' })
