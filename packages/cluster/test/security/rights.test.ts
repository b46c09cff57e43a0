import { encodeRelayedBatch } from '@walrus-log/actors/internal/log/forward/protocol/relayed-messages.js'
import { pack } from '@walrus-log/actors/internal/log/values/msgpack.js'
import { CursorTable, encodeCursor, NAMED_PRODUCER_ID_MIN, type TopicRequest, tallyEntry } from '@walrus-log/core'
import { describe, expect, test } from 'vitest'
import { WriteHold } from '#cluster/backup/write-hold.js'
import { GroupCoordinator } from '#cluster/groups/coordinator.js'
import { thisMachine } from '#cluster/machine.js'
import { Catalog, nodeKey } from '#cluster/metadata/catalog.js'
import { authorize, runCall } from '#cluster/net/access/authorizer.js'
import { QUEUE_RIGHTS, RIGHTS_TABLE } from '#cluster/net/access/rights-table.js'
import { ProduceApi } from '#cluster/node/api/produce.js'
import { TextApi } from '#cluster/node/api/text.js'
import { knownOwner } from '#cluster/node/topic-owners.js'
import { Topics } from '#cluster/node/topics.js'
import { batchOf } from '#cluster/replication/values.js'
import { type Caller, NODE_CALLER, PLAIN_CALLER } from '#cluster/security/access.js'
import { checkRights, entityRights, hasTopicRight } from '#cluster/security/rights.js'
import { CURSOR, commits, InstantMetadata, ORIGIN, outcomeOf, rightsOf, tokenWith } from './callers.js'

const SECRET: Caller = { kind: 'secret' }
const ALL = tokenWith({ admin: ['*'], group: ['*'], operate: true })

/** Runs a call against a stub method that returns `answer`. */
const call = (caller: Caller, name: string, args: unknown[], answer: unknown = null): unknown =>
  runCall(caller, { [name]: () => answer }, name, args)
const tried = (caller: Caller, name: string, ...args: unknown[]) => outcomeOf(() => call(caller, name, args))

describe('authorization', () => {
  test('a denied call to open a topic suggests each right that would allow it', async () => {
    await expect(async () => call(tokenWith({}), 'sizeOf', ['trips~1/0'])).rejects.toThrow(
      /--consume trips to read, or instead with --produce trips to write$/,
    )
  })

  test('each call requires its documented right', () => {
    const byNeed: Record<string, string> = {}
    for (const [name, line] of Object.entries(RIGHTS_TABLE)) {
      const needs = typeof line.needs === 'string' ? line.needs : 'depends'
      byNeed[needs] = `${byNeed[needs] ?? ''} ${name}`.trim()
    }
    expect(byNeed).toEqual({
      depends: 'queue relay',
      any: 'probe nodes METRICS topicConfigs groups leaders appendMany leave answerQuestion transact',
      describe: 'whereIs ends sizeOf scheduledCount histories checkBuffer STATE openTopic openExistingTopic REGISTER',
      produce: 'append appendAll openProducer resumeProducer schedule scheduleJobs PUT',
      consume: 'read follow cleaned purged offsetOfTime scheduledRecords FETCH GET attend askMembers changeGroup',
      group: 'shortenCursors',
      admin: 'trim trimAs alterTopic deleteTopic',
      monitor: 'status threads balance /metrics',
      operate: 'drain undoDrain remove setBalancing rescue takeOverStore',
      backup: 'holdWrites producersAt',
      secret: 'createToken listTokens grantRights revokeToken secure',
      node: 'join places propose readIndex raftEnd changeMembers copyStatus kafkaOffsets kafkaStage copyHere take freeBuffer scheduleHere scheduleJobsHere scheduledCountHere scheduledRecordsHere rewindGroups security refreshTokens',
    })
  })

  test('each request of a queue requires its documented right', async () => {
    const allowed = async (rights: Parameters<typeof tokenWith>[0]): Promise<string> => {
      const ops = Object.keys(QUEUE_RIGHTS)
      const asked = ops.map((op) => tried(tokenWith(rights), 'queue', { op, topic: 'jobs', createdMs: 1 }))
      const outcomes = await Promise.all(asked)
      return ops.filter((_, at) => outcomes[at] !== 'FORBIDDEN').join(' ')
    }
    expect(await allowed({ produce: ['jobs'] })).toBe('settings clock areNew freeAt cancel find remove useRevisions')
    expect(await allowed({ consume: ['jobs'] })).toBe(
      'settings clock take report save useSaves wake beat withdraw leave get result forget counts status list failures',
    )
    expect(await allowed({ admin: ['jobs'] })).toBe(Object.keys(QUEUE_RIGHTS).join(' '))
    expect(await allowed({ admin: ['other'], group: ['*'], operate: true })).toBe('')
    expect(await tried(tokenWith({}), 'queue', { op: 'constructor', topic: 'jobs', createdMs: 1 })).toBe('FORBIDDEN')
    expect(await tried(ALL, 'queue', { op: 'get', topic: '__cursors', createdMs: 1 })).toBe('FORBIDDEN')
    expect(await tried(ALL, 'queue', null)).toBe('INVALID_ARGUMENT')
  })

  test('clients cannot make node-only calls, and managing tokens requires the secret', async () => {
    const callers = [PLAIN_CALLER, ALL, SECRET, NODE_CALLER]
    const outcomes = (name: string) => Promise.all(callers.map((caller) => tried(caller, name)))
    expect(await outcomes('readIndex')).toEqual(['FORBIDDEN', 'FORBIDDEN', 'FORBIDDEN', 'done'])
    expect(await outcomes('raftEnd')).toEqual(['FORBIDDEN', 'FORBIDDEN', 'FORBIDDEN', 'done'])
    expect(await outcomes('listTokens')).toEqual(['FORBIDDEN', 'FORBIDDEN', 'done', 'done'])
    expect(await outcomes('status')).toEqual(['done', 'done', 'done', 'done'])
  })

  test('unknown call names and malformed arguments are rejected', async () => {
    for (const name of ['constructor', '__proto__', 'METRICS', 'nothing'])
      expect(await tried(ALL, name)).toBe('UNKNOWN_MESSAGE')
    expect(await tried(ALL, 'attend', null)).toBe('INVALID_ARGUMENT')
    expect(await tried(ALL, 'read', ['trips/0'], 0)).toBe('INVALID_ARGUMENT')
  })

  test('access to a partition requires the rights to its topic', async () => {
    const reader = tokenWith({ consume: ['trips', 'orders*'] })
    for (const key of ['trips/0', 'trips~3/12', 'orders/0', 'orders.eu~1/0'])
      expect(await tried(reader, 'read', key, 0)).toBe('done')
    for (const key of ['trips2/0', 'trip/0', 'Trips/0', 'fares~trips/0', 'order/0'])
      expect(await tried(reader, 'read', key, 0)).toBe('FORBIDDEN')
    expect(await tried(reader, 'read', 'trips/../fares/0', 0)).toBe('INVALID_ARGUMENT')
  })

  test('no pattern matches the internal topics', async () => {
    for (const key of ['__cursors/0', '__cursors~0/0', '__shared_cursors/0']) {
      expect(await tried(ALL, 'trim', key, 1)).toBe('FORBIDDEN')
      expect(await tried(ALL, 'openProducer', key, 1, 1)).toBe('FORBIDDEN')
    }
    expect(await tried(ALL, 'appendAll', '__shared_cursors/0', [true], commits({}))).toBe('FORBIDDEN')
  })

  test('reading the cursors or holding writes requires the rights for a full backup', async () => {
    const outcomes = (caller: Caller) =>
      Promise.all([tried(caller, 'read', '__cursors/0', 0), tried(caller, 'holdWrites', 1, 0)])
    expect(await outcomes(tokenWith({ operate: true, consume: ['*'] }))).toEqual(['done', 'done'])
    for (const rights of [
      { operate: true, consume: ['t*'] },
      { monitor: true, admin: ['*'], group: ['*'] },
    ])
      expect(await outcomes(tokenWith(rights))).toEqual(['FORBIDDEN', 'FORBIDDEN'])
  })

  test('listings include only topics to which the caller has a right', async () => {
    const caller = tokenWith({ produce: ['trips'] })
    expect(await call(caller, 'topicConfigs', [], [{ name: 'fares' }, { name: 'trips' }])).toEqual([{ name: 'trips' }])
    expect(await call(caller, 'groups', [null], [{ topic: 'fares' }, { topic: 'trips' }])).toEqual([{ topic: 'trips' }])
    const keys = ['fares/0', 'trips~1/0', '__cursors/0']
    expect(await call(caller, 'leaders', [keys], [1, 2, 3])).toEqual([null, 2, 3])
  })

  test('a denial names the missing right and the command that grants it', () => {
    const reader = tokenWith({ consume: ['trips'] })
    expect(() => authorize(reader, { operation: 'PUT', topic: 'trips' })).toThrow(
      "FORBIDDEN: token billing lacks the right 'produce' on topic trips; grant it with: walrus token grant billing --produce trips",
    )
    expect(() => authorize(reader, { operation: 'GET', topic: 'trips' })).toThrow(/grant billing --group __get$/)
    expect(() => authorize(reader, { operation: '/metrics' })).toThrow(/grant billing --monitor$/)
    expect(() => call(reader, 'holdWrites', [1, 0])).toThrow(/grant billing --operate --consume '\*'$/)
  })

  test('a name with shell metacharacters never appears in a suggested command', () => {
    for (const topic of ['a;b', '$(a)', '*', '--operate', 'a\nb'])
      expect(() => authorize(tokenWith({}), { operation: 'PUT', topic })).toThrow(/^INVALID_ARGUMENT(?!.*grant)/s)
  })
})

describe('rights', () => {
  test('a pattern is a name, or a prefix followed by a star', () => {
    for (const pattern of ['*', 'a', 'a*', 'a.*', '_*']) checkRights(rightsOf({ produce: [pattern] }))
    for (const pattern of ['', '**', '*a', 'a*b', 'a b', '-*', 'a.', 'a/0', 'a~1', '__cursors'])
      expect(() => checkRights(rightsOf({ admin: [pattern] })), pattern).toThrow(/^INVALID_ARGUMENT/)
    const many = (count: number, length: number) => Array.from({ length: count }, (_, n) => `${n}`.padEnd(length, 'x'))
    for (const group of [many(257, 4), many(100, 100)])
      expect(() => checkRights(rightsOf({ group }))).toThrow(/may have/)
  })

  test('a client that may only send messages to entities can neither read their states nor write their events', () => {
    const rights = entityRights({ ask: ['carts'] })
    const topics = ['carts', 'carts.states', 'carts.answers', 'carts.inbox', 'carts.other']
    const having = (right: 'describe' | 'produce' | 'consume') =>
      topics.filter((one) => hasTopicRight(rights, right, one))
    expect(having('describe')).toEqual(topics.slice(0, 4))
    expect([having('produce'), having('consume')]).toEqual([['carts.inbox'], ['carts.answers']])
    expect(entityRights({ entities: ['carts'] })).toEqual(rightsOf({ admin: topics.slice(0, 4), group: ['entities'] }))
    expect(() => entityRights({ ask: ['carts*'] })).toThrow(/^INVALID_ARGUMENT/)
  })
})

describe('the relay', () => {
  const [asker, onlyAsker, runner] = [{ ask: ['k'] }, { askOnly: ['k'] }, { entities: ['k'] }].map((types) =>
    tokenWith(entityRights(types)),
  )
  const REQUESTS = [
    ['join', 1],
    ['send', 1, 1, null],
    ['leave', 1, 2, null],
    ['offer', 1],
    ['serve', 1, 1, [], 0, 0],
    ['resign', 1],
  ]
  const allowed = async (caller: Caller, partition = 'k.answers~1/0'): Promise<string> => {
    const outcomes = await Promise.all(REQUESTS.map((request) => tried(caller, 'relay', partition, request)))
    return REQUESTS.flatMap(([op], at) => (outcomes[at] === 'FORBIDDEN' ? [] : op)).join(' ')
  }
  const relayed = (...values: unknown[]): Uint8Array => {
    const head = { after: undefined, key: Buffer.from('a'), headers: undefined }
    const messages = values.map((value, call) => ({ ...head, call, value: new Uint8Array(pack(value, 'value')) }))
    return encodeRelayedBatch({ sender: 1, messages })
  }
  const sent = (caller: Caller, batch: Uint8Array) =>
    Promise.all(['send', 'leave'].map((op) => tried(caller, 'relay', 'k.answers/0', [op, 1, 1, batch])))
  const ADD = ['add', [], undefined]

  test('a token that may only send cannot act as a shard', async () => {
    expect([await allowed(asker), await allowed(onlyAsker)]).toEqual(['join send leave', 'join send leave'])
    expect(await allowed(runner)).toBe('join send leave offer serve resign')
  })

  test('each end needs its rights to both the inbox and the answers', async () => {
    for (const right of ['produce', 'consume'])
      expect(await allowed(tokenWith({ [right]: ['k.inbox', 'k.answers'] })), right).toBe('')
    expect(await allowed(tokenWith({ consume: ['k.inbox'], produce: ['k.answers'] }))).toBe('offer serve resign')
  })

  test("a token cannot use another type's relay, or that of any other topic", async () => {
    for (const caller of [asker, onlyAsker, runner])
      for (const partition of ['j.answers/0', 'k2.answers/0', 'k.answers.answers/0', 'k.inbox/0', 'k/0', '__cursors/0'])
        expect(await allowed(caller, partition), partition).toBe('')
    expect(await allowed(ALL, 'trips/0')).toBe('')
  })

  test.each(['delete', 'run-reminder', 'probe', 'x'.repeat(40)])(
    'an --ask-only token cannot relay the built-in method %s',
    async (name) => {
      const batch = relayed(ADD, [`walrus:${name}`, [], undefined])
      expect(await sent(onlyAsker, relayed(ADD, ADD))).toEqual(['done', 'done'])
      expect(await sent(onlyAsker, batch)).toEqual(['FORBIDDEN', 'FORBIDDEN'])
      expect(await sent(asker, batch)).toEqual(['done', 'done'])
    },
  )

  test('an --ask-only token cannot relay what the node cannot check', async () => {
    const disguised = [{ 0: 'walrus:delete' }, ['walrus:delete', []], [['walrus:delete'], [], undefined]]
    for (const batch of [...disguised.map((value) => relayed(value)), relayed(ADD).subarray(0, -1), new Uint8Array()])
      expect(await sent(onlyAsker, batch)).toEqual(['FORBIDDEN', 'FORBIDDEN'])
    for (const request of [null, ['send', 1, 1], ['send', 1, 1, 'text'], [['offer'], 1]])
      expect(await tried(onlyAsker, 'relay', 'k.answers/0', request)).toBe('INVALID_ARGUMENT')
  })
})

describe('commits', () => {
  const consumer = tokenWith({ consume: ['trips'], group: ['g', '__get'] })
  const value = encodeCursor(CURSOR)
  const outcomes = (batches: Uint8Array) =>
    Promise.all([
      tried(consumer, 'append', '__cursors/0', { batch: batches }),
      tried(consumer, 'appendAll', '__cursors/0', [true], batches),
    ])

  test('a consumer commits for its own group and topic', async () => {
    const marks = { end: 9, open: [5, 6], retries: [], failed: 0, dead: 0 }
    expect(await outcomes(commits({}, { partition: 1, marks }))).toEqual(['done', 'done'])
  })

  const tally = (change = {}) => tallyEntry({ ...CURSOR, ...change }, { count: 3, to: 5, at: 1 })

  test('a consumer tallies the dropped records of its own group and topic', async () => {
    expect(await outcomes(commits(tally()))).toEqual(['done', 'done'])
  })

  test.each<[string, Uint8Array]>([
    ["another group's tally", commits(tally({ group: 'h' }))],
    ["another topic's tally", commits(tally({ topic: 'fares' }))],
    ['a long tally', commits({ ...tally(), data: new Uint8Array(51) })],
    ['another group', commits({}, { group: 'h' })],
    ['another group in a later batch', Buffer.concat([commits({}), commits({ group: 'h' })])],
    ['another topic', commits({ topic: 'fares' })],
    ['the group of GET', commits({ group: '__get' })],
    ['a copied version', commits({ version: 7 })],
    ['a generation that cannot be raised', commits({ generation: Number.MAX_SAFE_INTEGER })],
    ['a negative partition', commits({ partition: -1 })],
    ['a receipt', batchOf([{ value, key: Buffer.from('1 1 1 0') }], ORIGIN)],
    ['a named producer', batchOf([{ value }], { ...ORIGIN, producerId: NAMED_PRODUCER_ID_MIN })],
    ['an epoch', batchOf([{ value }], { ...ORIGIN, producerEpoch: 1 })],
    ['a value that is not a cursor', batchOf([{ value: Buffer.from('text') }], ORIGIN)],
    ['malformed bytes', Buffer.alloc(128, 1)],
  ])('a batch with %s is rejected', async (_, batches) => {
    expect(await outcomes(batches)).toEqual(['FORBIDDEN', 'FORBIDDEN'])
  })
})

describe('opening a topic', () => {
  function begin() {
    const metadata = new InstantMetadata()
    const catalog = new Catalog(metadata.registers)
    metadata.onChange = (keys) => catalog.update(keys)
    metadata.registers.apply({ set: [[nodeKey(1), { generation: 1 }]] })
    catalog.update([nodeKey(1)])
    const common = { machine: thisMachine, metadata, catalog, node: 1, isAlive: () => true, majority: {} }
    const topics = new Topics(common as never)
    const owners = { find: async (name: string) => knownOwner(catalog, name) }
    const { methods } = new ProduceApi({ ...common, topics, owners, hold: new WriteHold(thisMachine) } as never)
    const text = new TextApi({ ...common, topics } as never)
    const open = (caller: Caller, name: string, request: TopicRequest = {}) =>
      outcomeOf(() => runCall(caller, methods, 'openTopic', [name, request]))
    return { metadata, catalog, text, open }
  }
  const [reader, producer] = [tokenWith({ consume: ['*'] }), tokenWith({ produce: ['*'] })]
  const retention = { bytes: 1024 }

  test('creating a topic needs the produce right, and changing one needs the admin right', async () => {
    const { catalog, open } = begin()
    expect(await open(reader, 'trips')).toBe('FORBIDDEN')
    expect(catalog.topics.size).toBe(0)
    expect(await open(producer, 'trips', { codec: 'json' })).toBe('done')
    expect(await open(reader, 'trips', { codec: 'json' })).toBe('done')
    const before = catalog.configOf('trips')
    for (const request of [{ retention }, { owner: 'journal' }, { owner: null }, { copies: 1 }] as const)
      expect(await open(producer, 'trips', request)).toBe('FORBIDDEN')
    expect(catalog.configOf('trips')).toEqual(before)
    expect(await open(ALL, 'trips', { retention })).toBe('done')
    expect(await open(reader, 'trips', { retention })).toBe('done')
  })

  test('a producer that loses the race to create a topic does not change it', async () => {
    const { metadata, catalog, open } = begin()
    metadata.meanwhile = () => open(SECRET, 'trips')
    expect(await open(producer, 'trips', { retention })).toBe('FORBIDDEN')
    expect(catalog.configOf('trips')!.retention).toBeUndefined()
  })

  test('REGISTER needs the produce right only if the topic is new', async () => {
    const { text } = begin()
    const outcomes: string[] = []
    for (const caller of [reader, producer, reader])
      outcomes.push(await outcomeOf(() => text.register('trips', caller)))
    expect(outcomes).toEqual(['FORBIDDEN', 'done', 'done'])
  })

  test('a client that may send messages to entities can create their topics, and set the owner of topics created by an earlier version', async () => {
    const { open } = begin()
    const sender = tokenWith(entityRights({ ask: ['new', 'old'] }))
    const kind = Object.entries({ events: '', states: '.states', answers: '.answers', inbox: '.inbox' })
    expect(await open(sender, 'new', { retention })).toBe('FORBIDDEN')
    expect(await open(sender, 'new', { owner: 'states' })).toBe('FORBIDDEN')
    for (const [, suffix] of kind) await open(SECRET, `old${suffix}`, { codec: 'msgpack' })
    expect(await open(sender, 'old', { owner: 'events', copies: 1 })).toBe('FORBIDDEN')
    for (const name of ['new', 'old'])
      for (const [owner, suffix] of kind)
        expect(await open(sender, name + suffix, { owner, codec: 'msgpack' } as TopicRequest)).toBe('done')
  })
})

test('a group member is bound to the token with which it joined', async () => {
  const coordinator = new GroupCoordinator({
    machine: { nowMs: () => 0, after: () => ({ cancel() {} }), random: Math.random },
    cursors: { table: new CursorTable(), write: async () => {}, catchUp: async () => {} },
    claimed: Promise.resolve(),
    endsOf: async () => ({ first: 0, next: 0 }),
  })
  const state = { topic: 't', createdMs: 1, from: 'start', ends: null, shares: null, released: [] } as const
  const attend = (caller: Caller, id: number, group = 'g') =>
    outcomeOf(() => coordinator.attend({ ...state, id, group }, 1, caller))
  const [own, other, anonymous] = ['own', 'other', 'anonymous'].map((name) => tokenWith({}, name))
  expect(await attend(own, 1)).toBe('done')
  expect(await attend(other, 1)).toBe('FORBIDDEN')
  expect(await outcomeOf(() => coordinator.leaveAs(1, other))).toBe('FORBIDDEN')
  expect(await outcomeOf(() => coordinator.leaveAs(1, tokenWith({}, 'own')))).toBe('done')
  // The cluster is secured while a client without credentials is in its group.
  expect(await attend(PLAIN_CALLER, 2, 'h')).toBe('done')
  expect(await attend(other, 2, 'g')).toBe('FORBIDDEN')
  expect(await attend(anonymous, 2, 'h')).toBe('done')
  expect(await attend(other, 2, 'h')).toBe('FORBIDDEN')
})
