import { PoolGauges } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { runNodeCall } from '#cluster/net/calls/node-calls.js'
import { TokenApi } from '#cluster/node/api/tokens.js'
import { caKeyOf, keyIdOf, makeSecret } from '#cluster/security/secret.js'
import { makeToken } from '#cluster/security/token.js'
import { NAMES_MAX, type NewToken, TOKENS_MAX, tokenKey, tokenKeysOf } from '#cluster/security/token-entries.js'
import { InstantMetadata, outcomeOf, rightsOf } from './callers.js'

const caKey = caKeyOf(makeSecret())
const RIGHTS = rightsOf({ consume: ['trips'] })

function newToken(rest: Partial<NewToken> = {}): NewToken {
  return { rights: RIGHTS, keys: tokenKeysOf(makeToken('billing', caKey)), lifetimeMs: null, isAgain: false, ...rest }
}

function begin() {
  const metadata = new InstantMetadata()
  const told: (number | 'threads')[] = []
  const clock = { nowMs: 1000 }
  const refreshTokens = async (id: number) => (id === 2 ? Promise.reject(new Error('down')) : told.push(id))
  const warnings: string[] = []
  const { methods } = new TokenApi({
    machine: { dateMs: () => clock.nowMs },
    metadata,
    majority: new AbortController(),
    catalog: { nodes: new Map([1, 2, 3].map((id) => [id, {} as never])) },
    links: { to: (id) => ({ refreshTokens: () => refreshTokens(id) }) as never },
    node: 1,
    pools: new PoolGauges((message) => warnings.push(message)),
    published: async () => void told.push('threads'),
  })
  const tried = (name: keyof typeof methods, ...args: unknown[]) => outcomeOf(() => runNodeCall(methods, name, args))
  return { metadata, methods, tried, told, clock, warnings }
}

test('a token is listed without its hashes', async () => {
  const { methods, tried } = begin()
  expect(await tried('createToken', 'billing', newToken({ lifetimeMs: 500 }))).toBe('done')
  const tokens = [{ keyId: keyIdOf(caKey), createdMs: 1000, expiresMs: 1500 }]
  expect(await methods.listTokens()).toEqual([{ name: 'billing', rights: RIGHTS, createdMs: 1000, tokens }])
})

test('a change resolves once all running nodes have applied it', async () => {
  const { methods, told } = begin()
  await methods.grantRights('anonymous', RIGHTS)
  expect(told).toEqual(['threads', 3])
})

test('each call can be retried after a lost response', async () => {
  const { metadata, tried } = begin()
  const calls: Parameters<typeof tried>[] = [
    ['createToken', 'billing', newToken()],
    ['createToken', 'billing', newToken({ isAgain: true })],
    ['createToken', 'certified', newToken({ keys: null })],
    ['grantRights', 'billing', rightsOf({ group: ['g'] })],
    ['revokeToken', 'billing', true],
    ['revokeToken', 'billing', false],
  ]
  for (const call of calls) {
    const { version } = metadata.registers.state()
    expect([await tried(...call), await tried(...call)]).toEqual(['done', 'done'])
    expect(metadata.registers.state().version).toBe(version + 1)
  }
})

test('a revoked token cannot be recreated', async () => {
  const { methods, tried, clock } = begin()
  const [first, second] = [newToken(), newToken({ isAgain: true })]
  await methods.createToken('billing', first)
  clock.nowMs = 2000
  await methods.createToken('billing', second)
  await methods.revokeToken('billing', true)
  expect(await tried('createToken', 'billing', { ...first, isAgain: true })).toBe('INVALID_ARGUMENT')
  expect(await methods.listTokens()).toMatchObject([{ tokens: [{ createdMs: 2000 }] }])
  await methods.revokeToken('billing', false)
  expect(await tried('createToken', 'billing', first)).toBe('INVALID_ARGUMENT')
  await methods.createToken('billing', newToken({ rights: rightsOf({}) }))
  expect(await methods.listTokens()).toMatchObject([{ rights: rightsOf({}), tokens: [{}] }])
})

test('a grant that races with a revocation does not undo it', async () => {
  const { metadata, methods, tried } = begin()
  await methods.createToken('billing', newToken())
  metadata.meanwhile = () => methods.revokeToken('billing', false)
  expect(await tried('grantRights', 'billing', rightsOf({ monitor: true }))).toBe('INVALID_ARGUMENT')
  expect(await methods.listTokens()).toEqual([])
})

test('bad requests are refused, and change nothing', async () => {
  const { metadata, methods, tried } = begin()
  await methods.createToken('billing', newToken())
  const token = newToken()
  const before = metadata.registers.state()
  const calls: Parameters<typeof tried>[] = [
    ...['billing', 'secret', 'anonymous', 'a.b', ''].map(
      (name): Parameters<typeof tried> => ['createToken', name, token],
    ),
    ['createToken', 'other', { ...token, isAgain: true }],
    ['createToken', 'other', { ...token, lifetimeMs: 0 }],
    ['createToken', 'other', { ...token, keys: null, lifetimeMs: 1 }],
    ['createToken', 'other', { ...token, keys: { ...token.keys, sha256: 'short' } }],
    ['createToken', 'other', { ...token, rights: rightsOf({ produce: ['*x'] }) }],
    ['grantRights', 'biling', RIGHTS],
    ['grantRights', 'billing', { ...RIGHTS, root: true }],
    ['revokeToken', 'biling', false],
    ['revokeToken', 'biling', true],
  ]
  for (const call of calls) expect(await tried(...call), JSON.stringify(call)).toBe('INVALID_ARGUMENT')
  expect(metadata.registers.state()).toEqual(before)
})

test('the number of names and the number of tokens are limited, and expired tokens do not count', async () => {
  const { metadata, tried, clock } = begin()
  const create = (isAgain: boolean) => tried('createToken', 'billing', newToken({ isAgain, lifetimeMs: 10 }))
  for (let made = 0; made < TOKENS_MAX; made++) expect(await create(made > 0)).toBe('done')
  expect(await create(true)).toBe('RESOURCE_EXHAUSTED')
  for (let name = 1; name < NAMES_MAX; name++)
    metadata.registers.apply({ set: [[tokenKey(`n${name}`), { tokens: [] }]] })
  expect(await tried('createToken', 'other', newToken())).toBe('RESOURCE_EXHAUSTED')
  clock.nowMs += 10
  expect(await create(true)).toBe('done')
})

test('names that fill 80 % of their limit cause one warning, which names the most common kind', async () => {
  const { metadata, methods, warnings } = begin()
  const entry = { rights: RIGHTS, createdMs: 0, tokens: [] }
  for (let name = 1; name < 0.8 * NAMES_MAX; name++)
    metadata.registers.apply({ set: [[tokenKey(`deploy-${name}`), entry]] })
  for (const name of ['billing', 'search']) await methods.createToken(name, newToken({ keys: null }))
  expect(warnings).toEqual([expect.stringMatching(/^800 of 1000 token names .* the names 'deploy\*', with 799;/)])
})

test('at the limit, a new name replaces the one that expired first, and no name that can still be used', async () => {
  const { metadata, tried, clock } = begin()
  const { registers } = metadata
  const expiries = { later: [20], earlier: [10], rotated: [5, clock.nowMs + 1], lasting: [5, null] }
  const names = Object.keys(expiries)
  for (const [name, times] of Object.entries(expiries))
    registers.apply({ set: [[tokenKey(name), { tokens: times.map((expiresMs) => ({ expiresMs })) }]] })
  for (let name = names.length + 1; name < NAMES_MAX; name++)
    registers.apply({ set: [[tokenKey(`n${name}`), { tokens: [] }]] })
  const create = async (name: string) => [
    await tried('createToken', name, newToken({ keys: null })),
    names.filter((each) => registers.get(tokenKey(each)) === undefined),
  ]
  expect(await create('a')).toEqual(['done', []])
  expect(await create('b')).toEqual(['done', ['earlier']])
  expect(await create('c')).toEqual(['done', ['later', 'earlier']])
  expect(await create('d')).toEqual(['RESOURCE_EXHAUSTED', ['later', 'earlier']])
})
