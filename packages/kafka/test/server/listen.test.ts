import { once } from 'node:events'
import net from 'node:net'
import tls from 'node:tls'
import { expect, it, onTestFinished } from 'vitest'
import { DEFAULT_LIMITS, type Limits, type ListenOptions, listen } from '#kafka/server/index.js'
import { ErrorCode } from '#kafka/wire/index.js'
import { OperatorCertificate } from '../../../cluster/test/security/operator-ca.js'
import { Disconnected, KafkaClient } from '../support/client.js'
import { Rig } from './rig.js'

const host = '127.0.0.1'
const ca = new OperatorCertificate('ca')
const { cert, key } = new OperatorCertificate('broker', { hosts: ['localhost'] }, ca)

async function start(options: Partial<ListenOptions>, limits?: Partial<Limits>) {
  const rig = new Rig(
    {
      DescribeCluster: (_request, { principal, clientHost, may }) => ({
        clusterId: `${principal} ${clientHost} ${may('read', 'topic', 'orders')}`,
      }),
    },
    limits,
  )
  const { address, close } = await listen(rig.server, { host, port: 0, clock: rig.clock, ...options })
  onTestFinished(close)
  const { port } = address
  return {
    rig,
    port,
    close,
    secure: (extra: tls.ConnectionOptions = {}) =>
      new KafkaClient(tls.connect({ host, port, servername: 'localhost', ca: ca.cert, ...extra })),
    /** A connection that never begins its handshake. */
    async silent(): Promise<KafkaClient> {
      const socket = net.connect({ host, port })
      await once(socket, 'connect')
      return new KafkaClient(socket)
    },
  }
}

const identityOf = async (client: KafkaClient): Promise<string> => (await client.send('DescribeCluster')).clusterId

it("PLAIN over TLS uses the application's hooks", async () => {
  const refusals: unknown[] = []
  const { port, secure } = await start({
    tls: { cert, key },
    authenticate: (user, password) => (password === 'right' ? `User:${user}` : undefined),
    authorize: (principal, operation, { type, name }) =>
      `${principal} ${operation} ${type} ${name}` === 'User:ann read topic orders',
    onRefused: (refusal) => refusals.push(refusal),
  })
  const [ann, bob] = [secure(), secure()]
  expect([await ann.plain('ann', 'right'), await bob.plain('bob', 'right')]).toEqual([0, 0])
  expect([await identityOf(ann), await identityOf(bob)]).toEqual([`User:ann ${host} true`, `User:bob ${host} false`])
  expect(await secure().plain('ann', 'mistyped')).toBe(ErrorCode.SASL_AUTHENTICATION_FAILED)
  await expect(KafkaClient.to(port).send('ApiVersions')).rejects.toThrow(Disconnected)
  expect(refusals).toEqual([
    { reason: 'credentials', address: host, message: 'authentication failed: wrong user name or password' },
  ])
})

it('a client certificate determines the principal only if it is verified', async () => {
  const { secure } = await start({ tls: { cert, key, ca: ca.cert, requestCert: true, rejectUnauthorized: false } })
  const [issued, selfSigned] = [new OperatorCertificate('ann', {}, ca), new OperatorCertificate('ann')]
  expect(await identityOf(secure({ cert: issued.cert, key: issued.key }))).toMatch(/^ann /)
  expect(await identityOf(secure({ cert: selfSigned.cert, key: selfSigned.key }))).toMatch(/^anonymous /)
})

it('TLS handshakes are limited in duration and number, and are aborted when the listener closes', async () => {
  const { rig, secure, silent, close } = await start({ tls: { cert, key } }, { connectionsMax: 2 })
  const [oldest, second] = [await silent(), await silent()]
  const client = secure()
  await Promise.all([identityOf(client), oldest.closed])
  await rig.advance(DEFAULT_LIMITS.authenticateMs)
  await second.closed
  await identityOf(client)
  const last = await silent()
  await close()
  await Promise.all([last.closed, client.closed])
  expect(rig.clock.pending).toBe(0)
})

it('listening fails if the port is in use or the key does not match the certificate', async () => {
  const { port } = await start({})
  await expect(start({ port })).rejects.toMatchObject({ code: 'EADDRINUSE' })
  await expect(start({ tls: { cert, key: ca.key } })).rejects.toThrow(/key/)
})
