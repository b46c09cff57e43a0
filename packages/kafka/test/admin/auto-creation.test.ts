import { setImmediate } from 'node:timers/promises'
import { newTopicConfig } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { adminHandlers } from '#kafka/admin/index.js'
import { AUTO_CREATIONS_MAX } from '#kafka/admin/metadata.js'
import type { Backend, BackendTopic } from '#kafka/backend.js'
import { type Context, type Request, ZERO_UUID } from '#kafka/wire/index.js'
import { errorName } from '../support/client.js'

const context = { version: 12, may: () => true } as Partial<Context> as Context

/** Admin handlers over in-memory topics. A deletion hides the topic at once, but does not complete until `endDeletion` is called. */
function inMemory(autoCreate = true) {
  const topics = new Map<string, BackendTopic>()
  let endDeletion = (): void => {}
  const backend: Partial<Backend> = {
    autoCreate,
    defaultPartitions: 1,
    clock: { after: () => ({ cancel() {} }) } as Partial<Backend['clock']> as Backend['clock'],
    brokers: () => [{ id: 1, host: 'localhost', port: 1 }],
    controllerId: () => 1,
    refresh: async () => {},
    topic: (name) => topics.get(name),
    async createTopic(name, request) {
      const config = newTopicConfig(name, request, { durability: 'disk', createdMs: 0 })
      const leadership = () => ({ leader: 2, leaderEpoch: 1, replicas: [1, 2], inSyncReplicas: [1] })
      topics.set(name, { id: Buffer.alloc(16), config, leadership })
      return topics.get(name)!
    },
    deleteTopic(name) {
      topics.delete(name)
      return new Promise((resolve) => {
        endDeletion = resolve
      })
    },
  }
  const handlers = adminHandlers(backend as Backend)
  const lookUp = async (...names: string[]) => {
    const request = { topics: names.map((name) => ({ name, topicId: ZERO_UUID })), allowAutoTopicCreation: true }
    return (await handlers.Metadata!(request as Request<'Metadata'>, context))!.topics!
  }
  const errors = async (...names: string[]): Promise<string[]> =>
    (await lookUp(...names)).map(({ errorCode = 0 }) => errorName(errorCode))
  const remove = (name: string) => handlers.DeleteTopics!({ topics: [], topicNames: [name], timeoutMs: 0 }, context)
  return { topics, lookUp, errors, remove, endDeletion: () => endDeletion() }
}

test('a Metadata request during a deletion does not bring the topic back', async () => {
  const { topics, errors, remove, endDeletion } = inMemory()
  await errors('orders')
  const removed = remove('orders')
  await setImmediate()
  const during = errors('orders')
  endDeletion()
  await removed
  expect(await during).toEqual(['UNKNOWN_TOPIC_OR_PARTITION'])
  expect(topics.size).toBe(0)
  expect(await errors('orders')).toEqual(['NONE'])
})

test('no topic is created when autoCreate is off', async () => {
  expect(await inMemory(false).errors('orders', 'a b')).toEqual([
    'UNKNOWN_TOPIC_OR_PARTITION',
    'INVALID_TOPIC_EXCEPTION',
  ])
})

test('a request auto-creates a limited number of topics, and the next request creates the rest', async () => {
  const { topics, errors } = inMemory()
  const names = Array.from({ length: AUTO_CREATIONS_MAX + 1 }, (_, index) => `topic-${index}`)
  expect((await errors(...names)).at(-1)).toBe('LEADER_NOT_AVAILABLE')
  expect(topics.size).toBe(AUTO_CREATIONS_MAX)
  expect(new Set(await errors(...names))).toEqual(new Set(['NONE']))
})

test('a leader that is missing from the broker list is reported as -1', async () => {
  const [{ partitions }] = await inMemory().lookUp('orders')
  expect(partitions).toMatchObject([{ errorCode: 5, leaderId: -1, replicaNodes: [1, 2], offlineReplicas: [2] }])
})
