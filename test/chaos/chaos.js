// Runs the bank on three real nodes and three real applications, sends them random signals, and then checks the result with the oracle.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import { Cluster } from 'walrus-log'
import { checkFinished, readBooks, unfinished } from '../../packages/cluster/test/bank/oracle.js'
import { reservePort } from '../../packages/cluster/test/support/ports.js'
import { COMMAND_FILE, serveWords } from '../support/launch-node.js'
import { command, Member, until, untilReady, WAIT_MS_MAX } from './member.js'

/** @type {import('../../packages/cluster/test/bank/bank.js').BankOptions} */
const BANK = {
  accounts: 60,
  partitions: 3,
  segmentBytes: 32 * 1024,
  askTimeoutMs: 5_000,
  entities: { threads: 1 },
  dueMsMax: 10_000,
  administers: 0.01,
  fees: true,
}
const IDS = [1, 2, 3]
const SIGNALS = /** @type {const} */ (['SIGKILL', 'SIGSTOP', 'SIGTERM'])
/** The longest pause between two signals. */
const CALM_MS_MAX = 8_000
/** Longer than the timeouts after which a silent node (3 s) or application (5 s) is considered dead. */
const DOWN_MS_MAX = 8_000
/** The probability that a signal goes to all nodes, or all applications, at once. */
const ALL_AT_ONCE = 0.08

const APPLICATION = fileURLToPath(new URL('./application.js', import.meta.url))

export class Chaos {
  #directory
  #random
  #log
  /** @type {Member[]} */
  #nodes = []
  /** @type {Member[]} */
  #applications = []
  /** @type {string[]} */
  #addresses = []
  /** @type {import('../../packages/cluster/test/bank/bank.js').Acknowledgement[]} */
  #acknowledged = []
  /** @type {import('../../packages/cluster/test/bank/oracle.js').Answers[]} */
  #answers = []
  #signals = { SIGKILL: 0, SIGSTOP: 0, SIGTERM: 0 }
  #isOver = false
  /** @type {(error: unknown) => void} */
  #onFault = () => {}

  /** @param {string} directory for the nodes' data and all logs @param {() => number} random @param {(line: string) => void} log */
  constructor(directory, random, log) {
    this.#directory = directory
    this.#random = random
    this.#log = log
  }

  /** Resolves to a summary of the checks, or rejects at the first fault. @param {number} seconds @returns {Promise<string[]>} */
  run(seconds) {
    return /** @type {Promise<string[]>} */ (
      new Promise((resolve, reject) => {
        this.#onFault = reject
        this.#run(seconds).then(resolve, reject)
      })
    ).finally(() => this.kill())
  }

  kill() {
    this.#isOver = true
    for (const member of [...this.#nodes, ...this.#applications]) member.kill()
  }

  /** @param {number} seconds */
  async #run(seconds) {
    await this.#start()
    await this.#disturb(seconds)
    await untilReady([...this.#nodes, ...this.#applications])
    await this.#waitForReplicas()
    const lines = await this.#audit()
    for (const members of [this.#applications, this.#nodes]) for (const member of members) await member.end('SIGTERM')
    for (const id of IDS) {
      await command('verify', '--dir', this.#directory, '--namespace', `node-${id}`)
      assert.doesNotMatch(readFileSync(this.#logOf(`node ${id}`), 'utf8'), /invariant broken/)
    }
    const cutShort = this.#applications.reduce((sum, { stopsCutShort }) => sum + stopsCutShort, 0)
    const signals = SIGNALS.map((signal) => `${this.#signals[signal]} ${signal}`).join(', ')
    return [
      `${seconds} s with ${signals}; no process exited unexpectedly, and outages cut ${cutShort} graceful stops short`,
      ...lines,
      'the files of all three nodes verify',
    ]
  }

  /** @param {string} name */
  #logOf(name) {
    return path.join(this.#directory, `${name.replace(' ', '-')}.log`)
  }

  /** @param {string} name @param {string} file @param {(incarnation: number) => string[]} argumentsOf */
  #member(name, file, argumentsOf) {
    const member = new Member({
      name,
      file,
      argumentsOf,
      logFile: this.#logOf(name),
      onFault: this.#onFault,
      onMessage: ({ acknowledgement, answers }) =>
        answers === undefined ? this.#acknowledged.push(acknowledgement) : this.#answers.push(answers),
    })
    member.start()
    return member
  }

  async #start() {
    const raftPorts = await Promise.all(IDS.map(reservePort))
    for (const id of IDS) {
      const clientPort = await reservePort()
      const joinPort = id > 1 ? raftPorts[0] : undefined
      const node = { id, dataDir: this.#directory, clientPort, raftPort: raftPorts[id - 1], joinPort }
      const words = serveWords(node, ['--lease-entries', 2_000, '--check-ms', 500])
      this.#nodes.push(this.#member(`node ${id}`, COMMAND_FILE, () => words))
      this.#addresses.push(`127.0.0.1:${clientPort}`)
      await untilReady(this.#nodes)
    }
    await this.#waitForReplicas()
    const common = { addresses: this.#addresses, bank: BANK, tellers: 3 }
    this.#applications = IDS.map((seat) =>
      this.#member(`application ${seat}`, APPLICATION, (incarnation) => [
        JSON.stringify({ ...common, seat, name: `${seat}.${incarnation}` }),
      ]),
    )
    await untilReady(this.#applications)
  }

  #waitForReplicas() {
    return command('cluster', 'wait', '--cluster', this.#addresses[0], '--timeout', String(WAIT_MS_MAX / 1000))
  }

  /** @template Item @param {readonly Item[]} items */
  #oneOf(items) {
    return items[Math.floor(this.#random() * items.length)]
  }

  /** @param {number} seconds */
  async #disturb(seconds) {
    const startMs = performance.now()
    for (;;) {
      await pause(this.#random() * CALM_MS_MAX)
      const elapsed = (performance.now() - startMs) / 1000
      if (elapsed > seconds || this.#isOver) return
      const members = this.#oneOf([this.#nodes, this.#applications])
      const signal = this.#oneOf(SIGNALS)
      for (const member of this.#random() < ALL_AT_ONCE ? members : [this.#oneOf(members)]) {
        const downMs = Math.round(this.#random() * DOWN_MS_MAX)
        if (member.isDisturbed) continue
        this.#signals[signal]++
        this.#log(
          `${elapsed.toFixed(1)} s: ${signal} to ${member.name} for ${downMs} ms (${this.#acknowledged.length} acknowledged)`,
        )
        member.disturb(signal, downMs).catch(this.#onFault)
      }
    }
  }

  /** Makes the applications stop trading, and collects their account balances and audit totals. */
  async #ask() {
    this.#answers = []
    for (const application of this.#applications) application.send({})
    await until(() => (this.#answers.length < IDS.length ? 'an application does not answer' : undefined))
    return this.#answers
  }

  async #audit() {
    const walrus = await Cluster.connect(this.#addresses, { timeoutMs: WAIT_MS_MAX })
    try {
      let books = await readBooks(walrus)
      await until(async () => {
        const before = books
        const answers = await this.#ask()
        books = await readBooks(walrus)
        // The bank may still be processing messages from killed applications. Statements never stop.
        return (
          unfinished(books, answers, this.#acknowledged) ??
          (isDeepStrictEqual({ ...before, statements: books.statements }, books) ? undefined : 'the bank is still busy')
        )
      })
      const { deposits, transfers, dead, cents, expired, orders, resets } = checkFinished(
        books,
        this.#acknowledged,
        this.#answers,
      )
      const removed =
        this.#acknowledged.filter((acknowledgement) => acknowledgement.type === 'count').length -
        books.activity.length -
        books.positions.length
      return [
        `${this.#acknowledged.length} acknowledgements: none lost, none duplicated`,
        `${deposits} deposits of ${cents} cents: each booked once, and the ${BANK.accounts} accounts hold exactly that`,
        `${transfers} transfers: each debited once, credited once and with a receipt, ${dead} of them through the dead letters`,
        `${books.fees.length} fees and ${books.feesDead.length} dead letters from a transform: exactly one for each deposit`,
        `${expired} reminders and ${orders} scheduled records: none early, lost, duplicated, or run after its cancellation`,
        `${books.statements.length} occurrences of recurring records: none early, skipped or duplicated`,
        `${resets} resets of groups; deposits and receipts have grown to ${books.partitions['deposits']} and ${books.partitions['receipts']} partitions`,
        `${books.receipts.length} receipts: each counted once by each of ${IDS.length} auditors`,
        `at least ${Math.max(removed, 0)} records removed by retention and compaction, and none that had to stay`,
      ]
    } finally {
      await walrus.close()
    }
  }
}
