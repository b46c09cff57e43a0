import { expect, test } from 'vitest'
import type { FilledNodeOptions } from '#cluster/node/options.js'
import type { Credentials } from '#cluster/security/access.js'
import { NO_RIGHTS } from '#cluster/security/rights.js'
import { caKeyOf, keyIdOf } from '#cluster/security/secret.js'
import { makeToken } from '#cluster/security/token.js'
import { tokenKeysOf } from '#cluster/security/token-entries.js'
import { Client } from './clients.js'
import { SECRET_FILE, World, type WorldNode } from './world.js'

const NONE = { secretFile: undefined, allowPlain: undefined }
const BOTH = { secretFile: SECRET_FILE, allowPlain: true }
const TLS_ONLY = { secretFile: SECRET_FILE, allowPlain: undefined }

async function cluster(flags: Partial<FilledNodeOptions>, count = 3) {
  const lines: string[] = []
  const world = new World(1, (line) => lines.push(line))
  const secret = world.useSecret(flags)
  await world.grow(count)
  await world.pass(2000)
  const done = <Value>(promise: Promise<Value>): Promise<Value> => world.settled('the call', promise)
  const stop = (node: WorldNode): Promise<void> => done(world.stop(node))
  const start = (node: WorldNode, changed: Partial<FilledNodeOptions> = {}): void => {
    Object.assign(node.flags, changed)
    world.start(node)
  }
  const serves = async (node: WorldNode): Promise<void> => {
    await world.until(`node ${node.id} serves`, () => node.node !== undefined)
    await world.pass(2000)
  }
  const restart = async (node: WorldNode, changed: Partial<FilledNodeOptions> = {}): Promise<void> => {
    await stop(node)
    start(node, changed)
    await serves(node)
  }
  const askPlain = (node: WorldNode) => done(new Client(world, node, {}).ask('REGISTER trips'))
  const secure = (node: WorldNode, isSecure = true) => done(world.at(node).secure(isSecure))
  const status = (node: WorldNode) => done(world.at(node).status())
  const requireRefusedStart = async (node: WorldNode): Promise<void> => {
    await stop(node)
    start(node, NONE)
    await world.pass(100)
    expect(node.ending).toMatch(/belongs to a secure cluster; start the node with its secret/)
  }
  const helpers = { done, stop, start, serves, restart, askPlain, secure, status, requireRefusedStart }
  return { world, lines, secret, nodes: world.nodes, ...helpers }
}

test('a cluster that is founded with a secret is secure, even on a node that joins with --allow-plain', async () => {
  const { world, nodes, serves, askPlain, status, requireRefusedStart } = await cluster(TLS_ONLY, 2)
  await serves(world.add(false, { flags: { ...BOTH } }))
  expect(await askPlain(nodes[2])).toMatch(/^ERR UNAUTHENTICATED/)
  const each = { security: { mode: 'tls-only', isSecured: true, isExposed: false } }
  expect(await status(nodes[2])).toMatchObject({ security: 'secure', nodes: [each, each, each] })
  await requireRefusedStart(nodes[2])
  await requireRefusedStart(nodes[0])
})

test('a node without a secret is reported as exposed, and prevents securing the cluster even while that node is down', async () => {
  const { nodes, stop, restart, secure, status } = await cluster(BOTH)
  await restart(nodes[2], NONE)
  const { security, nodes: shown } = await status(nodes[0])
  expect([security, shown[2].security]).toMatchObject(['migrating', { mode: 'none', keyIds: [], isExposed: true }])
  await stop(nodes[2])
  await expect(secure(nodes[0])).rejects.toThrow(/INVALID_ARGUMENT.*there is no secret on node 3/)
})

test('a cluster is not secured while its nodes have no secret in common', async () => {
  const { world, nodes, secret, secure } = await cluster(BOTH)
  const other = world.makeSecret()
  nodes[0].files.set(SECRET_FILE, `${secret}\n${other}`)
  nodes[1].files.set(SECRET_FILE, `${secret}\n${other}`)
  await world.pass(11_000)
  nodes[2].files.set(SECRET_FILE, other)
  await world.pass(15_000)
  nodes[1].files.set(SECRET_FILE, secret)
  await world.pass(15_000)
  await expect(secure(nodes[0])).rejects.toThrow(/no line of the secret is on all nodes/)
})

test('a node that was down when the cluster was secured gives a plain client no rights, even before it reaches another node', async () => {
  const { world, nodes, done, stop, start, serves, askPlain, secure } = await cluster(BOTH)
  await stop(nodes[2])
  await world.pass(4000)
  expect(await secure(nodes[0])).toEqual({ unconfirmed: [3] })
  world.pause(nodes[0])
  world.pause(nodes[1])
  start(nodes[2])
  const answers = (credentials: Credentials): Promise<boolean> =>
    done(world.at(nodes[2], undefined, credentials).nodes()).then(Boolean, () => false)
  await world.until('the node answers a client with the secret', () => answers(world.credentials))
  expect(await answers({})).toBe(false)
  world.unpause(nodes[0])
  world.unpause(nodes[1])
  await serves(nodes[2])
  expect(await askPlain(nodes[2])).toMatch(/^ERR UNAUTHENTICATED/)
})

test('if a node restarts without its secret during the secure command, either the command fails or the node never serves', async () => {
  const outcomes = new Set<string>()
  for (const delayMs of [-20, -5, 0, 5, 20, 2000]) {
    const { world, nodes, stop, start, secure } = await cluster(BOTH)
    await stop(nodes[2])
    // With a negative delay, the `secure` command comes first.
    world.clock.after(Math.max(-delayMs, 0), () => start(nodes[2], NONE))
    await world.pass(Math.max(delayMs, 0))
    const outcome = await secure(nodes[0]).then(
      () => 'secured',
      (error) => error.code,
    )
    await world.pass(5000)
    expect(nodes[2].node === undefined).toBe(outcome === 'secured')
    outcomes.add(outcome)
  }
  expect(outcomes).toEqual(new Set(['secured', 'INVALID_ARGUMENT']))
})

test('a cluster can stop using a secret, and a node that joins later is not misled by the old metadata', async () => {
  const { world, nodes, serves, restart, askPlain, secure } = await cluster(BOTH)
  // Force a snapshot that marks the cluster as secure, so that every later start loads that stale state first.
  world.ways.entriesMax = 1
  expect(await secure(nodes[0])).toEqual({ unconfirmed: [] })
  world.ways.entriesMax = 1000
  expect(await askPlain(nodes[1])).toMatch(/^ERR UNAUTHENTICATED/)
  expect(await secure(nodes[1], false)).toEqual({ unconfirmed: [] })
  expect(await askPlain(nodes[2])).toBe('OK')
  for (const node of nodes) await restart(node, NONE)
  world.credentials = {}
  await serves(world.add(false, { flags: {} }))
  expect(await askPlain(nodes[3])).toBe('OK')
  expect((await world.settled('the status', world.at(nodes[3]).status())).security).toBe('none')
})

test('a node that was down during secure --undo learns of the change from a follower that still has the secret', async () => {
  const { world, nodes, stop, start, serves, restart, askPlain, secure, status } = await cluster(BOTH)
  await secure(nodes[0])
  await stop(nodes[2])
  await secure(nodes[0], false)
  await restart(nodes[0], NONE)
  await world.until('the node without a secret is the Raft leader', async () => {
    if ((await status(nodes[1])).nodes[0].isLeader) return true
    await restart(nodes[1])
    return false
  })
  start(nodes[2])
  await serves(nodes[2])
  expect(await askPlain(nodes[2])).toBe('OK')
})

test('a node that was down during secure --undo logs how to recover without the old secret, and accepts any new secret', async () => {
  const { world, lines, nodes, stop, start, serves, restart, askPlain, secure } = await cluster(BOTH)
  await secure(nodes[0])
  await stop(nodes[2])
  await secure(nodes[0], false)
  for (const node of nodes.slice(0, 2)) await restart(node, NONE)
  const secret = world.makeSecret()
  for (const node of nodes) node.files.set(SECRET_FILE, secret)
  start(nodes[2])
  await world.until('it says what to do', () =>
    lines.some((line) => line.includes("has missed 'walrus cluster secure --undo'")),
  )
  await restart(nodes[1], BOTH)
  await serves(nodes[2])
  await restart(nodes[2], NONE)
  expect(await askPlain(nodes[2])).toBe('OK')
})

test('the cluster becomes secure when the last node drops --allow-plain, but a restart does not cancel secure --undo', async () => {
  const { nodes, restart, secure, status, requireRefusedStart } = await cluster(BOTH)
  for (const node of nodes) {
    expect((await status(node)).security).toBe('migrating')
    await restart(node, TLS_ONLY)
  }
  expect((await status(nodes[0])).security).toBe('secure')
  await secure(nodes[0], false)
  await restart(nodes[1])
  expect((await status(nodes[1])).security).toBe('migrating')
  await secure(nodes[0])
  await requireRefusedStart(nodes[0])
})

test('a missing or malformed secret file is reported once and the old secrets stay in use; a new secret shows in the status', async () => {
  const { world, lines, nodes, secret, status } = await cluster(TLS_ONLY, 1)
  const [node] = nodes
  const keyIds = async () => (await status(node)).nodes[0].security?.keyIds
  for (const text of [undefined, '', secret.slice(0, 20)]) {
    if (text === undefined) node.files.delete(SECRET_FILE)
    else node.files.set(SECRET_FILE, text)
    lines.length = 0
    await world.pass(35_000)
    expect(lines.filter((line) => line.includes('the previous secret stays in use'))).toHaveLength(1)
    expect(lines.join()).not.toContain(secret.slice(0, 20))
    expect(await keyIds()).toEqual([keyIdOf(caKeyOf(secret))])
  }
  const next = world.makeSecret()
  node.files.set(SECRET_FILE, `${next}\n${secret}\n`)
  await world.pass(10_000)
  expect(await keyIds()).toEqual([next, secret].map((line) => keyIdOf(caKeyOf(line))))
})

test("a revocation waits for the node's data threads, but times out if one hangs", async () => {
  const { world, nodes, secret, done } = await cluster({ ...TLS_ONLY, threads: 2 }, 1)
  const admin = world.at(nodes[0])
  const client = new Client(world, nodes[0])
  for (const request of ['REGISTER trips', 'PUT trips one']) expect(await done(client.ask(request))).toBe('OK')
  await world.moveAll('trips/0', 1)
  const keys = tokenKeysOf(makeToken('billing', caKeyOf(secret)))
  await done(admin.createToken('billing', { rights: NO_RIGHTS, keys, lifetimeMs: null, isAgain: false }))
  world.hangThread(nodes[0].program!.threads[0])
  let isRevoked = false
  const revoked = admin.revokeToken('billing', false).then(() => (isRevoked = true))
  await world.pass(1500)
  expect(isRevoked).toBe(false)
  await world.settled('the revocation', revoked, 3000)
})
