// One run of the judge: start the deployment, inflict faults, let it come to rest, read the final state, and judge the history.

import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { until, untilReady } from '../chaos/member.js'
import { Deployment } from './deployment.js'
import { inflict } from './faults.js'
import { nowUs, readCalls } from './history.js'
import { endOf, openJobs } from './jobs.js'
import { buildCellChecker } from './porcupine.js'
import { SharedDeployment } from './shared-deployment.js'
import { ANSWERS_MIN, judgeHistory } from './verdict.js'
import { openCells, openTopics } from './workload.js'

/** @typedef {import('./history.js').History} History */
/** @typedef {import('./workload.js').Topics} Topics */

/** Each application must get these answers between two faults. On a slow machine, a fixed pause would leave a history of timeouts. */
const RECOVERY_ANSWERS = { cell: 20, transaction: 7, result: 5 }
/** A call with an unknown outcome may still take effect after its client has given up. */
const SETTLE_MS = 3000
/** The job has caught up if its last occurrence was due this recently. */
const JOB_LAG_MS_MAX = 10_000
/** The time for everything but the faults. It only guards against hangs. */
const OVERTIME_MS_MAX = 600_000

export class Judge {
  #directory
  #log
  #deployment
  #ended = new AbortController()
  /** The successful calls of each kind, by seat. @type {Map<number, Record<string, number>>} */
  #answers = new Map()
  #finished = 0
  /** @type {History['disturbances']} */
  #disturbances = []
  /** @type {(error: unknown) => void} */
  #onFault = () => {}

  /**
   * @param {string} directory for data, logs and histories
   * @param {(line: string) => void} log
   * @param {{ isShared?: boolean | undefined, earlier?: string | undefined }} options with `earlier`, some processes run that built release
   */
  constructor(directory, log, { isShared, earlier }) {
    this.#directory = directory
    this.#log = log
    this.#deployment = new (isShared ? SharedDeployment : Deployment)(
      directory,
      (error) => this.#onFault(error),
      earlier,
    )
  }

  /**
   * Resolves to a summary of the checks. Rejects if it finds a fault of the product, or with `NoVerdict`.
   *
   * @param {Iterable<import('./faults.js').Fault>} schedule
   * @param {number} seconds no fault begins after this time
   * @returns {Promise<string[]>}
   */
  run(schedule, seconds) {
    return /** @type {Promise<string[]>} */ (
      new Promise((resolve, reject) => {
        this.#onFault = reject
        setTimeout(() => reject(new Error('the run did not end in time')), 1000 * seconds + OVERTIME_MS_MAX).unref()
        this.#run(schedule, seconds).then(resolve, reject)
      })
    ).finally(() => this.kill())
  }

  kill() {
    this.#ended.abort()
    this.#deployment.kill()
  }

  /** @param {Iterable<import('./faults.js').Fault>} schedule @param {number} seconds */
  async #run(schedule, seconds) {
    const deployment = this.#deployment
    const checkCells = await buildCellChecker(this.#directory, this.#ended.signal)
    const walrus = await deployment.startLog()
    const topics = await openTopics(walrus)
    const cells = await openCells(walrus, 0)
    const jobs = await openJobs(walrus)
    await deployment.startApplications(({ answered, isFinished }, seat) => {
      if (isFinished) this.#finished++
      if (answered === undefined) return
      const counts = this.#answers.get(seat) ?? {}
      this.#answers.set(seat, { ...counts, [answered]: (counts[answered] ?? 0) + 1 })
    })
    const heldBytes = await this.#disturb(schedule, seconds)
    await this.#finish()
    await until(async () => {
      const { waiting, delayed, running } = await jobs.counts()
      return waiting + delayed + running > 0 ? 'the queue has unfinished jobs' : undefined
    })

    const calls = readCalls(this.#directory)
    const finalReads = await readCells(cells, calls.cells)
    // If the stage or the job never catches up, judge the history all the same: its anomalies say more than the timeout.
    const lateness = await until(() => maybeLate(topics)).catch((error) => error)
    const history = {
      ...calls,
      cells: [...calls.cells, ...finalReads],
      final: await readTopics(topics),
      finalJobs: await readJobs(jobs, calls.jobCalls),
      disturbances: this.#disturbances,
    }
    const inboxCalls = await countInboxCalls(walrus)
    // Or this process would take over the log.
    if (deployment instanceof SharedDeployment) await walrus.close()
    deployment.kill()
    writeFileSync(path.join(this.#directory, 'history.json'), JSON.stringify(history))
    if (lateness !== undefined) this.#log(lateness.message)
    const lines = await judgeHistory(history, checkCells, this.#directory)
    if (lateness !== undefined) throw lateness
    const relayed = `${inboxCalls} messages, repeats included, went through the inbox for ${history.cells.length} calls of entities`
    return [...deployment.checkFaults(heldBytes), relayed, ...lines]
  }

  /** @param {string} kind @returns {number[]} by application */
  #answersOf(kind) {
    return this.#deployment.applications.map((_, at) => this.#answers.get(at + 1)?.[kind] ?? 0)
  }

  /** Resolves to the result of `inflict` for each fault. @param {Iterable<import('./faults.js').Fault>} schedule @param {number} seconds */
  async #disturb(schedule, seconds) {
    const heldBytes = []
    await this.#recover()
    const startMs = performance.now()
    const elapsed = () => (performance.now() - startMs) / 1000
    /** @param {string} line */
    const log = (line) => this.#log(`${elapsed().toFixed(1)} s: ${line}`)
    for (const fault of schedule) {
      if (elapsed() > seconds || this.#ended.signal.aborted) break
      /** @type {number[]} */
      let before = []
      /** @type {number[]} */
      const seats = []
      let beginUs = 0
      const bytes = await inflict(this.#deployment, fault, (line, victim) => {
        beginUs ||= nowUs()
        if (victim !== undefined) seats.push(this.#deployment.applications.indexOf(victim) + 1)
        before = this.#answersOf('transaction')
        log(line)
      })
      heldBytes.push(bytes)
      for (const seat of seats) if (seat > 0) this.#disturbances.push({ seat, beginUs, endUs: nowUs() })
      const commits = this.#answersOf('transaction').map((count, at) => count - before[at])
      if (bytes !== undefined)
        log(`healed; ${bytes} bytes were held back, and the applications committed ${commits.join(', ')} transactions`)
      await this.#recover()
    }
    return heldBytes
  }

  /** Fails if an application stays stuck after a fault has ended. */
  async #recover() {
    const { nodes, applications } = this.#deployment
    const goals = Object.entries(RECOVERY_ANSWERS).map(([kind, count]) => ({
      kind,
      counts: this.#answersOf(kind).map((before) => before + count),
    }))
    await untilReady([...nodes, ...applications])
    for (const { kind, counts } of goals) {
      await until(() => {
        const stuck = this.#answersOf(kind).findIndex((count, at) => count < counts[at])
        return stuck < 0 ? undefined : `the '${kind}' calls of ${applications[stuck].name} do not succeed`
      })
    }
  }

  /** Lets the clients work until the history is long enough to judge, and then waits for their last calls. */
  async #finish() {
    const { applications } = this.#deployment
    for (const [kind, least] of Object.entries(ANSWERS_MIN)) {
      const total = () => this.#answersOf(kind).reduce((sum, count) => sum + count)
      const missing = () => (total() < least ? `only ${total()} '${kind}' calls have succeeded` : undefined)
      // A thin history gets no verdict, but it may still show an anomaly.
      await until(missing).catch((error) => this.#log(error.message))
    }
    for (const application of applications) application.send({})
    await until(() => (this.#finished < applications.length ? 'a call of an application has not ended' : undefined))
    await pause(SETTLE_MS)
  }
}

/** Reads each cell that was used. @param {import('./workload.js').Cells} cells @param {History['cells']} calls @returns {Promise<History['cells']>} */
function readCells(cells, calls) {
  return Promise.all(
    [...new Set(calls.map(({ key }) => key))].map(async (key) => {
      const call = { id: 0, client: 0, key, arg: 0, expected: 0, isFinal: true, callUs: nowUs() }
      const out = await cells.get(key).ask.with({ timeoutMs: 60_000 }).read()
      return { ...call, kind: 'cell', f: 'read', outcome: 'ok', out, endUs: nowUs() }
    }),
  )
}

/** @param {import('walrus-log').Walrus} walrus */
async function countInboxCalls(walrus) {
  const { partitions } = await (await walrus.topic('cells.inbox')).stats()
  return partitions.reduce((sum, { next }) => sum + next, 0)
}

/** @param {import('./jobs.js').Jobs} jobs @param {History['jobCalls']} calls */
async function readJobs(jobs, calls) {
  /** @type {History['finalJobs']} */
  const final = {}
  for (const { key } of calls) final[key] ??= { input: (await jobs.get(key))?.input, end: await endOf(jobs, key) }
  return final
}

/** @param {Topics} topics */
async function readTopics(topics) {
  /** @type {History['final']} */
  const final = {}
  for (const [name, topic] of Object.entries(topics)) {
    for (let partition = 0; partition < topic.config.partitions; partition++) final[`${name}/${partition}`] = []
    for await (const batch of topic.read()) {
      for (const { partition, offset, value, headers } of batch)
        final[`${name}/${partition}`].push([offset, name === 'ticks' ? String(headers?.['walrus-due']) : value])
    }
  }
  return final
}

/** Describes what has not caught up yet. @param {Topics} topics */
async function maybeLate(topics) {
  const final = await readTopics(topics)
  /** @param {string} name */
  const sizeOf = (name) =>
    Object.entries(final).reduce((sum, [key, { length }]) => sum + (key.startsWith(`${name}/`) ? length : 0), 0)
  if (Math.min(sizeOf('copy'), sizeOf('audit')) < sizeOf('left')) return 'the stage has not handled all of its input'
  const dueMs = Number(final['ticks/0'].at(-1)?.[1] ?? 0)
  return Date.now() - dueMs > JOB_LAG_MS_MAX ? 'the job has not caught up' : undefined
}
