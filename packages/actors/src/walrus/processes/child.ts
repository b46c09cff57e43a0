// One child process, as its parent sees it.

import { type ChildProcess, spawn } from 'node:child_process'
import type { Duplex } from 'node:stream'
import { isMainThread } from 'node:worker_threads'
import { decodeThrown, encodeError, WalrusError } from '@walrus-log/core'
import { abortedError, type JobRun } from '../../log/queue/job-run.js'
import { after } from '../../runtime/timers.js'
import { GRACE_MS } from '../handler-thread.js'
import type { Walrus } from '../walrus.js'
import { type ArgsOf, Channel, type Handlers, type ResultOf } from './channel.js'
import type { ChildCommand } from './child-command.js'
import { HAS_GROUPS, killGroup } from './kill-group.js'
import {
  CHANNEL_FD,
  type ChildCalls,
  type HandlerCalls,
  LIFELINE_FD,
  type LogCalls,
  type ParentCalls,
} from './messages.js'
import { ServedLog } from './served-log.js'

/** Rejects the calls of a process that has ended. */
export class Ended {
  readonly how: string
  /** The uncaught error, if there was one. */
  readonly cause: unknown
  readonly signal: string | null

  constructor(how: string, cause: unknown, signal: string | null) {
    this.how = how
    this.signal = signal
    this.cause = cause
  }
}

export class Child {
  readonly channel: Channel<ChildCalls, ParentCalls>
  readonly log: ServedLog
  /** Resolves when the process is gone, and all that it has sent has been handled. */
  readonly ended: Promise<Ended>
  /** How many calls it has been sent. */
  calls = 0
  /** The running call's job, if it has one. */
  job: JobRun | undefined
  /** Whether it has ended, or is about to. */
  isEnding = false
  readonly #process: ChildProcess
  readonly #lifeline: Duplex
  #why = ''
  #cause: unknown

  /** Throws if the system lacks the descriptors or the memory. */
  constructor(command: ChildCommand, walrus: Walrus) {
    const child = spawnChild(command)
    this.#process = child
    this.log = new ServedLog(walrus)
    const pipe = child.stdio[CHANNEL_FD] as Duplex
    this.channel = new Channel<ChildCalls, ParentCalls>(pipe, { ...this.log.calls, ...this.#ownCalls() }, () => {
      this.#why ||= `it wrote to descriptor ${CHANNEL_FD}, which belongs to Walrus`
      this.kill()
    })
    this.#lifeline = child.stdio[LIFELINE_FD] as Duplex
    this.#lifeline.on('error', () => {}).once('data', (why: Buffer) => (this.#why ||= String(why)))
    this.ended = new Promise((resolve) => {
      child.on('error', (error) => (this.#why ||= `it could not start: ${error.message}`))
      child.once('exit', () => {
        this.isEnding = true
        if (HAS_GROUPS) killGroup(child.pid!)
        // A process that has left the group may keep the pipes open.
        after(GRACE_MS, () => [pipe, this.#lifeline].map((stream) => stream.destroy()))
      })
      child.once('close', (code, signal) => {
        const ended = new Ended(
          this.#why || (signal ? `it got ${signal}` : `it exited with ${code}`),
          this.#cause,
          signal,
        )
        this.isEnding = true
        this.channel.close(ended)
        resolve(ended)
      })
    })
  }

  /** 0 if it could not start. */
  get pid(): number {
    return this.#process.pid ?? 0
  }

  #ownCalls(): Omit<Handlers<ParentCalls>, keyof LogCalls> {
    const jobOf = (call: number): JobRun | undefined => (call === this.calls ? this.job : undefined)
    return {
      progress: (call, progress) => jobOf(call)?.setProgress(new Uint8Array(progress)),
      async save(call, state) {
        const run = jobOf(call)
        if (run === undefined) return { error: encodeError(abortedError('its call has ended')), isAborted: true }
        const refuse = (error: unknown) => ({ error: encodeError(error), isAborted: run.signal.aborted })
        return run.save(new Uint8Array(state)).then(() => null, refuse)
      },
      failing: (error) => {
        this.#cause = decodeThrown(error)
        this.#why ||= `it had an uncaught error: ${error.message}`
      },
    }
  }

  /** Rejects with what the handler has thrown, or with `Ended`. */
  call<Name extends keyof HandlerCalls>(
    name: Name,
    ...args: ArgsOf<ChildCalls[Name]>
  ): Promise<ResultOf<ChildCalls[Name]>> {
    const answer = this.channel.ask(name, ...args)
    this.calls++
    return answer
  }

  /** Makes the watchdog end the process, unless that has begun its last call. */
  endIfBlocked(): void {
    this.#lifeline.write(Uint8Array.of(this.calls - 1))
  }

  /** Also ends the processes that it has started. */
  kill(): void {
    const { pid, exitCode, signalCode } = this.#process
    this.isEnding = true
    // After the exit, the number may be another process's.
    if (pid !== undefined && exitCode === null && signalCode === null) killGroup(pid)
  }
}

function spawnChild({ args, env }: ChildCommand): ChildProcess {
  // `node --watch` learns over Node's own channel which files a program has loaded.
  const isWatched = isMainThread && env['WATCH_REPORT_DEPENDENCIES'] !== undefined && process.send !== undefined
  const child = spawn(process.execPath, args, {
    env,
    // On Windows, only an overlapped pipe can be read and written at once. Elsewhere it is an ordinary one.
    stdio: ['ignore', 'inherit', 'inherit', 'overlapped', 'overlapped', ...(isWatched ? (['ipc'] as const) : [])],
    // A group of its own, which Ctrl-C does not reach, and which one signal ends.
    detached: HAS_GROUPS,
    windowsHide: true,
  })
  if (child.stdio === undefined) {
    child.on('error', () => {})
    throw new WalrusError(
      'RESOURCE_EXHAUSTED',
      'no descriptors are left for a child process; raise the limit (ulimit -n)',
    )
  }
  child.on('message', (message: object) => {
    if (Object.keys(message ?? {}).some((key) => key.startsWith('watch:'))) process.send!(message, () => {})
  })
  return child
}
