import { createPrivateKey } from 'node:crypto'
import path from 'node:path'
import { inspect } from 'node:util'
import { describe, expect, test } from 'vitest'
import { fillConnectOptions, fillJoinOptions, seedsOf } from '#cluster/client/fill-options.js'
import { ingest } from '#cluster/index.js'
import { credentialsOf } from '#cluster/security/credentials.js'
import { caKeyOf, makeSecret } from '#cluster/security/secret.js'
import { makeToken } from '#cluster/security/token.js'
import { OperatorCertificate } from '../security/operator-ca.js'

const root = new OperatorCertificate('Operator CA', { fromMs: 0, toMs: 1e13 })
const { cert, key } = root.issue('app.example.com', { fromMs: 0, toMs: 1e13 })
const encrypted = createPrivateKey(key).export({
  type: 'pkcs8',
  format: 'pem',
  cipher: 'aes-128-cbc',
  passphrase: 'word',
})
const secret = makeSecret()
const token = makeToken('app', caKeyOf(secret))
const pem = (kind: string): string => `-----BEGIN ${kind}-----\n${secret.slice(5)}\n-----END ${kind}-----\n`

describe('Cluster.connect', () => {
  test.each([
    ['no credentials', {}, {}, {}],
    ['empty variables', {}, { WALRUS_TOKEN: '', WALRUS_TOKEN_FILE: '' }, {}],
    ['a token with a trailing newline', {}, { WALRUS_TOKEN: `${token}\n`, WALRUS_TOKEN_FILE: '' }, { token }],
    ['a relative path', {}, { WALRUS_TOKEN_FILE: 'a.token' }, { tokenFile: path.resolve('a.token') }],
    [
      'an option in preference to the variables',
      { secret },
      { WALRUS_TOKEN: token, WALRUS_TOKEN_FILE: 'a' },
      { secret },
    ],
    ['a secret in the environment, but ignores it', {}, { WALRUS_SECRET: secret, WALRUS_SECRET_FILE: 'a' }, {}],
    ['PEM as bytes', { tls: { ca: Buffer.from(root.cert) } }, {}, { tls: { ca: root.cert } }],
    ['a client certificate', { tls: { cert, key } }, {}, { tls: { cert, key } }],
  ])('accepts %s', (_, options, env, credentials) => {
    expect(fillConnectOptions(options, env).credentials).toEqual(credentials)
  })

  test.each([
    [{ token, tokenFile: 'a' }, {}, 'option token and option tokenFile are both set'],
    [{ tokenFile: 'a', secret }, {}, 'option tokenFile and option secret are both set'],
    [{}, { WALRUS_TOKEN: token, WALRUS_TOKEN_FILE: 'a' }, 'WALRUS_TOKEN and WALRUS_TOKEN_FILE are both set'],
    [{ token: '' }, {}, 'token must be a string'],
    [{ tls: { ca: 'ca.pem' } }, {}, 'PEM rather than paths'],
    [{ tls: { cert: pem('CERTIFICATE') } }, {}, 'both or neither of cert and key'],
    [{ tls: { cert: key, key: cert } }, {}, 'INVALID_ARGUMENT: option tls.cert holds no certificate'],
    [{ tls: { cert, key: cert } }, {}, 'INVALID_ARGUMENT: option tls.key holds no usable private key'],
    [{ tls: { cert, key: encrypted } }, {}, 'without a passphrase'],
    [{ tls: { cert: root.cert, key } }, {}, 'option tls.key does not match'],
    [{ tls: { ca: key } }, {}, 'option tls.ca holds no certificate'],
    [{ tls: { ca: pem('CERTIFICATE') } }, {}, 'option tls.ca is damaged'],
    [{ tls: { rejectUnauthorized: false } }, {}, 'there is no option tls.rejectUnauthorized'],
  ])('rejects invalid credentials (case %#)', (options, env, message) => {
    expect(() => fillConnectOptions(options as never, env)).toThrow(message)
    if ('tls' in options) expect(() => fillJoinOptions(options as never, env)).toThrow(message)
  })
})

test('Cluster.join passes the secret to its node, and to its client unless the client has a token', () => {
  const alone = fillJoinOptions({ allowPlain: true, tlsName: ['walrus.example'] }, { WALRUS_SECRET: secret })
  expect(alone.settings).toMatchObject({ secret, allowPlain: true, tlsNames: ['walrus.example'] })
  expect(alone.connect.credentials).toEqual({ secret })
  const both = fillJoinOptions({ secretFile: '/secret' }, { WALRUS_SECRET: secret, WALRUS_TOKEN: token })
  expect([both.settings.secret, both.settings.secretFile]).toEqual([undefined, path.resolve('/secret')])
  expect(both.connect.credentials).toEqual({ token })
})

test('a command prefers the token in the environment to the secret', () => {
  const of = (env: Record<string, string>) => credentialsOf({}, env, { mayUseSecret: true })
  expect([of({ WALRUS_SECRET: secret }), of({ WALRUS_SECRET: secret, WALRUS_TOKEN: token })]).toEqual([
    { secret },
    { token },
  ])
})

test.each([
  ['token', token],
  ['secret', secret],
  ['key', pem('PRIVATE KEY')],
])('a %s that is passed in the wrong option is never quoted in an error', async (_, value) => {
  const scalars = ['tokenFile', 'secretFile', 'timeoutMs', 'dataDir', 'raftHost', 'zone', 'tlsKey', 'tls', 'allowPlain']
  const options = [
    value,
    { [value]: true },
    ...scalars.map((name) => ({ [name]: value })),
    { token: [value] },
    { join: [`${value}:6000`] },
    { tlsName: [value] },
    { tls: { key: value } },
    { tls: { servername: value } },
  ]
  const calls = [
    ...options.map((wrong) => () => fillJoinOptions(wrong as never, {})),
    ...[value, [value], [`${value}@127.0.0.1:8080`]].map((addresses) => () => seedsOf(addresses)),
    () => fillConnectOptions({}, { WALRUS_TOKEN_FILE: value }),
    () => fillJoinOptions({}, { WALRUS_SECRET_FILE: value }),
    () => ingest({ token: value }),
  ]
  for (const call of calls) {
    const error = await (async () => call())().catch((thrown) => thrown)
    expect(error).toMatchObject({ code: 'INVALID_ARGUMENT' })
    for (const hidden of [token.slice(9, 29), secret.slice(5, 25)]) expect(inspect(error)).not.toContain(hidden)
  }
})
