import { expect, test } from 'vitest'
import { ClusterDestination } from '#cluster/client/cluster-destination.js'
import { ClusterIdentity } from '#cluster/net/cluster-identity.js'
import { encodeMessage, MessageReader, OPENING } from '#cluster/net/wire/binary-protocol.js'
import { addressOf, CLIENT_PORT, World } from '../world/world.js'
import { clientAddress } from './network-scene.js'
import { HOP_MS, helloOf, listen, type StubCluster, StubNode, watchCalls, watchDials } from './stub-node.js'

// Tests of how a client finds a partition's leader, and the leader's data thread.

const FIRST = { port: 9001, key: 'first' }
const SECOND = { port: 9002, key: 'second' }

/** Node 1 leads all partitions, and the client knows that. */
async function scene(partitions = 1, size = 1) {
  const world = new World(1)
  const cluster: StubCluster = {
    nodes: [],
    leases: Array.from({ length: partitions }, () => ({ holder: 1, lease: 1 })),
  }
  const nodes = Array.from({ length: size }, () => new StubNode(world, cluster))
  const program = world.program()
  const dials = watchDials(program)
  const warnings: number[] = []
  const seeds = [clientAddress(nodes[0].program)]
  const client = new ClusterDestination(program.machine, seeds, 30_000, new ClusterIdentity(), (_, { port }) => {
    warnings.push(port)
  })
  const placeOf = (partition: number) => ({ topic: 't', createdMs: 1, partition })
  const attempt = (mark: number, partition = 0, bytes = 8): Promise<number> =>
    client.append(placeOf(partition), { batch: Buffer.alloc(bytes, mark), isFirst: false })
  /** Retries as a lane does. */
  const append = (mark: number, partition = 0): Promise<number> =>
    attempt(mark, partition).catch(async () => {
      await new Promise<void>((resolve) => program.machine.after(20, resolve))
      return append(mark, partition)
    })
  const done = <Value>(promise: Promise<Value>, withinMs?: number): Promise<Value> =>
    world.settled('the call completes', promise, withinMs)
  /** Sends one batch per step without waiting for replies. Rejects if an attempt fails. */
  const stream = async (count: number, stepMs: number): Promise<void> => {
    const attempts: Promise<unknown>[] = []
    for (let mark = 0; mark < count; mark++) {
      attempts.push(attempt(mark).catch((error) => error))
      await Promise.resolve()
      await world.pass(stepMs)
    }
    expect(await done(Promise.all(attempts))).toEqual(attempts.map((_, mark) => mark))
  }
  await done(append(0))
  await world.pass(100)
  const [node] = nodes
  node.arrived.length = 0
  return { world, cluster, nodes, node, program, client, dials, warnings, attempt, append, done, stream }
}

const portsOf = ({ arrived }: StubNode): number[] => [...new Set(arrived.map(({ port }) => port))]

test("a busy partition moves to its thread's port, and no batch overtakes another", async () => {
  const { node, stream } = await scene()
  node.startThread(FIRST)
  node.routes.set('t/0', FIRST)
  await stream(50, HOP_MS / 10)
  expect(portsOf(node)).toEqual([CLIENT_PORT, FIRST.port])
  expect(node.arrived.map(({ mark }) => mark)).toEqual([...Array(50).keys()])
})

test('a client follows a replica to another thread, and back to the main one', async () => {
  const { node, append, done, stream } = await scene()
  for (const route of [FIRST, SECOND]) node.startThread(route)
  for (const route of [FIRST, SECOND, undefined]) {
    if (route === undefined) node.routes.clear()
    else node.routes.set('t/0', route)
    await done(append(0), 500)
    await stream(15, 100)
    expect(node.arrived.at(-1)!.port).toBe(route?.port ?? CLIENT_PORT)
  }
})

const BAD_PORTS: Record<string, (node: StubNode, world: World) => void> = {
  'is closed': () => {},
  'never answers': (node) => {
    node.startThread(FIRST).isStopped = true
  },
  'requires another key': (node) => void node.startThread({ ...FIRST, key: 'other' }),
  'is a main port': ({ program }) => listen(program, FIRST.port, { hello: () => helloOf(1), answer: () => [-1] }),
  'belongs to another node': ({ program }) =>
    listen(program, FIRST.port, { key: FIRST.key, hello: () => helloOf(2), answer: () => [-1] }),
  'speaks another protocol': ({ program }) => {
    const server = program.machine.net.createServer((socket) => socket.on('error', () => {}).write('SSH-2.0-x\r\n'))
    server.listen(FIRST.port, addressOf(program.host), () => {})
  },
}

test.each(Object.keys(BAD_PORTS))(
  'a thread port that %s causes one warning and only a few connection attempts',
  async (how) => {
    const { world, node, dials, warnings, stream } = await scene()
    BAD_PORTS[how](node, world)
    node.routes.set('t/0', FIRST)
    await stream(240, 500)
    expect(portsOf(node)).toEqual([CLIENT_PORT])
    expect(warnings).toEqual([FIRST.port])
    expect(dials(FIRST.port).length).toBeLessThan(10)
  },
)

test("a client starts using a thread's port that was unreachable at first", async () => {
  const { node, stream } = await scene()
  node.routes.set('t/0', FIRST)
  await stream(10, 500)
  node.startThread(FIRST)
  await stream(20, 500)
  expect(node.arrived.at(-1)!.port).toBe(FIRST.port)
})

test('a client falls back to the main port when a thread stops responding', async () => {
  const { node, append, done, stream } = await scene()
  const thread = node.startThread(FIRST)
  node.routes.set('t/0', FIRST)
  await stream(5, 100)
  thread.isStopped = true
  await done(append(7), 6000)
  expect(node.arrived.at(-1)).toMatchObject({ port: CLIENT_PORT, mark: 7 })
})

test('a connection to a thread stays open while in use, and closes when idle', async () => {
  const { world, node, dials, warnings, stream } = await scene()
  node.startThread(FIRST)
  node.routes.set('t/0', FIRST)
  await stream(10, 10_000)
  expect(dials(FIRST.port).map(({ destroyed }) => destroyed)).toEqual([false])
  await world.pass(35_000)
  expect(dials(FIRST.port).map(({ destroyed }) => destroyed)).toEqual([true])
  await stream(5, 100)
  expect(node.arrived.at(-1)!.port).toBe(FIRST.port)
  expect(warnings).toEqual([])
})

test('during a route change, a queued batch reports progress while the slow upload ahead of it advances', async () => {
  const { world, node, program, client, attempt, done } = await scene()
  node.startThread(FIRST)
  node.routes.set('t/0', FIRST)
  world.net.slow.set(`${program.host}>${node.program.host}`, 5)
  const calls = [attempt(1)]
  await Promise.resolve()
  calls.push(attempt(2, 0, 50_000))
  await Promise.resolve()
  await world.pass(2000)
  let progress = 0
  const onProgress = (): void => void progress++
  calls.push(
    client.append(
      { topic: 't', createdMs: 1, partition: 0 },
      { batch: Buffer.alloc(8, 3), isFirst: false, onProgress },
    ),
  )
  expect(await done(Promise.all(calls))).toEqual([1, 2, 3])
  expect(portsOf(node)).toEqual([CLIENT_PORT, FIRST.port])
  expect(progress).toBeGreaterThan(10)
})

test('when leases move, a client looks up only the affected partitions, in one call', async () => {
  const { cluster, nodes, append, done } = await scene(4000, 2)
  const calls = watchCalls()
  const moved = Array.from({ length: 300 }, (_, index) => 7 * index)
  for (const partition of moved) cluster.leases[partition] = { holder: 2, lease: 2 }
  await done(Promise.all(moved.map((partition) => append(1, partition))), 100)
  expect(nodes[1].arrived).toHaveLength(moved.length)
  expect(calls('whereIs')).toEqual([])
  expect(calls('leaders')).toEqual([[moved.map((partition) => `t/${partition}`)]])
})

test('a client switches away from a hung leader as soon as the lease has moved', async () => {
  const { world, cluster, node, nodes, append, done } = await scene(1, 2)
  node.hanging.add('t/0')
  const appended = append(1)
  await Promise.resolve()
  await world.pass(3000)
  cluster.leases[0] = { holder: 2, lease: 2 }
  await done(appended, 1200)
  expect(nodes[1].arrived).toHaveLength(1)
})

test('a node that reports a stale leader does not interrupt an append at the new leader', async () => {
  const { world, cluster, node, nodes, append, attempt, done } = await scene(1, 2)
  node.staleLeases = [...cluster.leases]
  cluster.leases[0] = { holder: 2, lease: 2 }
  await done(append(1))
  nodes[1].hanging.add('t/0')
  const failures: unknown[] = []
  attempt(2).catch((error) => failures.push(error))
  await Promise.resolve()
  await world.pass(10_000)
  expect(failures).toEqual([])
})

test('a hung partition does not block the other partitions that share its calls, however much data they send', async () => {
  const { node, attempt, done } = await scene(31)
  const calls = watchCalls()
  node.hanging.add('t/0')
  // In total, send more than the 16 MiB that a connection may have in flight.
  for (let round = 0; round < 20; round++) {
    attempt(round).catch(() => {})
    const others = Array.from({ length: 30 }, (_, index) => attempt(round, index + 1, 32_000))
    await done(Promise.all(others), 100)
  }
  expect(calls('appendMany')).toHaveLength(20)
})

test('a client uses several calls when it has batches for more partitions than one call allows', async () => {
  const { attempt, cluster, done } = await scene(2500)
  const calls = watchCalls()
  await done(Promise.all(cluster.leases.map((_, partition) => attempt(1, partition))))
  expect(calls('appendMany').map(([partitions]) => (partitions as string[]).length)).toEqual([1024, 1024, 452])
})

test("a thread's port does not greet or serve a client that lacks the key", async () => {
  const { world, node, program } = await scene()
  node.startThread(FIRST)
  node.routes.set('t/0', FIRST)
  const call = { to: 'answerer', call: ['call', 1, 'appendAll', ['t/0', [true], Buffer.alloc(8)]] }
  for (const key of [undefined, SECOND.key, 7]) {
    const socket = program.machine.net.connect({ host: addressOf(node.program.host), port: FIRST.port })
    const reader = new MessageReader()
    const messages: unknown[] = []
    socket.on('data', (chunk: Buffer) => messages.push(...reader.add(chunk)))
    socket.write(Buffer.concat([OPENING, encodeMessage({ ...helloOf(0), key }), encodeMessage(call)]))
    await world.pass(100)
    expect(messages).toEqual([{ refused: expect.stringContaining("lacks the port's key"), isFinal: false }])
  }
  expect(node.arrived).toEqual([])
})
