import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import { COMMAND_FILE, launchWalrus } from '../support/launch-node.js'

/** @typedef {'SIGKILL' | 'SIGSTOP' | 'SIGTERM'} Signal */
/**
 * @typedef {object} MemberOptions
 * @property {string} name
 * @property {string | ((incarnation: number) => string)} file a build's command, or an application
 * @property {(incarnation: number) => string[]} argumentsOf
 * @property {string} logFile
 * @property {NodeJS.ProcessEnv} [env]
 * @property {(error: Error) => void} onFault
 * @property {(message: any) => void} [onMessage]
 */

/** The exit code of an application whose `close` was cut short. It is expected while the test is sending signals. */
export const EXIT_CUT_SHORT = 75
/** In an outage, a graceful stop may wait through several timeouts, but it must finish. */
const STOP_MS_MAX = 120_000
/** This timeout only guards against hangs. */
export const WAIT_MS_MAX = 150_000

/** @param {string[]} words */
export const command = (...words) => promisify(execFile)(process.execPath, [COMMAND_FILE, ...words])

/** @param {() => Promise<string | undefined> | string | undefined} missing describes the unmet condition, if any */
export async function until(missing) {
  const endMs = performance.now() + WAIT_MS_MAX
  for (let what = await missing(); what !== undefined; what = await missing()) {
    if (performance.now() > endMs) throw new Error(`after ${WAIT_MS_MAX / 1000} s without a signal, ${what}`)
    await pause(250)
  }
}

/** @param {Member[]} members */
export const untilReady = (members) =>
  until(() => {
    const late = members.find(({ isReady, isDisturbed }) => !isReady || isDisturbed)
    return late && `${late.name} is not ready`
  })

/** The process of a node or an application, which is restarted after each signal. Any other exit is a fault. */
export class Member {
  #options
  #incarnation = 0
  /** @type {import('node:child_process').ChildProcess | undefined} */
  #child
  #isEnding = false
  #isKilled = false
  /** The process has finished starting, so it handles SIGTERM. */
  isReady = false
  isDisturbed = false
  stopsCutShort = 0

  /** @param {MemberOptions} options */
  constructor(options) {
    this.#options = options
    this.name = options.name
  }

  start() {
    if (this.#isKilled) return
    const { file, argumentsOf, logFile, env, onFault, onMessage } = this.#options
    const log = openSync(logFile, 'a')
    const incarnation = ++this.#incarnation
    const program = typeof file === 'string' ? file : file(incarnation)
    const child = launchWalrus(argumentsOf(incarnation), {
      commandFile: program,
      nodeArguments: process.execArgv,
      env,
      stdio: ['ignore', 'pipe', log, 'ipc'],
    })
    closeSync(log)
    this.#child = child
    this.#isEnding = false
    this.isReady = false
    const becomeReady = () => {
      if (this.#child === child) this.isReady = true
    }
    // A node prints a single line, once it is ready.
    child.stdout?.on('data', becomeReady)
    child.on('message', (message) => (Object.hasOwn(Object(message), 'isReady') ? becomeReady() : onMessage?.(message)))
    child.once('exit', (code, signal) => {
      if (!this.#isEnding) onFault(new Error(`${this.name} exited unexpectedly with ${signal ?? code}; see ${logFile}`))
    })
  }

  get pid() {
    return this.#child?.pid
  }

  /** @param {object} message */
  send(message) {
    this.#child?.send(message)
  }

  /** Sends the signal, and continues or restarts the process `ms` later. @param {Signal} signal @param {number} ms */
  async disturb(signal, ms) {
    this.isDisturbed = true
    if (signal === 'SIGSTOP') this.#child?.kill(signal)
    else await this.end(signal)
    await pause(ms)
    if (signal === 'SIGSTOP') this.#child?.kill('SIGCONT')
    else this.start()
    this.isDisturbed = false
  }

  /** @param {'SIGKILL' | 'SIGTERM'} signal */
  async end(signal) {
    const child = this.#child
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return
    const { logFile } = this.#options
    const isPlanned = signal === 'SIGTERM' && this.isReady
    this.#isEnding = true
    child.kill(signal)
    const [code] = await once(child, 'exit', { signal: AbortSignal.timeout(STOP_MS_MAX) }).catch(() => ['no exit'])
    if (code === EXIT_CUT_SHORT && this.isDisturbed) this.stopsCutShort++
    else if (isPlanned && code !== 0) throw new Error(`${this.name} exited after SIGTERM with ${code}; see ${logFile}`)
  }

  /** Kills the process and prevents further restarts. */
  kill() {
    this.#isKilled = true
    this.#isEnding = true
    this.#child?.kill('SIGKILL')
  }
}
