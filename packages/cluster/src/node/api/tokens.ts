// Answers the calls that create, list, grant and revoke tokens. Only callers with the secret reach this code.

import { isDeepEqual, maxOf, type PoolGauge, type PoolGauges, WalrusError } from '@walrus-log/core'
import type { Metadata } from '../../controller/metadata.js'
import type { Machine } from '../../machine.js'
import type { Catalog } from '../../metadata/catalog.js'
import type { Links } from '../../net/links.js'
import { ANONYMOUS, type Rights } from '../../security/access.js'
import {
  checkTokenName,
  listingOf,
  NAMES_MAX,
  type NewToken,
  type TokenEntry,
  tokenEntries,
  tokenKey,
  unknownToken,
  usedHashKey,
  withRights,
  withToken,
} from '../../security/token-entries.js'

export interface TokenApiOptions {
  machine: Pick<Machine, 'dateMs'>
  metadata: Pick<Metadata, 'registers' | 'refresh' | 'change'>
  /** The signal is aborted while there is no majority. */
  majority: { readonly signal: AbortSignal }
  catalog: Pick<Catalog, 'nodes'>
  links: Pick<Links, 'to'>
  node: number
  pools: PoolGauges
  /** Resolves once this node's threads have received the tokens that are currently in the node's registers. */
  published: () => Promise<void>
}

/** How long to wait for each node to confirm a change. A slower node learns of it through the metadata shortly afterwards. */
const SPREAD_MS = 2000

export class TokenApi {
  readonly #options: TokenApiOptions
  readonly #gauge: PoolGauge

  constructor(options: TokenApiOptions) {
    const { machine, metadata, pools } = options
    // Expired names do not count, because new names replace them.
    const valid = () => tokenEntries(metadata.registers).filter(([, entry]) => expiryOf(entry) > machine.dateMs())
    this.#options = options
    this.#gauge = pools.add({
      name: 'token_names',
      what: 'token names',
      max: NAMES_MAX,
      used: () => valid().length,
      // A name that is created for each deployment ends with a number or a hash.
      users: () => valid().map(([name]) => [`the names '${name.replace(/[\d_.-].*/, '')}*'`, 1]),
      remedy: "find unused names with 'walrus token list', and revoke them",
    })
  }

  readonly methods = {
    createToken: (name: string, token: NewToken) => this.#create(name, token),
    listTokens: async () => {
      const { metadata, majority } = this.#options
      await metadata.refresh(majority.signal)
      return tokenEntries(metadata.registers).map(([name, entry]) => listingOf(name, entry))
    },
    grantRights: (name: string, rights: Rights) =>
      this.#change(name, (entry) => {
        if (entry === undefined && name !== ANONYMOUS) throw unknownToken(name)
        return withRights(entry, rights, this.#options.machine.dateMs())
      }),
    revokeToken: (name: string, isOlderOnly: boolean) =>
      this.#change(name, (entry) => {
        if (entry !== undefined) return isOlderOnly ? { ...entry, tokens: entry.tokens.slice(-1) } : undefined
        // A revoked name's register keeps its version, so a repeated revocation succeeds while a misspelt name fails.
        if (isOlderOnly || this.#options.metadata.registers.versionOf(tokenKey(name)) === 0) throw unknownToken(name)
        return undefined
      }),
    refreshTokens: async (): Promise<null> => {
      const { metadata, majority, published } = this.#options
      await metadata.refresh(majority.signal)
      await published()
      return null
    },
  }

  #create(name: string, token: NewToken): Promise<null> {
    const { machine, metadata } = this.#options
    const usedKey = token.keys === null ? undefined : usedHashKey(token.keys.sha256)
    const create = (entry: TokenEntry | undefined): TokenEntry => {
      const next = withToken(name, entry, token, machine.dateMs())
      // A delayed or repeated call must not bring back a token that was revoked meanwhile.
      if (next !== entry && usedKey !== undefined && metadata.registers.versionOf(usedKey) > 0)
        throw new WalrusError('INVALID_ARGUMENT', `this token of ${name} has been revoked; create a new one`)
      return next
    }
    return this.#change(name, create, usedKey)
  }

  /** Applies `change` to the register, retrying on conflict. A result of undefined deletes it. `usedKey` is marked as used in the same commit. */
  async #change(
    name: string,
    change: (entry: TokenEntry | undefined) => TokenEntry | undefined,
    usedKey?: string,
  ): Promise<null> {
    checkTokenName(name)
    const { metadata, majority } = this.#options
    const { registers } = metadata
    const key = tokenKey(name)
    for (let isDone = false; !isDone;) {
      await metadata.refresh(majority.signal)
      const entry = registers.get(key)?.value as TokenEntry | undefined
      const next = change(entry)
      if (isDeepEqual(next, entry)) break
      const set: [string, unknown][] = [[key, next ?? null]]
      if (entry === undefined && tokenEntries(registers).length >= NAMES_MAX)
        set.push([tokenKey(this.#nameToReplace()), null])
      if (usedKey !== undefined) set.push([usedKey, null])
      const expected = set.map(([each]): [string, number] => [each, registers.versionOf(each)])
      isDone = await metadata.change({ expected, set }, majority.signal).catch((cause) => {
        const message = `the change of token ${name} may still take effect; check 'walrus token list' when the cluster has a majority`
        throw new WalrusError('UNKNOWN_OUTCOME', message, { cause })
      })
    }
    this.#gauge.check()
    await this.#spread()
    return null
  }

  /** The name that expired first. Throws if none has expired. */
  #nameToReplace(): string {
    const { machine, metadata } = this.#options
    const [name, entry] = tokenEntries(metadata.registers).reduce((first, other) =>
      expiryOf(other[1]) < expiryOf(first[1]) ? other : first,
    )
    if (expiryOf(entry) <= machine.dateMs()) return name
    const message = `the cluster has reached the limit of ${NAMES_MAX} token names; revoke some`
    throw new WalrusError('RESOURCE_EXHAUSTED', message)
  }

  /** Pushes the change to all nodes before the answer is sent. A node with the old rights would refuse the client, and refusals are final. */
  async #spread(): Promise<void> {
    const { catalog, links, node, published } = this.#options
    const others = [...catalog.nodes.keys()].filter((id) => id !== node)
    await Promise.allSettled([published(), ...others.map((id) => links.to(id, SPREAD_MS).refreshTokens())])
  }
}

/** When the name's last token expires. A name without tokens is for a certificate or for anonymous clients, and never expires. */
function expiryOf({ tokens }: TokenEntry): number {
  const never = Number.POSITIVE_INFINITY
  return tokens.length === 0 ? never : maxOf(tokens.map(({ expiresMs }) => expiresMs ?? never))
}
