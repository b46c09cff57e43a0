import { PoolGauges } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { HANDSHAKE_BYTES_MAX } from '#cluster/net/access/admission.js'
import { type RefusalNotice, Refusals } from '#cluster/net/access/refusals.js'
import { call, greeting, portScene, requests } from './port-scene.js'
import { addressOf } from './world.js'

// Tests of the limits on connections that are not authenticated yet.

test('the protocol is recognised however its first bytes are split', async () => {
  const { world, access, plain, listener } = await portScene()
  access.change({ isPlainAllowed: true })
  // This request's length prefix starts with the same bytes as a TLS record.
  const looksLikeTls = requests(`REGISTER t${' '.repeat(0x0316 - 10)}`)
  const firsts = [Buffer.concat([greeting(), call(1, 'who')]), looksLikeTls, Buffer.from([0x16, 3, 1, 1, 0xff])]
  const clients = firsts.map(() => plain())
  for (let at = 0; at < 5; at++) {
    clients.forEach(({ socket }, n) => void socket.write(firsts[n].subarray(at, at < 4 ? at + 1 : undefined)))
    await world.pass(50)
  }
  expect(clients[0].messages[1]).toEqual({ to: 'asker', answer: ['answer', 1, 'plain'] })
  expect(clients[1].texts).toEqual(['OK'])
  expect(listener.report()).toMatchObject({ plain: 2, plainHosts: { '10.0.0.2': 2 }, refusals: { handshake: 1 } })
})

test('a connection must authenticate within ten seconds, and may then stay idle', async () => {
  const { world, access, plain, secure, listener } = await portScene()
  const token = access.create('app', {})
  const slow = [
    plain(),
    plain([Buffer.from([0x16, 3, 1, 1, 0])]),
    secure(),
    secure([greeting({ token }).subarray(0, 20)]),
  ]
  const known = [secure([greeting({ token })]), secure([requests(`AUTH ${token}`)])]
  await world.pass(9900)
  expect(slow.filter(({ isClosed }) => isClosed)).toEqual([])
  await world.pass(500)
  expect(slow.map(({ isClosed }) => isClosed)).toEqual([true, true, true, true])
  await world.pass(100_000)
  expect(known.map(({ isClosed }) => isClosed)).toEqual([false, false])
  expect(listener.report()).toMatchObject({ secure: 2, plain: 0, refusals: { timeout: 4, handshake: 0 } })
})

test('a text client may stay idle for as long as plain connections are allowed', async () => {
  const { world, access, plain, onNode } = await portScene()
  access.change({ isPlainAllowed: true })
  const [early, late] = [plain(), plain()]
  await world.pass(60_000)
  early.socket.write(requests('REGISTER t', `PUT t ${'x'.repeat(60_000)}`))
  await world.pass(100)
  expect(early.texts).toEqual(['OK', 'OK'])
  await onNode(() => access.change({ isPlainAllowed: false }))
  await world.pass(10_000)
  expect(late.isClosed).toBe(true)
})

test('a first frame of more than 4 KiB is refused as soon as its length prefix arrives, even if the node has no secret', async () => {
  const { world, access, secure, listener, connections } = await portScene()
  const token = access.create('app', {})
  const long = greeting({ token, disk: 'x'.repeat(4096) })
  const [binary, text] = [secure([long.subarray(0, 8)]), secure([requests('x'.repeat(4097)).subarray(0, 4)])]
  secure([greeting({ token, disk: 'x'.repeat(3000) }).subarray(0, 2000)])
  await world.pass(100)
  expect([binary.isClosed, text.isClosed]).toEqual([true, true])
  expect(text.texts).toEqual([expect.stringMatching(/^ERR UNAUTHENTICATED: .*AUTH <token>/)])
  expect(listener.report().refusals.oversized).toBe(2)
  // The node buffers nothing, so that a stranger cannot use up the memory budget of authenticated clients.
  expect(connections.bytes).toBe(0)
  const open = await portScene({ authenticator: undefined, tls: undefined, binary: { authenticator: undefined } })
  const client = open.plain([long.subarray(0, 8)])
  await open.world.pass(100)
  expect(client.isClosed).toBe(true)
})

test('a handshake that starts with too many bytes is refused', async () => {
  const { world, plain, listener } = await portScene()
  plain([Buffer.from([0x16, 3, 1]), Buffer.alloc(HANDSHAKE_BYTES_MAX)])
  await world.pass(100)
  expect(listener.report().refusals).toMatchObject({ oversized: 1, handshake: 0 })
})

test('a thousand clients that connect at once are all admitted, at a hundred per second', async () => {
  const { world, access, secure, listener } = await portScene()
  const token = access.create('app', {})
  const clients = Array.from({ length: 1000 }, () => secure([greeting({ token })]))
  await world.pass(5000)
  expect(listener.report().secure).toBeLessThanOrEqual(100 + 5 * 100)
  await world.pass(4500)
  expect(listener.report().secure).toBe(1000)
  expect(clients.filter(({ isClosed }) => isClosed)).toEqual([])
})

test('clients that disconnect while queued for a handshake do not delay later clients', async () => {
  const { world, secure } = await portScene()
  const impatient = Array.from({ length: 300 }, () => secure())
  await world.pass(100)
  for (const { socket } of impatient) socket.destroy()
  const next = secure()
  await world.pass(100)
  expect(next.securedMs).toBeDefined()
})

test('a flood of connections from one address neither delays nor evicts connections from another', async () => {
  const { world, access, secure, notices, listener } = await portScene({ connectionsMax: 100 })
  const token = access.create('app', {})
  const busy = world.program()
  const known = secure([greeting({ token })], busy)
  const flood = async (): Promise<void> => {
    for (let n = 0; n < 150; n++) secure([], busy)
    await world.pass(50)
  }
  await world.pass(50)
  await flood()
  const other = secure()
  for (let round = 0; round < 3; round++) await flood()
  expect(other.securedMs).toBeDefined()
  other.socket.write(greeting({ token }))
  await world.pass(50)
  expect([known.isClosed, other.isClosed, listener.report().secure]).toEqual([false, false, 2])
  expect(notices).toEqual([{ reason: 'full', address: addressOf(busy.host) }])
})

test('a port at its connection limit keeps its authenticated clients, and never answers a TLS handshake in plain text', async () => {
  const { world, access, plain, secure, listener } = await portScene({ connectionsMax: 2 })
  const token = access.create('app', {})
  const known = [secure([greeting({ token })]), secure([requests(`AUTH ${token}`)])]
  await world.pass(100)
  const [withTls, without] = [secure([greeting({ token })]), plain([requests('METRICS')])]
  await world.pass(100)
  expect(withTls.texts).toEqual(['lost'])
  expect(without.texts).toEqual([expect.stringMatching(/^ERR RESOURCE_EXHAUSTED/)])
  expect(known.map(({ isClosed }) => isClosed)).toEqual([false, false])
  expect(listener.report().refusals.full).toBe(2)
})

test('an address that fills the port is named in a warning, and leaves a reserve for other addresses', async () => {
  const warnings: string[] = []
  const pools = new PoolGauges((message) => warnings.push(message))
  const { world, access, secure } = await portScene({ connectionsMax: 20, pools })
  const token = access.create('app', {})
  const leaking = world.program()
  const connect = async (count: number, from?: typeof leaking): Promise<number> => {
    const clients = Array.from({ length: count }, () => secure([greeting({ token })], from))
    await world.pass(500)
    return clients.filter(({ isClosed }) => !isClosed).length
  }
  expect([await connect(25, leaking), await connect(3), await connect(1, leaking)]).toEqual([20, 2, 0])
  expect(warnings).toEqual([expect.stringContaining(`the largest user is address ${addressOf(leaking.host)}, with 16`)])
  expect(pools.usage()).toContainEqual({ pool: 'client_connections', used: 22, max: 20 })
})

test('each refusal is counted, and logged once a minute for a bounded number of addresses', () => {
  const notices: RefusalNotice[] = []
  let nowMs = 0
  const refusals = new Refusals({ nowMs: () => nowMs }, (notice) => notices.push(notice))
  for (nowMs = 0; nowMs < 150_000; nowMs += 1000) refusals.add('unauthenticated', '10.0.0.1', 'app')
  expect(notices).toEqual(Array(3).fill({ reason: 'unauthenticated', address: '10.0.0.1', name: 'app' }))
  nowMs += 60_000
  for (let n = 0; n < 1000; n++) refusals.add('timeout', `host-${n}`)
  expect(notices).toHaveLength(103)
  expect(refusals.counts).toMatchObject({ unauthenticated: 150, timeout: 1000 })
})
