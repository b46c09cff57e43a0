import { expect, test } from 'vitest'
import { AUTHENTICATE_MS, GREETING_BYTES_MAX } from '#cluster/net/access/admission.js'
import type { LinksOptions } from '#cluster/net/links.js'
import { encodeMessage } from '#cluster/net/wire/binary-protocol.js'
import type { NodeMessage } from '#cluster/net/wire/messages.js'
import { caKeyOf } from '#cluster/security/secret.js'
import { watchDials } from '../programs/stub-node.js'
import { RAFT_PORT } from '../world/sockets.js'
import { addressOf, World } from '../world/world.js'
import { greetingOf, linkedNode } from './dialled-node.js'

// Tests of the links between two nodes, with and without secrets, on the simulated network.

const BEAT: NodeMessage = { to: 'beat', places: {}, isWell: true }
const FED: NodeMessage = {
  to: 'copy',
  partition: 't/0',
  message: { type: 'fed', epoch: 1, session: 1, next: 1, synced: 1, committed: 1 },
}
const NONE = { secure: 0, plain: 0 }
const SECURE = { secure: 4, plain: 0 }
const PLAIN = { secure: 0, plain: 4 }

interface Start extends Partial<LinksOptions> {
  allowPlain?: boolean
  generation?: number
}

function scene() {
  const world = new World(1)
  const [old, next] = [world.makeSecret(), world.makeSecret()]
  const at = (node: number, port = RAFT_PORT) => ({ host: addressOf(node), port })
  /** Starts node 1 or 2, and makes it dial the other node. */
  const start = async (node: number, secrets: string[], { allowPlain = false, generation, ...more }: Start = {}) => {
    const program = world.program(node)
    const dials = watchDials(program)
    const hello = greetingOf(node, generation)
    const started = await linkedNode(program.machine, at(node), hello, { secrets, allowPlain }, more)
    started.links.setAddresses(new Map([[3 - node, at(3 - node)]]))
    await world.pass(1500)
    return { ...started, program, dials }
  }
  return { world, old, next, at, start }
}

test('nodes with the same secret connect over TLS, and log no denials', async () => {
  const { world, old, start } = scene()
  const secure: boolean[] = []
  const one = await start(1, [old], { allowPlain: true, check: (_hello, isSecure) => void secure.push(isSecure) })
  const two = await start(2, [old], { allowPlain: true })
  one.links.send(2, BEAT)
  await world.pass(100)
  expect([one.links.counts, two.links.counts, two.seen.messages]).toEqual([SECURE, SECURE, 1])
  expect(secure).toEqual([true, true, true, true])
  expect([one.seen.denials, two.seen.denials]).toEqual([[], []])
})

test('nodes with different secrets never connect, even with allowPlain, and both log the reason once a minute', async () => {
  const { world, old, next, start } = scene()
  const one = await start(1, [old], { allowPlain: true })
  const two = await start(2, [next], { allowPlain: true })
  const dialled = one.dials(RAFT_PORT).length
  await world.pass(50_000)
  expect([one.links.counts, two.links.counts]).toEqual([NONE, NONE])
  expect(one.dials(RAFT_PORT).length - dialled).toBeLessThanOrEqual(100)
  for (const { denials } of [one.seen, two.seen]) {
    expect(denials.toSorted()).toEqual([
      expect.stringMatching(/^cannot link to node \d: 10\.0\.0\.\d:6000 does not have this node's secret/),
      expect.stringMatching(/^the raft port has refused .* give both the same secret file$/),
    ])
  }
  await world.pass(20_000)
  expect(one.seen.denials).toHaveLength(4)
})

test('a node without the secret cannot connect, and both sides log how to fix it', async () => {
  const { old, start } = scene()
  const [one, two] = [await start(1, [old]), await start(2, [])]
  expect([one.links.counts, two.links.counts]).toEqual([NONE, NONE])
  for (const { denials, refusals } of [one.seen, two.seen]) {
    expect(denials).toEqual([expect.stringContaining('--secret-file'), expect.stringContaining('--secret-file')])
    expect(refusals).toEqual([])
  }
})

test('plain links work while they are allowed, and close immediately when they are forbidden', async () => {
  const { world, old, start } = scene()
  const [one, two] = [await start(1, [old], { allowPlain: true }), await start(2, [])]
  expect([one.links.counts, two.links.counts]).toEqual([PLAIN, PLAIN])
  one.security.allowPlain = false
  one.links.recheck()
  two.links.send(1, BEAT)
  expect([one.links.counts, one.links.send(2, BEAT)]).toEqual([NONE, false])
  await world.pass(3000)
  expect([one.links.counts, one.seen.messages]).toEqual([NONE, 0])
})

test('a plain connection is rejected if its greeting arrives after plain links were forbidden', async () => {
  const { world, old, at, start } = scene()
  const one = await start(1, [old], { allowPlain: true })
  const socket = world.program(2).machine.net.connect(at(1))
  const greeting = encodeMessage(greetingOf(2))
  // Bypass `write`, because it would hold back a partial frame.
  const send = (bytes: Buffer): void =>
    (socket as unknown as { sendHandshake(bytes: Buffer): void }).sendHandshake(bytes)
  send(greeting.subarray(0, 8))
  await world.pass(100)
  one.security.allowPlain = false
  send(Buffer.concat([greeting.subarray(8), encodeMessage(BEAT)]))
  await world.pass(100)
  expect([one.links.counts, one.seen.messages]).toEqual([NONE, 0])
})

test('a peer that has used TLS can downgrade to a plain link only after a restart', async () => {
  const { world, old, start } = scene()
  const one = await start(1, [old], { allowPlain: true })
  await (await start(2, [old], { allowPlain: true })).links.close()
  const impostor = await start(2, [])
  expect(one.links.counts).toEqual(NONE)
  await impostor.links.close()
  const restarted = await start(2, [], { generation: 2 })
  expect(one.links.counts).toEqual(PLAIN)
  await restarted.links.close()
  await start(2, [old], { allowPlain: true, generation: 3 })
  await world.pass(100)
  expect(one.links.counts).toEqual(SECURE)
})

test('an interrupted handshake is not a denial, and does not cause a fallback to plain TCP', async () => {
  const { world, old, at, start } = scene()
  const firstBytes = new Set<number>()
  world
    .program(2)
    .machine.net.createServer((socket) => {
      socket.once('data', (chunk: Buffer) => {
        firstBytes.add(chunk[0])
        socket.destroy()
      })
    })
    .listen(RAFT_PORT, addressOf(2), () => {})
  const one = await start(1, [old], { allowPlain: true })
  expect([[...firstBytes], one.seen.denials, one.links.denialAt(at(2))]).toEqual([[0x16], [], undefined])
})

test('a peer that loses power during a handshake is dialled again', async () => {
  const { world, old, start } = scene()
  const former = world.program(2)
  former.machine.net.createServer((socket) => socket.resume()).listen(RAFT_PORT, addressOf(2), () => {})
  const one = await start(1, [old])
  former.isOver = true
  world.net.end(former, false)
  await start(2, [old])
  await world.pass(25_000)
  expect(one.links.counts).toEqual(SECURE)
})

test.each(['secure', 'plain'])("a peer's shutdown is detected within 100 ms on %s links", async (kind) => {
  const { world, old, start } = scene()
  const one = await start(1, [old], { allowPlain: true })
  const two = await start(2, kind === 'secure' ? [old] : [])
  two.links.send(1, BEAT)
  await world.pass(100)
  expect(one.seen.gone).toEqual([])
  await two.links.close()
  await world.pass(100)
  expect(one.seen.gone).toEqual([2])
})

test('a refused plain connection does not mark a node as gone', async () => {
  const { world, old, at, start } = scene()
  const one = await start(1, [old], { allowPlain: true })
  const two = await start(2, [])
  two.links.send(1, BEAT)
  await world.pass(100)
  const { net } = one.program.machine
  const { connect } = world.program(1).machine.net
  let dials = 0
  one.links.setAddresses(new Map())
  // The two connections first try TLS, and then fall back to plain TCP, which a firewall refuses.
  net.connect = (() => connect(dials++ % 4 < 2 ? at(2) : at(2, 6001))) as typeof connect
  one.links.setAddresses(new Map([[2, at(2)]]))
  await world.pass(150)
  expect([dials, one.seen.gone]).toEqual([4, []])
})

test('secret lines are tried in turn, starting with the last one that worked, and removing a line closes its links', async () => {
  const { world, old, next, start } = scene()
  const two = await start(2, [old])
  const one = await start(1, [next, old])
  expect([one.links.counts, one.dials(RAFT_PORT).length]).toEqual([SECURE, 4])
  world.net.reset(1)
  await world.pass(1000)
  expect([one.links.counts, one.dials(RAFT_PORT).length]).toEqual([SECURE, 6])
  two.security.secrets = [next, old]
  two.links.recheck()
  expect(two.links.counts).toEqual(SECURE)
  one.security.secrets = [next]
  one.links.recheck()
  expect(one.links.counts).toEqual(NONE)
  await world.pass(1000)
  expect([one.links.counts, two.links.counts]).toEqual([SECURE, SECURE])
})

test.each([
  ['over TLS', true, true, true],
  ['over a plain link', true, false, false],
  ['without a secret', false, false, true],
])(
  'a refusal is treated as final, unless a node that has a secret receives it over a plain link (case: %s)',
  async (_name, hasSecret, hasOther, isFinal) => {
    const { old, start } = scene()
    await start(2, hasOther ? [old] : [], { check: () => ({ reason: 'removed', isFinal: true }) })
    const one = await start(1, hasSecret ? [old] : [], { allowPlain: true })
    expect(new Set(one.seen.refusals.map((refusal) => refusal.isFinal))).toEqual(new Set([isFinal]))
  },
)

test("a client's credentials cannot open a node link", async () => {
  const { world, old, at, start } = scene()
  const one = await start(1, [old], { allowPlain: true })
  const { machine } = world.program(2)
  machine.tls.connect(machine.net.connect(at(1)), { caKey: caKeyOf(old) }, (result) => {
    if (result.failure === undefined)
      for (const message of [greetingOf(2), BEAT]) result.socket.write(encodeMessage(message))
  })
  await world.pass(100)
  expect([one.seen.messages, one.links.report().refusals.unauthenticated]).toEqual([0, 1])
})

test('a greeting is limited to 4 KiB and 10 s, but an established link stays open', async () => {
  const { world, at, start } = scene()
  const [one, two] = [await start(1, []), await start(2, [])]
  const { net } = world.program(3).machine
  const [long, mute] = [net.connect(at(1)).resume(), net.connect(at(1)).resume()]
  const dialled = two.dials(RAFT_PORT).length
  long.write(encodeMessage({ ...greetingOf(3), disk: 'd'.repeat(GREETING_BYTES_MAX) }))
  await world.pass(100)
  expect([long.destroyed, mute.destroyed]).toEqual([true, false])
  await world.pass(2 * AUTHENTICATE_MS)
  expect([mute.destroyed, one.links.counts, two.dials(RAFT_PORT).length]).toEqual([true, PLAIN, dialled])
})

test.each(['secure', 'plain'])("a data thread's port is reached over a %s link", async (kind) => {
  const { world, old, next, at, start } = scene()
  const route = { port: 7001, key: 'key' }
  const two = await start(2, kind === 'secure' ? [old] : [], { routeOf: () => route })
  const { machine } = world.program(2)
  const thread = await linkedNode(machine, at(2, route.port), greetingOf(2), two.security, { key: route.key })
  const one = await start(1, [next, old], { allowPlain: true })
  for (let sent = 0; sent < 2; sent++) {
    // A short frame is written in a microtask, which only the node's own turn runs in time.
    one.program.machine.soon(() => one.links.send(2, FED))
    await world.pass(100)
  }
  expect([thread.seen.messages, thread.links.counts]).toEqual([1, { ...NONE, [kind]: 1 }])
  expect(one.dials(route.port)).toHaveLength(kind === 'secure' ? 1 : 2)
})
