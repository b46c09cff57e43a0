// A queue's requests and answers, and what its service needs from a host or node. Property names and the order of tuples are wire format.
//
//   worker:    `take`, one at a time, and `report`, one at a time; `save`, one at a time for each job; `wake` ends a take; `leave` is its last request
//   its relay: `beat`, one at a time; see `worker-relay.ts`
//
// Every request is safe to repeat. A job's *number* is the offset at which it was added.

import type { Region } from '@walrus-log/core'
import type { DueClock } from '../../../runtime/due-alarm.js'
import type { ScheduleTarget } from '../../schedule/protocol.js'

/** The header that holds a job's `JobHeader`. The record's key is the job's id. */
export const QUEUE_HEADER = 'walrus-queue'
/** Marks the headers of an add that has waited for the feature `revised-jobs`. It is not stored, so a copy of a record lacks it. */
export const MAY_REVISE = Symbol.for('walrus-log.may-revise')

/** Anyone may have written it, so an invalid field counts as absent. */
export interface JobHeader {
  tenant?: string | undefined
  priority?: number | undefined
  dueAt?: number | undefined
  retryMs?: readonly number[] | undefined
  /** The record takes its id from the job that has it. */
  replace?: boolean | undefined
  /** An occurrence is a duplicate while the previous one is unfinished. */
  overlap?: 'skip' | undefined
  /** In a dead letter: the job's number, and the sequence of the take in which it has failed. */
  failed?: [job: number, sequence: number] | undefined
}

/** The state of a job. */
export type JobState = 'waiting' | 'delayed' | 'running' | 'done' | 'failed' | 'cancelled'
/** A state's index is stored. */
export const JOB_STATES: readonly JobState[] = ['waiting', 'delayed', 'running', 'done', 'failed', 'cancelled']

/** `unfinished` lists three states as one, so that a job which moves between them is not missed. */
export type ListedState = JobState | 'unfinished'

/** A job is a suspect after this many crashes in a row. A suspect's grant always has this count, whatever the number of its crashes. */
export const SUSPECT_CRASHES = 2
/** A job fails after this many. With four, a crashing hook can fail the jobs beside it, and each of those failures calls it again. */
export const CRASHES_MAX = 5
/** 0.8.0 stored this in place of the crashes of a suspect that has one run left. */
const LAST_CHANCE = 50
export const isSuspect = (crashes: number): boolean =>
  (crashes >= SUSPECT_CRASHES && crashes < CRASHES_MAX) || crashes === LAST_CHANCE
/** Stored in place of a job's crashes if it has blocked its thread beyond `timeoutMs`. The next worker fails that attempt, and does not run it. */
export const TIMED_OUT = 100
/** The crashes that a stored count stands for. */
export const crashesIn = (stored: number): number =>
  stored >= TIMED_OUT ? 0 : stored >= LAST_CHANCE ? stored - LAST_CHANCE + CRASHES_MAX - 1 : stored
/** A thread that is blocked for this long is reported. Its jobs are taken back once it has been blocked for this much more than `timeoutMs`. */
export const LONG_BLOCK_MS = 5000
export const PRIORITY_MAX = 100
export const RESULT_BYTES_MAX = 1024 * 1024
export const PROGRESS_BYTES_MAX = 1024
/** The limit on a worker's `parallel`, and on the jobs that one request names, lists or clears. */
export const REQUEST_JOBS_MAX = 10_000
/** The limit on the `variants` of a queue's failure groups. As JSON, they fit into a request of the console. */
export const VARIANTS_MAX = 40_000
/** With so many jobs, finished ones included, `add` is refused. */
export const JOBS_MAX = 2_000_000
/** Leaves room for the jobs of callers that have yet to learn of the limit. Later jobs wait in the log until there is room in the index. */
export const INDEXED_JOBS_MAX = 1.05 * JOBS_MAX
/** The limit on `keepMax` and `keepFailedMax`, and on the failed jobs beyond which those with dead letters expire. So finished jobs alone never fill the index. */
export const KEPT_JOBS_MAX = 500_000
/** How many topics of its dead letters a queue remembers. */
export const LETTER_TOPICS_MAX = 8
/** Where workers without `deadLetters` write their letters while the queue `needsLetters`. */
export const overflowTopicOf = (queue: string): string => `${queue}.dead`

/** A worker's hooks, as bits. */
export const ON_DONE = 1
export const ON_FAILED = 2
/** After this time, a worker no longer waits for a call of its hook. */
export const HOOK_MS_MAX = 30_000

export const fullQueueRemedy = (topic: string): string =>
  `Add workers, lower keepMax, or remove jobs with 'walrus queue clear ${topic} STATE'`

export interface QueueSettings {
  concurrency: number
  concurrencyPerTenant: number
  ratePerSecond: number
  keepMs: number
  keepFailedMs: number
  keepMax: number
  /** Absent unless it was set. */
  keepFailedMax?: number
  keepBytesMax: number
  isPaused: boolean
  /** The topics to which its workers write dead letters, the latest last. Only the service sets it. */
  letterTopics?: string[]
}

/** The settings that a request may change. */
export type GivenSetting = Exclude<keyof QueueSettings, 'letterTopics'>

/** Names one outcome of a job, for which a hook is to be called. */
export type Notice = [job: number, finishedMs: number]
/** A notice for the worker that has run the job. */
export type OwnNotice = [...Notice, durationMs?: number]

/**
 * How one start of a job has ended. `'retried'` is a failure that another attempt follows, and `'failed'` the last one. A `'crashed'` job's worker has
 * died or fallen silent. A `'released'` job has returned to the queue without blame, as at a worker's deadline.
 */
export type AttemptOutcome = 'done' | 'retried' | 'failed' | 'postponed' | 'released' | 'cancelled' | 'crashed'
/** An outcome's index is stored. */
export const ATTEMPT_OUTCOMES: readonly AttemptOutcome[] = [
  'done',
  'retried',
  'failed',
  'postponed',
  'released',
  'cancelled',
  'crashed',
]
/** The upper bounds of a histogram's buckets, which a last one without a bound follows. A bucket's index is stored. */
export const ATTEMPT_BUCKETS_MS: readonly number[] = [
  10, 50, 250, 1000, 5000, 15_000, 60_000, 300_000, 900_000, 3_600_000, 14_400_000,
]
/** All attempts of a queue. A histogram is its sum in milliseconds, followed by each bucket's own count. Zeros at the end of an array are left out. */
export type AttemptTotals = [outcomes: number[], waited: number[], ran: number[], repeatedCrashes: number]

/** The attempts that have ended in one minute. The durations are those of the done and failed jobs. */
export interface JobMinute {
  startMs: number
  done: number
  failed: number
  retried: number
  ranMs: number
  longestMs: number
}

/** Minutes without such attempts are left out. Before `sinceMs`, when the service began, they have only the finished jobs that were kept then. */
export interface RecentJobs {
  sinceMs: number
  minutes: JobMinute[]
}

/** A job's result in the topic's codec, or its last error. Only a stored note has `saved`, and its error is then empty if it has none. */
export type JobNote = Uint8Array | [error: string, stack: string | null, saved?: Uint8Array] | null

export type JobRecord = [id: string, timestampMs: number, headers: Uint8Array | null, value: Uint8Array | null]

/**
 * One start of a job. `record` is null if it is damaged. The outcome repeats `mark`, which is derived from the job's id: if the log loses its end, an
 * offer can give another job the same number and lease.
 */
export type Grant = [
  job: number,
  tries: number,
  crashes: number,
  record: JobRecord | null,
  mark: number,
  saved?: Uint8Array,
]

/** `release` returns the job without blame. */
export type OutcomeKind = 'done' | 'failed' | 'retry' | 'postpone' | 'release'
export const OUTCOME_OF_KIND = {
  done: 'done',
  failed: 'failed',
  retry: 'retried',
  postpone: 'postponed',
  release: 'released',
  crash: 'crashed',
} as const satisfies Record<OutcomeKind | 'crash', AttemptOutcome>
/**
 * A `culprit` has blocked its thread beyond its time limit. With `crash`, its worker closes after an uncaught error.
 */
export type Blame = 'culprit' | 'crash'
/** `sequence` is that of the take that was granted the job. Only a `release` has `blame`, and a service of 0.9.0 takes null for one. `letterTopic` has a failed job's dead letter. `ranMs` is the handler's own time, which 0.9.0 does not send. */
export type Outcome = [
  job: number,
  sequence: number,
  kind: OutcomeKind,
  delayMs: number,
  note: JobNote,
  mark?: number,
  blame?: Blame | undefined,
  letterTopic?: string | undefined,
  ranMs?: number,
]

/** A worker's complete state. It waits until there is news. */
export interface TakeRequest {
  worker: number
  /** Rises with each take. */
  sequence: number
  parallel: number
  /** The jobs whose handlers run. */
  running: number[]
  /** The jobs that were aborted, or whose outcomes are not acknowledged yet. */
  ending: number[]
  /** The last `TakeReply.hasSuspects`. */
  knowsSuspects: boolean
  /** Whether the worker may run a suspect now. Such a take waits only briefly. */
  takesSuspect: boolean
  /** Set while it closes, unless that is for an uncaught error. */
  isClosing?: boolean | undefined
  /** Set by workers that know `TIMED_OUT`. While any worker lacks it, the service itself fails a culprit's attempt. */
  knowsBlocks?: boolean | undefined
  /** The hooks for which it takes notices. */
  hooks?: number | undefined
  /** Its option `deadLetters`, which may also have the letters of workers that did not report them. */
  letterTopic?: string | undefined
  /** The last error, while every call of its `workBatch` fails. No job stores it, because none loses an attempt. */
  outage?: string | undefined
  /** What is full, while its jobs wait for room. */
  shortage?: string | undefined
}

export interface ReportRequest {
  worker: number
  outcomes: Outcome[]
  progress: [job: number, progress: Uint8Array][]
  hooks?: number | undefined
  /** The notices whose hooks have ended. */
  heard?: Notice[] | undefined
  /** Set if a hook has met a full disk, and will be called again. The worker then keeps its notices. */
  awaitsRoom?: boolean | undefined
  /** See `TakeRequest`. */
  isClosing?: boolean | undefined
}

/** A heartbeat. Its optional fields are repeated for as long as they are true, so a lost one does no harm. */
export interface BeatRequest {
  worker: number
  host: string
  pid: number
  /** The worker has started so many jobs of this take, and will never start the others. */
  withdrawn?: [sequence: number, started: number] | undefined
  blocked?: Block | undefined
}

/** The worker's thread has been blocked for `LONG_BLOCK_MS`. */
export interface Block {
  /** Only the jobs of the takes up to this one are meant. */
  sequence: number
  /** Whether they are taken back. Cancelled ones always are. */
  isOver: boolean
  /** The number of the job that blocks the thread; null if it is another worker's; `'unknown'` if it may be any job. */
  culprit: number | null | 'unknown'
}

export interface TakeReply {
  /** `Grant[]` in msgpack, so that the threads on the way copy one buffer, unless the worker runs in the service's thread. */
  grants: Uint8Array | Grant[] | null
  lost: number[]
  cancelled: number[]
  /** Whether a suspect could start now. */
  hasSuspects: boolean
  /** Set if the service did not know the worker, and so has none of its progress. */
  isFirst: boolean
  /** Always set, and only for workers of 0.9.0, which otherwise blame no job for a block. */
  knowsBlocks?: boolean | undefined
  /** Set if it has jobs, and more still wait than all workers have slots. */
  isBehind?: true
  /** Set if so many jobs have failed that the next ones need dead letters, even if the worker has no `deadLetters`. */
  needsLetters?: true
  /** Finished jobs for the worker's hooks, which another worker has run, or has not confirmed. */
  notices?: SentJob[] | undefined
}

export interface SentJob {
  job: number
  state: JobState
  attempts: number
  /** The crashes in a row of an unfinished job, if any. */
  crashes?: number
  /** When it became ready, is due, has started or has finished. */
  timeMs: number
  /** In msgpack. */
  progress: Uint8Array | null
  /** Null if it is damaged, or was not asked for. */
  record: JobRecord | null
  note: JobNote
  /** In msgpack. */
  saved?: Uint8Array
  /** Whether the note is damaged. */
  isNoteLost: boolean
  /** Whether it still runs, although it was cancelled. */
  isCancelling?: boolean
  /** Set if it still runs, although it was replaced or removed. */
  isSuperseded?: true
  /** How long the last attempt of a finished job took, if that is known. */
  durationMs?: number
}

/** Failed jobs whose errors are alike. `error` and `id` are those of one. */
export interface FailureGroup {
  group: string
  count: number
  firstMs: number
  lastMs: number
  error: string
  id: string | null
  /** The hashes of the rare groups that have joined it. See `FailureGroups`. */
  variants?: number[]
}

/** Selects failed jobs. `error` is a part of their error, and `group` and `variants` are those of a `FailureGroup`. */
export interface FailureFilter {
  error?: string | undefined
  group?: string | undefined
  variants?: number[] | undefined
  tenant?: string | undefined
}

/** Orders a list by `SentJob.timeMs` first, and then by number. A service of 0.9.0 ignores it. */
export interface TimeOrder {
  byTime?: boolean | undefined
  /** The time of the job that `after` names. */
  afterMs?: number | undefined
}

export interface SentCounts {
  /** In the order of `JOB_STATES`. */
  counts: number[]
  isPaused: boolean
  /** The jobs below this offset are counted. */
  seen: number
}

export interface SentStatus extends SentCounts {
  settings: QueueSettings
  /** Whether adds are refused, because the disk is full. */
  isDiskFull?: boolean
  /** The time of the counts. */
  nowMs: number
  /** Whether further jobs wait in the log, because the index is full. */
  isFull: boolean
  /** When the job that has waited longest became ready. */
  waitingSinceMs: number | null
  oldestRunning: { id: string | null; startedMs: number; worker: number } | null
  /** The longest duration among the latest done jobs. Omitted by a read-only log. */
  usualMs?: number | null
  /** `host` and `pid` are null until the worker has reached this service. `blockedMs` is set if its thread has not answered for `LONG_BLOCK_MS`. */
  workers: {
    id: number
    host: string | null
    pid: number | null
    parallel: number
    running: number
    blockedMs?: number
    /** See `TakeRequest`. */
    outage?: string
    shortage?: string
  }[]
  attempts?: AttemptTotals | undefined
  /** Only if `recentMs` was given, and not from a read-only log. */
  recent?: RecentJobs | undefined
}

/** By `op`: a request's fields, and its answer. */
export interface QueueCalls {
  /** Null if the take is out of date. */
  take: [TakeRequest, TakeReply | null]
  /** Answers the outcomes for which the worker calls its own hooks. Null if it has none. */
  report: [ReportRequest, OwnNotice[] | null]
  /**
   * Stores a running job's state, in msgpack. It is fenced like an `Outcome`, and answers false without the lease. `number` rises with each save of
   * one start, so that a late repeat restores no older state.
   */
  save: [{ worker: number; job: number; sequence: number; mark: number; number: number; saved: Uint8Array }, boolean]
  /** Ends the takes up to `sequence`. */
  wake: [{ worker: number; sequence: number }, null]
  /** Waits for as long as the worker has no job. The answer may name a take whose jobs the worker seems not to have started. */
  beat: [BeatRequest, number | null]
  /** The worker will never start any job of this take. Of Walrus's workers, only those of 0.9.0 send it. */
  withdraw: [{ worker: number; sequence: number }, null]
  leave: [{ worker: number; isCrash: boolean }, null]
  /** For each offset, whether its record became a job. Null if that is not known. A further `false` follows if the queue has `JOBS_MAX` jobs. */
  areNew: [{ offsets: number[] }, (boolean | null)[]]
  /** An offset below which no job has this id, or -1. It needs no turn. Only a plain log is asked, while the record is being synced. */
  freeAt: [{ id: string }, number]
  get: [{ id: string }, SentJob | null]
  /** Waits a limited time for the job to finish, and then answers `'again'`. `caller` is a random id. */
  result: [{ id: string; caller: number }, SentJob | null | 'again']
  /** Ends the caller's waits for results. */
  forget: [{ caller: number }, null]
  /** Spares the jobs whose numbers are above `job`, so that a late repeat cancels no replacement. */
  cancel: [{ id: string; job?: number | undefined }, boolean]
  /**
   * `job` and `timeMs` are from a `get`, so that a repeat does not revive the job twice. With `mayWait`, it waits a limited time until a worker has
   * the job's notice, and otherwise answers `'again'`.
   */
  retry: [{ id: string; job: number; timeMs: number; mayWait?: boolean | undefined }, boolean | 'again']
  /**
   * Retries the jobs beyond `after` that had failed at a status with this `seen` and `nowMs`, and looks at no more than `limit`. The answer's `after`
   * is null at the end. It waits like `retry`. A queue with `letterTopics` also names the retried `jobs`.
   */
  retryAll: [
    FailureFilter & { before: number; countedMs: number; limit: number; after: number | null },
    { count: number; after: number | null; jobs?: [job: number, mark: number][] } | 'again',
  ]
  /**
   * Makes these jobs due now, and answers how many were still delayed until their `timeMs`. So a repeat shortens no later delay.
   */
  retryDelayed: [{ jobs: [job: number, timeMs: number][] }, number]
  /** Groups up to `limit` failed jobs beyond `after`. */
  failures: [
    { tenant?: string | undefined; limit: number; after: number | null },
    { groups: FailureGroup[]; after: number | null },
  ]
  /** The number of the job with this id, or -1. A change that names it spares a later job, however late it is repeated. */
  find: [{ id: string }, number]
  /** Removes the job with this id if its number is `job`. Answers whether any job had the id. */
  remove: [{ id: string; job: number }, boolean]
  /** Records the feature that `replace`, `remove`, `overlap` and `keepFailedMax` need. The host does that, and no service starts. */
  useRevisions: [object, null]
  /** The same for `save`, with a worker's right. */
  useSaves: [object, null]
  counts: [object, SentCounts]
  /**
   * `recentMs` asks for the counts by minute of that last span, of which a day is kept. `probes` ends the takes that have long been waiting, so that a
   * later status shows the idle workers that are blocked.
   */
  status: [{ recentMs?: number | undefined; probes?: boolean | undefined }, SentStatus]
  /** Unfinished jobs are listed by rising number, and finished ones by falling number, beyond `after`. Large jobs shorten the list. */
  list: [
    { state: ListedState; limit: number; after: number | null; tenant?: string | undefined } & TimeOrder,
    SentJob[],
  ]
  /** Removes some of the jobs whose numbers are below `before`, and answers how many. */
  clear: [{ state: JobState; before: number }, number]
  /** Like `clear`, but only for the jobs that a status with this `seen` and `nowMs` has counted. */
  clearCounted: [{ state: JobState; before: number; countedMs: number | null }, number]
  /** The service's time. It needs no replay. */
  clock: [object, number]
  settings: [object, QueueSettings]
  configure: [{ settings: Partial<QueueSettings> }, null]
}

export type QueueOp = keyof QueueCalls
export type QueueOperation<Op extends QueueOp = QueueOp> = { [Each in Op]: { op: Each } & QueueCalls[Each][0] }[Op]
export type QueueAnswer<Op extends QueueOp> = QueueCalls[Op][1]
export type QueueRequest<Op extends QueueOp = QueueOp> = ScheduleTarget & QueueOperation<Op>

/** The requests that wait for news, and so need no timeout while the service is reachable. */
export const isQueuePoll = ({ op }: { op: string }): boolean => op === 'take' || op === 'beat' || op === 'result'

/** The requests that record the feature `revised-jobs`. */
export const isFeatureRequest = <Request extends { op: string }>(
  request: Request,
): request is Extract<Request, { op: 'useRevisions' | 'useSaves' }> =>
  request.op === 'useRevisions' || request.op === 'useSaves'

/** The requests whose outcome matters to the application if it is unknown. */
export const isQueueChange = ({ op }: { op: string }): boolean => CHANGES.includes(op)
const CHANGES = ['cancel', 'retry', 'retryAll', 'retryDelayed', 'remove', 'clear', 'clearCounted', 'configure']

/** Asks the process's relay to keep a worker alive. It is answered when the worker has left. See `WorkerWords` for `wordAt`. */
export interface AttendRequest extends ScheduleTarget {
  op: 'attend'
  worker: number
  /** The slot of the worker's thread. */
  client: number
  wordAt: number
  timeoutMs?: number | undefined
  /** Whether its jobs have threads of their own, so that they cause no block. */
  hasThreads?: boolean | undefined
  host: string
  pid: number
}

/** What a thread asks of its host. `ended` reports that a thread has ended without closing. */
export type RelayedRequest = QueueRequest | AttendRequest | { op: 'ended'; client: number }

/** Whole, verified batches in bytes [from, to) of `region`. Damaged ones are left out. `next` is the offset at which to continue. */
export interface QueueBatches {
  region: Region
  from: number
  to: number
  next: number
  /** If the batches are in a file: the segment's base offset, and the position in it of the region's byte 0. */
  place?: [segment: number, position: number] | undefined
}

/** The queue's one partition. Anyone appends jobs to it, but only the service appends entries. */
export interface QueueLog {
  /** The first offset, as of the opening or later. */
  readonly first: number
  /** The high watermark. It covers every acknowledged append. Throws `UNKNOWN_TOPIC` once the topic is deleted. */
  end(): number | Promise<number>
  /** Calls `wake` once, asynchronously, when the end passes `offset` or the topic is deleted. Returns a function that cancels this. */
  watch(offset: number, wake: () => void): () => void
  /** Calls `use` with about `bytesMax` of batches, starting with the one that contains `offset`. They are valid only during that call. */
  read<Result>(offset: number, bytesMax: number, use: (batches: QueueBatches) => Result): Promise<Result>
  /**
   * Calls `use` with ranges of segments, one after the other, which take up `bytes`. Each is three numbers: the segment, a position and a length. Nothing
   * is verified, and a range that cannot be read may contain anything.
   */
  readRanges?(ranges: readonly number[], bytes: number, use: (region: Region) => void): Promise<void>
  /**
   * Appends a closed batch of one record under `QUEUE_PRODUCER_ID`, and resolves to its offset. With `isSynced`, it waits for a sync whatever the
   * topic's durability. It must not succeed after another service has opened the log.
   */
  append(batch: Uint8Array, isSynced: boolean): Promise<number>
  /** Call after `append`. Resolves once that has had its chance to reach the other replicas, which other work of this thread would delay. */
  untilSent?(): Promise<void>
  trim(before: number): Promise<void>
  /** The space that the partition has set aside for entries. `watch` also wakes when the disk becomes full, or has room again. */
  readonly reserve?: {
    /** What is left of it on a full disk; undefined while the disk has room. */
    readonly roomBytes: number | undefined
    /** Takes up the space that has become free. Never rejects. */
    refill(): Promise<void>
  }
  close(): void
}

export interface QueuePort {
  readonly clock: DueClock
  /** A monotonic time with fractions. Without it, entries are not paced, which suits a clock that may stand still. */
  readonly nowMs?: (() => number) | undefined
  /** Resolves once every entry of an earlier service is either below the end, or will never be. Rejects unless the topic is a queue. */
  openLog(target: ScheduleTarget): Promise<QueueLog>
  /** Whether a worker that held jobs under an earlier service is known to be dead. `process` is what `handle` was given with its requests. */
  isGone(worker: number, process: number): boolean
  /** Whether the worker runs in the service's thread. Default: none does. */
  isHere?(worker: number): boolean
  /** The interval of checks. Without it, no worker is ever taken for dead or blocked, and a `result` waits without a limit. */
  readonly tickMs: number | undefined
  /** For how many checks a worker of an earlier service may stay silent. Default: as for any other worker. */
  readonly claimTicks?: number | undefined
  /** The longest wait of a `take` or a `beat`. Default: no limit. */
  readonly pollMs?: number | undefined
  /** Reports a failure of a service, or damage that it has skipped. */
  onFailed(what: string, error: Error): void
  /** Reports that a queue is about to run out of room, or has, or has dropped something for lack of it. */
  onWarning(message: string): void
  /** Lets simulations lower the thresholds for checkpoints and trims; see a node's `Machine.sooner`. */
  readonly sooner?: ((amount: number) => number) | undefined
  /** Lets simulations lower `INDEXED_JOBS_MAX`, and with it the limit on failed jobs. */
  readonly jobsMax?: number | undefined
}

/** The usual `QueuePort.tickMs`. */
export const QUEUE_TICK_MS = 1000
