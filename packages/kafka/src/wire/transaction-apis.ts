import type { Api } from './table.js'

const producer = { producerId: 'int64', producerEpoch: 'int16' } as const
const outcome = { throttleTimeMs: 'int32', errorCode: 'int16' } as const
const committed = {
  partitionIndex: 'int32',
  committedOffset: 'int64',
  committedLeaderEpoch: 'int32 2+ =-1',
  committedMetadata: 'string?',
} as const

export const TRANSACTION_APIS = {
  // Only Kafka's brokers send the later versions.
  AddPartitionsToTxn: {
    key: 24,
    versions: [0, 3],
    flexibleFrom: 3,
    request: {
      v3AndBelowTransactionalId: 'string',
      v3AndBelowProducerId: 'int64',
      v3AndBelowProducerEpoch: 'int16',
      v3AndBelowTopics: ['[]', { name: 'string', partitions: 'int32[]' }],
    },
    response: {
      throttleTimeMs: 'int32',
      resultsByTopicV3AndBelow: [
        '[]',
        { name: 'string', resultsByPartition: ['[]', { partitionIndex: 'int32', partitionErrorCode: 'int16' }] },
      ],
    },
  },
  AddOffsetsToTxn: {
    key: 25,
    versions: [0, 4],
    flexibleFrom: 3,
    request: { transactionalId: 'string', ...producer, groupId: 'string' },
    response: outcome,
  },
  EndTxn: {
    key: 26,
    versions: [0, 5],
    flexibleFrom: 3,
    request: { transactionalId: 'string', ...producer, committed: 'bool' },
    response: { ...outcome, producerId: 'int64 5+ =-1', producerEpoch: 'int16 5+ =-1' },
  },
  TxnOffsetCommit: {
    key: 28,
    versions: [0, 5],
    flexibleFrom: 3,
    request: {
      transactionalId: 'string',
      groupId: 'string',
      ...producer,
      generationId: 'int32 3+ =-1',
      memberId: 'string 3+',
      groupInstanceId: 'string? 3+',
      topics: ['[]', { name: 'string', partitions: ['[]', committed] }],
    },
    response: {
      throttleTimeMs: 'int32',
      topics: ['[]', { name: 'string', partitions: ['[]', { partitionIndex: 'int32', errorCode: 'int16' }] }],
    },
  },
  DescribeTransactions: {
    key: 65,
    versions: [0, 0],
    flexibleFrom: 0,
    request: { transactionalIds: 'string[]' },
    response: {
      throttleTimeMs: 'int32',
      transactionStates: [
        '[]',
        {
          errorCode: 'int16',
          transactionalId: 'string',
          transactionState: 'string',
          transactionTimeoutMs: 'int32',
          transactionStartTimeMs: 'int64',
          ...producer,
          topics: ['[]', { topic: 'string', partitions: 'int32[]' }],
        },
      ],
    },
  },
  ListTransactions: {
    key: 66,
    versions: [0, 1],
    flexibleFrom: 0,
    request: { stateFilters: 'string[]', producerIdFilters: 'int64[]', durationFilter: 'int64 1+ =-1' },
    response: {
      ...outcome,
      unknownStateFilters: 'string[]',
      transactionStates: ['[]', { transactionalId: 'string', producerId: 'int64', transactionState: 'string' }],
    },
  },
} as const satisfies Record<string, Api>
