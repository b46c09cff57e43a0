// Between a handler's child process and its parent. Both make calls, over one pipe.
//
//   parent:  `load`, once; then the handler's calls, one at a time, each perhaps followed by `abort`; `stop`, when no call is running
//   child:   the calls of its `walrus`, at any time; `progress` and `save`, which name their call, because a handler can use its context
//            after it has returned; `failing`, just before an uncaught error ends it
//
// The child's watchdog has a second pipe, the lifeline. The parent sends the number of calls that the child had begun before the running one, as a
// single byte, to ask whether it is blocked. The watchdog sends a sentence that says why it ends the process.

import type { Codec, EncodedError } from '@walrus-log/core'
import type { StageKind } from '../../log/groups/each/stage-options.js'
import type { EncodedJob } from '../../log/queue/batch-context.js'
import type { TraceHeaders } from '../../runtime/tracing/trace-headers.js'
import type { Answer, JobStart } from '../job-messages.js'

/** The child's ends of the two pipes. */
export const CHANNEL_FD = 3
export const LIFELINE_FD = 4

/** Is `1` in a child. Its preloads cannot tell otherwise, because `isMainThread` is true. */
export const CHILD_VARIABLE = 'WALRUS_HANDLER_PROCESS'

export interface WatchdogData {
  /** 0 means no limit. */
  memoryBytesMax: number
  /** Has one element: how many calls the main thread has begun, modulo 256. */
  begun: Uint8Array
}

export type Trace = TraceHeaders | null

/** A value in the encoding of actors' messages. */
export type SentArgs = [encoding: number, bytes: Uint8Array]

export interface LoadRequest {
  kind: StageKind | 'work'
  url: string
  args: SentArgs | null
  source: { name: string; codec: Codec }
  directory: string
}

/** A job's encoded result, or why it cannot be stored. */
export type SentResult = Uint8Array | null | { error: EncodedError }

export type SentPositions = [positions: [number, string][], previous: [number, string | null][]]

/** The calls that run the module's code. `records` and the outputs are laid out by `sent-records.ts`. */
export interface HandlerCalls {
  each(records: Uint8Array, attempt: number, trace: Trace): void
  /** Both answer with the outputs, or with the message of a `ReturnedOutput`. */
  transform(records: Uint8Array, attempt: number, trace: Trace): Uint8Array | string
  transformBatch(records: Uint8Array, trace: Trace): Uint8Array | string
  /** Answers whether the handler has used positions. */
  eachBatch(records: Uint8Array, attempt: number, positions: SentPositions, trace: Trace): boolean
  positions(): string[]
  work(...start: JobStart): Exclude<Answer, Error> | SentResult
  workBatch(jobs: EncodedJob[], trace: Trace): SentResult[] | undefined
}

export interface ChildCalls extends HandlerCalls {
  /** Answers with the names of the module's exports, and why a hook is not called, if one is not. */
  load(request: LoadRequest): { exported: string[]; warning: string | undefined }
  abort(reason: EncodedError): void
  /** Answers with what went wrong in `onStop`, if anything. The child then exits. */
  stop(): string | undefined
}

/** `number` stands for the topic or the queue in later calls and in outputs. */
export interface Opened {
  number: number
  codec: Codec
  isQueue: boolean
}

/** Values are in their topic's codec. `options` and `headers` are in msgpack. */
export interface LogCalls {
  open(kind: 'topic' | 'queue', name: string, options: Uint8Array): Opened
  /** The child has dropped what it got with this number. */
  forget(number: number): void
  append(
    topic: number,
    value: Uint8Array | null,
    headers: Uint8Array | undefined,
    options: Uint8Array,
    trace: Trace,
  ): unknown
  add(queue: number, input: Uint8Array | null, options: Uint8Array, trace: Trace): unknown
}

export interface ParentCalls extends LogCalls {
  progress(call: number, progress: Uint8Array): void
  /** Answers null once the state is stored. */
  save(call: number, state: Uint8Array): { error: EncodedError; isAborted: boolean } | null
  failing(error: EncodedError): void
}
