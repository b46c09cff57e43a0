import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { decodeError, encodeError, KNOWN_FEATURES } from '@walrus-log/core'
import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import { thisMachine } from '#cluster/machine.js'
import { type NodeMethods, runNodeCall } from '#cluster/net/calls/node-calls.js'
import { isOtherClusterError } from '#cluster/net/calls/single-call.js'
import { Links, versionRefusal } from '#cluster/net/links.js'
import { encodeMessage } from '#cluster/net/wire/binary-protocol.js'
import { type LinkRefusal, type NodeMessage, PROTOCOL_VERSION, type Versions } from '#cluster/net/wire/messages.js'
import { until } from './node-processes.js'

afterEach(() => void vi.useRealTimers())

interface End {
  links: Links
  heard: NodeMessage[]
  refusals: string[]
}

function linksOf(node: number, version = PROTOCOL_VERSION, check = (): LinkRefusal | undefined => undefined): End {
  const heard: NodeMessage[] = []
  const refusals: string[] = []
  const links = new Links({
    machine: thisMachine,
    hello: () => ({ version, node, generation: 1, disk: String(node), cluster: 'c', features: KNOWN_FEATURES }),
    check,
    onMessage: (_from, message) => heard.push(message),
    answer: async () => null,
    onRefused: ({ reason }) => refusals.push(reason),
    onGone: () => {},
  })
  onTestFinished(() => links.close())
  return { links, heard, refusals }
}

/** Connects node 1 to node 2, and exposes node 2's sockets. */
async function connected(node = 2, version = PROTOCOL_VERSION) {
  const [one, two] = [linksOf(1), linksOf(2, version)]
  const sockets: Socket[] = []
  const server = createServer((socket) => {
    sockets.push(socket)
    two.links.accept(socket)
  })
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  one.links.setAddresses(new Map([[node, { host: '127.0.0.1', port }]]))
  return { one, two, sockets }
}

const beat: NodeMessage = { to: 'beat', places: {}, isWell: true }
const load: NodeMessage & { to: 'copy' } = { to: 'copy', partition: 't/0', message: { type: 'damaged' } }

test('heartbeats and records use separate connections, so neither blocks the other', async () => {
  const { one, two, sockets } = await connected()
  /** The kinds of message sent in this round that have arrived. */
  const arrived = (round: number): string[] =>
    two.heard.filter((message) => JSON.stringify(message).includes(`"${round}"`)).map(({ to }) => to)
  const send = (round: number): boolean =>
    one.links.send(2, { ...beat, places: { [round]: { generation: 1, host: '', port: 1 } } }) &&
    one.links.send(2, { ...load, partition: String(round) })
  await until('it is connected', async () => send(100))
  const kinds = []
  for (const [index, socket] of sockets.entries()) {
    const round = 200 + index
    // The receiver stalls on this connection.
    socket.pause()
    send(round)
    kinds.push(await until('the other kind arrives', async () => arrived(round)[0]))
    socket.resume()
    await until('the rest arrives', async () => arrived(round).length === 2)
  }
  expect(kinds.sort()).toEqual(['beat', 'copy'])
})

test('closing the links rejects a pending call to an address that never sends a greeting', async () => {
  const server = createServer()
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { links } = linksOf(1)
  const { port } = server.address() as AddressInfo
  const asked = links.at({ host: '127.0.0.1', port }, { timeoutMs: 3_600_000 }).nodes()
  const [socket] = (await once(server, 'connection')) as [Socket]
  await Promise.all([expect(asked).rejects.toMatchObject({ code: 'NOT_CONNECTED' }), links.close()])
  socket.destroy()
})

test('an answer to a call does not prove that the other node can connect to this one', async () => {
  const { one } = await connected()
  await until('it is connected', async () => one.links.send(2, beat))
  await expect(one.links.to(2).readIndex()).resolves.toBeNull()
  expect(one.links.silentMs(2)).toBe(Number.POSITIVE_INFINITY)
})

test('a connection to a silent node is reopened after a grace period', async () => {
  vi.useFakeTimers({ toFake: ['performance'] })
  const { one, sockets } = await connected()
  await until('it is connected', async () => one.links.send(2, beat) && one.links.send(2, load))
  one.links.renew(2)
  vi.advanceTimersByTime(4000)
  one.links.renew(2)
  expect(one.links.send(2, beat)).toBe(true)
  vi.advanceTimersByTime(2000)
  one.links.renew(2)
  expect(one.links.send(2, beat)).toBe(false)
  await until('it is connected again', async () => one.links.send(2, beat) && one.links.send(2, load))
  expect(sockets).toHaveLength(4)
})

test("a node that has taken over another node's address is not mistaken for the previous owner", async () => {
  const { one, two } = await connected(7)
  const reason = await until('it is refused', async () => two.refusals[0])
  expect(reason).toMatch(/^node 7 was not reachable at 127.0.0.1:\d+; start it with --raft-advertise-host/)
  expect(one.links.send(7, beat)).toBe(false)
})

test('nodes with incompatible versions refuse each other, and both report what to do', async () => {
  const { one, two } = await connected(2, 99)
  for (const { refusals } of [one, two]) {
    const reason = await until('the refusal is reported', async () => refusals[0])
    expect(reason).toContain(`versions ${PROTOCOL_VERSION} and 99 of the protocol`)
    expect(reason).toContain("start them and 'walrus cluster' with the same version")
  }
})

test.each([
  [{ version: 5 }, true],
  [{ version: 4 }, true],
  [{ version: 6, versionMin: 5 }, true],
  [{ version: 9, versionMin: 1 }, true],
  [{ version: 3, versionMin: 1 }, false],
  [{ version: 6 }, false],
  [{ version: 7, versionMin: 6 }, false],
  [{ version: '5' }, false],
  [{}, false],
])('a node that supports versions 4 and 5 checks its compatibility with %j (compatible: %s)', (other, isTalkedTo) => {
  expect(versionRefusal({ version: 5, versionMin: 4 }, other as Versions) === undefined).toBe(isTalkedTo)
})

test('messages from a node that was refused are ignored', async () => {
  const { links, refusals } = linksOf(1)
  const port = await links.listen({ host: '127.0.0.1', port: 0 })
  const greet = async (): Promise<Socket> => {
    const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true })
    socket.write(encodeMessage({ version: 99, node: 2, generation: 1, disk: '2', cluster: 'c' }))
    socket.resume()
    await once(socket, 'end')
    return socket
  }
  const refused = await greet()
  refused.end(encodeMessage(beat))
  const next = await greet()
  next.end()
  const reason = expect.stringContaining(`versions ${PROTOCOL_VERSION} and 99`)
  expect(refusals).toEqual([reason, reason])
})

test('a brief refusal from a node with protocol version 1 is still reported with advice on what to do', async () => {
  const { links, refusals } = linksOf(1)
  const server = createServer((socket) => {
    socket.write(encodeMessage({ version: 1, node: 2, generation: 1, disk: '2', cluster: 'c' }))
    socket.once('data', () => socket.end(encodeMessage({ refused: 'node 2 speaks version 1 of the protocol' })))
    socket.on('error', () => {})
  })
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const address = { host: '127.0.0.1', port: (server.address() as AddressInfo).port }
  await expect(links.at(address).status()).rejects.toThrow('stop all nodes, and start them')
  links.setAddresses(new Map([[2, address]]))
  await until('it has tried again', async () => refusals.length > 3)
  expect(new Set(refusals)).toEqual(new Set([expect.stringContaining('stop all nodes, and start them')]))
})

test('a node runs a call from another node only if the call is known and its arguments are valid', () => {
  const run = (name: string, ...args: unknown[]): unknown => {
    const methods = { drain: (node: number) => node, hidden: () => 'run' }
    return runNodeCall(methods as unknown as NodeMethods, name, args)
  }
  expect(run('drain', 2)).toBe(2)
  for (const name of ['hidden', 'constructor', '__proto__', 'toString']) {
    expect(() => run(name)).toThrow('UNKNOWN_MESSAGE: ')
  }
  for (const args of [[], ['2'], [0], [2, 3]]) expect(() => run('drain', ...args)).toThrow('INVALID_ARGUMENT: ')
})

test.each([
  [
    'its greeting',
    { version: PROTOCOL_VERSION, node: 2, generation: 1, disk: '2', cluster: 'd', features: KNOWN_FEATURES },
    true,
  ],
  ['its refusal', { refused: 'node 2 belongs to another cluster' }, true],
  ['no other refusal', { refused: 'this node has no secret' }, false],
])('a node of another cluster is recognised by %s', async (_, message, isOtherCluster) => {
  const { links } = linksOf(1, PROTOCOL_VERSION, () => ({ reason: 'any words', isFinal: false, isOtherCluster: true }))
  const server = createServer(
    (socket) =>
      void socket
        .on('error', () => {})
        .resume()
        .write(encodeMessage(message)),
  )
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const address = { host: '127.0.0.1', port: (server.address() as AddressInfo).port }
  const error = await links
    .at(address)
    .status()
    .catch((error: Error) => error)
  expect(error).toMatchObject({ code: 'INVALID_ARGUMENT' })
  expect(isOtherClusterError(decodeError(encodeError(error)))).toBe(isOtherCluster)
})
