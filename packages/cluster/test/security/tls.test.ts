import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { describe, expect, test } from 'vitest'
import { encodeMessage } from '#cluster/net/wire/binary-protocol.js'
import { frameOf, REQUEST_BYTES_MAX } from '#cluster/net/wire/frame-reader.js'
import { caKeyOf, makeSecret } from '#cluster/security/secret.js'
import { mayBeTls } from '#cluster/tls.js'
import { randomOf } from '../../../core/test/support/random.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'
import { reservePort } from '../support/ports.js'
import { SimulatedNet } from '../world/sockets.js'
import { closed, nextText, type Outcome, type Rig, realRig, secured, simulatedRig } from './tls-rigs.js'

const [secret, second, foreign] = [makeSecret(), makeSecret(), makeSecret()]
const caKey = caKeyOf(secret)
const server = { secrets: [secret, second], names: [] }

/** Starts a client's handshake, and lets the test act as the server. */
async function dialling(rig: Rig): Promise<{ tcp: Socket; other: Socket; outcome: Promise<Outcome> }> {
  let outcome: Promise<Outcome> | undefined
  const [tcp, other] = await rig.pair((dialled) => {
    outcome = rig.connect(dialled, { caKey })
  })
  return { tcp, other, outcome: outcome! }
}

describe.each([
  ['real', realRig],
  ['simulated', () => simulatedRig()],
])('%s TLS', (_name, rigOf) => {
  test('nodes recognise each other by any line of the secret', async () => {
    for (const line of server.secrets) {
      const ends = await rigOf().secure({ secret: line }, server)
      for (const { peer } of ends) expect(peer).toEqual({ kind: 'node', caKey: caKeyOf(line) })
    }
  })

  test('a client recognises a node by the key in its token, and is not itself treated as a node', async () => {
    const [client, node] = await rigOf().secure({ caKey: caKeyOf(second) }, server)
    expect(client.peer).toEqual({ kind: 'node', caKey: caKeyOf(second) })
    expect(node.peer).toEqual({ kind: 'unknown' })
  })

  test('a node with another secret is untrusted', async () => {
    for (const client of [{ secret: foreign }, { caKey: caKeyOf(foreign) }]) {
      const outcomes = await rigOf().handshake(client, server)
      expect(outcomes.map(({ failure }) => failure)).toEqual(['untrusted', 'lost'])
    }
  })

  test('bytes written right after the handshake are buffered until there is a listener, in both directions', async () => {
    const rig = rigOf()
    const { other, outcome } = await dialling(rig)
    const greet = (text: string) => (result: Outcome) => {
      secured(result).socket.write(text)
      return secured(result).socket
    }
    const [client, node] = await Promise.all([
      outcome.then(greet('ping')),
      rig.accept(other, server).then(greet('pong')),
    ])
    expect(await nextText(client)).toBe('pong')
    expect(await nextText(node)).toBe('ping')
  })

  test.each([1, 3, Number.POSITIVE_INFINITY])(
    'a server can peek at the first %d bytes before the handshake',
    async (count) => {
      const rig = rigOf()
      const { other, outcome } = await dialling(rig)
      const accepted = await new Promise<Outcome>((resolve) =>
        other.once('data', (first: Buffer) => {
          expect([...first.subarray(0, 3)]).toEqual([0x16, 0x03, 0x01])
          expect(mayBeTls(first.subarray(0, count))).toBe(true)
          expect(first.readUInt32LE(0)).toBeGreaterThan(REQUEST_BYTES_MAX)
          other.pause().unshift(first.subarray(count))
          other.unshift(first.subarray(0, count))
          resolve(rig.accept(other, server))
        }),
      )
      secured(await outcome).socket.write('ping')
      expect(await nextText(secured(accepted).socket)).toBe('ping')
    },
  )

  test.each([
    ['a greeting', encodeMessage({ node: 1, version: 3 })],
    ['a refusal in the text protocol', frameOf('ERR INVALID_ARGUMENT: too long')],
    ['an HTTP response', Buffer.from('HTTP/1.1 400 Bad Request\r\n\r\n')],
  ])('a peer that answers with %s is recognised as not using TLS', async (_what, answer) => {
    const { tcp, other, outcome } = await dialling(rigOf())
    other.resume().end(answer)
    expect(await outcome).toMatchObject({ failure: 'plain' })
    expect(tcp.destroyed).toBe(true)
  })

  test.each(['end', 'resetAndDestroy'] as const)(
    'a handshake fails with `lost` if the server calls %s',
    async (ending) => {
      const { other, outcome } = await dialling(rigOf())
      await once(other, 'data')
      other[ending]()
      expect(await outcome).toMatchObject({ failure: 'lost' })
    },
  )

  test('destroying the TCP socket fails the handshake at either end, even before it starts', async () => {
    const rig = rigOf()
    const { tcp, other, outcome } = await dialling(rig)
    await once(other, 'data')
    tcp.destroy()
    const [, silent] = await rig.pair()
    const waiting = rig.accept(silent, server)
    silent.destroy()
    await closed(silent)
    const late = [rig.accept(silent, server), rig.connect(silent, { caKey })]
    for (const each of [outcome, waiting, ...late]) expect(await each).toMatchObject({ failure: 'lost' })
  })

  test.each(['', 'GET / HTTP/1.1\r\n\r\n', '\x16\x03\x01'])(
    'a server drops a client that sends %j and closes',
    async (text) => {
      const rig = rigOf()
      const [tcp, accepted] = await rig.pair()
      const outcome = rig.accept(accepted, server)
      tcp.end(text)
      expect(await outcome).toMatchObject({ failure: 'lost' })
      expect(accepted.destroyed).toBe(true)
    },
  )

  test('a refused connection keeps its system error', async () => {
    const rig = rigOf()
    const outcome = await rig.connect(rig.dial(await reservePort()), { secret })
    expect(outcome).toMatchObject({ failure: 'lost', error: { code: 'ECONNREFUSED' } })
  })

  test.each([0, 1])('either end of a secured connection supports socket options and a reset (end %d)', async (end) => {
    const ends = await rigOf().secure({ secret }, server)
    const [{ socket }, { socket: other }] = [ends[end], ends[1 - end]]
    ends[1].socket.write('greeting')
    await nextText(ends[0].socket)
    const failed = once(other.resume(), 'error')
    socket.setNoDelay(true).setKeepAlive(true, 1000).resetAndDestroy()
    expect((await failed)[0]).toMatchObject({ code: 'ECONNRESET' })
    await Promise.all([closed(socket), closed(other)])
  })

  test('the secured socket and its TCP socket close together', async () => {
    const rig = rigOf()
    const { tcp, other, outcome } = await dialling(rig)
    const [client, node] = (await Promise.all([outcome, rig.accept(other, server)])).map(secured)
    tcp.destroy()
    node.socket.destroy()
    await Promise.all([closed(client.socket), closed(other)])
    expect([client.socket.destroyed, other.destroyed]).toEqual([true, true])
  })

  test.each(['reset', 'end and reset', 'TCP first', 'TLS first'])(
    'a connection can be closed while a write is in flight: %s',
    async (way) => {
      const rig = rigOf()
      const { other: tcp, outcome } = await dialling(rig)
      const [client, { socket }] = (await Promise.all([outcome, rig.accept(tcp, server)])).map(secured)
      const closing = Promise.all([closed(socket), closed(tcp), closed(client.socket)])
      socket.write(Buffer.alloc(8 * 1024 * 1024))
      if (way === 'end and reset') socket.end()
      if (way.endsWith('reset')) socket.resetAndDestroy()
      for (const each of way === 'TCP first' ? [tcp, socket] : [socket, tcp]) each.destroy()
      client.socket.resume()
      await closing
      expect(client.socket.destroyed).toBe(true)
    },
  )

  test('large and small writes arrive intact and in order, and each callback runs once', async () => {
    const [client, node] = await rigOf().secure({ secret }, server)
    const pieces = [300_000, 5, 131_072, 131_073, 1, 262_144, 7].map((length) => randomBytes(length))
    const reported: number[] = []
    const chunks: Buffer[] = []
    client.socket.on('data', (chunk: Buffer) => chunks.push(chunk))
    for (const [index, piece] of pieces.entries()) node.socket.write(piece, () => reported.push(index))
    node.socket.end()
    await new Promise((resolve) => client.socket.on('end', resolve))
    expect(Buffer.concat(chunks).equals(Buffer.concat(pieces))).toBe(true)
    expect(reported).toEqual([...pieces.keys()])
  })

  test('new settings apply to new connections, and do not close existing ones', async () => {
    const rig = rigOf()
    const [client, node] = await rig.secure({ secret }, server)
    const [refused] = await rig.handshake({ secret }, { secrets: [second], names: [] })
    expect(refused.failure).toBe('untrusted')
    client.socket.write('still here')
    expect(await nextText(node.socket)).toBe('still here')
  })
})

test('a simulated handshake takes a round trip of simulated time', async () => {
  const net = new SimulatedNet(new VirtualClock(), randomOf(1))
  net.delayMs = () => 10
  await simulatedRig(net).secure({ secret }, server)
  // One network delay to connect, and one for each of the three flights of the TLS handshake.
  expect(net.clock.nowMs()).toBe(40)
})

test('no text protocol request is mistaken for TLS', () => {
  const length = Buffer.alloc(4)
  const taken: number[] = []
  for (let bytes = 0; bytes <= REQUEST_BYTES_MAX; bytes++) {
    length.writeUInt32LE(bytes)
    if (mayBeTls(length)) taken.push(bytes)
  }
  expect(taken).toEqual([])
})
