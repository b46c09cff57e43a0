import type { History, TopicConfig, TopicRequest } from '@walrus-log/core'
import type { AheadRequest, FillReply, FillRequest } from '../pool/tasks.js'
import type { SentClusterState } from '../shared/cluster-state.js'
import type { PendingQuery, PendingReply, ScheduleReply, ScheduleRequest } from '../shared/schedule.js'
import type { GroupAdminCalls, GroupCalls, GroupStats, KafkaGroupRequest } from './group-messages.js'
import type { TopicPlace } from './place.js'

/** Names an open topic. `slot` is its first partition's, so that a later topic of that name is not meant. */
export interface TopicSlot {
  topic: string
  slot: number
}

export interface TrimRequest extends TopicSlot {
  before: 'end' | number | { timestampMs: number }
  partition?: number
  /** Only its owner may trim the topic of a journal or of entities. */
  isOwner?: boolean
}

/** The range of offsets in a partition. */
export interface TrimmedPartition {
  /** The partition's number, starting at 0. */
  partition: number
  /** First offset that exists. */
  first: number
  /** One past the last acknowledged offset. */
  next: number
}

/** The size of a topic. */
export interface TopicStats {
  /** The topic's name. */
  topic: string
  /** The sum of the partitions' `records`. */
  records: number
  /** The uncompressed size in bytes. */
  bytes: number
  /** The size on disk in bytes. */
  storedBytes: number
  /** With an object store: the part of `storedBytes` that is on the local disk. */
  localBytes?: number | undefined
  /** The figures of each partition. */
  partitions: PartitionStats[]
  /** Scheduled records that are not appended yet. Left out if the log never had any. */
  scheduled?: number | undefined
  /** Consumer groups that have begun to read the topic. */
  groups: GroupStats[]
}

/** The size of a partition. */
export interface PartitionStats {
  /** The partition's number, starting at 0. */
  partition: number
  /** First offset that exists. */
  first: number
  /** One past the last acknowledged offset. */
  next: number
  /** `next - first`, which includes records removed by compaction. */
  records: number
  /** The uncompressed size in bytes. */
  bytes: number
  /** The size on disk in bytes, which is smaller if segments are compressed. */
  storedBytes: number
  /** With an object store: the part of `storedBytes` that is on the local disk. */
  localBytes?: number | undefined
  /** The number of segment files. */
  segments: number
}

/** Asks for a name of a producer. */
export interface OpenProducerRequest extends TopicSlot {
  name: string
  /** The one partition that is written to; null: all. */
  partition: number | null
  /** In a cluster: the producer is running with this epoch, and wants the partitions from this one on, which were added since. */
  resumed?: { epoch: number; from: number }
}

export interface OpenedProducer {
  id: number
  epoch: number
  /** By partition: the last sequence that was accepted of the name; -1 where none was, or where it is not opened. */
  lastSequences: number[]
}

/** Calls that the host answers, whichever thread they come from. */
export interface ControlCalls extends GroupCalls, GroupAdminCalls {
  /** With `create: false`, rejects with `UNKNOWN_TOPIC` instead of creating the topic. */
  openTopic(name: string, request: TopicRequest, create?: boolean): Promise<TopicPlace>
  /** Resolves when every thread can use the partitions that it has added. */
  alterTopic(topic: TopicSlot, request: TopicRequest): Promise<TopicConfig>
  /** A secured cluster lists only topics that the client has a right to. It rejects with `FORBIDDEN` rather than omit the `wanted` one. */
  topics(wanted?: string): Promise<TopicConfig[]>
  topicStats(topic: TopicSlot): Promise<TopicStats>
  /** The history of each partition, as of the call. */
  histories(topic: TopicSlot): Promise<History[]>
  deleteTopic(name: string): Promise<void>
  trim(request: TrimRequest): Promise<TrimmedPartition[]>
  openProducer(request: OpenProducerRequest): Promise<OpenedProducer>
  /** Of a log that others write: takes in what they had acknowledged before the call, in that topic at least. */
  refresh(topic: string): Promise<void>
  /** The same, and finds out whether the topic is gone, or its first records are; asked where a read of it has failed. */
  recheck(topic: string): Promise<void>
  /** Reads on a thread of the reader pool into memory that is shared. */
  fill(request: FillRequest): Promise<FillReply>
  ahead(request: AheadRequest): Promise<boolean>
  scheduledRecords(query: PendingQuery): Promise<PendingReply>
  /** Of a log that may be written. */
  schedule?: (request: ScheduleRequest) => Promise<ScheduleReply>
  /** Of a log that this process writes: see `KafkaListenerCalls`. */
  kafkaGroups?: (request: KafkaGroupRequest) => Promise<unknown>
  /**
   * Of a writing log with an object store: see `Walrus.stored`. A patient call has no time limit until the log closes. With
   * `changedTopic`, it ignores damage in other topics, and rejects with `UNKNOWN_OUTCOME`.
   */
  stored?: (isPatient: boolean, changedTopic?: string) => Promise<void>
  /** Of a log that is kept elsewhere, in place of these two. */
  fetch?: (request: FetchRequest) => Promise<FillReply>
  /** Of such a log: where the topic's partitions end as of the call, whatever is acknowledged while it is answered. */
  ends?: (topic: string) => Promise<number[]>
  /** Of such a log: its nodes and replicas. */
  clusterState?: () => Promise<SentClusterState | undefined>
  /** Of such a log: what backs it up. */
  backupTask?: () => Promise<{ module: string; data: unknown }>
}

/** Wants acknowledged batches from `offset` on, below the high watermark, in a run of the arena. */
export interface FetchRequest {
  slot: number
  offset: number
  /** Batches of earlier times may be left out. */
  timestampMs?: number
  highWatermark: number
  /** Waits up to so long for a record at `offset`. The high watermark of that moment then replaces `highWatermark`. */
  waitMs?: number
  into: { at: number; bytes: number }
}
