// Between a worker's thread and the thread of one of its jobs.
//
//   worker:  `load`, once; then `run` or `runBatch`, one at a time; `abort`, after which the thread is ended
//   job:     `progress` and `save`, at any time. They name their call, because a handler can use its context after it has returned

import type { Codec } from '@walrus-log/core'
import type { EncodedResults } from '../log/queue/batch-context.js'
import type { TraceHeaders } from '../runtime/tracing/trace-headers.js'
import type { ActorRef } from '../system/kernel/ref.js'
import type { ModuleRunner, ModuleUser } from './handler-thread.js'
import type { Thrown } from './remote-call.js'

export interface RunnerArgs extends ModuleUser {
  topic: { name: string; codec: Codec }
  inbox: ActorRef<WorkerInbox>
}

/** The trace is an argument, because a traced message would add two spans to the job's. */
export type JobStart = [
  call: number,
  id: string,
  tenant: string | null,
  attempt: number,
  saved: Uint8Array | null,
  input: Uint8Array | null,
  trace: TraceHeaders | null,
]

/** What `encodeResult` has returned, the delay of `postpone`, or what the handler has thrown. */
export type Answer = Uint8Array | null | Error | number | [thrown: Thrown]

export type SentBatchJob = [id: string, tenant: string | null, attempt: number, input: Uint8Array | null]

export type BatchAnswer = { results: NonNullable<EncodedResults> | null } | [thrown: Thrown]

export interface JobRunner extends ModuleRunner {
  run(...start: JobStart): Promise<Answer>
  runBatch(jobs: SentBatchJob[]): Promise<BatchAnswer>
  abort(reason: Error): void
}

export interface WorkerInbox {
  progress(call: number, progress: Uint8Array): void
  /** Answers null once the state is stored. */
  save(call: number, state: Uint8Array): Promise<{ error: Error; isAborted: boolean } | null>
}
