import { X509Certificate } from 'node:crypto'
import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, it } from 'vitest'
import { caKeyOf, makeSecret } from '#cluster/security/secret.js'
import type { NodeSecurityStatus } from '#cluster/security/status.js'
import { makeToken } from '#cluster/security/token.js'
import { securityLines } from '#command/cluster/security-text.js'
import { parseLifetime } from '#command/options/option-values.js'
import { createColours } from '#command/output/output.js'
import { forgetAuth } from '#command/text-protocol/repl.js'
import { reservePort } from '../../cluster/test/support/ports.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { serve } from '../../cluster/test/support/text-connection.js'
import { walrus } from './support/walrus-command.js'

const DAY_MS = 86_400_000
const token = makeToken('billing', caKeyOf(makeSecret()))
const deadCluster = async (): Promise<string[]> => ['--cluster', `127.0.0.1:${await reservePort()}`]

describe('walrus secret', () => {
  it('creates a private file but never overwrites it, adds new secrets at the top, and never prints a secret', async () => {
    const file = path.join(temporaryDirectory(), 'secret')
    const created = await walrus(['secret', 'create', file])
    const first = fs.readFileSync(file, 'utf8')
    if (process.platform !== 'win32') expect(fs.statSync(file).mode & 0o777).toBe(0o600)
    const again = await walrus(['secret', 'create', file])
    const oldCa = await walrus(['secret', 'ca', file])
    const added = await walrus(['secret', 'add', file])
    const bothCas = await walrus(['secret', 'ca', file])
    const results = [created, again, oldCa, added, bothCas]
    expect(results.map(({ code }) => code)).toEqual([0, 2, 0, 0, 0])
    expect(fs.readFileSync(file, 'utf8').split('\n')).toEqual([expect.stringMatching(/^wsk1\./), first.trim(), ''])
    expect(new X509Certificate(oldCa.stdout).ca).toBe(true)
    expect(bothCas.stdout.match(/BEGIN CERTIFICATE/g)).toHaveLength(2)
    expect(JSON.stringify(results)).not.toMatch(/wsk1|PRIVATE/)
  })
})

describe('a token on the command line', () => {
  it.each([
    'TOKEN',
    'secret ca TOKEN',
    'token revoke TOKEN CLUSTER',
    'token create a --expires TOKEN CLUSTER',
    'metrics --token=TOKEN CLUSTER',
    'metrics --token-file TOKEN CLUSTER',
    'metrics --tls-ca TOKEN CLUSTER',
    'metrics --cluster TOKEN',
    'put TOKEN x CLUSTER',
    'cluster drain TOKEN CLUSTER',
  ])('is rejected without being echoed: walrus %s', async (line) => {
    const cluster = await deadCluster()
    const words = line.split(' ').flatMap((word) => (word === 'CLUSTER' ? cluster : word.replace('TOKEN', token)))
    const { code, stdout, stderr } = await walrus(words)
    expect({ code, stdout, stderr }).toEqual({
      code: 2,
      stdout: '',
      stderr: expect.stringMatching(/save it in a file/),
    })
    expect(stderr).not.toContain(token.slice(-20))
  })

  it('is allowed as a payload', async () => {
    const { handler: door, server } = await serve()
    await door.register('t')
    expect((await walrus(['put', 't', token, '--cluster', `127.0.0.1:${server.port}`])).code).toBe(0)
    expect(door.topics.get('t')!.entries).toEqual([token])
  })
})

it('the REPL neither sends AUTH nor keeps it in its history', async () => {
  const { server } = await serve()
  expect(await walrus(['repl', '--cluster', `127.0.0.1:${server.port}`], `AUTH ${token}\nREGISTER t\n`)).toEqual({
    code: 2,
    stdout: '',
    stderr: expect.stringMatching(/^AUTH was not sent; .*--token-file/),
  })
  const history: string[] = []
  for (const line of ['GET t', ' auth x', token, 'PUT t AUTH']) {
    history.unshift(line)
    forgetAuth(history)
  }
  expect(history).toEqual(['PUT t AUTH', 'GET t'])
})

it.each([
  ['token list', /needs the cluster's secret/],
  ['cluster secure --token-file a', /needs the cluster's secret/],
  ['token grant a --secret-file a', /at least one right/],
  ['token create a --consume a*b --secret-file a', /can match no name/],
  ['token create a.b --secret-file a', /a token's name has/],
  ['token create a --certificate --again', /cannot be used with/],
  ['metrics --token-file a --secret-file b', /--token-file and --secret-file are both set/],
  ['metrics --tls-ca missing.pem', /--tls-ca cannot be read/],
])('walrus %s is refused before it connects', async (line, message) => {
  const result = await walrus([...line.split(' '), ...(await deadCluster())])
  expect(result).toEqual({ code: 2, stdout: '', stderr: expect.stringMatching(message) })
})

it('--token-file without --cluster is rejected', async () => {
  expect(await walrus(['topics', '--token-file', 'a'])).toMatchObject({
    code: 2,
    stderr: expect.stringMatching(/is for --cluster/),
  })
})

it('a token lifetime without a unit is rejected', () => {
  expect(['30s', '5m', '12h', '90d'].map(parseLifetime)).toEqual([30_000, 300_000, 43_200_000, 90 * DAY_MS])
  for (const text of ['90', '0d', '-1d', '1.5h', '1y', '36501d', '']) expect(() => parseLifetime(text)).toThrow(/90d/)
})

it('the status reports exposed nodes, plain clients, differing keys and expiring certificates', () => {
  const node = (id: number, security: Partial<NodeSecurityStatus>) => ({
    ...{ id, address: '', state: 'up' as const, isLeader: false, isVoter: true },
    security: {
      mode: 'tls-only' as const,
      isSecured: false,
      keyIds: ['k1'],
      isExposed: false,
      plainClients: {},
      ...security,
    },
  })
  const nodes = [
    node(1, {
      mode: 'allow-plain',
      isExposed: true,
      plainClients: { '10.0.0.7': 2 },
      certificateExpiresMs: 15 * DAY_MS,
    }),
    node(2, { keyIds: ['k2', 'k1'], certificateExpiresMs: 3 * DAY_MS }),
    node(3, { certificateExpiresMs: -1 }),
  ]
  const output = { colours: createColours(false), columns: undefined }
  expect(securityLines({ nodes, security: 'migrating' }, 0, output)).toEqual([
    expect.stringMatching(/^security: migrating/),
    expect.stringMatching(/1 │ TLS and plain │ k1 +│ +10\.0\.0\.7 \(2\).*\n.*2 │ TLS +│ k2 k1/),
    expect.stringMatching(/^warning: node 1 listens beyond loopback/),
    expect.stringMatching(/node 2 expires within 3 days/),
    expect.stringMatching(/node 3 has expired/),
    expect.stringMatching(/secret files differ/),
  ])
  expect(securityLines({ nodes: [] }, 0, output)).toEqual([])
})
