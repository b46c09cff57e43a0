import { FEATURES, KNOWN_FEATURES, WalrusError, type WalrusErrorCode } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { ClusterDestination } from '#cluster/client/cluster-destination.js'
import { LISTED_BATCHES_MAX } from '#cluster/net/calls/packed-batches.js'
import type { Hello } from '#cluster/net/wire/messages.js'
import { isAtLeast } from '../../../../scripts/release/releases.mjs'
import { CLIENT_PORT, World } from '../world/world.js'
import { clientAddress } from './network-scene.js'
import { helloOf, listen } from './stub-node.js'

// A client tells a node's release by its greeting, and explains the refusals that are due to that release.

const featuresOf = (release: string) => KNOWN_FEATURES.filter((name) => isAtLeast(release, FEATURES[name].since))

/** What each release adds to the greeting on its client port. */
const GREETINGS = {
  '0.4.0': { version: 5 },
  '0.5.0': { version: 5, canPrune: true },
  '0.6.0': { version: 5, canPrune: true, features: featuresOf('0.6.0') },
  '0.7.0': { canPrune: true, features: featuresOf('0.7.0') },
} satisfies Record<string, Partial<Hello>>

type Release = keyof typeof GREETINGS
type Call = (client: ClusterDestination) => Promise<unknown>

/** The error of a call to a node that refuses its attempts with `codes`, in turn. */
function failureOf(release: Release, call: Call, ...codes: WalrusErrorCode[]): Promise<unknown> {
  const world = new World(1)
  const node = world.program()
  listen(node, CLIENT_PORT, {
    hello: () => ({ ...helloOf(1), ...GREETINGS[release] }),
    answer(name, [topic]) {
      if (name === 'nodes') return [{ id: 1, ...clientAddress(node), isAlive: true }]
      if (name === 'whereIs') return { id: 't', createdMs: 1, holders: [1], followers: [[]] }
      if (name === 'leaders') return []
      if (topic === '__cursors') return {}
      throw new WalrusError(codes.shift()!, 'refused')
    },
  })
  const client = new ClusterDestination(world.program().machine, [clientAddress(node)], 30_000)
  return world.settled(
    'the call fails',
    call(client).catch((error) => error),
  )
}

const refusal = (code: WalrusErrorCode) => ({ code, message: `${code}: refused` })
const topic = { topic: 't', createdMs: 1 }

const pause: Call = (client) =>
  client.changeGroup({ ...topic, group: 'g', cursors: [], isWhole: false, pause: { isPaused: true, generation: 0 } })
const scheduleWithId: Call = (client) => client.schedule({ ...topic, items: [{ name: 'id' }] } as never)
const openQueue: Call = (client) => client.openTopic('t', { owner: 'queue' })
const countJobs: Call = (client) => client.queue({ ...topic, op: 'counts' } as never)

test('a leader of 0.7.0 is not asked to record the feature revised-jobs', async () => {
  const use: Call = (client) => client.queue({ ...topic, op: 'useRevisions' })
  expect(await failureOf('0.7.0', use)).toMatchObject({
    code: 'UNKNOWN_MESSAGE',
    message: expect.stringMatching(
      /keepFailedMax and save need all nodes to run walrus 0.8.0 or later; upgrade all nodes$/,
    ),
  })
})

test('an older node is not asked for a buffer, because it would drop the setting', async () => {
  const calls: Call[] = [
    (client) => client.openTopic('t', { bufferBytes: 1 }),
    (client) => client.alterTopic('t', { bufferBytes: 1 }, 1),
  ]
  for (const call of calls)
    expect(await failureOf('0.7.0', call)).toMatchObject({
      code: 'UNKNOWN_MESSAGE',
      message: expect.stringMatching(/bufferBytes need all nodes/),
    })
})

test.each<[string, Call, WalrusErrorCode, Release, Release, string]>([
  ['a pause', pause, 'INVALID_ARGUMENT', '0.4.0', '0.5.0', 'the group coordinator is too old for this'],
  [
    'an id',
    scheduleWithId,
    'UNKNOWN_MESSAGE',
    '0.4.0',
    '0.5.0',
    'ids and recurring records need a newer release of walrus',
  ],
  ['a new queue', openQueue, 'INVALID_ARGUMENT', '0.6.0', '0.7.0', 'queues need a newer release of walrus'],
  ['a call of a queue', countJobs, 'UNKNOWN_MESSAGE', '0.6.0', '0.7.0', 'queues need a newer release of walrus'],
])(
  'the refusal of %s calls for an upgrade only if the node is too old',
  async (_, call, code, older, newer, problem) => {
    const message = `UNKNOWN_MESSAGE: ${problem}; upgrade all nodes`
    expect(await failureOf(older, call, code)).toMatchObject({ code: 'UNKNOWN_MESSAGE', message })
    expect(await failureOf(newer, call, code)).toMatchObject(refusal(code))
  },
)

test('a repeated transaction stays in doubt if the coordinator cannot read its packed batches', async () => {
  const batch = { ...topic, partition: 0, records: Buffer.alloc(0), recordCount: 1, timestampFirst: 1, timestampMax: 1 }
  const repeated = (release: Release, count: number): Promise<unknown> => {
    const request = {
      name: 'n',
      number: 1,
      dateMs: Number.MAX_SAFE_INTEGER,
      source: null,
      cursors: [],
      awaitsRecords: false,
    }
    const commit: Call = (client) => client.transact({ ...request, batches: Array(count).fill(batch) })
    return failureOf(release, commit, 'CLOSED', 'INVALID_ARGUMENT')
  }
  expect(await repeated('0.5.0', LISTED_BATCHES_MAX + 1)).toMatchObject({ code: 'UNKNOWN_OUTCOME' })
  expect(await repeated('0.5.0', 1)).toMatchObject(refusal('INVALID_ARGUMENT'))
  expect(await repeated('0.6.0', LISTED_BATCHES_MAX + 1)).toMatchObject(refusal('INVALID_ARGUMENT'))
})
