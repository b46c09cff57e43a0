// These tests are generated from the table of rights. Each call is sent to a secured node with every kind of bad credentials.

import type { TransactionRequest } from '@walrus-log/actors/internal/log/transaction/protocol.js'
import { encodeCursor, NAMED_PRODUCER_ID_MIN, type Remote, STAGING_TOPIC } from '@walrus-log/core'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Cluster } from '#cluster/index.js'
import { thisMachine } from '#cluster/machine.js'
import { RIGHTS_TABLE, type TextOperation } from '#cluster/net/access/rights-table.js'
import { clusterAt } from '#cluster/net/calls/ask-cluster.js'
import type { NodeCalls } from '#cluster/net/calls/node-calls.js'
import { ClusterNode } from '#cluster/node/cluster-node.js'
import { batchOf } from '#cluster/replication/values.js'
import type { Rights } from '#cluster/security/access.js'
import { mergeRights } from '#cluster/security/rights.js'
import { caKeyOf, makeSecret } from '#cluster/security/secret.js'
import { makeToken, secretTokenOf } from '#cluster/security/token.js'
import { tokenKeysOf } from '#cluster/security/token-entries.js'
import { CURSOR, commits, ORIGIN, rightsOf, transactionTo } from '../security/callers.js'
import { temporaryDirectory } from '../support/temporary.js'
import { until } from './node-processes.js'
import { type Reply, rawCall, rawText, type Visit } from './raw-client.js'

const HOST = '127.0.0.1'
const secret = makeSecret()
const caKey = caKeyOf(secret)
const cleanups: (() => Promise<void> | void)[] = []
const createdMs: Record<string, number> = {}
/** Tokens, keyed by their rights as JSON. */
const tokens = new Map<string, string>()
let admin: Remote<NodeCalls>
let main: Visit
let thread: Visit
let revoked: string
let producers = 0

/** Partition 1 of `trips` is in a data thread. */
const [MAIN_KEY, THREAD_KEY] = ['trips/0', 'trips/1']
const batch = () => batchOf([{ value: Buffer.from('x') }], { ...ORIGIN, producerId: ORIGIN.producerId + ++producers })
const newToken = (token: string, rights: Rights) => ({
  rights,
  keys: tokenKeysOf(token),
  lifetimeMs: null,
  isAgain: false,
})
const member = () => ({
  id: 7,
  group: 'g',
  topic: 'trips',
  createdMs: createdMs['trips'],
  from: 'start' as const,
  ends: null,
  shares: null,
  released: [],
})

const scheduling = () => ({
  topic: 'trips',
  createdMs: createdMs['trips'],
  client: 1,
  request: 0,
  items: [],
  cancels: [0],
})

type Name = keyof NodeCalls | TextOperation
type Cases = { [Call in keyof NodeCalls]: (key: string) => Parameters<NodeCalls[Call]> } & Record<TextOperation, string>

/** The arguments of each call and the text of each request, ordered so that every mutating call has an effect. */
const CASES: Cases = {
  probe: () => [],
  nodes: () => [],
  METRICS: 'METRICS',
  topicConfigs: () => [],
  groups: () => [null],
  leaders: (key) => [[key]],
  whereIs: () => ['trips'],
  ends: (key) => [key, null],
  sizeOf: (key) => [key],
  scheduledCount: () => ['trips', createdMs['trips']],
  histories: () => ['trips', createdMs['trips']],
  checkBuffer: () => ['trips', createdMs['trips']],
  STATE: 'STATE trips',
  openTopic: () => ['trips', {}],
  openExistingTopic: () => ['trips', {}],
  REGISTER: 'REGISTER trips',
  append: (key) => [key, { batch: batch(), isFirst: true }],
  appendAll: (key) => [key, [true], batch()],
  appendMany: (key) => [[key], [[true]], [batch().length], batch()],
  openProducer: (key) => [key, NAMED_PRODUCER_ID_MIN + 1, 0],
  resumeProducer: (key) => [key, NAMED_PRODUCER_ID_MIN + 1, 1],
  schedule: () => [scheduling()],
  scheduleJobs: () => [scheduling()],
  PUT: 'PUT trips x',
  read: (key) => [key, 0],
  scheduledRecords: () => [{ topic: 'trips', createdMs: createdMs['trips'], limit: 10, key: null }],
  follow: (key) => [key, 0, 1000],
  offsetOfTime: (key) => [key, 0],
  queue: () => [{ op: 'counts', topic: 'jobs', createdMs: createdMs['jobs'] }],
  relay: () => ['carts.answers/0', ['join', 1]],
  FETCH: 'FETCH trips 1 0',
  GET: 'GET trips',
  attend: () => [member()],
  leave: () => [8],
  answerQuestion: () => [{ member: 8, id: 1, answer: 'nothing' }],
  askMembers: () => [{ ...member(), group: 'idle', question: { kind: 'list', limit: 1 } }],
  shortenCursors: () => [],
  changeGroup: () => [
    { ...member(), group: 'idle', cursors: [{ partition: 0, generation: null, offset: null }], isWhole: false },
  ],
  transact: () => [
    {
      ...transactionTo('till', { trips: createdMs['trips'] }),
      source: { group: 'g', topic: 'fares', createdMs: createdMs['fares'] },
    },
  ],
  trim: (key) => [key, 1],
  trimAs: (key) => [key, 2, 'user'],
  alterTopic: () => ['trips', {}, createdMs['trips']],
  deleteTopic: () => ['fares', createdMs['fares']],
  status: () => [],
  threads: () => [],
  balance: () => [false],
  drain: () => [1],
  undoDrain: () => [1],
  remove: () => [9],
  setBalancing: () => [true],
  rescue: () => ['trips', 0, null],
  takeOverStore: () => [false],
  holdWrites: () => [1, 0],
  producersAt: (key) => [key, 3],
  purged: (key) => [key],
  cleaned: (key) => [key],
  createToken: () => ['made', newToken(makeToken('made', caKey), rightsOf({}))],
  listTokens: () => [],
  grantRights: () => ['made', rightsOf({ monitor: true })],
  revokeToken: () => ['made', false],
  secure: () => [true],
  join: () => [{ version: 1, node: 2, generation: 1, disk: 'd', cluster: '', host: HOST, port: main.port }],
  places: () => [{}],
  propose: () => [new Uint8Array()],
  readIndex: () => [],
  raftEnd: () => [],
  changeMembers: () => [{} as never],
  copyStatus: (key) => [key],
  kafkaOffsets: () => ['orders', 0],
  kafkaStage: () => [{ name: 'id', producerId: 1, epoch: 0 }, 0, [], true],
  copyHere: (key) => [key],
  take: (key) => [key, { node: 1, generation: 1, request: 1, count: 1, lease: 1 }],
  scheduleHere: () => [scheduling()],
  scheduleJobsHere: () => [scheduling()],
  scheduledCountHere: () => ['trips', createdMs['trips']],
  scheduledRecordsHere: () => [{ topic: 'trips', createdMs: createdMs['trips'], limit: 10, key: null }],
  freeBuffer: (key) => [key, 0, 1, 1],
  rewindGroups: () => ['trips', 0, 0],
  security: () => [],
  refreshTokens: () => [],
}
const NAMES = Object.keys(CASES) as Name[]
const THREAD_NAMES: Name[] = ['probe', 'appendAll', 'appendMany', 'read']
/** With sufficient rights, these fail for another reason: there is no such node, nothing to rescue, and no store. */
const INVALID: Name[] = ['remove', 'rescue', 'takeOverStore']
/** These calls change the result of `snapshot` when they are allowed. That proves that `snapshot` would notice if a refused call ran. */
const CHANGING =
  'append appendAll appendMany openProducer PUT GET attend transact trim trimAs deleteTopic drain undoDrain setBalancing createToken grantRights revokeToken'.split(
    ' ',
  )

const argsOf = (name: Name, key: string): unknown[] => {
  const given = CASES[name]
  return typeof given === 'string' ? given.split(' ').slice(1) : given(key)
}

function send(port: Visit, name: Name, token: string | undefined, isTls = true): Promise<Reply> {
  const visit = { ...port, token, caKey: isTls ? caKey : undefined }
  const given = CASES[name]
  if (typeof given === 'string') return rawText(visit, given)
  return rawCall(visit, name, given(port === thread ? THREAD_KEY : MAIN_KEY))
}

const EVERYTHING = rightsOf({
  produce: ['*'],
  consume: ['*'],
  admin: ['*'],
  group: ['*'],
  monitor: true,
  operate: true,
})
const OTHERS = ['trip', 'trips2*', 'fare', 'g2']

/** For each right that the call needs, returns two grants: one with only that right, and one without it but with as many others as possible. */
function needsOf(name: Name): { just: Partial<Rights>; without: Partial<Rights> }[] {
  if (name === 'transact')
    return Object.entries({ produce: 'trips', consume: 'fares', group: 'g' }).map(([right, named]) => ({
      just: { [right]: [named] },
      without: { admin: OTHERS, [right]: OTHERS },
    }))
  if (name === 'relay')
    return Object.entries({ produce: 'carts.inbox', consume: 'carts.answers' }).map(([right, named]) => ({
      just: { [right]: [named] },
      without: { admin: OTHERS, [right]: OTHERS },
    }))
  const line = RIGHTS_TABLE[name === 'appendMany' ? 'appendAll' : name]
  const args = (name === 'appendMany' ? [MAIN_KEY] : argsOf(name, MAIN_KEY)) as never
  if ('topic' in line) {
    const [topic, group] = [line.topic(args), line.group?.(args)]
    const needs = typeof line.needs === 'string' ? line.needs : line.needs(args)
    const right = needs === 'describe' ? 'consume' : needs
    const without = { admin: OTHERS, [right]: OTHERS, ...(needs === 'describe' && { produce: OTHERS }) }
    const onGroup = group === undefined ? [] : [{ just: { group: [group] }, without: { group: OTHERS } }]
    return [{ just: { [right]: [topic] }, without }, ...onGroup]
  }
  const operate = { just: { operate: true }, without: { operate: false } }
  return {
    any: [],
    group: [{ just: { group: ['g'] }, without: { group: [] } }],
    monitor: [{ just: { monitor: true }, without: { monitor: false, operate: false } }],
    operate: [operate],
    backup: [operate, { just: { consume: ['*'] }, without: { consume: ['trips'], admin: ['trips'] } }],
    secret: [{ just: {}, without: {} }],
    node: [{ just: {}, without: {} }],
  }[line.needs]
}

async function tokenFor(rights: Rights): Promise<string> {
  const known = tokens.get(JSON.stringify(rights))
  if (known !== undefined) return known
  const name = `t${tokens.size}`
  const token = makeToken(name, caKey)
  await admin.createToken(name, newToken(token, rights))
  tokens.set(JSON.stringify(rights), token)
  return token
}

async function snapshot(): Promise<unknown> {
  const [{ nodes, topics, security }, configs, groups, listed, { isEnabled }] = await Promise.all([
    admin.status(),
    admin.topicConfigs(),
    admin.groups(null),
    admin.listTokens(),
    admin.balance(false),
  ])
  // The staging topic is trimmed by a timer.
  const ends = topics.map(({ name, partitions }) => [
    name,
    partitions.map(({ first, next }) => [name === STAGING_TOPIC ? 0 : first, next]),
  ])
  // Members are not compared, because a member that sends only one heartbeat times out.
  const cursors = groups.map(({ group, topic, cursors }) => [group, topic, cursors.map(({ offset }) => offset)])
  return { nodes: nodes.map(({ id, state }) => [id, state]), ends, configs, cursors, listed, isEnabled, security }
}

async function startNode(options: { secret?: string }): Promise<ClusterNode> {
  const dataDir = temporaryDirectory((clean) => cleanups.push(clean))
  const ports = { raftHost: HOST, raftPort: 0, clientHost: HOST, clientPort: 0 }
  const settings = {
    nodeId: 1,
    dataDir,
    threads: 2,
    join: [],
    peers: [],
    leaseEntriesMax: 1_000_000,
    leaseCheckMs: 1000,
  }
  // Report the threads as idle, so that the node does not move replicas between them.
  const node = await ClusterNode.join({ ...settings, ...ports, ...options }, { ...thisMachine, busyMs: () => 0 })
  cleanups.unshift(() => node.close())
  return node
}

beforeAll(async () => {
  const node = await startNode({ secret })
  main = { port: node.addresses.client.port }
  admin = clusterAt(node.addresses.client, thisMachine, 60_000, undefined, { secret })
  await admin.setBalancing(false)
  for (const topic of ['trips', 'fares', '__cursors']) {
    const request = topic === '__cursors' ? {} : { partitions: 2, codec: 'utf8' as const }
    createdMs[topic] = (await admin.openTopic(topic, request)).createdMs
  }
  createdMs['jobs'] = (await admin.openTopic('jobs', { owner: 'queue' })).createdMs
  await admin.openTopic('carts.answers', { codec: 'msgpack', owner: 'answers' })
  const route = await until('a partition is in the data thread', async () => {
    await node.moveReplica(THREAD_KEY, 1)
    const visit = { ...main, caKey, token: secretTokenOf(secret) }
    const reply = await rawCall(visit, 'appendAll', [THREAD_KEY, [true], batch()])
    return (reply.outcome === 'done' && typeof (reply.value as unknown[])[0] === 'number' && reply.route) || undefined
  })
  thread = route
  revoked = makeToken('revoked', caKey)
  await admin.createToken('revoked', newToken(revoked, EVERYTHING))
  expect((await send(thread, 'read', revoked)).outcome).toBe('done')
  await admin.revokeToken('revoked', false)
  await until('all partitions have leaders', async () =>
    (await admin.status()).topics.every(({ partitions }) => partitions.every(({ next }) => next !== null)),
  )
})

afterAll(async () => {
  for (const clean of cleanups) await clean()
})

test('every row of the rights table is tested', () => {
  expect([...NAMES, '/metrics'].sort()).toEqual(Object.keys(RIGHTS_TABLE).sort())
})

describe.each([
  ['the main port', NAMES, () => main],
  ["a data thread's port", THREAD_NAMES, () => thread],
])('%s', (_, names, portOf) => {
  test.each<[string, () => Promise<string | undefined> | string | undefined, boolean]>([
    ['no token', () => undefined, false],
    ['a wrong token', async () => makeToken((await tokenFor(EVERYTHING)).split('.')[1], caKey), true],
    ['a revoked token', () => revoked, true],
    ['a good token without TLS', () => tokenFor(EVERYTHING), false],
  ])('refuses every call with %s', async (_, tokenOf, isTls) => {
    const token = await tokenOf()
    const before = await snapshot()
    const outcomes: Record<string, string> = {}
    // Send in groups, because unknown tokens that arrive together share one metadata refresh.
    for (let at = 0; at < names.length; at += 16) {
      const tries = names.slice(at, at + 16).map(async (name) => {
        outcomes[name] = (await send(portOf(), name, token, isTls)).outcome
      })
      await Promise.all(tries)
    }
    expect(outcomes).toEqual(Object.fromEntries(names.map((name) => [name, 'UNAUTHENTICATED'])))
    expect(await snapshot()).toEqual(before)
  })

  test.each(names)('requires the listed rights for %s, and no others', async (name) => {
    const { needs: need } = RIGHTS_TABLE[name]
    const needs = needsOf(name)
    const lacking: string[] = []
    for (const { without } of needs) lacking.push(await tokenFor({ ...EVERYTHING, ...without }))
    if (need === 'node') lacking.push(secretTokenOf(secret))
    const least = needs.reduce((all, { just }) => mergeRights(all, rightsOf(just)), rightsOf({}))
    const having = need === 'secret' ? secretTokenOf(secret) : await tokenFor(least)
    const before = lacking.length > 0 ? await snapshot() : undefined
    for (const token of lacking) {
      const { outcome, value } = await send(portOf(), name, token)
      expect(outcome).toBe('FORBIDDEN')
      if (need !== 'node' && need !== 'secret') expect(value).toContain(`walrus token grant ${token.split('.')[1]} --`)
    }
    if (before !== undefined) expect(await snapshot()).toEqual(before)
    if (need === 'node') return
    const { outcome, value } = await send(portOf(), name, having)
    expect(outcome, String(value)).toBe(INVALID.includes(name) ? 'INVALID_ARGUMENT' : 'done')
    if (CHANGING.includes(name)) await expect.poll(snapshot).not.toEqual(before)
  })
})

test("a data thread's port refuses all other calls, regardless of rights", async () => {
  for (const name of NAMES.filter((one) => !THREAD_NAMES.includes(one) && typeof CASES[one] !== 'string')) {
    const { outcome } = await send(thread, name, secretTokenOf(secret))
    expect(outcome, name).toBe(RIGHTS_TABLE[name].needs === 'node' ? 'FORBIDDEN' : 'UNKNOWN_MESSAGE')
  }
})

test('a refusal reveals neither whether a topic exists nor where it is', async () => {
  const visit = { ...main, caKey, token: await tokenFor(rightsOf({})) }
  const there = await rawCall(visit, 'read', [THREAD_KEY, 0])
  const missing = await rawCall(visit, 'read', ['ghost/1', 0])
  expect(JSON.stringify(there)).toBe(JSON.stringify(missing).replaceAll('ghost', 'trips'))
})

test('opening or registering a topic needs the admin right if it would create or change the topic', async () => {
  const visit = { ...main, caKey, token: await tokenFor(rightsOf({ consume: ['*'], produce: ['trips'] })) }
  const before = await snapshot()
  const replies = await Promise.all([
    rawText(visit, 'REGISTER fresh'),
    rawCall(visit, 'openTopic', ['fresh', {}]),
    rawCall(visit, 'openTopic', ['trips', { retention: { bytes: 1 } }]),
  ])
  expect(replies.map(({ outcome }) => outcome)).toEqual(['FORBIDDEN', 'FORBIDDEN', 'FORBIDDEN'])
  expect(await snapshot()).toEqual(before)
})

test('every append call refuses a commit if the token has no right to the group', async () => {
  const token = await tokenFor(rightsOf({ consume: ['trips'], group: ['own'] }))
  const key = '__cursors/0'
  const outcomes = async (port: Visit, group: string): Promise<string[]> => {
    const visit = { ...port, caKey, token }
    const bytes = commits({ group, createdMs: createdMs['trips'] })
    const all = await rawCall(visit, 'appendAll', [key, [true], bytes])
    const many = await rawCall(visit, 'appendMany', [[key], [[true]], [bytes.length], bytes])
    const one = port === main ? [await rawCall(visit, 'append', [key, { batch: bytes, isFirst: true }])] : []
    return [...new Set([all, many, ...one].map(({ outcome }) => outcome))]
  }
  const groups = async () => (await admin.groups('trips')).map(({ group }) => group)
  expect([await outcomes(main, 'other'), await outcomes(thread, 'other')]).toEqual([['FORBIDDEN'], ['FORBIDDEN']])
  expect(await outcomes(main, 'own')).toEqual(['done'])
  expect(await groups()).toContain('own')
  expect(await groups()).not.toContain('other')
})

test("a token cannot remove another token's group member", async () => {
  const own = { ...main, caKey, token: await tokenFor(rightsOf({ consume: ['trips'], group: ['g'] })) }
  const other = { ...own, token: await tokenFor(EVERYTHING) }
  // A member is dropped after a few seconds of silence, and then any token may use its id.
  await until('a live member is protected', async () => {
    await rawCall(own, 'attend', [{ ...member(), id: 9 }])
    return (await rawCall(other, 'leave', [9])).outcome === 'FORBIDDEN'
  })
  expect((await rawCall(own, 'leave', [9])).outcome).toBe('done')
})

describe('transactions', () => {
  let names = 0
  const to = (...topics: string[]): TransactionRequest =>
    transactionTo(`name ${++names}`, Object.fromEntries(topics.map((topic) => [topic, createdMs[topic] ?? 1])))
  const outcomeOf = async (rights: Partial<Rights> | 'secret', name: string, ...args: unknown[]): Promise<string> => {
    const token = rights === 'secret' ? secretTokenOf(secret) : await tokenFor(rightsOf(rights))
    return (await rawCall({ ...main, caKey, token }, name, args)).outcome
  }

  beforeAll(async () => {
    for (const topic of ['bills', 'secrets']) createdMs[topic] = (await admin.openTopic(topic, {})).createdMs
    createdMs['cart.inbox'] = (await admin.openTopic('cart.inbox', { codec: 'msgpack', owner: 'inbox' })).createdMs
    await admin.transact(to('bills'))
    createdMs[STAGING_TOPIC] = (await admin.whereIs(STAGING_TOPIC)).createdMs
  })

  test('a request that is forbidden or malformed stores nothing, and blocks nothing', async () => {
    const [batch] = to('bills').batches
    const changed = (change: object) => ({ ...to(), batches: [batch, { ...batch, ...change }] })
    const source = { group: 'g', topic: 'trips', createdMs: createdMs['trips'] }
    const cursor = (change: object) => ({ ...to('bills'), source, cursors: [encodeCursor({ ...CURSOR, ...change })] })
    const cases: [Partial<Rights> | 'secret', object, string][] = [
      [{ produce: ['bills'] }, to('bills', 'secrets'), 'FORBIDDEN'],
      [{ produce: ['bills'] }, to('bills', 'ghost'), 'FORBIDDEN'],
      [{}, to(), 'FORBIDDEN'],
      [EVERYTHING, to('__cursors'), 'FORBIDDEN'],
      [EVERYTHING, to(STAGING_TOPIC), 'FORBIDDEN'],
      ['secret', to('__cursors'), 'UNKNOWN_TOPIC'],
      ['secret', to(STAGING_TOPIC), 'UNKNOWN_TOPIC'],
      ['secret', to('bills', 'cart.inbox'), 'INVALID_ARGUMENT'],
      ['secret', { ...cursor({}), source: { ...source, group: '__get' } }, 'FORBIDDEN'],
      [EVERYTHING, changed({ partition: 1 }), 'UNKNOWN_TOPIC'],
      [EVERYTHING, changed({ recordCount: 2 }), 'INVALID_ARGUMENT'],
      [EVERYTHING, changed({ recordCount: 0, records: new Uint8Array() }), 'INVALID_ARGUMENT'],
      [EVERYTHING, changed({ records: batch.records.subarray(0, -1) }), 'INVALID_ARGUMENT'],
      [EVERYTHING, changed({ records: batch.records.subarray(0, -8) }), 'INVALID_ARGUMENT'],
      [EVERYTHING, changed({ records: new Uint8Array(24).fill(0xfe) }), 'INVALID_ARGUMENT'],
      [EVERYTHING, changed({ timestampFirst: -1 }), 'INVALID_ARGUMENT'],
      [EVERYTHING, changed({ records: new Uint8Array(2 ** 23) }), 'RECORD_TOO_LARGE'],
      [EVERYTHING, { ...cursor({}), source: null }, 'INVALID_ARGUMENT'],
      [EVERYTHING, { ...cursor({}), cursors: [new Uint8Array(64)] }, 'INVALID_ARGUMENT'],
      [EVERYTHING, cursor({ partition: -1 }), 'INVALID_ARGUMENT'],
      [EVERYTHING, cursor({ offset: 2 ** 60 }), 'INVALID_ARGUMENT'],
    ]
    for (const [rights] of cases) if (rights !== 'secret') await tokenFor(rightsOf(rights))
    const before = await snapshot()
    const outcomes: string[] = []
    for (const [rights, request] of cases) outcomes.push(await outcomeOf(rights, 'transact', request))
    expect(outcomes).toEqual(cases.map(([, , code]) => code))
    expect(await snapshot()).toEqual(before)
    // The partition accepts any timestamps, so these cannot block it either.
    for (const request of [changed({ timestampFirst: 8.64e15, timestampMax: 0 }), to('bills')])
      expect(await outcomeOf({ produce: ['bills'] }, 'transact', request)).toBe('done')
  })

  test('only a backup may read the staging topic, and no token may change it', async () => {
    const key = `${STAGING_TOPIC}/0`
    const outcomes = [
      await outcomeOf({ ...EVERYTHING, operate: false }, 'read', key, 0),
      await outcomeOf(EVERYTHING, 'appendAll', key, [true], batch()),
      await outcomeOf(EVERYTHING, 'openProducer', key, NAMED_PRODUCER_ID_MIN + 1, 0),
      await outcomeOf(EVERYTHING, 'trim', key, 1),
      await outcomeOf({ operate: true, consume: ['*'] }, 'ends', key, null),
    ]
    expect(outcomes).toEqual([...Array(4).fill('FORBIDDEN'), 'done'])
  })

  test('a stage needs only its documented rights, and its outputs are listed only for tokens that may see them', async () => {
    const connect = async (rights: Partial<Rights>) =>
      Cluster.connect([`${HOST}:${main.port}`], { token: await tokenFor(rightsOf(rights)) })
    await using stage = await connect({ consume: ['trips'], group: ['billing'], produce: ['bills', 'secrets'] })
    const [trips, bills, secrets] = await Promise.all(['trips', 'bills', 'secrets'].map((name) => stage.topic(name)))
    await admin.transact(to('trips'))
    const run = (group: string, ...outputs: (typeof trips)[]) =>
      trips
        .consumer(group, { follow: false })
        .transform((_record, tx) => outputs.map((to) => tx.append(to, to === trips ? 'x' : batch())))
    await expect(run('billing', bills, trips)).rejects.toMatchObject({ code: 'FORBIDDEN' })
    await run('billing', bills, secrets)
    expect(await trips.describeGroup('billing')).toMatchObject({ lag: 0, outputs: ['bills', 'secrets'] })
    await using reader = await connect({ consume: ['trips', 'bills'] })
    expect((await (await reader.topic('trips')).describeGroup('billing')).outputs).toEqual(['bills'])
  })
})

test('without a secret, the client port still refuses node calls and token management', async () => {
  const { port } = (await startNode({})).addresses.client
  expect((await send({ port }, 'status', undefined, false)).outcome).toBe('done')
  for (const name of NAMES.filter((one) => ['node', 'secret'].includes(RIGHTS_TABLE[one].needs as string)))
    expect((await send({ port }, name, undefined, false)).outcome, name).toBe('FORBIDDEN')
})
