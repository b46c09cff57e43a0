// Runs the bank on one host whose log is in a bucket. The host is repeatedly killed and its directory deleted. Each successor's books are
// checked against all earlier acknowledgements.

import { execFile } from 'node:child_process'
import { rmSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { isDeepStrictEqual, promisify } from 'node:util'
import { Walrus } from 'walrus-log'
import { Member } from '../../../../test/chaos/member.js'
import { checkConsistent, checkFinished, readBooks, unfinished } from '../../../cluster/test/bank/oracle.js'
import { startFaultProxy } from '../support/fault-proxy.js'

/** @typedef {import('../../../cluster/test/bank/oracle.js').Books} Books */
/**
 * @typedef {object} HostLossesOptions
 * @property {string} directory for the hosts' data and their log
 * @property {string} url of an empty prefix
 * @property {{ endpoint: string, region: string, credentials: import('walrus-log').StoreCredentials, env: NodeJS.ProcessEnv }} server
 * @property {'disk' | 'store'} durability
 * @property {() => number} random
 * @property {(line: string) => void} say
 */

/** Segments are small, so that every host seals, compacts and trims a few. @type {import('../../../cluster/test/bank/bank.js').BankOptions} */
const BANK = { accounts: 20, partitions: 2, segmentBytes: 8 * 1024, askTimeoutMs: 30_000 }
/** A successor waits for the lease to expire. A short grace period makes the collector run soon, which exposes wrong deletions. */
const TIMES = { everyMs: 50, leaseMs: 1_000, graceMs: 5_000 }
/** A host is killed after a random number of acknowledgements up to this limit, plus a delay of up to `KILL_MS_MAX`. */
const ACKNOWLEDGEMENTS_MAX = 100
const KILL_MS_MAX = 100
/** The probability that a successor is also killed within `OPENING_MS_MAX` of its start, while it waits, takes over or restores. */
const LOST_WHILE_OPENING = 0.2
const OPENING_MS_MAX = 3_000
/** The fraction of requests that get a 503 or lose their response. */
const FAULTS = 0.04
/** A generous limit that only guards against a hang. */
const WAIT_MS_MAX = 150_000

const COMMAND = fileURLToPath(new URL('../../../../dist/command/main.js', import.meta.url))
const HOST = fileURLToPath(new URL('./host.js', import.meta.url))

/**
 * Resolves to a summary of the checks, and rejects at the first fault.
 *
 * @param {HostLossesOptions} options @param {number} losses
 */
export async function runHostLosses(options, losses) {
  const { server, random } = options
  const proxy = await startFaultProxy(server.endpoint)
  const faults = { 503: 0, 'lose-answer': 0 }
  proxy.decide = () => {
    if (random() >= FAULTS) return 'pass'
    const fault = random() < 0.5 ? '503' : 'lose-answer'
    faults[fault]++
    return fault
  }
  try {
    const checked = await new HostLosses(options, proxy.endpoint).run(losses)
    return [
      ...checked,
      `the store answered ${faults[503]} requests with 503, and ${faults['lose-answer']} answers were lost`,
    ]
  } finally {
    await proxy.close()
  }
}

class HostLosses {
  #options
  #host
  #data
  /** @type {import('../../../cluster/test/bank/bank.js').Acknowledgement[]} */
  #promised = []
  /** The current host's last message with books. @type {{ books: Books, answers?: import('../../../cluster/test/bank/oracle.js').Answers } | undefined} */
  #shown
  /** @type {unknown} */
  #fault

  /** @param {HostLossesOptions} options @param {string} endpoint the store endpoint that the hosts use */
  constructor(options, endpoint) {
    const { directory, url, server, durability } = options
    const { region, credentials } = server
    this.#options = options
    this.#data = path.join(directory, `host-${durability}`)
    const host = {
      directory: this.#data,
      store: { url, endpoint, region, credentials, ...TIMES },
      durability,
      bank: BANK,
    }
    this.#host = new Member({
      name: 'the host',
      file: HOST,
      argumentsOf: (incarnation) => [JSON.stringify({ ...host, name: `host ${incarnation}` })],
      logFile: `${this.#data}.log`,
      onFault: (error) => {
        this.#fault ??= error
      },
      onMessage: (message) => {
        if (message.books === undefined) this.#promised.push(message.acknowledgement)
        else this.#shown = message
      },
    })
  }

  /** @param {number} losses */
  async run(losses) {
    const { durability, random, say } = this.#options
    try {
      await this.#continue()
      for (let loss = 1; loss <= losses; loss++) {
        const enough = this.#promised.length + 1 + random() * ACKNOWLEDGEMENTS_MAX
        await this.#until('the host does not trade', () => this.#promised.length >= enough)
        await this.#lose(random() * KILL_MS_MAX)
        say(`'${durability}': loss ${loss} of ${losses} (${this.#promised.length} acknowledged)`)
        if (random() < LOST_WHILE_OPENING) {
          this.#host.start()
          await this.#lose(random() * OPENING_MS_MAX)
        }
        await this.#continue()
      }
      return await this.#audit(losses)
    } finally {
      this.#host.kill()
    }
  }

  /** @param {string} otherwise @param {() => boolean} isDone */
  async #until(otherwise, isDone) {
    for (const endMs = performance.now() + WAIT_MS_MAX; this.#fault === undefined; await pause(20)) {
      if (isDone()) return
      if (performance.now() > endMs) throw new Error(`after ${WAIT_MS_MAX / 1000} s, ${otherwise}`)
    }
    throw this.#fault
  }

  /** @param {number} afterMs */
  async #lose(afterMs) {
    await pause(afterMs)
    await this.#host.end('SIGKILL')
    rmSync(this.#data, { recursive: true, force: true })
  }

  /** Starts a host on an empty directory, and checks the books that it finds. */
  async #continue() {
    const promised = [...this.#promised]
    this.#host.start()
    await this.#until('the host has not started', () => this.#host.isReady)
    checkConsistent(this.#lastShown().books, promised)
  }

  #lastShown() {
    if (this.#shown === undefined) throw new Error('the host has shown no books')
    return this.#shown
  }

  /** Tells the host to stop trading, and polls it until its consumers have finished. */
  async #finish() {
    for (const endMs = performance.now() + WAIT_MS_MAX; ; await pause(250)) {
      const before = this.#lastShown()
      this.#host.send({})
      await this.#until('the host does not answer', () => this.#shown !== before)
      const { books, answers } = this.#lastShown()
      if (answers === undefined) throw new Error('the host has shown its books twice')
      const missing = isDeepStrictEqual(before.books, books) ? unfinished(books, [answers]) : 'the bank is still busy'
      if (missing === undefined) return answers
      if (performance.now() > endMs) throw new Error(`after ${WAIT_MS_MAX / 1000} s, ${missing}`)
    }
  }

  /** The final books are read from a backup of the bucket, without a store. @param {number} losses */
  async #audit(losses) {
    const { url, server, durability } = this.#options
    const answers = await this.#finish()
    await this.#host.end('SIGTERM')
    const backup = `${this.#data}.backup`
    for (const words of [['verify'], ['backup', backup]])
      await promisify(execFile)(process.execPath, [COMMAND, ...words, '--dir', url], { env: server.env })
    const walrus = await Walrus.open(backup)
    const books = await readBooks(walrus).finally(() => walrus.close())
    const { deposits, transfers, cents } = checkFinished(books, this.#promised, [answers])
    const which = durability === 'store' ? 'acknowledgements' : 'acknowledgements before a stored()'
    return [
      `durability '${durability}', ${losses} losses of the host: each successor found consistent books`,
      `${this.#promised.length} ${which}: none lost, none doubled`,
      `${transfers} transfers and ${deposits} deposits: each booked once, and the accounts hold exactly ${cents} cents`,
      'the bucket verifies, and its backup has the final books',
    ]
  }
}
