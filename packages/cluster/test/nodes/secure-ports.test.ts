import fs from 'node:fs'
import https from 'node:https'
import path from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster } from '#cluster/index.js'
import { thisMachine } from '#cluster/machine.js'
import { clientLinks, clusterAt } from '#cluster/net/calls/ask-cluster.js'
import { ClusterIdentity } from '#cluster/net/cluster-identity.js'
import { ClusterNode } from '#cluster/node/cluster-node.js'
import { NodeSecret, refuseIfExposed, startWarnings } from '#cluster/node/security/node-secret.js'
import { NO_RIGHTS } from '#cluster/security/rights.js'
import { caKeyOf, makeSecret } from '#cluster/security/secret.js'
import { makeToken } from '#cluster/security/token.js'
import { tokenKeysOf } from '#cluster/security/token-entries.js'
import { storedValues } from '../../../core/test/support/stored-values.js'
import { OperatorCertificate } from '../security/operator-ca.js'
import { reservePort } from '../support/ports.js'
import { temporaryDirectory } from '../support/temporary.js'
import { NodeProcesses, until } from './node-processes.js'

const HOST = '127.0.0.1'
const DAY_MS = 86_400_000

test('data threads replicate and serve clients over TLS, and revoking a token also closes its connections to those threads', async () => {
  const dataDir = temporaryDirectory()
  const secret = makeSecret()
  const nodes: ClusterNode[] = []
  onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.close()))))
  for (const nodeId of [1, 2]) {
    const ports = { raftHost: HOST, raftPort: 0, clientHost: HOST, clientPort: 0 }
    const join = nodes.map(({ addresses }) => addresses.raft)
    const leases = { leaseEntriesMax: 1_000_000, leaseCheckMs: 1000 }
    nodes.push(await ClusterNode.join({ nodeId, dataDir, threads: 2, secret, join, peers: [], ...ports, ...leases }))
  }
  const { client } = nodes[0].addresses
  const admin = clusterAt(client, undefined, undefined, undefined, { secret })
  const token = makeToken('jobs', caKeyOf(secret))
  const rights = { ...NO_RIGHTS, produce: ['jobs'], consume: ['jobs'] }
  await admin.createToken('jobs', { rights, keys: tokenKeysOf(token), lifetimeMs: null, isAgain: false })
  const walrus = await Cluster.connect([`${HOST}:${client.port}`], { token })
  onTestFinished(() => walrus.close().catch(() => {}))
  const producer = (await walrus.topic<string>('jobs', { codec: 'utf8' })).producer()
  const sent: string[] = []
  const send = async (count: number): Promise<void> => {
    const values = Array.from({ length: count }, (_, index) => String(sent.length + index).padEnd(4096))
    await Promise.all(values.map((value) => producer.append(value)))
    sent.push(...values)
  }
  await send(1)
  for (const node of nodes) await until('the replica has moved', () => node.moveReplica('jobs/0', 1))
  await send(1000)

  const links = clientLinks(thisMachine, new ClusterIdentity(), undefined, { token })
  onTestFinished(() => links.close())
  links.setAddresses(new Map([[1, client]]))
  const main = await until('the main port sends its hello', async () => links.forRecords(1, 'jobs/0'))
  const direct = await until("the thread's port sends its hello", async () => {
    await links.to(1, undefined, true).read('jobs/0', 0, 1)
    const calls = links.forRecords(1, 'jobs/0')
    return calls !== main && calls
  })
  const read = () => direct.ask('read', ['jobs/0', 0, 1] as never, { timeoutMs: 60_000 })
  expect(await read()).not.toBeNull()
  const connections = (await nodes[0].measure()).find(({ name }) => name === 'walrus_connections')!.values
  expect(connections.map(({ labels, value }) => [labels['secure'], value > 0])).toEqual([
    ['true', true],
    ['false', false],
  ])
  await admin.revokeToken('jobs', false)
  await expect(read()).rejects.toThrow()
  for (const id of [1, 2]) {
    const folder = path.join(dataDir, `node-${id}`)
    await until('the replica has caught up', async () => storedValues(folder, 'jobs').length >= sent.length)
    expect(storedValues(folder, 'jobs')).toEqual(sent)
  }
})

test("a node serves metrics with the operator's certificate, warns before it expires, and loads a new one without a restart", {
  tags: 'deep',
}, async () => {
  const directory = temporaryDirectory()
  const [certFile, keyFile] = ['cert.pem', 'key.pem'].map((name) => path.join(directory, name))
  const install = (days: number): OperatorCertificate => {
    const ca = new OperatorCertificate(`CA ${days}`)
    const toMs = Math.floor(Date.now() / 1000) * 1000 + days * DAY_MS
    const { cert, key } = ca.issue('node', { hosts: ['node.test'], fromMs: toMs - 90 * DAY_MS, toMs })
    fs.writeFileSync(certFile, cert)
    fs.writeFileSync(keyFile, key)
    return ca
  }
  const first = install(2)
  const port = await reservePort()
  const nodes = new NodeProcesses().secured()
  await nodes.start(1, { flags: ['--tls-cert', certFile, '--tls-key', keyFile, '--http-port', String(port)] })
  const headers = { authorization: `Bearer ${await nodes.token('prometheus', { monitor: true })}` }
  const scrape = ({ cert: ca }: OperatorCertificate): Promise<string> =>
    new Promise((resolve, reject) => {
      const options = { host: HOST, port, path: '/metrics', servername: 'node.test', ca, headers, agent: false }
      https
        .get(options, (response) => void response.toArray().then((chunks) => resolve(chunks.join('')), reject))
        .on('error', reject)
    })
  const daysIn = (text: string): number =>
    Math.round(Number(/^walrus_tls_expiry_seconds\{file="cert"\} (\d+)$/m.exec(text)?.[1]) / 86_400)
  expect((await fetch(`http://${HOST}:${port}/metrics`)).status).toBe(401)
  const metrics = await scrape(first)
  expect(daysIn(metrics)).toBe(2)
  expect(metrics).toMatch(/^walrus_refusals_total\{reason="plain"\} 1$/m)

  const second = install(60)
  await until('the new certificate is in use', async () => daysIn(await scrape(second)) === 60)
  const { certificateExpiresMs } = (await nodes.status(1)).nodes[0].security!
  expect(Math.round((certificateExpiresMs! - Date.now()) / DAY_MS)).toBe(60)
  const [{ stderr }] = await nodes.stop(1)
  expect(stderr.match(/a certificate in .* expires at/g)).toHaveLength(1)
})

test('options that need a secret are refused without one', () => {
  for (const options of [
    { allowPlain: true },
    { tlsNames: ['node.test'] },
    { tlsCert: 'a', tlsKey: 'b' },
    { tlsClientCa: 'a' },
  ])
    expect(() => new NodeSecret(thisMachine, options)).toThrow(/INVALID_ARGUMENT: --[a-z-]+ \(\w+\) needs a secret/)
})

test.each(['clientHost', 'raftHost'])(
  'a %s beyond loopback needs a secret without allowPlain, or insecure',
  (field) => {
    const start =
      (host: string, options = {}) =>
      () =>
        refuseIfExposed({ clientHost: HOST, raftHost: HOST, [field]: host, ...options })
    const secret = makeSecret()
    for (const host of ['0.0.0.0', '::', '', '10.0.0.1', '127.0.0.1.example']) {
      expect(start(host)).toThrow(/INVALID_ARGUMENT: .* --secret-file \(secretFile\), .* --insecure \(insecure\)$/)
      expect(start(host, { secret, allowPlain: true })).toThrow(/remove --allow-plain .* --insecure/)
      for (const options of [{ secret }, { insecure: true }]) expect(start(host, options)).not.toThrow()
    }
    for (const host of ['localhost', '::1', '127.0.0.2']) expect(start(host)).not.toThrow()
  },
)

test.skipIf(process.platform === 'win32')('a node warns about a world-readable secret file', () => {
  const { secretFile } = new NodeProcesses()
  const warningsAt = (mode: number): string[] => {
    fs.chmodSync(secretFile, mode)
    return startWarnings({ secretFile })
  }
  expect([0o600, 0o440, 0o644].map((mode) => warningsAt(mode).length)).toEqual([0, 0, 1])
})
