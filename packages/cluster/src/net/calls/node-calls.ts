import type { Attendance, DistantMember } from '@walrus-log/actors'
import type {
  PendingQuery,
  PendingReply,
  ScheduleReply,
  ScheduleRequest,
} from '@walrus-log/actors/internal/log/shared/schedule.js'
import {
  type AnswerMessage,
  type GroupChange,
  type GroupCursors,
  type History,
  isUint8Array,
  MEMBER_NAME_MAX,
  PARTITIONS_MAX,
  type PartitionSize,
  type TopicConfig,
  type TopicRequest,
  WalrusError,
} from '@walrus-log/core'
import type { BalanceStatus } from '../../balancing/status.js'
import { membersChange } from '../../controller/shapes.js'
import type { MembersChange, Proposed } from '../../raft/raft.js'
import type { ReplicaStatus } from '../../replication/replica-calls.js'
import type { Batches } from '../../replication/storage/replica-log.js'
import type { Outcome } from '../../replication/submission.js'
import type { Ends } from '../../replication/waiting-calls.js'
import * as z from '../../schema.js'
import type { Caller, Rights } from '../../security/access.js'
import type { ClusterMode, NodeSecurityStatus, Secured } from '../../security/status.js'
import type { NewToken, TokenListing } from '../../security/token-entries.js'
import type { Address, Hello, Places } from '../wire/messages.js'
import { pendingQuery, scheduleRequest } from './schedule-request.js'

// A new call needs a line in `NodeCalls`, in `FORMS` and in `RIGHTS_TABLE`, a method that answers it, and a caller.

/** What nodes ask one another, and `walrus cluster` asks any of them. */
export interface NodeCalls {
  // Of an operator.
  status(): ClusterStatus
  /** How many nodes have to join before others can have all of that node's replicas. */
  drain(node: number): number
  undoDrain(node: number): null
  remove(node: number): null
  /** `isForwarded`: by a node that takes this one for the planner. */
  balance(isForwarded: boolean): BalanceStatus
  setBalancing(isEnabled: boolean): null
  /** `loseFrom`: the operator agrees to lose the records from there on; null: nothing is done, but said what would be. */
  rescue(topic: string, partition: number, loseFrom: number | null): Rescue
  /** Makes this cluster the only one that writes to its object store. `acceptsLoss`: records whose objects are gone may be trimmed. */
  takeOverStore(acceptsLoss: boolean): Takeover
  /** This node's data threads. */
  threads(): ThreadStatus[]

  // Of an operator who has the secret. Each is safe to repeat, and is answered when the nodes that are up know the change.
  createToken(name: string, token: NewToken): null
  listTokens(): TokenListing[]
  /** Adds to the name's rights. Only `anonymous` need not exist. */
  grantRights(name: string, rights: Rights): null
  /** `isOlderOnly`: the name keeps its rights and its newest token. */
  revokeToken(name: string, isOlderOnly: boolean): null
  secure(isSecure: boolean): Secured

  // Of a node, to any other.
  security(): NodeSecurityStatus
  /** Answered when all of this node's threads know the tokens as they were at the time of the call. */
  refreshTokens(): null

  // To any port, also a data thread's. The connection itself answers these.
  probe(): null
  /**
   * Of a client: one `appendAll` for each partition, whose batches take `lengths[n]` bytes. Each result is an answer with `n` as its id.
   * Results that are ready before the last one come in `parts` messages, and the call's answer has the rest.
   */
  appendMany(partitions: string[], firsts: boolean[][], lengths: number[], batches: Uint8Array): AnswerMessage[]

  // Of a node that joins, or has moved.
  places(known: Places): Places
  join(joining: Hello & Address): Joined

  // Of the peer that leads those of the metadata.
  /** A change of the registers. */
  propose(data: Uint8Array): Proposed
  /** null: this peer does not lead now. */
  readIndex(): number | null
  changeMembers(change: MembersChange): Proposed

  // Of a partition's leader.
  copyStatus(partition: string): ReplicaStatus
  /** What Kafka's clients are told of the partition's end. null: this node has no Kafka port, or cannot tell now. */
  kafkaOffsets(topic: string, partition: number): { first: number; recordsEnd: number; end: number } | null

  // Of any replica.
  /** null: this node has none. */
  copyHere(partition: string): ReplicaStatus | null
  /** null: the replica has nothing there. */
  read(partition: string, from: number, bytesMax?: number): Batches | null

  // Of a client, to any node.
  /** As this node knows them. Answered at once, also without a majority. */
  nodes(): KnownNode[]
  topicConfigs(): TopicConfig[]
  /** Makes the topic where there is none. */
  openTopic(name: string, request: TopicRequest): TopicConfig
  /** The same, but rejects with `UNKNOWN_TOPIC` instead of creating the topic. */
  openExistingTopic(name: string, request: TopicRequest): TopicConfig
  /** Changes the topic that was created at `createdMs`, and may add partitions. Safe to repeat. */
  alterTopic(name: string, request: TopicRequest, createdMs: number): TopicConfig
  /** Rejects with `UNKNOWN_TOPIC`, also if the topic of that name was not made at `createdMs`. */
  whereIs(topic: string, createdMs?: number): Whereabouts
  /** For a client that knows the topics. null: this node does not know the partition, or it is deleted; `whereIs` says which. */
  leaders(partitions: string[]): (Leadership | null)[]
  /** Does nothing if the topic of that name was not made at `createdMs`. */
  deleteTopic(topic: string, createdMs: number): null

  // Of a client, to a partition's leader: others reject with `ASK_TIMEOUT`.
  /** Answered with the batch's offset when that is committed. */
  append(partition: string, batch: ClientBatch): number
  /** The same for batches that lie one behind the other, each with its `isFirst`. Answered when all are committed, or refused. */
  appendAll(partition: string, firsts: boolean[], batches: Uint8Array): Outcome[]
  /** Answered when the metadata says that the committed records before are forgotten. */
  trim(partition: string, before: number): Ends
  /** The same. Only its owner may trim the topic of a journal or of entities. */
  trimAs(partition: string, before: number, by: Trimmer): Ends
  /** Of the first committed record of that time or later; the end if there is none. */
  offsetOfTime(partition: string, timestampMs: number): number
  sizeOf(partition: string): PartitionSize
  /** Opens a producer's name with that epoch, or a newer one than any before. */
  openProducer(partition: string, producer: number, epochMin: number): OpenedProducer
  /** The same for a producer that has its epoch already. The answer has a higher one if it was fenced here. Safe to repeat. */
  resumeProducer(partition: string, producer: number, epoch: number): OpenedProducer
  /** With `beyond`: once there is a record at that offset, or after a while. */
  ends(partition: string, beyond: number | null): Ends
  /** `ends` and `read` in one call, for a reader at the end of the partition. */
  follow(partition: string, from: number, bytesMax: number): Followed

  // Of a backup.
  /** To any node: delays appends, `GET`s and trims for so long; 0 ends the hold with that id. See `WriteHold`. */
  holdWrites(id: number, ms: number): null
  /** To a partition's leader: its producers' table before that offset, as the bytes of a `.producers` file. null: that is trimmed. */
  producersAt(partition: string, offset: number): Uint8Array | null
  /** To a partition's leader: the offset below which compaction may have removed tombstones. */
  purged(partition: string): number

  // Of a client, to the leader of the cursors' partition: others reject with `ASK_TIMEOUT`.
  /** Answered when the member has other shares than it names, or after a second. null: it is not in its group yet. */
  attend(member: DistantMember): Attendance | null
  leave(member: number): null
  groups(topic: string | null): GroupCursors[]
  /** Resets or deletes cursors, or pauses or resumes; safe to repeat. false: nothing was done, because a new coordinator still waits for earlier members. */
  changeGroup(change: GroupChange): boolean

  // Of a client to any node, which asks the leader of `SCHEDULE_TOPIC` with the calls that end in `Here`. All are safe to repeat.
  schedule(request: ScheduleRequest): ScheduleReply
  scheduleHere(request: ScheduleRequest): ScheduleReply
  /** null: nothing was ever scheduled in the cluster. */
  scheduledCount(topic: string, createdMs: number): number | null
  /** To any node: the history of each of the topic's partitions, as of the call. */
  histories(topic: string, createdMs: number): History[]
  scheduledCountHere(topic: string, createdMs: number): number
  scheduledRecords(query: PendingQuery): PendingReply
  scheduledRecordsHere(query: PendingQuery): PendingReply

  shortenCursors(): number
  /** Of a node, for its clients' `GET`s. */
  take(partition: string, request: TakeRequest): Taken
  /** Of a rescue: groups get the partition's records from `to` on, if they have had any behind it. */
  rewindGroups(topic: string, partition: number, to: number): null
}

export interface Followed extends Ends {
  /** All batches from the requested offset up to `next`. Left out if they exceed `bytesMax` or 64 KiB, or if the node is busy. */
  batches?: Batches
}

export type Trimmer = 'owner' | 'user'

export interface ClientBatch {
  /** Closed, and stamped with zeros. */
  batch: Uint8Array
  /** All earlier batches of the producer were answered, or given up. */
  isFirst?: boolean
}

/** `epoch` is newer than any before it in the partition, where `lastSequence` is the last one that was accepted; -1: none was. */
export interface OpenedProducer {
  epoch: number
  lastSequence: number
}

/** Who has a topic's partitions. */
export interface Whereabouts {
  /** Stands for the topic's name in the keys of its partitions. */
  id: string
  createdMs: number
  holders: number[]
  /** By partition: other nodes that may be asked for its records. */
  followers: number[][]
}

/** Who has one partition. */
export interface Leadership {
  holder: number
  followers: number[]
  /** The lease's number, which only rises. */
  lease: number
}

/** The most partitions that one call of `leaders` may name. */
export const LEADERS_MAX = 4096

/** A node, and where clients reach it. */
export interface KnownNode extends Address {
  id: number
  /** Whether the node that was asked hears it. */
  isAlive: boolean
}

/** Calls whose rights depend on the node's state. Their methods are given the caller, unless that is a node, and finish the check. */
export type CallWithCaller = 'openTopic' | 'openExistingTopic' | 'attend' | 'leave'

/** The same where they are answered. */
export type NodeMethods = {
  [Name in Exclude<keyof NodeCalls, 'probe' | 'appendMany'>]: (
    ...args: Name extends CallWithCaller
      ? [...Parameters<NodeCalls[Name]>, caller?: Caller]
      : Parameters<NodeCalls[Name]>
  ) => ReturnType<NodeCalls[Name]> | Promise<ReturnType<NodeCalls[Name]>>
}

/** `catching up`: it does not have all that was committed while it was away, or no vote yet. */
export type NodeState = 'up' | 'catching up' | 'gone' | 'leaving' | 'draining'

/** What `walrus cluster status` prints. */
export interface ClusterStatus {
  /** Whether more than half of the nodes that vote answer the one that was asked: else nothing can be decided. */
  hasMajority: boolean
  /** Left out by an earlier version. */
  security?: ClusterMode
  nodes: {
    id: number
    address: string
    state: NodeState
    isLeader: boolean
    isVoter: boolean
    zone?: string
    /** Left out if the node does not answer, or runs an earlier version. */
    threads?: ThreadStatus[]
    /** The same. */
    security?: NodeSecurityStatus
  }[]
  /** `copiesWanted`: given enough nodes. */
  topics: { name: string; copiesWanted: number; partitions: PartitionStatus[] }[]
}

export interface ThreadStatus {
  /** 0 is the node's main thread. */
  thread: number
  /** The share of its time that it was busy lately, from 0 to 1. */
  load: number
  /** Its replicas, as `topic/partition`. */
  partitions: string[]
}

export interface PartitionStatus {
  partition: number
  holder: number
  /** The number of the newest one. */
  lease: number
  /** The same, for clients that know it by this name. */
  epoch: number
  copies: readonly number[]
  /** First offset that exists, and the one behind the last committed record; null: its partition leader does not answer. */
  first: number | null
  next: number | null
  /** Nodes whose replicas have not caught up. */
  behind: readonly number[]
  /** How many records each node lacks that has a replica, or is about to get one; a node is left out if that is unknown. */
  lags: Readonly<Record<number, number>>
}

export interface Takeover {
  url: string
  /** False: records would be lost, and nothing was changed. */
  isDone: boolean
  /** The offsets whose objects are gone; `next` is exclusive. */
  lost: { topic: string; partition: number; first: number; next: number }[]
}

/** A partition continues with one replica, because too few others are left. What that replica lacks is lost. */
export interface Rescue {
  /** Who has the replica: the longest one of those that answer. */
  node: number
  /** Where it ends, and the next lease begins. */
  end: number
  /** Records below it were acknowledged, as those who answer know. There may be more. */
  acknowledged: number
  /** Nodes that do not answer, and may have more. */
  silent: readonly number[]
  /** Nodes whose replicas cannot be used. */
  damaged: readonly number[]
  /** The log was trimmed after its live state was copied to its end, and the replica may have neither the originals nor the copies. */
  mayLoseOlder?: true
  /** Nodes whose earlier version is a reason for that. */
  outdated?: readonly number[]
}

export interface Joined {
  cluster: string
  places: Places
}

/** A node asks for the next entries of a topic. It repeats the request, by the same number, until it is answered. */
export interface TakeRequest {
  node: number
  generation: number
  /** Counts the requests of this incarnation of the node for the topic. */
  request: number
  /** The maximum number. */
  count: number
  /** Of the cursors' partition. */
  lease: number
}

/** Entries that are delivered to this caller only. If these are too few, there may be more. null: there is nothing newer. */
export type Taken = Uint8Array[] | null

const count = z.int().nonnegative()
const node = z.int().positive()
const address = { host: z.string(), port: count }
const hello = z.object({
  version: count,
  node: count,
  generation: count,
  disk: z.string(),
  cluster: z.string(),
  at: z.object(address).optional(),
})

const groupChange = z
  .object({
    group: z.string(),
    topic: z.string(),
    createdMs: count,
    cursors: z
      .array(z.object({ partition: count, generation: count.nullable(), offset: count.nullable() }))
      .max(PARTITIONS_MAX),
    isWhole: z.boolean(),
    pause: z.object({ isPaused: z.boolean(), generation: count }).optional(),
  })
  .refine(
    ({ cursors, pause }) => (cursors.length === 0) === (pause !== undefined),
    'either cursors or a pause are expected',
  )

const memberName = z.string().max(MEMBER_NAME_MAX).optional()
const holding = z.object({ partition: count, generation: count })
const member = z.object({
  id: count,
  group: z.string(),
  topic: z.string(),
  createdMs: count,
  from: z.union([z.enum(['start', 'end']), count]),
  ends: z.array(count).max(PARTITIONS_MAX).nullable(),
  shares: z
    .array(holding.extend({ isRevoked: z.boolean() }))
    .max(PARTITIONS_MAX)
    .nullable(),
  released: z.array(holding).max(PARTITIONS_MAX),
  isAssigned: z.boolean().optional(),
  partitions: count.max(PARTITIONS_MAX).optional(),
  identity: z.object({ host: memberName, pid: count.optional(), name: memberName }).optional(),
})

const patterns = z.array(z.string())
const rights = z.strictObject({
  produce: patterns,
  consume: patterns,
  admin: patterns,
  group: patterns,
  monitor: z.boolean(),
  operate: z.boolean(),
  askOnly: patterns.optional(),
})
const base64 = z.string().regex(/^[\w+/=-]{16,128}$/)
const scramKeys = z.strictObject({ salt: base64, iterations: z.int().positive(), storedKey: base64, serverKey: base64 })
const tokenKeys = z.strictObject({
  caKey: z.string().regex(/^[\w-]{44}$/),
  sha256: z.string().regex(/^[0-9a-f]{64}$/),
  scramSha256: scramKeys,
  scramSha512: scramKeys,
})
/** A thousand years, so that every expiry is a valid date. */
const LIFETIME_MS_MAX = 1000 * 365 * 24 * 3600 * 1000
const newToken = z.object({
  rights,
  keys: tokenKeys.nullable(),
  lifetimeMs: z.int().positive().max(LIFETIME_MS_MAX).nullable(),
  isAgain: z.boolean(),
})

/** The arguments that each call has: they come from a socket. */
const FORMS: { [Name in keyof NodeMethods]: z.ZodType } = {
  status: z.tuple([]),
  threads: z.tuple([]),
  drain: z.tuple([node]),
  undoDrain: z.tuple([node]),
  remove: z.tuple([node]),
  balance: z.tuple([z.boolean()]),
  setBalancing: z.tuple([z.boolean()]),
  takeOverStore: z.tuple([z.boolean()]),
  rescue: z.tuple([z.string(), count, z.union([count, z.null()])]),
  createToken: z.tuple([z.string(), newToken]),
  listTokens: z.tuple([]),
  grantRights: z.tuple([z.string(), rights]),
  revokeToken: z.tuple([z.string(), z.boolean()]),
  secure: z.tuple([z.boolean()]),
  security: z.tuple([]),
  refreshTokens: z.tuple([]),
  places: z.tuple([z.record(z.string(), z.object({ generation: count, ...address }))]),
  join: z.tuple([hello.extend(address)]),
  propose: z.tuple([z.custom<Uint8Array>(isUint8Array)]),
  readIndex: z.tuple([]),
  changeMembers: z.tuple([membersChange]),
  copyStatus: z.tuple([z.string()]),
  kafkaOffsets: z.tuple([z.string(), count]),
  copyHere: z.tuple([z.string()]),
  read: z.union([z.tuple([z.string(), count]), z.tuple([z.string(), count, count])]),
  nodes: z.tuple([]),
  topicConfigs: z.tuple([]),
  openTopic: z.tuple([z.string(), z.record(z.string(), z.unknown())]),
  openExistingTopic: z.tuple([z.string(), z.record(z.string(), z.unknown())]),
  alterTopic: z.tuple([z.string(), z.record(z.string(), z.unknown()), count]),
  whereIs: z.union([z.tuple([z.string()]), z.tuple([z.string(), count])]),
  leaders: z.tuple([z.array(z.string()).max(LEADERS_MAX)]),
  deleteTopic: z.tuple([z.string(), count]),
  trim: z.tuple([z.string(), count]),
  trimAs: z.tuple([z.string(), count, z.enum(['owner', 'user'])]),
  offsetOfTime: z.tuple([z.string(), z.int()]),
  sizeOf: z.tuple([z.string()]),
  append: z.tuple([
    z.string(),
    z.object({ batch: z.custom<Uint8Array>(isUint8Array), isFirst: z.boolean().optional() }),
  ]),
  appendAll: z.custom(isAppendAll, 'a partition, a boolean for each batch, and the batches are expected'),
  openProducer: z.tuple([z.string(), count, count]),
  resumeProducer: z.tuple([z.string(), count, count]),
  ends: z.tuple([z.string(), z.union([count, z.null()])]),
  follow: z.tuple([z.string(), count, count]),
  holdWrites: z.tuple([count, count.max(60_000)]),
  producersAt: z.tuple([z.string(), count]),
  purged: z.tuple([z.string()]),
  attend: z.tuple([member]),
  leave: z.tuple([count]),
  groups: z.tuple([z.string().nullable()]),
  changeGroup: z.tuple([groupChange]),
  schedule: z.tuple([scheduleRequest]),
  scheduleHere: z.tuple([scheduleRequest]),
  scheduledCount: z.tuple([z.string(), count]),
  histories: z.tuple([z.string(), count]),
  scheduledCountHere: z.tuple([z.string(), count]),
  scheduledRecords: z.tuple([pendingQuery]),
  scheduledRecordsHere: z.tuple([pendingQuery]),
  shortenCursors: z.tuple([]),
  take: z.tuple([
    z.string(),
    z.object({ node, generation: count, request: count, count: z.int().positive(), lease: count }),
  ]),
  rewindGroups: z.tuple([z.string(), count, count]),
}

/** By hand, because it is the most frequent call. */
function isAppendAll(args: unknown): boolean {
  if (!Array.isArray(args) || args.length !== 3 || typeof args[0] !== 'string' || !isUint8Array(args[2])) return false
  return Array.isArray(args[1]) && args[1].every((first) => typeof first === 'boolean')
}

/** Runs the method that another node names. Throws where there is none, or the arguments are not those that it has. */
export function runNodeCall(methods: Partial<NodeMethods>, name: string, args: readonly unknown[]): unknown {
  return methodOf(methods, name, args)(...args)
}

/** The method of that name, once it is certain that these are its arguments. */
export function methodOf(
  methods: Partial<NodeMethods>,
  name: string,
  args: readonly unknown[],
): (...args: readonly unknown[]) => unknown {
  if (!Object.hasOwn(FORMS, name) || !Object.hasOwn(methods, name)) {
    throw new WalrusError(
      'UNKNOWN_MESSAGE',
      `this node does not know the call '${name}'; retry when all nodes run the newer version of walrus`,
    )
  }
  const known = name as keyof NodeMethods
  const error = known === 'appendAll' && isAppendAll(args) ? undefined : FORMS[known].safeParse(args).error
  if (error) {
    const [{ path, message }] = error.issues
    throw new WalrusError(
      'INVALID_ARGUMENT',
      `invalid arguments for '${name}' (${path.join('.') || 'all of them'}: ${message}); run the same version of walrus on all nodes`,
    )
  }
  return methods[known] as (...args: readonly unknown[]) => unknown
}
