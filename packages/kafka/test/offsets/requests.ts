// Helpers that send one Kafka client's group requests. Errors are returned by name.

import { errorName, type KafkaClient } from '../support/client.js'

export interface Member {
  memberId: string
  generationId: number
}

export interface Commit {
  offset: number
  partition?: number
  metadata?: string
  topic?: string
}

export const SESSION_MS = 20_000
const OUTSIDE: Member = { memberId: '', generationId: -1 }

const int32 = (number: number): Buffer => Buffer.from(number.toString(16).padStart(8, '0'), 'hex')
const topicName = (topic: string): Buffer => Buffer.concat([int32(topic.length).subarray(2), Buffer.from(topic)])
/** Encodes a version 0 consumer protocol message for one topic, with empty user data. */
const forTopic = (topic: string, ...rest: Buffer[]): Buffer =>
  Buffer.concat([Buffer.alloc(2), int32(1), topicName(topic), ...rest, int32(0)])

export function groupRequests(client: KafkaClient, groupId: string, topic: string) {
  const commitAll = async (commits: Commit[], member = OUTSIDE, version?: number): Promise<string[]> => {
    const topics = commits.map(({ offset, partition = 0, metadata = null, topic: name = topic }) => ({
      name,
      partitions: [{ partitionIndex: partition, committedOffset: offset, committedMetadata: metadata }],
    }))
    const request = { groupId, memberId: member.memberId, generationIdOrMemberEpoch: member.generationId, topics }
    const response = await client.send('OffsetCommit', request, version)
    return response.topics.map(({ partitions }) => errorName(partitions[0].errorCode))
  }
  return {
    commitAll,
    commit: async (commit: Commit, member?: Member): Promise<string> => (await commitAll([commit], member))[0],

    /** The first partition's cursor, or the group's error. */
    async fetch(): Promise<{ offset: number; metadata: string | null } | string> {
      const request = { groups: [{ groupId, topics: [{ name: topic, partitionIndexes: [0] }] }] }
      const [{ errorCode, topics }] = (await client.send('OffsetFetch', request)).groups
      if (errorCode !== 0) return errorName(errorCode)
      const [{ committedOffset, metadata }] = topics[0].partitions
      return { offset: committedOffset, metadata }
    },

    /** Resolves to the group's error, or else the first partition's. */
    async deleteOffset(): Promise<string> {
      const request = { groupId, topics: [{ name: topic, partitions: [{ partitionIndex: 0 }] }] }
      const { errorCode, topics } = await client.send('OffsetDelete', request)
      return errorName(errorCode || topics[0].partitions[0].errorCode)
    },

    /** Joins as the only member, and assigns itself the first partition. */
    async join(): Promise<Member | string> {
      const protocols = [{ name: 'range', metadata: forTopic(topic) }]
      const request = {
        groupId,
        sessionTimeoutMs: SESSION_MS,
        rebalanceTimeoutMs: 1000,
        protocolType: 'consumer',
        protocols,
      }
      const { errorCode, memberId, generationId } = await client.send('JoinGroup', request, 3)
      if (errorCode !== 0) return errorName(errorCode)
      const assignments = [{ memberId, assignment: forTopic(topic, int32(1), int32(0)) }]
      const synced = await client.send('SyncGroup', { groupId, memberId, generationId, assignments }, 2)
      return synced.errorCode === 0 ? { memberId, generationId } : errorName(synced.errorCode)
    },

    leave: async ({ memberId }: Member): Promise<string> =>
      errorName((await client.send('LeaveGroup', { groupId, memberId }, 2)).errorCode),
  }
}
