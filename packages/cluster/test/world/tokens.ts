import type { Rights } from '#cluster/security/access.js'
import { NO_RIGHTS } from '#cluster/security/rights.js'
import { caKeyOf } from '#cluster/security/secret.js'
import { makeToken } from '#cluster/security/token.js'
import { type NewToken, tokenKeysOf } from '#cluster/security/token-entries.js'
import { randomBytes } from '../../../core/test/support/random.js'
import type { World } from './world.js'

/** Creates a token as `walrus token create` does. Also returns the request to pass to `createToken`. */
export function newToken(world: World, secret: string, name: string, rights: Partial<Rights>, isAgain = false) {
  const random = (count: number): Buffer => randomBytes(world.random, count)
  const token = makeToken(name, caKeyOf(secret), random)
  const keys = tokenKeysOf(token)
  return { token, request: { rights: { ...NO_RIGHTS, ...rights }, keys, lifetimeMs: null, isAgain } satisfies NewToken }
}
