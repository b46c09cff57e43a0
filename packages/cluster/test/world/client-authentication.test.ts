import { WalrusError } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { makeToken, secretTokenOf } from '#cluster/security/token.js'
import { NODE_HELLO } from '../support/secured-port.js'
import { call, greeting, portScene, requests } from './port-scene.js'

// Tests of how a secured client port authenticates its callers, and how it reacts when their access changes.

const answer = (id: number, value: unknown) => ({ to: 'asker', answer: ['answer', id, value] })
const REFUSED = { refused: expect.stringMatching(/^UNAUTHENTICATED: /), isFinal: false, code: 'UNAUTHENTICATED' }
const ERR_UNAUTHENTICATED = expect.stringMatching(/^ERR UNAUTHENTICATED: /)

test('the node greets only a client that it accepts, and runs calls as that client', async () => {
  const { world, access, plain, secure, calls, notices } = await portScene()
  const token = access.create('app', {})
  const wrong = makeToken('app', access.caKey)
  const accepted = [token, secretTokenOf(access.secret)].map((token) => secure([greeting({ token }), call(1, 'who')]))
  const refused = [
    secure([greeting(), call(1, 'who')]),
    secure([greeting({ token: wrong }), call(1, 'who')]),
    secure([greeting({ token: 7 as never }), call(1, 'who')]),
    plain([greeting(), call(1, 'who')]),
    plain([greeting({ token }), call(1, 'who')]),
  ]
  await world.pass(500)
  expect(accepted.map(({ messages }) => messages)).toEqual([
    [NODE_HELLO, answer(1, 'app')],
    [NODE_HELLO, answer(1, 'secret')],
  ])
  for (const client of refused) expect([client.messages, client.isClosed]).toEqual([[REFUSED], true])
  expect(calls).toHaveLength(2)
  expect(notices).toContainEqual({ reason: 'unauthenticated', address: '10.0.0.2', name: 'app' })
  expect(JSON.stringify([notices, refused.map(({ messages }) => messages)])).not.toContain('wtk1')
})

test('a token that is sent without TLS is refused, even while plain connections are allowed', async () => {
  const { world, access, plain } = await portScene()
  access.change({ isPlainAllowed: true })
  const token = access.create('app', {})
  const binary = plain([greeting({ token })])
  const [first, later] = [
    plain([requests(`AUTH ${token}`, 'REGISTER a')]),
    plain([requests('REGISTER b', `AUTH ${token}`)]),
  ]
  await world.pass(100)
  expect([binary.messages, first.texts, later.texts]).toEqual([
    [REFUSED],
    [ERR_UNAUTHENTICATED],
    ['OK', ERR_UNAUTHENTICATED],
  ])
})

test('requests wait while a new token is looked up, and none is lost', async () => {
  const { world, access, secure, calls, door, onNode } = await portScene()
  const token = makeToken('app', access.caKey)
  const refreshes: (() => void)[] = []
  access.refresh = () => new Promise((resolve) => refreshes.push(resolve))
  const binary = secure([greeting({ token }), call(1, 'who')])
  const text = secure([requests(`AUTH ${token}`, 'REGISTER t')])
  await world.pass(300)
  for (const id of [2, 3]) {
    binary.socket.write(call(id, 'who'))
    text.socket.write(requests(`PUT t ${id}${'x'.repeat(10_000)}`))
    await world.pass(50)
  }
  expect([calls, binary.messages, text.texts]).toEqual([[], [], []])
  await onNode(() => {
    access.create('app', { produce: ['t'] }, null, token)
    for (const resolve of refreshes) resolve()
  })
  expect(binary.messages).toEqual([NODE_HELLO, ...[1, 2, 3].map((id) => answer(id, 'app'))])
  expect(text.texts).toEqual(['OK', 'OK', 'OK', 'OK'])
  expect(door.topics.get('t')!.entries.map(([first]) => first)).toEqual(['2', '3'])
})

test('a malformed greeting closes only its own connection, even if its token had to be looked up', async () => {
  const { world, access, secure } = await portScene()
  const token = makeToken('app', access.caKey)
  access.refresh = async () => void access.create('app', {}, null, token)
  const client = secure([greeting({ token, version: { valueOf: 0, toString: 0 } as never })])
  await world.pass(500)
  expect(client.isClosed).toBe(true)
})

test('a node that cannot check a token fails with a retryable error', async () => {
  const { world, access, secure, listener } = await portScene()
  access.refresh = () => new Promise(() => {})
  const token = makeToken('app', access.caKey)
  const [binary, text] = [secure([greeting({ token })]), secure([requests(`AUTH ${token}`)])]
  await world.pass(3000)
  expect([binary.messages, binary.isClosed]).toEqual([[], true])
  expect(text.texts).toEqual([expect.stringMatching(/^ERR NOT_CONNECTED: /)])
  expect(listener.report().refusals.unavailable).toBe(2)
})

test("a revocation closes the token's connections, including paused ones, and no others", async () => {
  const { world, access, secure, calls, connections, onNode } = await portScene({ binary: { bytesMax: 2048 } })
  const [token, kept] = [access.create('app', {}), access.create('other', {})]
  const paused = secure([greeting({ token }), ...[1, 2, 3, 4].map((id) => call(id, 'never'))])
  const text = secure([requests(`AUTH ${token}`)])
  const other = secure([greeting({ token: kept })])
  await world.pass(100)
  await onNode(() => access.revoke('app'))
  expect([paused.messages, paused.isClosed, calls]).toEqual([[NODE_HELLO, REFUSED], true, ['never', 'never']])
  expect([text.texts, text.isClosed]).toEqual([['OK', ERR_UNAUTHENTICATED], true])
  expect([other.isClosed, connections.bytes]).toEqual([false, 0])
})

test('a PUT in flight during a revocation gets no ERR, and later requests are not executed', async () => {
  const { world, access, secure, door, onNode } = await portScene()
  const token = access.create('app', { produce: ['*'] })
  let store = (): void => {}
  door.put = () => new Promise((resolve) => (store = resolve))
  const client = secure([requests(`AUTH ${token}`, 'PUT t x', 'REGISTER late')])
  await world.pass(100)
  await onNode(() => {
    access.revoke('app')
    store()
  })
  expect([client.texts, client.isClosed, door.topics.size]).toEqual([['OK'], true, 0])
})

test('the affected connections are closed when a token expires, plain connections are disallowed, or a secret is removed', async () => {
  const { world, access, plain, secure, onNode } = await portScene()
  access.change({ isPlainAllowed: true })
  const clients = [
    secure([greeting({ token: access.create('brief', {}, 5000) })]),
    plain([greeting()]),
    secure([greeting({ token: access.create('app', {}) })]),
  ]
  const closed = (): boolean[] => clients.map(({ isClosed }) => isClosed)
  await world.pass(4990)
  expect(closed()).toEqual([false, false, false])
  await world.pass(50)
  expect(closed()).toEqual([true, false, false])
  await onNode(() => access.change({ isPlainAllowed: false }))
  expect(closed()).toEqual([true, true, false])
  await onNode(() => access.change({ secrets: [] }))
  for (const { messages } of clients) expect(messages).toEqual([NODE_HELLO, REFUSED])
})

test("a thread's port requires both a token and the port's key", async () => {
  const { world, access, secure } = await portScene({ binary: { key: 'k' } })
  const token = access.create('app', {})
  const clients = [{ key: 'k', token }, { key: 'k' }, { token }].map((fields) => secure([greeting(fields)]))
  await world.pass(100)
  expect(clients.map(({ messages }) => messages)).toEqual([
    [{ ...NODE_HELLO, key: 'k' }],
    [REFUSED],
    [{ refused: expect.stringContaining("lacks the port's key"), isFinal: false }],
  ])
})

test('text requests are authorized individually, and answered in order', async () => {
  const { world, access, plain, secure, door, listener } = await portScene()
  const token = access.create('app', { produce: ['mine'] })
  access.create('anonymous', { consume: ['mine'] })
  await door.register('mine')
  const client = secure([
    requests(`AUTH ${token}`, 'PUT mine a', 'PUT theirs b', 'PUT mine c', 'GET mine', `AUTH ${token}`),
  ])
  await world.pass(100)
  const released = plain([requests('FETCH mine 1 1', 'PUT mine d')])
  await world.pass(100)
  const forbidden = expect.stringMatching(/^ERR FORBIDDEN: .*walrus token grant/)
  const late = expect.stringMatching(/^ERR INVALID_ARGUMENT: AUTH must be the first/)
  expect(client.texts).toEqual(['OK', 'OK', forbidden, 'OK', forbidden, late])
  expect(released.texts).toEqual(['OK 2 c', forbidden])
  expect(door.topics.get('mine')).toEqual({ entries: ['a', 'c'], cursor: 0 })
  expect(listener.report().refusals.forbidden).toBe(3)
})

test('a node without a secret answers AUTH with an error, and keeps serving the connection', async () => {
  const { world, plain } = await portScene({ authenticator: undefined, tls: undefined })
  const client = plain([requests('AUTH x', 'REGISTER t')])
  await world.pass(100)
  expect(client.texts).toEqual([expect.stringMatching(/^ERR INVALID_ARGUMENT: this node has no secret/), 'OK'])
})

test('routes and receipts include only partitions that the caller may access', async () => {
  const route = { port: 9001, key: 'k' }
  const binary = { routeOf: () => route, answer: () => new Promise(() => {}) }
  const { world, access, secure, connections, onNode } = await portScene({ binary })
  const token = access.create('app', { produce: ['mine'] })
  const partitions = ['theirs/0', 'mine~1/0']
  const client = secure([
    greeting({ token, wantsRoutes: true, wantsReceipts: true }),
    call(1, 'read', 'theirs/1', 0, 1),
    call(2, 'appendMany', partitions, [[], []], [0, 0], Buffer.alloc(0)),
  ])
  await world.pass(100)
  await onNode(() => partitions.map((partition) => connections.replicating(partition)))
  expect(client.messages.slice(1)).toEqual([
    { to: 'route', partition: 'mine~1/0', route },
    { to: 'receipt', calls: [2], partition: 'mine~1/0' },
  ])
})

test("errors never include a stack trace, and include the node's file paths only for operators", async () => {
  const file = '/var/lib/walrus/t/0/0.log'
  const fail = (): never => {
    const cause = Object.assign(new Error(`EIO: read '${file}'`), { code: 'EIO', path: file })
    throw new WalrusError('SEGMENT_CORRUPT', `${file} is damaged`, { file, cause })
  }
  const { world, access, secure } = await portScene({ binary: { answer: fail } })
  const [reader, operator] = [access.create('reader', {}), access.create('operator', { operate: true })].map((token) =>
    secure([greeting({ token }), call(1, 'read'), call(2, 'appendMany', ['t/0'], [[]], [0], Buffer.alloc(0))]),
  )
  await world.pass(100)
  const [hidden, shown] = [reader, operator].map(({ messages }) => JSON.stringify(messages))
  expect(hidden.match(/SEGMENT_CORRUPT: 0.log is damaged/g)).toHaveLength(2)
  expect(hidden).not.toContain('/var')
  expect(shown).toContain(`${file} is damaged`)
  expect(hidden + shown).not.toContain('stack')
})
