import type { ErrorName } from '#kafka/wire/index.js'
import { decodeBatches, encodeBatch } from '../../../../kafka/test/support/batches.js'
import { oneOf } from '../../world/events.js'
import { type Brokers, LEADER_ERRORS, RETRIABLE_FOR_ADMIN } from './brokers.js'

export const CHURNED = ['scratch-a', 'scratch-b']
const GROUP = 'churn'
const RETRIABLE = [
  ...LEADER_ERRORS,
  'LEADER_NOT_AVAILABLE',
  'NOT_ENOUGH_REPLICAS',
  'UNKNOWN_TOPIC_ID',
  'NOT_COORDINATOR',
  'COORDINATOR_NOT_AVAILABLE',
  'COORDINATOR_LOAD_IN_PROGRESS',
  'REQUEST_TIMED_OUT',
] as const satisfies readonly ErrorName[]

/**
 * Creates a topic, writes, reads, commits, and deletes it again. A new topic must have a new id, and neither the records nor the committed
 * offset of an earlier one with its name. As in Kafka, requests that name the topic and got no response may still reach its successor.
 */
export class TopicChurn {
  readonly #brokers: Brokers
  readonly #deletedIds = new Set<string>()
  /** The requests without a certain outcome, as `API NAME`. */
  readonly #uncertain = new Set<string>()
  readonly #used = new Set<string>()
  #name = ''
  #topicId = ''

  constructor(brokers: Brokers) {
    this.#brokers = brokers
  }

  async round(): Promise<void> {
    const { setting } = this.#brokers
    this.#name = oneOf(setting.world.random, CHURNED)
    await this.#create()
    await this.#requireNoCommit()
    const value = `round ${this.#deletedIds.size}`
    const offset = await this.#produce(value)
    await this.#requireOnly(value, offset)
    await this.#commit(offset + 1)
    await this.#delete()
    if (this.#used.has(this.#name)) setting.count('(topics recreated)')
    this.#used.add(this.#name)
  }

  /** Repeats a request until its result is `NONE`, or is `repeated` after an attempt that may have taken effect. */
  async #repeat<Answer extends { errorCode: number }>(
    api: Parameters<Brokers['checkResult']>[0],
    send: () => Promise<Answer | undefined>,
    repeated?: ErrorName,
  ): Promise<Answer> {
    const key = `${api} ${this.#name}`
    for (let failures = 0; ; await this.#brokers.backOff(failures++)) {
      const answer = await send()
      const done = repeated !== undefined && this.#uncertain.has(key) ? [repeated] : []
      const harmless = [...(repeated === undefined ? RETRIABLE : RETRIABLE_FOR_ADMIN), ...done]
      const result = this.#brokers.checkResult(api, answer?.errorCode, harmless)
      if (result === 'NONE' || result === repeated) return answer!
      if (['NO_ANSWER', 'REQUEST_TIMED_OUT', 'KAFKA_STORAGE_ERROR', 'COORDINATOR_NOT_AVAILABLE'].includes(result))
        this.#uncertain.add(key)
    }
  }

  async #create(): Promise<void> {
    const brokers = this.#brokers
    const topics = [{ name: this.#name, numPartitions: 1, replicationFactor: -1 }]
    const send = async () => (await brokers.call(brokers.any(), 'CreateTopics', { topics }))?.topics[0]
    await this.#repeat('CreateTopics', send, 'TOPIC_ALREADY_EXISTS')
  }

  /** Ignores brokers that still know a deleted topic, so an id that is used twice stalls the story. */
  async #findLeader(): Promise<number> {
    const brokers = this.#brokers
    const request = { topics: [{ name: this.#name }], allowAutoTopicCreation: false }
    for (let failures = 0; ; await brokers.backOff(failures++)) {
      const response = await brokers.call(brokers.any(), 'Metadata', request)
      for (const { nodeId, host } of response?.brokers ?? []) brokers.learn(nodeId, host)
      const topic = response?.topics[0]
      if (topic?.errorCode !== 0 || this.#deletedIds.has(topic.topicId) || topic.partitions[0].leaderId === -1) continue
      this.#topicId = topic.topicId
      return topic.partitions[0].leaderId
    }
  }

  async #findCoordinator(): Promise<number> {
    const brokers = this.#brokers
    const request = { coordinatorKeys: [GROUP] }
    const send = async () => (await brokers.call(brokers.any(), 'FindCoordinator', request))?.coordinators[0]
    const { nodeId, host } = await this.#repeat('FindCoordinator', send)
    brokers.learn(nodeId, host)
    return nodeId
  }

  async #requireNoCommit(): Promise<void> {
    const groups = [{ groupId: GROUP, topics: [{ name: this.#name, partitionIndexes: [0] }] }]
    const send = async () =>
      (await this.#brokers.call(await this.#findCoordinator(), 'OffsetFetch', { groups }))?.groups[0]
    const [{ committedOffset }] = (await this.#repeat('OffsetFetch', send)).topics[0].partitions
    if (committedOffset !== -1 && !this.#uncertain.has(`OffsetCommit ${this.#name}`))
      throw new Error(`the new topic ${this.#name} has the committed offset ${committedOffset}`)
  }

  async #produce(value: string): Promise<number> {
    const topicData = [{ name: this.#name, partitionData: [{ index: 0, records: encodeBatch([value]) }] }]
    const request = { acks: -1, timeoutMs: this.#brokers.setting.requestMs, topicData }
    const send = async () =>
      (await this.#brokers.call(await this.#findLeader(), 'Produce', request))?.responses[0].partitionResponses[0]
    return (await this.#repeat('Produce', send)).baseOffset
  }

  async #requireOnly(value: string, offset: number): Promise<void> {
    if (offset > 0 && !this.#uncertain.has(`Produce ${this.#name}`))
      throw new Error(`the first record of the new topic ${this.#name} is at ${offset}`)
    if (offset < 0) return
    const send = async () => {
      const leader = await this.#findLeader()
      const topics = [
        { topicId: this.#topicId, partitions: [{ partition: 0, fetchOffset: offset, partitionMaxBytes: 1024 }] },
      ]
      return (await this.#brokers.call(leader, 'Fetch', { maxWaitMs: 500, minBytes: 1, topics }))?.responses[0]
        .partitions[0]
    }
    for (let found: string | undefined; found !== value;) {
      const { records } = await this.#repeat('Fetch', send)
      found = decodeBatches(records)
        .find((record) => record.offset === offset)
        ?.value?.toString()
      if (found !== undefined && found !== value) throw new Error(`${this.#name} has '${found}' in place of '${value}'`)
    }
  }

  async #commit(committedOffset: number): Promise<void> {
    const topics = [{ name: this.#name, partitions: [{ partitionIndex: 0, committedOffset, committedMetadata: '' }] }]
    const request = { groupId: GROUP, memberId: '', generationIdOrMemberEpoch: -1, topics }
    const send = async () =>
      (await this.#brokers.call(await this.#findCoordinator(), 'OffsetCommit', request))?.topics[0].partitions[0]
    await this.#repeat('OffsetCommit', send)
  }

  /** Deletes by id, so that a late request leaves the next topic alone. */
  async #delete(): Promise<void> {
    const brokers = this.#brokers
    const topics = [{ name: null, topicId: this.#topicId }]
    const send = async () => (await brokers.call(brokers.any(), 'DeleteTopics', { topics }))?.responses[0]
    await this.#repeat('DeleteTopics', send, 'UNKNOWN_TOPIC_ID')
    this.#deletedIds.add(this.#topicId)
  }
}
