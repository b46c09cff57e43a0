import { execFileSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls'
import { expect, onTestFinished, test, vi } from 'vitest'
import { caCertificateOf, makeNodeCertificate, serverNameOf } from '#cluster/security/certificates.js'
import { caKeyOf, keyIdOf, makeSecret } from '#cluster/security/secret.js'
import type { TlsServerSettings } from '#cluster/tls.js'
import { OperatorCertificate } from './operator-ca.js'
import { nextText, type Outcome, realRig, secured } from './tls-rigs.js'

const secret = makeSecret()
const caKey = caKeyOf(secret)
const derived = { secrets: [secret], names: ['node-1.example.com'] }
const root = new OperatorCertificate('Operator CA')
const own = root.issue('node', { hosts: ['walrus.example.com'] })
const withOwn = { ...derived, own: { cert: own.cert, key: own.key, clientCa: root.cert } }
const ordinary = { host: 'walrus.example.com', ca: root.cert }

/** Accepts a connection from a third-party TLS client that does not verify the server. */
async function acceptOther(settings: TlsServerSettings, options: ConnectionOptions): Promise<[Outcome, TLSSocket]> {
  const rig = realRig()
  const [socket, accepted] = await rig.pair()
  const client = connect({ socket, rejectUnauthorized: false, ...options }).on('error', () => {})
  return [await rig.accept(accepted, settings), client]
}

test('connections use TLS 1.3 with AES-128-GCM, whatever the client prefers', async () => {
  const socket = secured((await acceptOther(derived, {}))[0]).socket as TLSSocket
  expect([socket.getProtocol(), socket.getCipher().name]).toEqual(['TLSv1.3', 'TLS_AES_128_GCM_SHA256'])
  expect((await acceptOther(derived, { maxVersion: 'TLSv1.2' }))[0].failure).toBe('lost')
})

test('standard verification with the printed CA accepts only the advertised names', async () => {
  const ca = caCertificateOf(secret)
  for (const host of ['node-1.example.com', 'localhost', '127.0.0.1', '::1'])
    await realRig().secure({ host, ca }, derived)
  for (const client of [{ host: 'other.example.com', ca }, { host: '127.0.0.2', ca }, { host: 'localhost' }])
    expect((await realRig().handshake(client, derived))[0].failure).toBe('untrusted')
  await realRig().secure({ host: '127.0.0.2', servername: 'node-1.example.com', ca }, derived)
})

test('a client with a CA file still connects after a line is added to the secret', async () => {
  const settings = { secrets: [makeSecret(), secret], names: [] }
  for (const host of ['localhost', '127.0.0.1']) {
    const [outcome] = await realRig().handshake({ host, ca: caCertificateOf(secret) }, settings)
    expect(outcome.failure).toBeUndefined()
  }
})

test.each([false, true])("tokens and node links work alongside an operator's certificate (RSA: %s)", async (isRsa) => {
  const middle = root.issue('Intermediate', { isCa: true })
  const { cert, key } = middle.issue('node', { hosts: [ordinary.host], isRsa })
  const settings = { ...derived, own: { cert: cert + middle.cert, key } }
  for (const client of [ordinary, { caKey }]) await realRig().secure(client, settings)
  expect((await realRig().secure({ secret }, settings))[1].peer).toEqual({ kind: 'node', caKey })
})

test("a client certificate's CN is its identity if the certificate is valid and issued by the client CA", async () => {
  const peerOf = async ({ cert, key }: OperatorCertificate, settings: TlsServerSettings = withOwn): Promise<unknown> =>
    (await realRig().secure({ ...ordinary, cert, key }, settings))[1].peer
  expect(await peerOf(root.issue('billing'))).toEqual({ kind: 'certificate', name: 'billing' })
  expect(await peerOf(new OperatorCertificate('Operator CA').issue('billing'))).toMatchObject({ kind: 'rejected' })
  expect(await peerOf(root.issue('billing', { fromMs: 0 }))).toEqual({ kind: 'rejected', fault: 'CERT_HAS_EXPIRED' })
  const withoutClientCa = { ...derived, own: { cert: own.cert, key: own.key } }
  expect(await peerOf(root.issue('billing'), withoutClientCa)).toEqual({ kind: 'unknown' })
})

test('only a certificate signed by the derived CA identifies a node, regardless of its names', async () => {
  const servername = serverNameOf(caKey)
  const lookalike = new OperatorCertificate(`Walrus CA ${keyIdOf(caKey)}`)
  for (const issuer of [root, lookalike]) {
    const { cert, key } = issuer.issue('Walrus node', { hosts: [servername] })
    const [outcome] = await acceptOther({ ...derived, own: { clientCa: issuer.cert } }, { servername, cert, key })
    expect(secured(outcome).peer.kind).not.toBe('node')
  }
  const [outcome] = await acceptOther(withOwn, { servername, ...makeNodeCertificate(makeSecret(), []) })
  expect(secured(outcome).peer.kind).toBe('rejected')
})

test('TLS sessions are not resumed', async () => {
  const [, first] = await acceptOther(derived, makeNodeCertificate(secret, []))
  const [session] = await once(first, 'session')
  const { socket, peer } = secured((await acceptOther(derived, { session }))[0])
  expect([(socket as TLSSocket).isSessionReused(), peer]).toEqual([false, { kind: 'unknown' }])
})

test('the environment cannot turn verification off', async () => {
  vi.stubEnv('NODE_TLS_REJECT_UNAUTHORIZED', '0')
  const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => {
    vi.unstubAllEnvs()
    warning.mockRestore()
  })
  expect((await realRig().handshake({ caKey: caKeyOf(makeSecret()) }, derived))[0].failure).toBe('untrusted')
})

test('an unusable client key fails the handshake without throwing', async () => {
  const [outcome] = await realRig().handshake({ ...ordinary, cert: own.cert, key: root.key }, withOwn)
  expect(outcome).toMatchObject({ failure: 'untrusted', reason: 'key values mismatch' })
})

test('a renewed certificate is served to new connections, and existing ones stay open', async () => {
  const [before, node] = await realRig().secure(ordinary, withOwn)
  const { cert, key } = root.issue('renewed', { hosts: [ordinary.host] })
  const [after] = await realRig().secure(ordinary, { ...derived, own: { cert, key } })
  expect((after.socket as TLSSocket).getPeerCertificate().fingerprint256).toBe(new X509Certificate(cert).fingerprint256)
  before.socket.write('still here')
  expect(await nextText(node.socket)).toBe('still here')
})

test('a server can reply to a client that has half-closed the connection', async () => {
  const [client, node] = await realRig().secure({ caKey }, derived)
  client.socket.end('last request')
  await once(node.socket.resume(), 'end')
  await new Promise(setImmediate)
  node.socket.end('answer')
  expect(await nextText(client.socket)).toBe('answer')
})

test('loading the machine does not load node:tls', () => {
  const script = `await import('${import.meta.resolve('#cluster/machine.js')}'); console.log(process.moduleLoadList.includes('NativeModule tls'))`
  expect(execFileSync(process.execPath, ['--input-type=module', '-e', script], { encoding: 'utf8' }).trim()).toBe(
    'false',
  )
})
