// Starts the processes that run one build's workloads in one place, for the benchmarks that compare builds.

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { constants, tmpdir } from 'node:os'
import { join } from 'node:path'
import { readJson } from '../prepare.mjs'
import { startNodes } from './start-nodes.mjs'

/** @typedef {import('node:child_process').ChildProcess} ChildProcess */

/** The last of a place's processes runs the workloads. The others own the shared log, or run their share of the entities. */
export const PLACES = {
  host: { program: 'release-workloads.mjs', processes: 1, hasNodes: false },
  cluster: { program: 'release-workloads.mjs', processes: 1, hasNodes: true },
  'shared-asks': { program: 'ask-workloads.mjs', processes: 2, hasNodes: false },
  'cluster-asks': { program: 'ask-workloads.mjs', processes: 2, hasNodes: true },
  'host-requests': { program: 'request-workloads.mjs', processes: 1, hasNodes: false },
  'shared-requests': { program: 'request-workloads.mjs', processes: 2, hasNodes: false },
  'cluster-requests': { program: 'request-workloads.mjs', processes: 1, hasNodes: true },
}

/** @type {Set<Subject>} */
const running = new Set()
process.on('exit', () => {
  for (const subject of running) void subject.stop()
})
for (const signal of /** @type {const} */ (['SIGINT', 'SIGTERM', 'SIGHUP']))
  process.on(signal, () => process.exit(128 + constants.signals[signal]))

export class Subject {
  /** The workloads that this build has. @type {string[]} */
  workloads = []
  #directory = mkdtempSync(join(tmpdir(), 'walrus-subject-'))
  /** @type {ChildProcess[]} */
  #children = []
  #name = ''
  #failure = new AbortController()

  /** @param {string} build the root of a built tree @param {keyof typeof PLACES} place */
  static async start(build, place) {
    const subject = new Subject()
    running.add(subject)
    subject.#name = `${place} of ${build}`
    await subject.#start(build, PLACES[place])
    return subject
  }

  /** @param {string} build @param {(typeof PLACES)['host']} place */
  async #start(build, { program, processes, hasNodes }) {
    const { bin } = readJson(join(build, 'package.json'))
    // The first release had no command, and so no cluster.
    if (hasNodes && bin === undefined) return
    const nodes = hasNodes
      ? await startNodes(join(build, bin.walrus), this.#directory, (node) => this.#watch(node))
      : ''
    for (let count = 0; count < processes; count++) {
      this.#watch(fork(new URL(program, import.meta.url), [build, this.#directory, nodes, `${processes}`]))
      this.workloads = await this.#answer()
      if (this.workloads.length === 0) return
    }
  }

  /** @param {ChildProcess} child */
  #watch(child) {
    this.#children.push(child)
    child.on('exit', (code, signal) => this.#failure.abort(`a process of ${this.#name} ended with ${signal ?? code}`))
  }

  get #driver() {
    return this.#children[this.#children.length - 1]
  }

  async #answer() {
    const { signal } = this.#failure
    try {
      return (await once(this.#driver, 'message', { signal }))[0]
    } catch (error) {
      throw signal.aborted ? new Error(signal.reason) : error
    }
  }

  /** Runs a workload once. @param {string} workload @param {number} ms @returns {Promise<number>} operations per millisecond */
  measure(workload, ms) {
    if (!this.#failure.signal.aborted) this.#driver.send([workload, ms])
    return this.#answer()
  }

  /** Kills the processes, and deletes their data. Both are done before this returns its promise. */
  async stop() {
    running.delete(this)
    const alive = this.#children.filter((child) => child.exitCode === null && child.signalCode === null)
    for (const child of alive) child.kill('SIGKILL')
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 20 })
    await Promise.all(alive.map((child) => once(child, 'exit')))
  }
}
