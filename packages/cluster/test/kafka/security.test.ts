import { expect, test } from 'vitest'
import type { Rights } from '#cluster/security/access.js'
import { NO_RIGHTS } from '#cluster/security/rights.js'
import { caKeyOf } from '#cluster/security/secret.js'
import { Disconnected, errorName, type KafkaClient } from '../../../kafka/test/support/client.js'
import { newToken } from '../world/tokens.js'
import { describeTopic, fetch, kafkaScene, produce, TOPIC } from './scene.js'

async function securedScene(allowPlain = false, nodes = 1) {
  let secret = ''
  const scene = await kafkaScene(nodes, {}, (world) => {
    secret = world.useSecret({ allowPlain })
  })
  const { world, done } = scene
  const node = await scene.create()
  const operator = world.at(node)
  const create = async (name: string, rights: Partial<Rights>, isAgain = false): Promise<string> => {
    const { token, request } = newToken(world, secret, name, rights, isAgain)
    await done(operator.createToken(name, request))
    return token
  }
  const grant = (name: string, rights: Partial<Rights>) => done(operator.grantRights(name, { ...NO_RIGHTS, ...rights }))
  const secured = (at = node): Promise<KafkaClient> => scene.connectTls(at, { caKey: caKeyOf(secret) })
  const logIn = async (how: 'plain' | 256 | 512, user: string, token: string, at = node) => {
    const client = await secured(at)
    const code = await done(how === 'plain' ? client.plain(user, token) : client.scram(user, token, how))
    return Object.assign(client, { outcome: errorName(code) })
  }
  return { ...scene, node, operator, create, grant, secured, logIn }
}

test.each(['plain', 256, 512] as const)(
  "a client can log in with either of a name's two tokens, and revoking one closes its connections (mechanism: %s)",
  async (how) => {
    const { world, done, operator, create, logIn, linesWith } = await securedScene()
    const tokens = [await create('till', { produce: [TOPIC] }), await create('till', {}, true)]
    const [older, newer] = [await logIn(how, 'till', tokens[0]), await logIn(how, 'till', tokens[1])]
    expect([await done(produce(older, ['a'])), await done(produce(newer, ['b']))]).toEqual([0, 1])
    await done(operator.revokeToken('till', true))
    await world.pass(100)
    expect([older.isClosed, newer.isClosed]).toEqual([true, false])
    expect((await logIn(how, 'till', tokens[0])).outcome).toBe('SASL_AUTHENTICATION_FAILED')
    expect((await logIn(how, 'nobody', tokens[0].replace('till', 'nobody'))).outcome).toBe('SASL_AUTHENTICATION_FAILED')
    expect(linesWith("refused 'till'")).toHaveLength(2)
    expect(linesWith(tokens[0].slice(-43))).toEqual([])
  },
)

test.each(['plain', 256] as const)(
  'a cut-off node gives no verdict on a token that it has missed, and accepts it later (mechanism: %s)',
  async (how) => {
    const { world, node, create, logIn } = await securedScene(false, 3)
    await create('till', {})
    const cutOff = world.nodes.find((other) => other !== node)!
    for (const { host } of world.nodes) world.net.cut.add(`${host}>${cutOff.host}`).add(`${cutOff.host}>${host}`)
    await world.pass(8000)
    const tokens = Object.entries({ till: await create('till', {}, true), billing: await create('billing', {}) })
    for (const [name, token] of tokens) await expect(logIn(how, name, token, cutOff)).rejects.toThrow(Disconnected)
    world.net.cut.clear()
    await world.pass(8000)
    for (const [name, token] of tokens) expect((await logIn(how, name, token, cutOff)).outcome).toBe('NONE')
  },
)

test('each right permits only the requests that it covers, and a new grant applies to an open connection', async () => {
  const { done, create, grant, logIn } = await securedScene()
  const client = await logIn('plain', 'till', await create('till', {}))
  const trim = async (): Promise<string> => {
    const { topics } = await client.send('DeleteRecords', {
      topics: [{ name: TOPIC, partitions: [{ partitionIndex: 0, offset: 0 }] }],
    })
    return errorName(topics[0].partitions[0].errorCode)
  }
  const permitted = async (): Promise<boolean[]> => {
    const errors = [
      describeTopic(client).then(({ error }) => error),
      produce(client, ['a']).then((answer) => (typeof answer === 'number' ? 'NONE' : answer)),
      fetch(client, 0).then(({ error }) => error),
      trim(),
    ]
    const found = await done(Promise.all(errors))
    expect(found.filter((error) => error !== 'NONE' && error !== 'TOPIC_AUTHORIZATION_FAILED')).toEqual([])
    return found.map((error) => error === 'NONE')
  }
  expect(await permitted()).toEqual([false, false, false, false])
  await grant('till', { produce: ['ord*'] })
  expect(await permitted()).toEqual([true, true, false, false])
  await grant('till', { consume: [TOPIC] })
  expect(await permitted()).toEqual([true, true, true, false])
  await grant('till', { admin: [TOPIC] })
  expect(await permitted()).toEqual([true, true, true, true])
  const find = async (key: string) => errorName((await done(client.send('FindCoordinator', { key }, 3))).errorCode)
  await grant('till', { group: ['bill*'] })
  expect([await find('billing'), await find('audit')]).toEqual(['NONE', 'GROUP_AUTHORIZATION_FAILED'])
})

test('the rights that DescribeTopicPartitions lists are not counted as refusals', async () => {
  const { done, create, logIn, linesWith } = await securedScene()
  const client = await logIn('plain', 'till', await create('till', { consume: [TOPIC] }))
  expect((await done(client.send('DescribeTopicPartitions'))).topics).toMatchObject([{ name: TOPIC, errorCode: 0 }])
  expect(linesWith("refused 'till'")).toEqual([])
  await done(produce(client, ['a']))
  expect(linesWith("refused 'till'")).toHaveLength(1)
})

test('a client without a token gets the anonymous rights, and tokens are rejected without TLS', async () => {
  const { done, connect, node, create, grant, secured } = await securedScene()
  const token = await create('till', { produce: [TOPIC] })
  await expect(done(describeTopic(await secured()))).rejects.toThrow(Disconnected)
  await expect(done(describeTopic(connect(node)))).rejects.toThrow(Disconnected)
  expect(errorName(await done(connect(node).plain('till', token)))).toBe('ILLEGAL_SASL_STATE')
  await grant('anonymous', { consume: [TOPIC] })
  const client = connect(node)
  expect((await done(fetch(client, 0))).error).toBe('NONE')
  expect(await done(produce(client, ['a']))).toBe('TOPIC_AUTHORIZATION_FAILED')
})

test('plain clients are served, and listed in the cluster status, until the cluster is secured', async () => {
  const { world, done, connect, node, operator, create, logIn } = await securedScene(true)
  const [plain, withToken] = [connect(node), await logIn(512, 'till', await create('till', { produce: [TOPIC] }))]
  expect(await done(produce(plain, ['a']))).toBe(0)
  expect((await done(operator.status())).nodes[0].security!.plainClients).not.toEqual({})
  await done(operator.secure(true))
  await world.pass(100)
  expect(plain.isClosed).toBe(true)
  expect(await done(produce(withToken, ['b']))).toBe(1)
})
