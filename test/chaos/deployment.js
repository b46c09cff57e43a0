import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { setTimeout as pause } from 'node:timers/promises'

const RESTART_MS = 500
const REQUEST_MS = 3000

/** One copy of the pipeline example under a supervisor, which starts it again whenever it has ended. */
export class Deployment {
  #main
  #logFile
  #env
  /** @type {import('node:child_process').ChildProcess | undefined} */
  #child
  /** The web processes of the current start. @type {number[]} */
  #webIds = []
  #isStopped = false
  #supervising
  starts = 0

  /** @param {string} main @param {string} logFile @param {{ PORT: string, TOTALS_PORT: string } & NodeJS.ProcessEnv} env */
  constructor(main, logFile, env) {
    this.#main = main
    this.#logFile = logFile
    this.#env = env
    this.#supervising = this.#supervise()
  }

  async #supervise() {
    while (!this.#isStopped) {
      const log = openSync(this.#logFile, 'a')
      // In a process group of its own, so that one signal reaches all of its processes.
      const child = spawn(process.execPath, [this.#main], {
        env: this.#env,
        detached: true,
        stdio: ['ignore', 'pipe', log],
      })
      closeSync(log)
      this.#child = child
      this.#webIds = []
      this.starts++
      const lines = createInterface(/** @type {import('node:stream').Readable} */ (child.stdout))
      lines.on('line', (line) => this.#webIds.push(Number(line.split(' ')[1])))
      await once(child, 'exit')
      lines.close()
      this.signal('all', 'SIGKILL')
      this.#child = undefined
      if (!this.#isStopped) await pause(RESTART_MS)
    }
  }

  /** Without web processes, `'web'` means the main one. @param {'all' | 'main' | 'web'} target @param {NodeJS.Signals} signal */
  signal(target, signal) {
    const pid = this.#child?.pid
    if (pid === undefined) return
    try {
      process.kill(target === 'all' ? -pid : target === 'web' ? (this.#webIds.pop() ?? pid) : pid, signal)
    } catch (error) {
      if (/** @type {NodeJS.ErrnoException} */ (error).code !== 'ESRCH') throw error
    }
  }

  /** Resolves to the status, or to undefined without an answer. @param {object[]} visits */
  post(visits) {
    const init = { method: 'POST', body: JSON.stringify(visits), signal: AbortSignal.timeout(REQUEST_MS) }
    return fetch(`http://127.0.0.1:${this.#env.PORT}/visits`, init).then(
      ({ status }) => status,
      () => undefined,
    )
  }

  /** Resolves to undefined if the actor does not answer. @returns {Promise<Record<string, number> | undefined>} */
  totals() {
    return fetch(`http://127.0.0.1:${this.#env.TOTALS_PORT}`, { signal: AbortSignal.timeout(REQUEST_MS) })
      .then((response) => /** @type {Promise<Record<string, number>>} */ (response.json()))
      .catch(() => undefined)
  }

  /** @param {'SIGTERM' | 'SIGKILL'} signal */
  stop(signal) {
    this.#isStopped = true
    this.signal('all', signal)
    return this.#supervising
  }
}
