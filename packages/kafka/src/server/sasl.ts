// The server side of SASL/PLAIN (RFC 4616) and SCRAM (RFC 5802), without channel binding. Error messages never quote the client's input.

import { createHash, createHmac, timingSafeEqual } from 'node:crypto'
import type { AuthVerdict, ScramCredential, ScramHash, Security } from './security.js'

/** One step of an exchange. It has `next` if another round follows, and `verdict` otherwise. `reply` is not sent on a refusal. */
export type SaslStep =
  { reply: string; next: SaslExchange } | { reply?: string; next?: undefined; verdict: AuthVerdict }
export type SaslExchange = (message: Buffer) => Promise<SaslStep>

export interface SaslRandomness {
  nonce(): string
  /** Deterministic per user name, so that the salt does not reveal whether the user exists. */
  decoySalt(user: string, hash: ScramHash): string
}

const DECOY_ITERATIONS = 4096
const OTHER_IDENTITY = 'the authorization id must be empty or the user name'
const CLIENT_FIRST = /^([ny],(?:a=([^,]*))?,)(n=([^,]+),r=([\x21-\x2b\x2d-\x7e]+)(?:,.*)?)$/s
const CLIENT_FINAL = /^(c=([^,]+),r=([^,]+)(?:,[^,]*)*?),p=([^,]+)$/

export const mechanismsOf = ({ plain, scram }: Security): string[] => [
  ...(plain === undefined ? [] : ['PLAIN']),
  ...(scram === undefined ? [] : ['SCRAM-SHA-256', 'SCRAM-SHA-512']),
]

/** `mechanism` is one of `mechanismsOf(security)`. */
export function startExchange(mechanism: string, security: Security, randomness: SaslRandomness): SaslExchange {
  if (mechanism === 'PLAIN') return (message) => plain(message, security)
  return (message) => scram(message, mechanism === 'SCRAM-SHA-256' ? 'sha256' : 'sha512', security, randomness)
}

async function plain(message: Buffer, security: Security): Promise<SaslStep> {
  const [identity, user, password, extra] = message.toString().split('\0', 4)
  if (!user || !password || extra !== undefined) return { verdict: 'PLAIN needs a user name and a password' }
  if (identity !== '' && identity !== user) return { verdict: OTHER_IDENTITY }
  return { verdict: await security.plain!(user, password) }
}

async function scram(
  message: Buffer,
  hash: ScramHash,
  security: Security,
  randomness: SaslRandomness,
): Promise<SaslStep> {
  const first = CLIENT_FIRST.exec(message.toString())
  if (first === null) return { verdict: "SCRAM's first message is malformed" }
  const [, header, identity, clientFirst, escapedUser, clientNonce] = first
  if (identity && identity !== escapedUser) return { verdict: OTHER_IDENTITY }
  const user = escapedUser.replaceAll('=2C', ',').replaceAll('=3D', '=')
  const credentials = await security.scram!(user, hash)
  const { salt, iterations } = credentials.at(-1)?.keys ?? {
    salt: randomness.decoySalt(user, hash),
    iterations: DECOY_ITERATIONS,
  }
  const nonce = clientNonce + randomness.nonce()
  const serverFirst = `r=${nonce},s=${salt},i=${iterations}`

  async function finish(message: Buffer): Promise<SaslStep> {
    const final = CLIENT_FINAL.exec(message.toString())
    if (final === null) return { verdict: "SCRAM's final message is malformed" }
    const [, clientFinal, binding, echoedNonce, encodedProof] = final
    // librdkafka before 2.6.1 prepends its own nonce a second time.
    if (!echoedNonce.endsWith(nonce) || binding !== Buffer.from(header).toString('base64'))
      return { verdict: "SCRAM's final message does not match its first" }
    const sign = (key: string): Buffer =>
      createHmac(hash, Buffer.from(key, 'base64')).update(`${clientFirst},${serverFirst},${clientFinal}`).digest()
    const proof = Buffer.from(encodedProof, 'base64')
    const isProven = ({ keys }: ScramCredential): boolean => {
      const clientKey = sign(keys.storedKey).map((byte, index) => byte ^ proof[index])
      const storedKey = createHash(hash).update(clientKey).digest()
      return proof.length === clientKey.length && timingSafeEqual(storedKey, Buffer.from(keys.storedKey, 'base64'))
    }
    let proven = credentials.find(isProven)
    if (proven === undefined && security.refreshScram !== undefined) {
      await security.refreshScram()
      proven = (await security.scram!(user, hash)).find(isProven)
    }
    if (proven === undefined) return { verdict: undefined }
    return { reply: `v=${sign(proven.keys.serverKey).toString('base64')}`, verdict: await proven.session() }
  }
  return { reply: serverFirst, next: finish }
}
