// A process with one contender of `actors-calls`. Each step but the warm-up measures one slice.

import { strictEqual } from 'node:assert/strict'
import { setMaxListeners } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { median } from '../figure.js'
import { answerSteps } from '../workers/steps.js'
import { CALLS_IN_FLIGHT, CONTENDERS, type ContenderName } from './contenders.js'

const BUFFER_BYTES = 1024 * 1024
/** Node's shortest timer, which allows up to 1,000 calls a second. */
const PACE_MS = 1
const LONG_CALL_MS = 100
const SHORT_CALLS = 10
const SHORT_CALL_MS = 2
const ABORTED_CALLS = 20
const ABORTED_CALL_MS = 20
/** By then, each thread is in its first call. */
const ABORT_AFTER_MS = 5
/** Work that continues after the pool answers again, such as a thread's start, counts for this long. */
const AFTERMATH_MS = 60

export interface Slice {
  callsPerSecond: number
  /** The median. */
  latencyMicroseconds: number
  /** Of all threads, per call. */
  cpuMicroseconds: number
}

interface Load<Answer> {
  callers?: number
  /** Each caller sleeps this long before each call. */
  pauseMs?: number
  call(caller: number): Promise<Answer>
  onAnswer(answer: Answer, caller: number): void
}

const { single, pool } = await CONTENDERS[process.argv[2] as ContenderName]()

function cpuMicrosecondsSince(before: NodeJS.CpuUsage): number {
  const { user, system } = process.cpuUsage(before)
  return user + system
}

async function runSlice<Answer>(sliceMs: number, load: Load<Answer>): Promise<Slice> {
  const { callers = 1, pauseMs = 0, call, onAnswer } = load
  const latenciesMs: number[] = []
  const cpuBefore = process.cpuUsage()
  const startMs = performance.now()
  async function runCaller(caller: number): Promise<void> {
    for (let nowMs = startMs; nowMs < startMs + sliceMs;) {
      if (pauseMs > 0) {
        await sleep(pauseMs)
        nowMs = performance.now()
      }
      const calledMs = nowMs
      onAnswer(await call(caller), caller)
      nowMs = performance.now()
      latenciesMs.push(nowMs - calledMs)
    }
  }
  await Promise.all(Array.from({ length: callers }, (_, caller) => runCaller(caller)))
  return {
    callsPerSecond: (1000 * latenciesMs.length) / (performance.now() - startMs),
    cpuMicroseconds: cpuMicrosecondsSince(cpuBefore) / latenciesMs.length,
    latencyMicroseconds: 1000 * median(latenciesMs),
  }
}

const ADDING: Load<number> = {
  call: (caller) => single.add(caller, 1),
  onAnswer: (sum, caller) => strictEqual(sum, caller + 1),
}

function ignoreAbort(error: Error): void {
  if (error.name !== 'AbortError') throw error
}

// A wrong answer ends this process with an unhandled rejection, which the parent reports.
const steps = {
  async warmUp(calls: number) {
    await pool?.pause(0)
    for (let call = 0; call < calls; call++) ADDING.onAnswer(await ADDING.call(call), call)
  },
  oneAtATime: (sliceMs: number) => runSlice(sliceMs, ADDING),
  inFlight: (sliceMs: number) => runSlice(sliceMs, { ...ADDING, callers: CALLS_IN_FLIGHT }),
  paced: (sliceMs: number) => runSlice(sliceMs, { ...ADDING, pauseMs: PACE_MS }),
  async moveBuffer(sliceMs: number) {
    let bytes = new Uint8Array(BUFFER_BYTES).fill(1)
    const expected = bytes.slice(0, 1)
    return runSlice(sliceMs, {
      call: () => single.stamp(bytes),
      onAnswer(answer) {
        strictEqual(bytes.length, 0, 'the buffer was copied instead of moved')
        expected[0]++
        strictEqual(answer[0], expected[0])
        strictEqual(answer.length, BUFFER_BYTES)
        bytes = answer
      },
    })
  },
  /** The time until the short calls are done. */
  async shortBehindLong() {
    const startMs = performance.now()
    const long = pool!.pause(LONG_CALL_MS)
    await Promise.all(Array.from({ length: SHORT_CALLS }, () => pool!.pause(SHORT_CALL_MS)))
    const ms = performance.now() - startMs
    await long
    return { ms }
  },
  /** The CPU time from the abort until shortly after the pool has answered two new calls. */
  async abort() {
    const controller = new AbortController()
    const { signal } = controller
    setMaxListeners(0, signal)
    const aborted = Array.from({ length: ABORTED_CALLS }, () => pool!.burn(ABORTED_CALL_MS, signal).catch(ignoreAbort))
    await sleep(ABORT_AFTER_MS)
    const cpuBefore = process.cpuUsage()
    controller.abort()
    await Promise.all([...aborted, pool!.burn(0), pool!.burn(0)])
    await sleep(AFTERMATH_MS)
    return { cpuMs: cpuMicrosecondsSince(cpuBefore) / 1000 }
  },
}

export type CallSteps = typeof steps

answerSteps(steps)
