import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { thisMachine } from '#cluster/machine.js'
import { MessageReader } from '#cluster/net/wire/binary-protocol.js'
import { NODE_HELLO, securedPort } from '../support/secured-port.js'
import { call, greeting, requests } from '../world/port-scene.js'

// Tests of a client port with a secret, on real sockets.

async function scene() {
  const port = await securedPort(thisMachine, '127.0.0.1')
  const plain = (): Socket => {
    const tcp = connect({ host: '127.0.0.1', port: port.listener.port, allowHalfOpen: true }).on('error', () => {})
    onTestFinished(() => void tcp.destroy())
    return tcp
  }
  const secure = (): Promise<Socket> =>
    new Promise((resolve, reject) => {
      thisMachine.tls.connect(plain(), { caKey: port.access.caKey }, (result) =>
        result.failure === undefined ? resolve(result.socket) : reject(new Error(result.reason)),
      )
    })
  return { ...port, plain, secure }
}

const rest = async (socket: Socket): Promise<Buffer> => Buffer.concat(await socket.toArray())

test('a text client that has half-closed its connection still gets its answers over TLS', async () => {
  const { access, secure } = await scene()
  const token = access.create('app', { admin: ['t'] })
  const entry = 'x'.repeat(60_000)
  const socket = await secure()
  socket.end(requests(`AUTH ${token}`, 'REGISTER t', `PUT t ${entry}`, 'FETCH t 1 0'))
  expect(await rest(socket)).toEqual(requests('OK', 'OK', 'OK', `OK 1 ${entry}`))
})

test('a binary client is served over TLS, and is notified when its token is revoked', async () => {
  const { access, secure, calls, listener } = await scene()
  const socket = await secure()
  socket.write(Buffer.concat([greeting({ token: access.create('app', {}) }), call(1, 'who', Buffer.alloc(1 << 20))]))
  await expect.poll(() => calls).toEqual(['who'])
  access.revoke('app')
  expect(new MessageReader().add(await rest(socket))).toMatchObject([
    NODE_HELLO,
    { answer: ['answer', 1, 'app'] },
    { code: 'UNAUTHENTICATED' },
  ])
  expect(listener.report()).toMatchObject({ secure: 0, refusals: { revoked: 1 } })
})

test('a client without TLS is told that it needs a token', async () => {
  const { plain } = await scene()
  const socket = plain()
  socket.write(requests('METRICS'))
  expect(String(await rest(socket))).toMatch(/ERR UNAUTHENTICATED: this cluster needs a token.*send AUTH/)
})

test('a handshake that exceeds the size limit is aborted', async () => {
  const { plain, listener } = await scene()
  const socket = plain().resume()
  // These TLS records announce a 64 KiB ClientHello, which OpenSSL would wait for.
  const record = (body: Buffer): Buffer => Buffer.concat([Buffer.of(0x16, 3, 1, body.length >> 8, body.length), body])
  socket.write(record(Buffer.of(1, 1, 0, 0)))
  // Wait for an answer on a later connection, which shows that the handshake has begun.
  await rest(plain().end(requests('METRICS')))
  for (let n = 0; n < 3; n++) socket.write(record(Buffer.alloc(16_000)))
  await Promise.race([once(socket, 'end'), once(socket, 'close')]).catch(() => {})
  expect(listener.report().refusals).toMatchObject({ oversized: 1, timeout: 0 })
})
