// The child processes of a module with `isolation: 'process'`. Runs in the caller's thread.
//
// A child runs one call at a time, so its end has one suspect, and is an ordinary failure of that call. No crash guard is involved.
//
// Invariants: a call settles only after its handler has returned or its process is gone; a call is blamed only for a child that has run no
// other; a child is in `#idle` only between calls; each child is in `#all` until it is gone.

import { backoffMs, encodeError, type Timer, unlessAborted, WalrusError, whenAborted } from '@walrus-log/core'
import { timeoutError } from '../../log/handlers/verdict.js'
import type { JobRun } from '../../log/queue/job-run.js'
import { inNoContext } from '../../runtime/async-context.js'
import { withinDeadline } from '../../runtime/deadline.js'
import { type HandlerProcess, handlerProcesses } from '../../runtime/handler-processes.js'
import type { HeapLimits } from '../../runtime/heap-limits.js'
import { spawnFailed } from '../../runtime/threads/module-loader.js'
import { emitWarning, isWorthWarning } from '../../runtime/threads/thread-warnings.js'
import { after, setImmediate } from '../../runtime/timers.js'
import { FLUSH_MS_MAX } from '../../system/threads/flush-spans.js'
import { BEGIN_MS_MAX, GRACE_MS, LOAD_GRACE_MS, LOAD_MS_MAX, type ModuleUser, STOP_MS_MAX } from '../handler-thread.js'
import type { Walrus } from '../walrus.js'
import { Child, Ended } from './child.js'
import { type ChildCommand, childCommand } from './child-command.js'
import type { LoadRequest } from './messages.js'
import { packArgs } from './sent-args.js'

/** The pause after a process could not be started. */
const PAUSE_MS_MIN = 100
const PAUSE_MS_MAX = 10_000
/** A call's signal is only asked for once the call has run this long, because creating one costs as much as a short call. */
const UNWATCHED_MS = 10

export interface ProcessesSpec extends ModuleUser, Pick<LoadRequest, 'kind' | 'url' | 'source'> {
  walrus: Walrus
  args: unknown
  /** How many are started at first. A call that finds none idle starts another. */
  count: number
  /** How many stay although they are idle, and after how long the others end. */
  kept: number
  idleMs: number
  /** Counts from when a child is sent the call. */
  timeoutMs: number | undefined
  memoryBytesMax: number | undefined
  resourceLimits: HeapLimits | undefined
}

/** The context of a handler's call, whose signal may be created on first use. */
export interface Caller {
  readonly signal: AbortSignal
}

export class ModuleProcesses {
  /** The names of the module's exports. */
  exported: string[] | undefined
  readonly #spec: ProcessesSpec
  readonly #command: ChildCommand
  readonly #request: LoadRequest
  readonly #all = new Set<Child>()
  /** The last one is used first, so that the others end. */
  readonly #idle: { child: Child; timer: Timer | undefined }[] = []
  readonly #loading = new Set<Child>()
  readonly #stopping = new Set<Child>()
  /** The functions that abort the running calls. */
  readonly #aborts = new Set<(reason: unknown) => void>()
  readonly #closing = new AbortController()
  #closed: Promise<void> | undefined
  /** The failed starts in a row. */
  #failures = 0

  /** Throws `INVALID_ARGUMENT`. */
  constructor(spec: ProcessesSpec) {
    const { kind, url, source, args, walrus } = spec
    this.#spec = spec
    this.#command = childCommand(spec.memoryBytesMax, spec.resourceLimits)
    this.#request = { kind, url, source, args: args === undefined ? null : packArgs(args), directory: walrus.directory }
  }

  /** Rejects with `SPAWN_FAILED`, or with `CLOSED` at the close. */
  async start(): Promise<void> {
    const starts = Array.from({ length: this.#spec.count }, async () => this.#release(await this.#load()))
    await unlessAborted(this.#closing.signal, Promise.all(starts))
  }

  async #load(isRepeated = false): Promise<Child> {
    const { url, walrus } = this.#spec
    let child: Child | undefined
    try {
      child = this.#spawn(walrus)
      this.#loading.add(child)
      const loading = child.channel.ask('load', this.#request)
      if (!(await withinDeadline(loading, LOAD_MS_MAX)))
        throw spawnFailed(url, `it did not load within ${LOAD_MS_MAX / 1000} s`)
      const { exported, warning } = await loading
      if (warning !== undefined && this.exported === undefined) this.#warnOfModule(warning)
      this.exported = exported
      this.#failures = 0
      return child
    } catch (error) {
      child?.kill()
      await child?.ended
      // A service manager has signalled every process, before this one could ignore that.
      const isSignalled = error instanceof Ended && (error.signal === 'SIGTERM' || error.signal === 'SIGINT')
      if (isSignalled && !isRepeated && !this.#closing.signal.aborted) return this.#load(true)
      if (error instanceof Ended)
        throw spawnFailed(url, `its process ended while it was loading: ${error.how}`, error.cause)
      if (child !== undefined) throw error
      throw spawnFailed(url, `its process could not start: ${encodeError(error).message}`, error)
    } finally {
      this.#loading.delete(child!)
    }
  }

  #spawn(walrus: Walrus): Child {
    // The pipes' events would otherwise run in the context of the call that has needed the child.
    const child = inNoContext(() => new Child(this.#command, walrus))
    const describe = (): HandlerProcess => ({
      pid: child.pid,
      handler: this.#spec.subject,
      state: this.#stateOf(child),
      calls: child.calls,
    })
    this.#all.add(child)
    handlerProcesses.add(describe)
    void child.ended.then(({ how }) => {
      handlerProcesses.delete(describe)
      this.#all.delete(child)
      this.#stopping.delete(child)
      if (this.#leaveIdle(child)) this.#warn(`has lost an idle process: ${how}`)
    })
    return child
  }

  #stateOf(child: Child): HandlerProcess['state'] {
    if (child.isEnding || this.#stopping.has(child)) return 'stopping'
    if (this.#loading.has(child)) return 'loading'
    return this.#idle.some((idle) => idle.child === child) ? 'idle' : 'busy'
  }

  /**
   * Runs `ask`, which makes one call of the child. It is run again if a used child ends. Rejects with its error, `HANDLER_CRASHED`,
   * `HANDLER_TIMEOUT`, or the signal's reason. A `job` keeps its own time limit, and is rejected with `NoProcess` instead of waiting for one.
   */
  async call<Result>(caller: Caller, ask: (child: Child) => Promise<Result>, job?: JobRun): Promise<Result> {
    for (let child = this.#takeIdle(); ; child = undefined) {
      child ??= await this.#fresh(caller.signal, job === undefined)
      const isUsed = child.calls > 0
      try {
        return await this.#callIn(child, caller, ask, job)
      } catch (error) {
        if (!(error instanceof Ended)) throw error
        this.#warn(`replaces a process: ${error.how}`)
        const message = `the handler's process has ended, and had run no other call: ${error.how}`
        if (!isUsed) throw new WalrusError('HANDLER_CRASHED', message, { cause: error.cause })
        // An earlier call may have left the leak or the timer that has ended it.
        await job?.untilSaved()
      }
    }
  }

  /** The time that a child takes to start costs no attempt, and does not count towards `timeoutMs`. */
  async #fresh(callSignal: AbortSignal, keepsTrying: boolean): Promise<Child> {
    const signal = AbortSignal.any([callSignal, this.#closing.signal])
    for (;;) {
      signal.throwIfAborted()
      const loading = this.#load()
      try {
        return await unlessAborted(signal, loading)
      } catch (error) {
        // The next call can use the child. Otherwise calls that are aborted often would never get one.
        loading.then(
          (child) => this.#release(child),
          () => {},
        )
        signal.throwIfAborted()
        const failures = this.#failures++
        if (isWorthWarning(failures))
          this.#warn(`cannot start a process, and keeps trying: ${encodeError(error).message}`)
        const pauseMs = backoffMs(failures, PAUSE_MS_MIN, PAUSE_MS_MAX)
        await unlessAborted(signal, new Promise<void>((resolve): Timer => after(pauseMs, resolve)))
        if (!keepsTrying) throw new NoProcess()
      }
    }
  }

  async #callIn<Result>(
    child: Child,
    caller: Caller,
    ask: (child: Child) => Promise<Result>,
    job?: JobRun,
  ): Promise<Result> {
    const { timeoutMs } = this.#spec
    const isUsed = child.calls > 0
    const timers: Timer[] = []
    let isRunning = true
    let aborted: { reason: unknown } | undefined
    let forgetSignal: (() => void) | undefined
    const kill = (): void => {
      if (!this.#closing.signal.aborted) this.#warn('replaces a process: its call was aborted, and has not returned')
      child.kill()
    }
    const abort = (reason: unknown): void => {
      if (aborted !== undefined || !isRunning) return
      aborted = { reason }
      child.channel.tell('abort', encodeError(reason))
      timers.push(after(GRACE_MS, kill))
    }
    const watch = (): void => {
      const { signal } = caller
      if (signal.aborted) abort(signal.reason)
      else forgetSignal = whenAborted(signal, () => abort(signal.reason))
    }
    if (job === undefined) timers.push(after(UNWATCHED_MS, watch))
    else job.onAbort = () => abort(job.signal.reason)
    // Before the time limit, which would blame the call.
    if (isUsed) timers.push(after(Math.min(BEGIN_MS_MAX, (timeoutMs ?? Infinity) / 2), () => child.endIfBlocked()))
    if (timeoutMs !== undefined)
      timers.push(
        job?.limitThread(timeoutMs, () => job.timeOut()) ??
          // If this thread was blocked, the answer may be waiting in the pipe.
          after(timeoutMs, () => setImmediate(() => abort(timeoutError(timeoutMs)))),
      )
    this.#aborts.add(abort)
    child.job = job
    try {
      if (job?.isAborted) throw job.signal.reason
      const result = await ask(child)
      if (aborted === undefined) return result
    } catch (error) {
      if (aborted === undefined) throw error
    } finally {
      isRunning = false
      for (const timer of timers) timer.cancel()
      forgetSignal?.()
      if (job !== undefined) job.onAbort = undefined
      this.#aborts.delete(abort)
      child.job = undefined
      this.#release(child)
    }
    throw aborted.reason
  }

  #takeIdle(): Child | undefined {
    for (let last = this.#idle.pop(); last !== undefined; last = this.#idle.pop()) {
      last.timer?.cancel()
      if (!last.child.isEnding) return last.child
    }
    return undefined
  }

  #leaveIdle(child: Child): boolean {
    const index = this.#idle.findIndex((idle) => idle.child === child)
    if (index >= 0) this.#idle.splice(index, 1)[0].timer?.cancel()
    return index >= 0
  }

  get #hasSpare(): boolean {
    return this.#all.size - this.#stopping.size > this.#spec.kept
  }

  #release(child: Child): void {
    if (child.isEnding) return
    if (this.#closing.signal.aborted) return void this.#stop(child)
    const expire = (): unknown => this.#hasSpare && this.#leaveIdle(child) && this.#stop(child)
    this.#idle.push({ child, timer: this.#hasSpare ? after(this.#spec.idleMs, expire) : undefined })
  }

  /** Never rejects. */
  async #stop(child: Child): Promise<void> {
    this.#stopping.add(child)
    const stopping = child.channel.ask('stop')
    const problem = await withinDeadline(stopping, STOP_MS_MAX + FLUSH_MS_MAX + GRACE_MS).then(
      (isInTime) => (isInTime ? stopping : `its onStop did not finish within ${STOP_MS_MAX / 1000} s`),
      (error) => `its process ended before onStop had finished: ${(error as Ended).how}`,
    )
    if (problem !== undefined) this.#warnOfModule(problem)
    if (!(await withinDeadline(child.ended, GRACE_MS))) child.kill()
  }

  /** Aborts the running calls, and resolves when no child is left. */
  close(): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  async #close(): Promise<void> {
    this.#closing.abort(new WalrusError('CLOSED', `${this.#spec.subject} has closed`))
    // The handlers get the same reason as on a thread.
    for (const abort of this.#aborts) abort(AbortSignal.abort().reason)
    for (let child = this.#takeIdle(); child !== undefined; child = this.#takeIdle()) void this.#stop(child)
    const timer = after(LOAD_GRACE_MS, () => {
      for (const child of this.#loading) child.kill()
    })
    await Promise.all(Array.from(this.#all, ({ ended }) => ended))
    timer.cancel()
  }

  #warn(words: string): void {
    emitWarning({ words: `${this.#spec.subject} ${words}`, code: this.#spec.code })
  }

  #warnOfModule(problem: string): void {
    emitWarning({ words: `the module of ${this.#spec.subject}: ${problem}`, code: this.#spec.code })
  }
}

/** No process could be started for a job, which is not the job's fault. */
export class NoProcess {}
