// Sends mutated greetings, calls and text requests to every listener of a simulated, secured node.

import assert from 'node:assert/strict'
import type { RelayRequest } from '@walrus-log/actors/internal/log/forward/protocol/relay.js'
import { encodeCursor, KNOWN_FEATURES, UNNAMED_PRODUCER_ID_MIN } from '@walrus-log/core'
import { expect, test } from 'vitest'
import type { NodeCalls } from '#cluster/net/calls/node-calls.js'
import { encodeMessage, MessageReader, OPENING } from '#cluster/net/wire/binary-protocol.js'
import { FrameReader, frameOf } from '#cluster/net/wire/frame-reader.js'
import type { NodeMessage, Route } from '#cluster/net/wire/messages.js'
import { batchOf } from '#cluster/replication/values.js'
import { NO_RIGHTS } from '#cluster/security/rights.js'
import { caKeyOf } from '#cluster/security/secret.js'
import type { TlsClientSettings } from '#cluster/tls.js'
import { hasEnoughSeeds, runSeeds, type Trace } from '../../../core/test/simulation/run-seeds.js'
import { below } from '../../../core/test/support/random.js'
import { CURSOR, transactionTo } from '../security/callers.js'
import { requireDeliveredOnce, requireKept } from '../world/checks.js'
import { Client, newLedger, Traffic } from '../world/clients.js'
import { oneOf } from '../world/events.js'
import { CLIENT_HELLO, RawConnection } from '../world/raw-connection.js'
import { RAFT_PORT } from '../world/sockets.js'
import { newToken } from '../world/tokens.js'
import { CLIENT_PORT, World } from '../world/world.js'
import { show } from './fuzz.js'
import { mutateBatch, mutateBytes, mutateFrame, mutateValue, split } from './mutate.js'

const SEEDS = 10
const CASES_PER_SEED = 200
/** How long to wait for the replies to one input. The wait also keeps the handshakes within the node's rate limit. */
const CASE_MS = 30
/** The error codes that bad input may cause. Any other code indicates an unhandled failure in the node. */
const EXPECTED_CODES = [
  ...['UNAUTHENTICATED', 'FORBIDDEN', 'INVALID_ARGUMENT', 'UNKNOWN_MESSAGE', 'UNKNOWN_TOPIC', 'ASK_TIMEOUT'],
  ...['OFFSET_OUT_OF_RANGE', 'RECORD_TOO_LARGE', 'RESOURCE_EXHAUSTED', 'TOPIC_MISMATCH'],
  ...['GROUP_ACTIVE', 'UNKNOWN_GROUP'],
  // Returned for a schedule request that is older than its client's latest one.
  'UNKNOWN_OUTCOME',
]
const OUTCOMES = ['stranger: turned away', 'text: OK', 'text: ERR', 'call: answer', 'call: FORBIDDEN', 'peer: ignored']

type ValidCalls = { [Name in keyof NodeCalls]?: Parameters<NodeCalls[Name]> }

/** A node with the topics `own` and `own.answers`, on which the token has all rights, and `trips`, on which it has none. */
class FuzzedNode {
  readonly outcomes: string[] = []
  readonly world: World
  readonly #secret: string
  readonly #program
  #token = ''
  #route: Route | undefined
  #createdMs = 0
  #producers = 0

  constructor(seed: number, trace: Trace | undefined) {
    this.world = new World(seed, trace)
    this.world.ways.threads = 2
    this.world.ways.syncMsMax = this.world.net.delayMsMax = 1
    this.#secret = this.world.useSecret()
    this.#program = this.world.program()
  }

  async run(): Promise<void> {
    const { world } = this
    const traffic = new Traffic(world, newLedger('trips'))
    await this.#begin()
    await world.settled('the node serves', traffic.pass())
    for (let count = 0; count < CASES_PER_SEED; count++)
      await oneOf(world.random, [this.#stranger, this.#stranger, this.#calls, this.#calls, this.#text, this.#peer])()
    await world.settled('the node still serves', traffic.pass())
    const last = transactionTo('the last', { own: this.#createdMs })
    await world.settled('a transaction is still applied', world.at(world.nodes[0]).transact(last))
    requireDeliveredOnce(traffic.ledger, await requireKept(world, traffic.ledger))
    const topics = await world.settled('the topics', world.at(world.nodes[0]).topicConfigs())
    assert.deepEqual(
      topics.filter(({ name }) => !/^(own|trips$|__cursors$)/.test(name)),
      [],
    )
    assert.equal(world.nodes[0].ending, '')
  }

  async #begin(): Promise<void> {
    const { world } = this
    await world.grow(1)
    const cluster = world.at(world.nodes[0])
    const { token, request } = newToken(world, this.#secret, 'fuzzer', { admin: ['own*'], group: ['g'], monitor: true })
    this.#token = token
    await world.settled('the token', cluster.createToken('fuzzer', request))
    this.#createdMs = (await world.settled('the topic', cluster.openTopic('own', {}))).createdMs
    await world.settled('the answers', cluster.openTopic('own.answers', {}))
    await world.settled('an entry', new Client(world).ask('PUT own first'))
    await world.moveAll('own/0', 1)
    const read = this.#frameOfCall('read', ['own/0', 0])
    const answer = await this.#exchange(CLIENT_PORT, this.#asClient, [OPENING, encodeMessage(this.#hello()), read])
    this.#route = messagesOf(answer).find((message) => message.to === 'route')?.route ?? undefined
    assert.ok(this.#route, 'the node announces its data thread')
  }

  get #asClient(): TlsClientSettings {
    return { caKey: caKeyOf(this.#secret) }
  }

  #hello(): object {
    return { ...CLIENT_HELLO, token: this.#token, key: this.#route?.key, wantsRoutes: true, wantsReceipts: true }
  }

  #frameOfCall(name: string, args: unknown): Buffer {
    return encodeMessage({ to: 'answerer', call: ['call', 1, name, args] })
  }

  /** Sends the frames on a new connection, and returns all bytes received. */
  async #exchange(port: number, tls: TlsClientSettings | undefined, frames: Uint8Array[]): Promise<Buffer> {
    const { world } = this
    const bytes = Buffer.concat(frames)
    world.say(`  to port ${port} ${tls ? 'with' : 'without'} TLS: ${show(bytes)}`)
    const chunks: Buffer[] = []
    const to = { host: world.nodes[0].host, port, tls }
    const connection = new RawConnection(this.#program, to, (chunk) => chunks.push(chunk))
    for (const chunk of split(world.random, bytes)) connection.write(chunk)
    await world.pass(CASE_MS)
    connection.close()
    const answer = Buffer.concat(chunks)
    assert.ok(!answer.includes(this.#token.slice(-20)), `the token is repeated: ${answer}`)
    assert.doesNotMatch(answer.toString('latin1'), /\n {4}at |TypeError|RangeError/)
    return answer
  }

  #change(message: object): Buffer {
    const { random } = this.world
    return random() < 0.6 ? encodeMessage(mutateValue(random, message)) : mutateFrame(random, encodeMessage(message))
  }

  /** Connects with a corrupt token, or with a valid token either without TLS or on the Raft port. */
  readonly #stranger = async (): Promise<void> => {
    const { random } = this.world
    const port = oneOf(random, [CLIENT_PORT, CLIENT_PORT, this.#route!.port, RAFT_PORT])
    const tls = random() < 0.7 ? this.#asClient : undefined
    const isText = port === CLIENT_PORT && random() < 0.5
    const greet = (): Buffer =>
      isText ? frameOf('', mutateBytes(random, Buffer.from(`AUTH ${this.#token}`))) : this.#change(this.#hello())
    let greeting = greet()
    while (tls !== undefined && port !== RAFT_PORT && greeting.includes(this.#token)) greeting = greet()
    const call = this.#frameOfCall('openTopic', ['own-by-a-stranger', {}])
    const frames = isText ? [greeting, frameOf('REGISTER own-by-a-stranger')] : [greeting, call]
    const answer = await this.#exchange(port, tls, isText || port === RAFT_PORT ? frames : [OPENING, ...frames])
    assert.doesNotMatch(answer.toString('latin1'), /asker|\0OK/)
    assert.ok(!this.world.nodes[0].disk.exists('/data/node-1/own-by-a-stranger'))
    this.outcomes.push('stranger: turned away')
  }

  /** Connects as a peer that has the secret, and sends a mutated greeting. */
  readonly #peer = async (): Promise<void> => {
    const hello = {
      ...CLIENT_HELLO,
      node: 2,
      generation: 1,
      disk: 'other',
      features: KNOWN_FEATURES,
      at: { host: '10.0.0.99', port: RAFT_PORT },
    }
    await this.#exchange(RAFT_PORT, { secret: this.#secret }, [this.#change(hello)])
    this.outcomes.push('peer: ignored')
  }

  readonly #text = async (): Promise<void> => {
    const { random } = this.world
    const valid = ['PUT own entry', 'FETCH own 1 0', 'STATE own', 'REGISTER own2', 'PUT trips x', `AUTH ${this.#token}`]
    const requests = Array.from({ length: 4 }, () =>
      frameOf('', mutateBytes(random, Buffer.from(oneOf(random, valid)))),
    )
    const frames = new FrameReader(2 ** 20)
    frames.add(await this.#exchange(CLIENT_PORT, this.#asClient, [frameOf(`AUTH ${this.#token}`), ...requests]))
    assert.equal(String(frames.next()), 'OK')
    for (let body = frames.next(); body !== undefined; body = frames.next()) {
      const [, code] = /^ERR ([A-Z_]{4,}):/.exec(String(body)) ?? []
      assert.ok(code === undefined || EXPECTED_CODES.includes(code), String(body))
      this.outcomes.push(String(body).startsWith('ERR ') ? 'text: ERR' : 'text: OK')
    }
  }

  readonly #calls = async (): Promise<void> => {
    const { random } = this.world
    const calls = Array.from({ length: 6 }, () => {
      const [name, args] = oneOf(random, Object.entries(this.#validCalls()))
      const chance = random()
      if (chance < 0.03) return this.#change({ to: 'answerer', call: ['call', 1, name, args] })
      const changed = chance < 0.2 ? args : mutateValue(random, args)
      this.world.say(`  ${name} ${show(changed)}`)
      return this.#frameOfCall(name, Array.isArray(changed) ? changed : [changed])
    })
    const port = oneOf(random, [CLIENT_PORT, CLIENT_PORT, this.#route!.port])
    const answer = await this.#exchange(port, this.#asClient, [OPENING, encodeMessage(this.#hello()), ...calls])
    for (const message of messagesOf(answer)) {
      if (message.to !== 'asker') continue
      const [kind, , value] = message.answer
      const outcome = kind === 'answer' ? kind : String((value as { code?: string }).code)
      assert.ok(kind === 'answer' || EXPECTED_CODES.includes(outcome), `a call is answered with ${show(value)}`)
      this.outcomes.push(`call: ${outcome}`)
    }
  }

  #validCalls(): ValidCalls {
    const { random } = this.world
    const topic = random() < 0.85 ? 'own' : 'trips'
    const partition = `${topic}/0`
    const createdMs = this.#createdMs
    const batchWith = (value: Uint8Array): Uint8Array => {
      const producerId = UNNAMED_PRODUCER_ID_MIN + ++this.#producers
      const valid = batchOf([{ value }], { producerId, producerEpoch: 0, sequenceFirst: 0, timestampMs: 1 })
      return random() < 0.5 ? valid : mutateBatch(random, valid)
    }
    const batch = batchWith(Buffer.from('a record'))
    const commit = batchWith(encodeCursor({ group: 'g', topic, createdMs, partition: 0, offset: 1, generation: 1 }))
    const member = { id: below(random, 3), group: 'g', topic, createdMs, ends: [1], shares: null, released: [] }
    return {
      status: [],
      nodes: [],
      remove: [1],
      secure: [false],
      grantRights: ['fuzzer', { ...NO_RIGHTS, admin: ['*'] }],
      propose: [batch],
      raftEnd: [],
      relay: [
        `${topic}.answers/0`,
        oneOf<RelayRequest>(random, [
          ['offer', 1],
          ['serve', 1, 1, [[2, batch, false]], 0, 0],
          ['resign', 1],
          ['join', 2],
          ['send', 2, 1, batch],
          ['leave', 2, 2, null],
        ]),
      ],
      openTopic: [`${topic}2`, { partitions: 1, retention: { bytes: 1_000_000 } }],
      whereIs: [topic, createdMs],
      leaders: [[partition, 'trips/0']],
      read: [partition, 0, 1000],
      follow: [partition, 0, 1000],
      append: ['__cursors/0', { batch: commit, isFirst: true }],
      appendAll: [partition, [true], batch],
      appendMany: [
        [partition, '__cursors/0'],
        [[true], [true]],
        [batch.length, commit.length],
        Buffer.concat([batch, commit]),
      ],
      trim: [partition, 0],
      trimAs: [partition, 0, 'user'],
      offsetOfTime: [partition, 1],
      sizeOf: [partition],
      openProducer: [partition, 77, 1],
      ends: [partition, null],
      attend: [{ ...member, from: 'start' }],
      leave: [member.id],
      groups: [topic],
      changeGroup: [{ ...member, cursors: [{ partition: 0, generation: null, offset: 0 }], isWhole: false }],
      askMembers: [{ ...member, question: { kind: 'retry', partition: 0, offset: 0 } }],
      answerQuestion: [{ member: member.id, id: 1, answer: [] }],
      shortenCursors: [],
      transact: [
        {
          ...transactionTo(`name ${this.#producers}`, { [topic]: createdMs }),
          source: { group: 'g', topic, createdMs },
          cursors: random() < 0.5 ? [] : [encodeCursor({ ...CURSOR, topic, createdMs })],
        },
      ],
      schedule: [
        {
          topic,
          createdMs,
          client: 1,
          request: 0,
          items: [{ dueMs: 0, partition: 0, key: null, headers: null, value: batch }],
          cancels: [0],
        },
      ],
      scheduleJobs: [
        {
          ...{ topic, createdMs, client: 2, request: 0, cancels: [0], cancelEpochs: [null], cancelNames: ['job'] },
          items: [
            {
              ...{ dueMs: 0, partition: 0, key: null, headers: null, value: batch, name: 'job', replace: true },
              repeat: {
                cron: '0 2 1 * *',
                timeZone: 'Europe/Berlin',
                everyMs: null,
                atMs: null,
                missed: 'one',
                isTraced: true,
              },
            },
          ],
        },
      ],
      scheduledCount: [topic, createdMs],
      scheduledRecords: [{ topic, createdMs, limit: 10, key: null }],
      histories: [topic, createdMs],
    }
  }
}

const messagesOf = (bytes: Buffer): NodeMessage[] => new MessageReader(false).add(bytes) as NodeMessage[]

test('no input lets a client exceed its rights or causes an unexpected error, and the node keeps serving', async () => {
  const usual = { from: 1, seeds: SEEDS, only: 'fuzz/listeners' }
  const { failed, counts } = await runSeeds(usual, async (seed, counts, trace) => {
    const node = new FuzzedNode(seed, trace)
    await node.world.catching(() => node.run())
    counts.actions += CASES_PER_SEED
    for (const outcome of node.outcomes) counts.faults.set(outcome, (counts.faults.get(outcome) ?? 0) + 1)
  })
  expect(failed).toEqual([])
  if (hasEnoughSeeds(counts, SEEDS)) expect([...counts.faults.keys()]).toEqual(expect.arrayContaining(OUTCOMES))
})
