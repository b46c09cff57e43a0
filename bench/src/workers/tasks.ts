import { interleavedAsks } from '../actors/asks.js'
import { interleavedCreation } from '../actors/creation.js'
import { interleavedWorkload } from '../actors/interleaved.js'
import { skynetTimes } from '../actors/skynet.js'
import { startTimes } from '../actors/starts.js'
import { measureSmallPieces } from '../small/small-pieces.js'
import { bareAppendLatencies, barePreads, bareRecordWrites, bareWrites, spin } from './bare.js'
import { appendInLoop, putInLoop } from './closed-loop.js'
import { consumeLatenciesAgainstBare } from './consume.js'
import { heapOfSends } from './heap.js'
import { latenciesAgainstBare } from './latency.js'
import { produceInLockstep, produceInThread } from './produce.js'
import { produceToMany } from './produce-many.js'
import { randomReads } from './random-read.js'
import { readInThread } from './read.js'

/** The tasks that a benchmark thread can run. */
export const TASKS = {
  appendInLoop,
  bareAppendLatencies,
  barePreads,
  bareRecordWrites,
  bareWrites,
  consumeLatenciesAgainstBare,
  heapOfSends,
  interleavedAsks,
  interleavedCreation,
  interleavedWorkload,
  latenciesAgainstBare,
  measureSmallPieces,
  produceInLockstep,
  produceInThread,
  produceToMany,
  putInLoop,
  randomReads,
  readInThread,
  skynetTimes,
  spin,
  startTimes,
}

export type Tasks = typeof TASKS
export type TaskName = keyof Tasks

export interface TaskRequest {
  name: TaskName
  input: unknown
}

export type TaskReply = { ok: true; value: unknown } | { ok: false; error: Error }
