import { KNOWN_FEATURES } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { ClusterDestination } from '#cluster/client/cluster-destination.js'
import { peerRefusal } from '#cluster/net/links.js'
import { type Hello, VERSIONS } from '#cluster/net/wire/messages.js'
import { CLIENT_PORT, World } from '../world/world.js'
import { clientAddress } from './network-scene.js'
import { helloOf, listen } from './stub-node.js'

const FEATURES_OF_0_8 = KNOWN_FEATURES.filter((name) => name !== 'buffers')
const TOO_OLD = /node 2 is older than walrus 0.9.0.*; upgrade all nodes to 0.9.0 first, or stop all nodes/

/** The error of a call to node 2, which runs 0.8.0, by a client that knows only the address of `seed`. */
function failureFrom(seed: 1 | 2): Promise<unknown> {
  const world = new World(1)
  const nodes = [world.program(), world.program()]
  for (const [index, node] of nodes.entries())
    listen(node, CLIENT_PORT, {
      hello: () => (index === 0 ? helloOf(1) : { ...helloOf(2), features: FEATURES_OF_0_8 }),
      answer(name) {
        if (name === 'nodes') return nodes.map((each, at) => ({ id: at + 1, ...clientAddress(each), isAlive: true }))
        if (name === 'whereIs') return { id: 't', createdMs: 1, holders: [2], followers: [[]] }
        return name === 'leaders' ? [] : { first: 0, next: 0 }
      },
    })
  const client = new ClusterDestination(world.program().machine, [clientAddress(nodes[seed - 1])], 5000)
  return world.settled(
    'the call fails',
    client.ends({ topic: 't', createdMs: 1, partition: 0 }).catch((error) => error),
  )
}

test('a client refuses to connect to a node that is older than 0.9.0', async () => {
  expect(await failureFrom(2)).toMatchObject({ code: 'INVALID_ARGUMENT', message: expect.stringMatching(TOO_OLD) })
})

test('a call that needs a leader older than 0.9.0 names that node', async () => {
  expect(await failureFrom(1)).toMatchObject({ code: 'NO_QUORUM', message: expect.stringMatching(TOO_OLD) })
})

test.each<[string, Partial<Hello>, RegExp | undefined]>([
  ['a node of 0.5.0', { version: 5, node: 2 }, TOO_OLD],
  ['a node of 0.8.0', { version: 6, node: 2, features: FEATURES_OF_0_8 }, TOO_OLD],
  ['a node of 0.9.0', { version: 6, node: 2, features: [...FEATURES_OF_0_8, 'buffers'] }, undefined],
  ['a client of 0.6.0', { version: 5, node: 0 }, /older than walrus 0.9.0; upgrade it/],
  ['a client of 0.9.0', { version: 6, node: 0 }, undefined],
  ['a client in another language', { version: 4 }, undefined],
])('the greeting of %s is judged by its release', (_, hello, reason) => {
  expect(peerRefusal(VERSIONS, hello as Hello)?.reason).toEqual(reason && expect.stringMatching(reason))
})
