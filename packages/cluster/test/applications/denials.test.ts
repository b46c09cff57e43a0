import { defineActor, defineJournaledActor, type Topic, type Walrus } from '@walrus-log/actors'
import { expect, test, vi } from 'vitest'
import { backupCluster } from '#cluster/backup/cluster-backup.js'
import { ClusterDestination } from '#cluster/client/cluster-destination.js'
import { entityRights } from '#cluster/security/rights.js'
import { caKeyOf } from '#cluster/security/secret.js'
import { makeToken } from '#cluster/security/token.js'
import { seedsOf } from '../programs/programs.js'
import { Client } from '../world/clients.js'
import { addressOf, CLIENT_PORT, SECRET_FILE } from '../world/world.js'
import { endOf, forbidden, story } from './denials-scene.js'

const UNAUTHENTICATED = { code: 'UNAUTHENTICATED', message: expect.stringContaining('revoked') }

const open = (walrus: Walrus, name: string): Promise<Topic<number>> => walrus.topic<number>(name, { codec: 'json' })

async function valuesOf(topic: Topic<number>, follow = false): Promise<number[]> {
  const values: number[] = []
  for await (const batch of topic.read({ follow })) for (const { value } of batch) values.push(value)
  return values
}

const counter = (options: object = {}) =>
  defineJournaledActor<{ add(): number; onRecords(): void }, number, number, undefined>({
    initial: 0,
    apply: (total, more) => total + more,
    commands: (_, { persist }) => ({ add: () => persist(1, (total) => total), onRecords: () => persist(1) }),
    ...options,
  })

test(
  "a client with no token, an unknown token or another cluster's token is refused at once",
  story(3, async (scene) => {
    const { world } = scene
    const unknown = makeToken('app', caKeyOf(world.credentials.secret!))
    const foreign = makeToken('app', caKeyOf(world.makeSecret()))
    const unusedAddress = { host: addressOf(world.program().host), port: CLIENT_PORT }
    for (const [credentials, code] of [
      [{}, 'UNAUTHENTICATED'],
      [{ token: unknown }, 'UNAUTHENTICATED'],
      [{ tokenFile: '/missing' }, 'UNAUTHENTICATED'],
      [{ token: foreign }, 'UNTRUSTED_NODE'],
    ] as const) {
      const run = scene.client(credentials, [unusedAddress, ...seedsOf(world)])
      expect(await scene.atOnce(run((walrus) => endOf(walrus.topics())))).toMatchObject({ code })
    }
  }),
)

test(
  'a client reaches its cluster even if one seed address belongs to another cluster',
  story(1, async (scene) => {
    const { world } = scene
    const token = await scene.createToken('app', {})
    const own = seedsOf(world)
    const otherCluster = world.add(true, { files: new Map([[SECRET_FILE, world.makeSecret()]]) })
    await world.until('the other cluster serves', () => otherCluster.node !== undefined)
    const run = scene.client({ token }, [{ host: addressOf(otherCluster.host), port: CLIENT_PORT }, ...own])
    expect(await scene.atOnce(run((walrus) => walrus.topics()))).toEqual([])
  }),
)

test(
  'if one leader refuses a client, calls to its partitions fail but the client stays connected to the other nodes',
  story(3, async (scene) => {
    const { world } = scene
    // Wait until the nodes are connected to each other, so that each gets one partition.
    await world.pass(2000)
    const run = await scene.application('app', { produce: ['t'] })
    const topic = await run((walrus) => walrus.topic<number>('t', { codec: 'json', partitions: 3, replicas: 1 }))
    const appendAll = () => Promise.all([0, 1, 2].map((partition) => endOf(topic.producer({ partition }).append(1))))
    await run(appendAll)
    world.files.set('/app', makeToken('app', caKeyOf(world.credentials.secret!)))
    world.kill(world.nodes[2], false)
    world.start(world.nodes[2])
    await world.until('the node serves again', () => world.serving.length === 3)
    const ends = await run(appendAll)
    expect(ends.filter((end) => end !== 'done')).toMatchObject([UNAUTHENTICATED])
  }),
)

test(
  "a leader that has dropped the old secret refuses every call at once, while the other nodes still accept the client's old token",
  story(3, async (scene) => {
    const { world } = scene
    const run = await scene.application('app', { admin: ['t'] })
    const topic = await run((walrus) => walrus.topic<number>('t', { codec: 'json', partitions: 3 }))
    const append = (partition: number) => endOf(topic.producer({ partition }).append(1))
    const appendAll = () => Promise.all([0, 1, 2].map(append))
    await run(appendAll)
    const next = world.makeSecret()
    for (const node of world.nodes) node.files.set(SECRET_FILE, `${next}\n${world.credentials.secret}\n`)
    await world.pass(11_000)
    world.nodes[0].files.set(SECRET_FILE, next)
    await world.pass(20_000)

    const untrusted = { code: 'UNTRUSTED_NODE' }
    for (let round = 0; round < 3; round++) {
      const ends = await scene.atOnce(run(appendAll))
      expect(ends.filter((end) => end !== 'done')).toMatchObject([untrusted])
      await world.pass(3000)
    }
    for (const call of [() => valuesOf(topic), () => topic.stats(), () => topic.trim({ before: 1 })])
      expect(await scene.atOnce(run(() => endOf(call())))).toMatchObject(untrusted)
    const newcomer = scene.client({ tokenFile: '/app' })
    expect(await scene.atOnce(newcomer((walrus) => endOf(open(walrus, 't'))))).toMatchObject(untrusted)

    // Another cluster may have reused the address of a node that is down, so calls wait for the failover.
    world.kill(world.nodes[0], false)
    await world.pass(100)
    expect(await run(appendAll)).toEqual(['done', 'done', 'done'])
  }),
)

test(
  'if a client lacks the rights to run entities or send to them, the first error names the single grant that it needs',
  story(1, async (scene) => {
    const run = await scene.application('app', {})
    const start = (walrus: Walrus) => walrus.entities(counter(), { topic: 'k', partitions: 1 })
    const refusal = forbidden('--entities k to run these entities, or instead with --ask k to send')
    expect(await run((walrus) => endOf(start(walrus)))).toMatchObject(refusal)
    // The client may now open the first topic, but not create it.
    await scene.grant('app', { consume: ['k'] })
    expect(await run((walrus) => endOf(start(walrus)))).toMatchObject(refusal)
    await scene.grant('app', entityRights({ entities: ['k'] }))
    expect(await run(async (walrus) => (await start(walrus)).get('a').ask.add())).toBe(1)

    const send = await scene.application('sender', { consume: ['k', 'k.states', 'k.answers'] })
    const join = (walrus: Walrus) => walrus.entities(counter(), { topic: 'k', threads: 0 })
    expect(await send((walrus) => endOf(join(walrus)))).toMatchObject({ message: expect.stringContaining('--ask k ') })
    await scene.grant('sender', entityRights({ ask: ['k'] }))
    expect(await send(async (walrus) => (await join(walrus)).get('a').ask.add())).toBe(2)
  }),
)

test(
  'a token with --ask-only can ask entities, but cannot delete them or write anything else',
  story(1, async (scene) => {
    await scene.client()((walrus) => walrus.entities(counter(), { topic: 'k' }))
    const run = await scene.application('app', entityRights({ askOnly: ['k'] }))
    const entities = await run((walrus) => walrus.entities(counter(), { topic: 'k', threads: 0 }))
    expect(await run(() => entities.get('a').ask.add())).toBe(1)
    expect(await run(() => endOf(entities.delete('a')))).toMatchObject(forbidden('--ask k'))
    expect(await run(() => entities.get('a').ask.add())).toBe(2)
    const client = new Client(scene.world, undefined, { token: scene.world.files.get('/app') })
    expect(await scene.world.settled('the request is refused', client.ask('PUT k.inbox x'))).toMatch(/^ERR FORBIDDEN/)
    await scene.grant('app', entityRights({ ask: ['k'] }))
    await run(() => entities.delete('a'))
    expect(await run(() => entities.get('a').ask.add())).toBe(1)
  }),
)

test(
  'a forbidden append fails at once without affecting a permitted append, and its producer works once the right is granted',
  story(3, async (scene) => {
    await scene.client()((walrus) => open(walrus, 'theirs'))
    const run = await scene.application('app', { produce: ['own'], consume: ['theirs'] })
    const [own, theirs] = await run((walrus) => Promise.all([open(walrus, 'own'), open(walrus, 'theirs')]))
    const [permitted, producer] = await run(async () => [own.producer(), theirs.producer()])
    const refusal = forbidden('--produce theirs')
    const ends = run(() => Promise.all([producer.append(1), permitted.append(1), producer.appendBatch([2])].map(endOf)))
    expect(await scene.atOnce(ends)).toMatchObject([refusal, 'done', refusal])
    expect(await run(() => endOf(producer.flush()))).toMatchObject({ ...refusal, unacknowledged: 2 })
    expect(await run(() => endOf(theirs.producer({ producerId: 'p' }).append(3)))).toMatchObject(refusal)
    const closed = await run(async () => {
      const other = theirs.producer()
      other.send(4)
      return endOf(other.close())
    })
    expect(closed).toMatchObject(refusal)
    await scene.grant('app', { produce: ['theirs'] })
    await run(() => producer.append(5))
    expect(await run(() => valuesOf(theirs))).toEqual([5])
  }),
)

test(
  'an idempotent producer leaves no gap after a refused batch, and continues with a renewed token file',
  story(3, async (scene) => {
    const run = await scene.application('app', { produce: ['t'], consume: ['t'] })
    const topic = await run((walrus) => open(walrus, 't'))
    const producer = await run(async () => topic.producer({ producerId: 'p' }))
    await run(() => producer.append(0))
    await scene.revoke('app')
    await scene.world.pass(100)
    const ends = run(() => Promise.all([producer.appendBatch([1]), producer.appendBatch([2])].map(endOf)))
    expect(await scene.atOnce(ends)).toMatchObject([UNAUTHENTICATED, UNAUTHENTICATED])
    await scene.createToken('renewed', { produce: ['t'], consume: ['t'] }, 'app')
    await run(() => producer.append(3))
    expect(producer.lastSequence).toBe(1)
    expect(await run(() => valuesOf(topic))).toEqual([0, 3])
  }),
)

test(
  'an append and a trim that were sent before a revocation have an unknown outcome',
  story(3, async (scene) => {
    const { world } = scene
    const run = await scene.application('app', { admin: ['t'] })
    const topic = await run((walrus) => open(walrus, 't'))
    const producer = await run(async () => topic.producer({ producerId: 'p' }))
    await run(() => producer.append(0))
    for (const node of world.nodes) await world.settled('writes are held', world.at(node).holdWrites(1, 4000))
    const sent = await run(async () => [producer.append(1), topic.trim({ before: 1 })].map(endOf))
    await world.pass(100)
    await scene.revoke('app')
    const inDoubt = { code: 'UNKNOWN_OUTCOME', cause: UNAUTHENTICATED }
    expect(await scene.atOnce(run(() => Promise.all(sent)))).toMatchObject([inDoubt, inDoubt])
    // Even with a new token the producer fails, because its next record would reuse the sequence of a record that may be stored.
    await scene.createToken('renewed', { admin: ['t'] }, 'app')
    expect(await run(() => endOf(producer.append(2)))).toMatchObject(inDoubt)
  }),
)

test(
  'an append has an unknown outcome if its connection is lost and the client is then denied access when it looks up the leader',
  story(1, async (scene) => {
    const { world } = scene
    const run = await scene.application('app', { produce: ['t'] })
    const producer = await run(async (walrus) => (await open(walrus, 't')).producer())
    await run(() => producer.append(0))
    await world.settled('writes are held', world.at(world.nodes[0]).holdWrites(1, 4000))
    const [sent] = await run(async () => [endOf(producer.append(1))])
    await world.pass(100)
    world.files.delete('/app')
    world.kill(world.nodes[0], false)
    expect(await run(() => sent)).toMatchObject({ code: 'UNKNOWN_OUTCOME', cause: { code: 'UNAUTHENTICATED' } })
  }),
)

test(
  'granting a right does not disturb waiting readers, consumers and subscriptions, but revoking the token ends them all',
  story(3, async (scene) => {
    const { world } = scene
    const rights = { produce: ['t'], consume: ['t'], group: ['g*'] }
    const run = await scene.application('app', rights)
    const topic = await run((walrus) => open(walrus, 't'))
    const ends: unknown[] = []
    const waiting = await run(async (walrus) => {
      const actor = await walrus.spawn(defineActor(() => ({ onRecords() {} })))
      const subscription = await walrus.subscribe(topic, actor, { group: 'g-actor' })
      const loop = async (): Promise<void> => {
        for await (const _ of topic.consumer('g-loop'));
      }
      const all = [
        valuesOf(topic, true),
        loop(),
        topic.consumer('g-each').each(() => {}),
        // This second member gets no partition.
        topic.consumer('g-each').each(() => {}),
        subscription.ended.then(({ error }) => Promise.reject(error)),
      ]
      return all.map((work) => endOf(work).then((end) => ends.push(end)))
    })
    await scene.grant('app', { monitor: true })
    await run(() => topic.producer().append(1))
    await world.pass(3000)
    expect(ends).toEqual([])
    await scene.revoke('app')
    await scene.atOnce(run(() => Promise.all(waiting)))
    expect(ends).toMatchObject(waiting.map(() => UNAUTHENTICATED))

    await scene.createToken('renewed', rights, 'app')
    const reader = await run(async () => topic.read({ follow: true, from: 1 }))
    const [next] = await run(async () => [reader.next()])
    await scene.client()(async (walrus) => (await open(walrus, 't')).producer().append(2))
    expect(await run(async () => [...(await next).value!].map(({ value }) => value))).toEqual([2])
    await scene.revoke('renewed')
    expect(await scene.atOnce(run((walrus) => endOf(walrus.close())))).toBe('done')
  }),
)

test(
  'a reader that was refused while idle receives records again after the token is renewed',
  story(1, async (scene) => {
    const rights = { produce: ['t'], consume: ['t'] }
    const run = await scene.application('app', rights)
    const topic = await run((walrus) => open(walrus, 't'))
    const reader = await run(async () => topic.read({ follow: true }))
    await run(() => Promise.all([topic.producer().append(1), reader.next()]))
    await scene.revoke('app')
    await scene.world.pass(1000)
    await scene.createToken('renewed', rights, 'app')
    const [next] = await run(async () => [reader.next()])
    await scene.client()(async (walrus) => (await open(walrus, 't')).producer().append(2))
    expect(await run(async () => [...(await next).value!].map(({ value }) => value))).toEqual([2])
  }),
)

test(
  'every read method names the missing right when it is denied',
  story(3, async (scene) => {
    await scene.client()(async (walrus) => {
      // Enough records that a reader fetches from the followers.
      for (const name of ['t', 'readable', 'hidden'])
        await (await open(walrus, name)).producer().appendBatch(new Array(1000).fill(1))
    })
    const run = await scene.application('app', { produce: ['t'], consume: ['readable'], group: ['own'] })
    const [topic, readable] = await run((walrus) => Promise.all([open(walrus, 't'), open(walrus, 'readable')]))
    const ends = run(async (walrus) => {
      const actor = await walrus.spawn(defineActor(() => ({ onRecords() {} })))
      return Promise.all(
        [
          valuesOf(topic),
          valuesOf(topic, true),
          topic.consumer('own').read({ wait: true }),
          readable.consumer('other').each(() => {}),
          walrus.subscribe('hidden', actor, { group: 'own' }),
          walrus.deleteTopic('hidden'),
          walrus.deleteTopic('t'),
          topic.trim({ before: 1 }),
          topic.stats(),
          readable.consumer('own').read(1),
        ].map(endOf),
      )
    })
    const flags = ['--consume t', '--consume t', '--consume t', '--group other', '--consume hidden', '--consume hidden']
    expect(await ends).toMatchObject([...[...flags, '--admin t', '--admin t'].map(forbidden), 'done', 'done'])
  }),
)

test(
  'a record is not skipped if the client lacks the right to write its dead letter or to redrive it',
  story(1, async (scene) => {
    await scene.client()(async (walrus) => {
      await open(walrus, 'dead')
      await (await open(walrus, 't')).producer().append(1)
    })
    const run = await scene.application('app', { consume: ['t', 'dead'], group: ['g', 'walrus-redrive'] })
    const [topic, dead] = await run((walrus) => Promise.all([open(walrus, 't'), open(walrus, 'dead')]))
    const fail = () => topic.consumer('g', { follow: false }).each(() => Promise.reject('no'), { deadLetters: 'dead' })
    expect(await run(() => endOf(fail()))).toMatchObject(forbidden('--produce dead'))
    await scene.grant('app', { produce: ['dead'] })
    await run(fail)
    expect(await run(() => endOf(dead.redrive()))).toMatchObject(forbidden('--produce t'))
    await scene.grant('app', { produce: ['t'] })
    expect(await run(() => dead.redrive())).toEqual({ redriven: 1, skipped: 0 })
  }),
)

test(
  "a forbidden commit does not fail another group's commit in the same batch",
  story(1, async (scene) => {
    const run = await scene.application('app', { produce: ['t'], consume: ['t'], group: ['kept', 'lost'] })
    const consumers = await run(async (walrus) => {
      const topic = await open(walrus, 't')
      await topic.producer().append(1)
      const both = ['lost', 'kept'].map((group) => topic.consumer(group, { checkpoint: 'manual' }))
      await Promise.all(both.map((consumer) => consumer.read(1)))
      return both
    })
    await scene.createToken('lesser', { consume: ['t'], group: ['kept'] }, 'app')
    await scene.revoke('app')
    await scene.world.pass(1000)
    const ends = await run(() => Promise.all(consumers.map((consumer) => endOf(consumer.commit()))))
    expect(ends).toMatchObject([{ code: 'FORBIDDEN', message: expect.stringContaining('--group lost') }, 'done'])
  }),
)

test(
  'a journaled actor stops at once when access is denied, but only logs a warning if it lacks the right to trim',
  story(1, async (scene) => {
    const run = await scene.application('app', { produce: ['journal.a'], consume: ['journal.a'] })
    const warnings: unknown[] = []
    process.emitWarning = (warning) => void warnings.push(warning)
    const spawn = (walrus: Walrus, name: string) =>
      walrus.spawn(counter({ snapshotEvery: 2, keepEvents: false }), { name })
    const denied = run(async (walrus) => endOf((await spawn(walrus, 'b')).ask.add()))
    expect(await scene.atOnce(denied)).toMatchObject({ cause: { code: 'FORBIDDEN' } })
    const actor = await run(async (walrus) => spawn(walrus, 'a'))
    for (let count = 1; count <= 7; count++) expect(await run(() => actor.ask.add())).toBe(count)
    expect(warnings).toEqual([expect.stringContaining('--admin journal.a')])
    await scene.revoke('app')
    await scene.world.pass(100)
    expect(await scene.atOnce(run(() => endOf(actor.ask.add())))).toMatchObject({ cause: UNAUTHENTICATED })
  }),
)

test(
  'entities do not start without the required rights, and a sender fails at once when its token is revoked',
  story(1, async (scene) => {
    const run = await scene.application('app', { admin: ['k', 'k.*'] })
    const start = (walrus: Walrus) => walrus.entities(counter(), { topic: 'k', partitions: 1 })
    expect(await run((walrus) => endOf(start(walrus)))).toMatchObject(forbidden('--group entities'))
    await scene.grant('app', { group: ['entities'] })
    await run(start)

    const send = await scene.application('sender', { produce: ['k.inbox'], consume: ['k.answers'] })
    const entities = await send((walrus) => walrus.entities(counter(), { topic: 'k', threads: 0 }))
    const add = () => entities.get('a').ask.with({ timeoutMs: 3_600_000 }).add()
    expect(await send(add)).toBe(1)
    await scene.revoke('sender')
    await scene.world.pass(1000)
    expect(await scene.atOnce(send(() => endOf(add())))).toMatchObject(UNAUTHENTICATED)

    // This token can send, but cannot read the answer.
    await scene.createToken('deaf', { produce: ['k.*'] }, 'sender')
    expect(await send(() => endOf(add()))).toMatchObject({ code: 'UNKNOWN_OUTCOME', cause: { code: 'FORBIDDEN' } })
    await scene.grant('deaf', { consume: ['k.answers'] })
    expect(await send(add)).toBe(3)
  }),
)

test(
  'a subscription fails without writing a dead letter if it may not send to its entities',
  story(1, async (scene) => {
    await scene.client()(async (walrus) => {
      await walrus.entities(counter(), { topic: 'k', partitions: 1 })
      await (await open(walrus, 't')).producer().append(1, { key: 'a' })
    })
    const run = await scene.application('app', { consume: ['t', 'dead', 'k*'], produce: ['dead'], group: ['g'] })
    const ended = await run(async (walrus) => {
      const entities = await walrus.entities(counter(), { topic: 'k', threads: 0 })
      return (await walrus.subscribe('t', entities, { group: 'g', retryMs: [], deadLetters: 'dead' })).ended
    })
    expect(ended).toMatchObject({ reason: 'failed', error: forbidden('--produce k.inbox') })
    expect(await run(async (walrus) => valuesOf(await open(walrus, 'dead')))).toEqual([])
  }),
)

test(
  'a backup is refused if the client may not see all topics',
  story(1, async (scene) => {
    const { world } = scene
    await scene.client()(async (walrus) => Promise.all([open(walrus, 'seen'), open(walrus, 'unseen')]))
    const token = await scene.createToken('app', { consume: ['seen'], operate: true })
    const { machine } = world.program()
    const cluster = new ClusterDestination(machine, seedsOf(world), 30_000, undefined, undefined, { token })
    const listTopics = vi.spyOn(cluster, 'topics')
    const backUp = () => backupCluster({ machine, cluster, target: '/backup', verify: true })
    expect(await world.settled('the request is refused', endOf(backUp()))).toMatchObject(
      forbidden("--operate --consume '*'"),
    )
    // The refusal comes before the backup gets an incomplete list of topics.
    expect(listTopics).not.toHaveBeenCalled()
    await scene.grant('app', { consume: ['*'] })
    expect(await world.settled('the backup ends', backUp())).toMatchObject({ topics: 2 })
  }),
)
