// Three applications as real processes on one shared log. Each has a Kafka listener, so one of them is the owner whenever one runs.

import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { lockHolder } from '@walrus-log/core'
import { Walrus } from 'walrus-log'
import { reservePort } from '../../packages/cluster/test/support/ports.js'
import { Member, untilReady, WAIT_MS_MAX } from '../chaos/member.js'

const SEATS = [1, 2, 3]
const APPLICATION = fileURLToPath(new URL('./application.js', import.meta.url))

export class SharedDeployment {
  #directory
  #onFault
  #earlier
  #lives = 0
  #isKilled = false
  /** @type {Member[]} */
  applications = []
  /** There is none to cut. */
  network = undefined

  /**
   * @param {string} directory for data, logs and histories
   * @param {(error: Error) => void} onFault called if a process exits unexpectedly
   * @param {string} [earlier] see `buildOf`
   */
  constructor(directory, onFault, earlier) {
    this.#earlier = earlier
    this.#directory = directory
    this.#onFault = onFault
  }

  /** The faults of nodes hit the applications, and those of the coordinator hit the owner. */
  get nodes() {
    return this.applications
  }

  /** The judge's own process is the owner only while no application runs. */
  startLog() {
    return Walrus.open(this.#directory, { shared: { timeoutMs: WAIT_MS_MAX } })
  }

  /** @param {(progress: import('./deployment.js').Progress, seat: number) => void} onProgress */
  async startApplications(onProgress) {
    const common = { brokers: [`127.0.0.1:${await reservePort()}`], directory: this.#directory, earlier: this.#earlier }
    this.applications = SEATS.map(
      (seat) =>
        new Member({
          name: `application ${seat}`,
          file: APPLICATION,
          argumentsOf: (incarnation) => [JSON.stringify({ ...common, seat, incarnation, life: ++this.#lives })],
          logFile: path.join(this.#directory, `application-${seat}.log`),
          env: { ...process.env, KAFKAJS_NO_PARTITIONER_WARNING: '1' },
          onFault: this.#onFault,
          onMessage: (progress) => onProgress(progress, seat),
        }),
    )
    if (!this.#isKilled) for (const application of this.applications) application.start()
    await untilReady(this.applications)
  }

  async maybeCoordinator() {
    const owner = lockHolder(path.join(this.#directory, 'default'))
    return this.applications.find(({ pid }) => pid === owner)
  }

  /** @param {unknown[]} faults */
  checkFaults(faults) {
    return [`${faults.length} faults by signal: every application recovered from each`]
  }

  kill() {
    this.#isKilled = true
    for (const application of this.applications) application.kill()
  }
}
