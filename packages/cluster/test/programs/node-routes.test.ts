import { expect, test, vi } from 'vitest'
import { AUTHENTICATE_MS } from '#cluster/net/access/admission.js'
import { Links, type LinksOptions } from '#cluster/net/links.js'
import { encodeMessage } from '#cluster/net/wire/binary-protocol.js'
import type { LinkRefusal, NodeMessage, Route } from '#cluster/net/wire/messages.js'
import type { Program } from '../world/program.js'
import { RAFT_PORT } from '../world/sockets.js'
import { addressOf, World } from '../world/world.js'
import { helloOf, watchDials } from './stub-node.js'

// Tests of how replication messages are routed to another node's data threads, and how they share socket writes.

const THREAD = { port: 7001, key: 'secret' }
const FED: NodeMessage = {
  to: 'copy',
  partition: 't/0',
  message: { type: 'fed', epoch: 1, session: 1, next: 1, synced: 1, committed: 1 },
}

/** Node 1 sends to node 2, which has a data thread. */
async function scene(senderOptions: Partial<LinksOptions> = {}) {
  const world = new World(1)
  const arrived: number[] = []
  const refusals: LinkRefusal[] = []
  const reached: number[] = []
  const warnings: number[] = []
  const routes = new Map<string, Route>()
  const start = async (program: Program, node: number, port: number, own: Partial<LinksOptions>): Promise<Links> => {
    const links = new Links({
      machine: program.machine,
      hello: () => helloOf(node),
      check: () => undefined,
      onMessage: () => void arrived.push(port),
      answer: () => null,
      onRefused: (refusal) => void refusals.push(refusal),
      onGone: () => {},
      ...own,
    })
    await links.listen({ host: addressOf(program.host), port })
    return links
  }
  const [one, other] = [world.program(), world.program()]
  const thread = world.program(other.host)
  const dials = watchDials(one)
  const sender = await start(one, 1, RAFT_PORT, { onUnreachable: (node) => void warnings.push(node), ...senderOptions })
  const main = await start(other, 2, RAFT_PORT, { routeOf: (partition) => routes.get(partition) })
  await start(thread, 2, THREAD.port, {
    key: THREAD.key,
    routeOf: (partition) => (routes.has(partition) ? undefined : null),
    onReached: (node) => void reached.push(node),
  })
  sender.setAddresses(new Map([[2, { host: addressOf(other.host), port: RAFT_PORT }]]))
  main.setAddresses(new Map([[1, { host: addressOf(one.host), port: RAFT_PORT }]]))
  await world.pass(100)
  /** Returns the port at which each message has arrived. */
  const send = async (count: number, stepMs = 100): Promise<number[]> => {
    for (let sent = 0; sent < count; sent++) {
      sender.send(2, FED)
      // The message leaves in a microtask, which must run before the clock moves.
      await Promise.resolve()
      await world.pass(stepMs)
    }
    return arrived.splice(0)
  }
  return { world, one, other, thread, sender, main, routes, arrived, refusals, reached, warnings, dials, send }
}

test("messages go to a thread's port after the handshake, and back to the main port when the replica leaves the thread", async () => {
  const { routes, reached, send } = await scene()
  routes.set('t/0', THREAD)
  expect(await send(3)).toEqual([RAFT_PORT, THREAD.port, THREAD.port])
  expect(reached).toEqual([1])
  routes.clear()
  expect(await send(3)).toEqual([THREAD.port, RAFT_PORT, RAFT_PORT])
})

test("a thread's port sends no greeting to a caller that lacks the key, and accepts no messages from that caller", async () => {
  const { world, one, other, arrived, reached, refusals } = await scene()
  for (const key of [undefined, 'secreT', 'longer than the key', 7]) {
    const socket = one.machine.net.connect({ host: addressOf(other.host), port: THREAD.port })
    let received = ''
    socket.on('error', () => {}).on('data', (chunk: Buffer) => (received += chunk.toString('latin1')))
    for (const message of [{ ...helloOf(1), key }, FED]) socket.write(encodeMessage(message))
    await world.pass(100)
    expect(received).toContain("lacks the port's key")
    expect(received).not.toMatch(/secret|cluster/)
  }
  const socket = one.machine.net.connect({ host: addressOf(other.host), port: THREAD.port }).on('error', () => {})
  socket.write(encodeMessage({ refused: 'you are removed', isFinal: true }))
  const mute = one.machine.net.connect({ host: addressOf(other.host), port: THREAD.port }).resume()
  await world.pass(AUTHENTICATE_MS + 1000)
  expect(mute.destroyed).toBe(true)
  expect([arrived, reached, refusals]).toEqual([[], [], []])
})

test("a node is not excluded when an unknown process at its thread's port refuses the handshake", async () => {
  const { other, routes, refusals, warnings, send } = await scene()
  const refusal = encodeMessage({ refused: 'you are removed', isFinal: true })
  const stranger = other.machine.net.createServer((socket) => socket.on('error', () => {}).end(refusal))
  stranger.listen(7002, addressOf(other.host), () => {})
  routes.set('t/0', { port: 7002, key: 'any' })
  expect(await send(20, 500)).toEqual(Array(20).fill(RAFT_PORT))
  expect([refusals, warnings]).toEqual([[], [2]])
})

test('messages go back to the main port when a thread stops responding', async () => {
  const { thread, routes, send } = await scene()
  routes.set('t/0', THREAD)
  await send(3)
  thread.isStopped = true
  await send(55)
  expect(await send(2)).toEqual([RAFT_PORT, RAFT_PORT])
})

test('messages from a data thread do not count as proof that its node is alive', async () => {
  const { main, dials, send } = await scene({ key: 'of the sender' })
  expect(await send(1)).toEqual([RAFT_PORT])
  expect(main.silentMs(1)).toBe(Number.POSITIVE_INFINITY)
  expect(dials(RAFT_PORT)).toHaveLength(1)
})

test('a route is announced once a second, and never to a node that has not asked for routes', async () => {
  const { world, one, other, routes } = await scene()
  routes.set('t/0', THREAD)
  for (const [wantsRoutes, count] of [
    [true, 3],
    [undefined, 0],
  ]) {
    const socket = one.machine.net.connect({ host: addressOf(other.host), port: RAFT_PORT })
    let received = ''
    socket.on('data', (chunk: Buffer) => (received += chunk.toString('latin1')))
    socket.write(encodeMessage({ ...helloOf(1), wantsRoutes }))
    for (let sent = 0; sent < 25; sent++) {
      socket.write(encodeMessage(FED))
      await world.pass(100)
    }
    expect(received.split(THREAD.key).length - 1).toBe(count)
  }
})

test('malformed routes are ignored, and announced routes cause a bounded number of connection attempts', async () => {
  const { world, main, dials, one, send } = await scene()
  const announce = (partition: unknown, route: unknown): boolean =>
    main.send(1, { to: 'route', partition, route } as NodeMessage)
  const ports = [0, -1, 65_536, 1.5, '7001', null].map((port) => ({ port, key: THREAD.key }))
  const keys = [undefined, 7, 'k'.repeat(129)].map((key) => ({ port: THREAD.port, key }))
  for (const route of [undefined, 7, 'x', [], ...ports, ...keys]) announce('t/0', route)
  for (const partition of [undefined, 7, 'p'.repeat(2000)]) announce(partition, THREAD)
  await world.pass(100)
  expect(await send(1)).toEqual([RAFT_PORT])
  expect(one.machine.net.connect).toHaveBeenCalledTimes(2)
  for (let count = 0; count < 300; count++) announce('t/0', { port: 7002, key: `key ${count}` })
  await world.pass(2000)
  expect(dials(7002)).toHaveLength(256)
})

/** Records how many chunks each write to the bulk connection has. */
async function writingScene(message: NodeMessage) {
  const { world, sender, dials } = await scene()
  const writes: number[] = []
  const socket = dials(RAFT_PORT)[1]
  vi.spyOn(socket, '_write').mockImplementation((_chunk, _encoding, done) => {
    writes.push(1)
    done()
  })
  socket._writev = (chunks, done) => {
    writes.push(chunks.length)
    done()
  }
  const sendMany = (count: number): void => {
    for (let sent = 0; sent < count; sent++) sender.send(2, message)
  }
  return { world, sender, writes, sendMany }
}

test('the short messages of a callback are one chunk, and the chunks of later callbacks share a write', async () => {
  const { world, writes, sendMany } = await writingScene(FED)
  for (let callbacks = 0; callbacks < 3; callbacks++) {
    sendMany(200)
    await Promise.resolve()
  }
  expect(writes).toEqual([1])
  await world.pass(0)
  expect(writes).toEqual([1, 2])
})

test('the first message of a turn is sent at once, and the remaining messages share one socket write', async () => {
  const damaged: NodeMessage = { to: 'copy', partition: 't/0', message: { type: 'damaged' } }
  const { world, sender, writes, sendMany } = await writingScene(damaged)
  sendMany(200)
  expect(writes).toEqual([1])
  await world.pass(0)
  expect(writes).toEqual([1, 199])
  sendMany(3)
  void sender.close()
  expect(writes).toEqual([1, 199, 1, 2])
})
