import { expect, test } from 'vitest'
import { Client } from './clients.js'
import { newToken } from './tokens.js'
import { World, type WorldNode } from './world.js'

const CANNOT_KNOW = /^ERR NOT_CONNECTED: this node cannot check credentials now/

/** Starts three nodes with a secret. `follower` is a node other than the Raft leader. */
async function cluster() {
  const world = new World(1)
  // Take frequent snapshots, so that a restarted node already knows some of the tokens.
  world.ways.entriesMax = 3
  const secret = world.useSecret()
  await world.grow(3)
  await world.pass(2000)
  const done = <Value>(promise: Promise<Value>): Promise<Value> => world.settled('the call', promise)
  const { nodes } = await done(world.at(world.nodes[0]).status())
  const leader = world.nodes[nodes.find(({ isLeader }) => isLeader)!.id - 1]
  const follower = world.nodes[leader.id % 3]
  const create = async (name: string): Promise<string> => {
    const { token, request } = newToken(world, secret, name, {})
    await done(world.at(leader).createToken(name, request))
    return token
  }
  const isolate = ({ host }: WorldNode): void => {
    for (const other of world.nodes) world.net.cut.add(`${host}>${other.host}`).add(`${other.host}>${host}`)
  }
  const answerTo = (token: string): Promise<string | undefined> =>
    done(new Client(world, follower, { token }).ask('METRICS'))
  const untilHealed = async (): Promise<void> => {
    world.net.cut.clear()
    await world.pass(15_000)
  }
  return { world, leader, follower, done, create, isolate, answerTo, untilHealed }
}

test('a node that has missed a new token fails with a retryable error, and accepts the token later', async () => {
  const { follower, create, isolate, answerTo, untilHealed } = await cluster()
  isolate(follower)
  const token = await create('billing')
  expect(await answerTo(token)).toMatch(CANNOT_KNOW)
  await untilHealed()
  expect(await answerTo(token)).toMatch(/^\{/)
})

test('a node does not accept a revoked token even if it starts from a snapshot that contains the token', async () => {
  const { world, leader, follower, done, create, isolate, answerTo, untilHealed } = await cluster()
  const token = await create('leaked')
  for (const name of ['a', 'b', 'c', 'd', 'e', 'f']) await create(name)
  await world.pass(1000)
  world.kill(follower, false)
  await done(world.at(leader).revokeToken('leaked', false))
  isolate(follower)
  world.start(follower)
  await world.until('it listens', async () => (await answerTo(token)) !== 'ERR connection failed')
  expect(await answerTo(token)).toMatch(CANNOT_KNOW)
  await untilHealed()
  expect(await answerTo(token)).toMatch(/^ERR UNAUTHENTICATED: token leaked is unknown or was revoked/)
})
