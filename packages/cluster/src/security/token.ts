// A token's text, `wtk1.NAME.CAKEY.RANDOM`, and what a cluster stores to recognise it.

import { createHash, createHmac, ECDH, pbkdf2Sync, randomBytes, timingSafeEqual } from 'node:crypto'
import { type FileSystem, looksSecret, WalrusError } from '@walrus-log/core'
import { bothNames } from './option-names.js'
import { caKeyOf, derive, type RandomBytes } from './secret.js'
import { readSmallFile, shownPath } from './small-file.js'

/** The name in the token that a client derives from the secret. */
export const SECRET_NAME = 'secret'
export const TOKEN_LENGTH_MAX = 158
const NAME = /^[A-Za-z0-9][\w-]{0,63}$/
const CERTIFICATE_NAME = /^[A-Za-z0-9][\w.-]{0,63}$/
const TOKEN = /^wtk1\.([^.]+)\.([\w-]{44})\.[\w-]{43}$/
const TOKEN_FILE_BYTES_MAX = 1024
/** The lowest iteration count that Kafka clients accept. More would not make a token with 256 random bits any harder to guess. */
export const SCRAM_ITERATIONS = 4096

/** The public parts of a token. */
export interface ParsedToken {
  name: string
  caKey: string
}

/** The keys that RFC 5802 defines, in base64. */
export interface ScramKeys {
  salt: string
  iterations: number
  storedKey: string
  serverKey: string
}

/** Checks only the syntax, so reserved names pass. */
export const isTokenName = (name: unknown): name is string => typeof name === 'string' && NAME.test(name)

/** Whether the name can have rights. A client certificate's name may contain dots; a token's may not, because dots separate its parts. */
export const isCallerName = (name: unknown): name is string =>
  typeof name === 'string' && CERTIFICATE_NAME.test(name) && !looksSecret(name)

export function makeToken(name: string, caKey: string, random: RandomBytes = randomBytes): string {
  if (isTokenName(name)) return `wtk1.${name}.${caKey}.${random(32).toString('base64url')}`
  const message = "a token's name has 1 to 64 letters, digits, '_' or '-', and begins with a letter or digit"
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'name' })
}

/** The token that a client derives from the secret. It cannot open a node link, and does not reveal the secret. */
export const secretTokenOf = (secret: string): string =>
  makeToken(SECRET_NAME, caKeyOf(secret), (count) => derive(secret, 'token', count))

/** Accepts untrusted input. Returns undefined if it is not a token. */
export function parseToken(text: unknown): ParsedToken | undefined {
  const match = typeof text === 'string' && text.length <= TOKEN_LENGTH_MAX ? TOKEN.exec(text) : null
  return match !== null && isTokenName(match[1]) ? { name: match[1], caKey: match[2] } : undefined
}

/** Trims and validates a token that a user has supplied. Errors never quote the text. */
export function checkToken(text: string, source = 'the token', field = 'token'): ParsedToken & { token: string } {
  const token = text.trim()
  const parsed = parseToken(token)
  if (parsed !== undefined && isOnCurve(parsed.caKey)) return { ...parsed, token }
  const message = token.startsWith('wsk1.')
    ? `${source} holds a cluster's secret; pass the secret's file as ${bothNames('secretFile')} instead`
    : `${source} ${token === '' ? 'is empty' : 'is malformed'}; use the whole line that 'walrus token create' printed`
  throw new WalrusError('INVALID_ARGUMENT', message, { field })
}

export function readToken(fs: FileSystem, path: string): ParsedToken & { token: string } {
  const text = readSmallFile(fs, path, TOKEN_FILE_BYTES_MAX, 'tokenFile')
  return checkToken(text, `the token file ${shownPath(path)}`, 'tokenFile')
}

function isOnCurve(caKey: string): boolean {
  try {
    ECDH.convertKey(caKey, 'prime256v1', 'base64url')
    return true
  } catch {
    return false
  }
}

/** SHA-256 of the whole text, in hex. */
export const hashToken = (token: string): string => createHash('sha256').update(token).digest('hex')

/** Compares in constant time. */
export function isSameHash(one: string, other: string): boolean {
  const [left, right] = [Buffer.from(one), Buffer.from(other)]
  return left.length === right.length && timingSafeEqual(left, right)
}

/**
 * The SCRAM salt of a name. SCRAM sends it before the client proves anything, so all tokens of a name share it, and a nonexistent name gets
 * one that looks real. The tokens are random, so the salt is not needed to prevent guessing.
 */
export const scramSaltOf = (name: string): Buffer =>
  createHash('sha256').update(`walrus scram ${name}`).digest().subarray(0, 16)

/** Derives SCRAM keys with the whole token as the password. PBKDF2 takes a few milliseconds, so the CLI command runs it instead of a node. */
export function scramKeysOf(token: string, hash: 'sha256' | 'sha512', salt: Buffer): ScramKeys {
  const salted = pbkdf2Sync(token, salt, SCRAM_ITERATIONS, hash === 'sha256' ? 32 : 64, hash)
  const keyOf = (name: string): Buffer => createHmac(hash, salted).update(name).digest()
  return {
    salt: salt.toString('base64'),
    iterations: SCRAM_ITERATIONS,
    storedKey: createHash(hash).update(keyOf('Client Key')).digest('base64'),
    serverKey: keyOf('Server Key').toString('base64'),
  }
}
