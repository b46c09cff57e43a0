// What an application does, and records in the history. It uses only the public API, and does not know how the log is deployed.

import { setTimeout as pause } from 'node:timers/promises'
import kafkajs from 'kafkajs'
import { KEYS, nowUs, TICK_MS, TOPICS } from './history.js'
import { startJobs } from './jobs.js'

/** @typedef {import('walrus-log').Walrus} Walrus */
/** @typedef {import('./history.js').Entry} Entry */
/** @typedef {import('./history.js').Write} Write */
/** @typedef {Record<string, import('walrus-log').Topic<string>>} Topics */
/** @typedef {Awaited<ReturnType<typeof openCells>>} Cells */
/** @typedef {Map<string, number>} Positions the offset at which a client's next poll of each key begins */
/**
 * @typedef {object} WorkloadOptions
 * @property {number} seat the application's number, which its restarts keep
 * @property {number} life unique to the process
 * @property {string[]} brokers
 * @property {import('./history.js').Recorder} recorder
 * @property {(kind: 'cell' | 'transaction' | 'kafka' | 'result') => void} onAnswered
 */

/** After these errors, the documentation promises that nothing is appended. `ROLLED_BACK` is the workload's own. */
const REFUSALS = new Set([
  'ROLLED_BACK',
  'NO_QUORUM',
  'NOT_CONNECTED',
  'UNKNOWN_TOPIC',
  'RESOURCE_EXHAUSTED',
  'INVALID_ARGUMENT',
  'UNKNOWN_MESSAGE',
])
const JOB_CLIENTS = 3
const CELL_CLIENTS = 3
const CELLS_IN_USE = 4
/** Cells are replaced after this long, because the cost of checking one grows exponentially with its unanswered calls. */
const CELL_SECONDS = 12
const RESENDS_MAX = 6
const RETRY_MS = 200
const KAFKA_TRANSACTION_MS = 15_000
/** KafkaJS can wait for minutes at a silent broker, so the workload abandons its calls earlier. */
const KAFKA_CALL_MS_MAX = 25_000

/** @param {number} limit */
const below = (limit) => Math.floor(Math.random() * limit)
const anyKey = () => KEYS[below(KEYS.length)]
/** @param {any} error */
const codeOf = (error) => String(error?.code ?? error?.type ?? error?.name)

/** Repeats the action until it succeeds. @template Result @param {() => Promise<Result>} action @returns {Promise<Result>} */
export async function insist(action) {
  for (; ; await pause(RETRY_MS)) {
    try {
      return await action()
    } catch (error) {
      console.error(`retrying after ${error}`)
    }
  }
}

/** @template Result @param {Promise<Result>} call @returns {Promise<Result>} */
const limited = (call) =>
  Promise.race([call, pause(KAFKA_CALL_MS_MAX).then(() => Promise.reject({ code: 'ABANDONED' }))])

/** @param {Walrus} walrus @returns {Promise<Topics>} */
export async function openTopics(walrus) {
  /** @type {Topics} */
  const topics = {}
  for (const [name, partitions] of Object.entries(TOPICS))
    topics[name] = await walrus.topic(name, { codec: 'utf8', partitions })
  return topics
}

/**
 * The limits are small, so that entities are passivated and checkpoints are written all the time.
 *
 * @param {Walrus} walrus
 * @param {number} threads
 * @returns {Promise<import('walrus-log').Entities<import('./cell.actor.js').Cell>>}
 */
export function openCells(walrus, threads) {
  const options = { topic: 'cells', partitions: 3, idleMs: 200, replayMax: 200, threads }
  return walrus.entities(new URL('./cell.actor.js', import.meta.url), options)
}

export class Workload {
  #walrus
  #topics
  #cells
  #jobs
  #options
  #recorder
  #serial = 0
  #isRunning = true
  /** The last value that this process saw in each register, so that many a `cas` succeeds. @type {Map<string, number>} */
  #lastSeen = new Map()
  /** @type {Promise<void>[]} */
  #clients = []

  /** @param {Walrus} walrus @param {Topics} topics @param {Cells} cells @param {import('./jobs.js').Jobs} jobs @param {WorkloadOptions} options */
  constructor(walrus, topics, cells, jobs, options) {
    this.#walrus = walrus
    this.#topics = topics
    this.#cells = cells
    this.#jobs = jobs
    this.#options = options
    this.#recorder = options.recorder
  }

  start() {
    const { seat, life } = this.#options
    void insist(() => this.#runStage())
    void this.#follow(KEYS[seat])
    void insist(() =>
      this.#topics['ticks'].schedule('tick', { id: 'tick', everyMs: TICK_MS, missed: 'each', replace: true }),
    )
    this.#clients = [this.#useQueue(), this.#useQueue(), this.#useKafka()]
    for (let at = 0; at < CELL_CLIENTS; at++) this.#clients.push(this.#useCells(CELL_CLIENTS * life + at))
    const step = startJobs(this.#jobs, this.#options, () => this.#unique())
    for (let at = 0; at < JOB_CLIENTS; at++) this.#clients.push(this.#useJobs(step))
  }

  /** Resolves once the clients have ended their last calls. The entities, the stage, the worker and the recurring record continue. */
  async finish() {
    this.#isRunning = false
    await Promise.all(this.#clients)
  }

  #unique() {
    return this.#options.life * 10_000_000 + ++this.#serial
  }

  /** @param {() => Promise<boolean>} step */
  async #useJobs(step) {
    for (; this.#isRunning; await pause(10 + below(60))) if (await step()) this.#options.onAnswered('result')
  }

  /** @param {number} client */
  async #useCells(client) {
    for (; this.#isRunning; await pause(10 + below(60))) {
      const slot = below(CELLS_IN_USE)
      const isCounter = slot % 2 === 1
      const period = Math.floor(nowUs() / 1e6 / CELL_SECONDS + slot / CELLS_IN_USE)
      const percent = below(100)
      const change = isCounter ? 'add' : percent < 68 ? 'write' : percent < 97 ? 'cas' : 'delete'
      const key = `${isCounter ? 'counter' : 'register'}-${slot}-${period}`
      await this.#callCell(client, key, percent < 40 ? 'read' : change)
    }
  }

  /** @param {number} client @param {string} key @param {import('./history.js').CellCall['f']} f */
  async #callCell(client, key, f) {
    const id = this.#unique()
    const arg = f === 'add' ? 1 + below(1000) : id
    const expected = this.#lastSeen.get(key) ?? 0
    // Half of the additions have a message id, and are sent again after a short timeout. They must still count once.
    const isResent = f === 'add' && below(2) === 0
    this.#recorder.begin(id, { kind: 'cell', client, key, f, arg, expected })
    for (let resends = 0; ; resends++) {
      const options = isResent ? { id: String(id), timeoutMs: 1000 * 2 ** resends } : { timeoutMs: 45_000 }
      try {
        const out = await (f === 'delete'
          ? this.#cells.delete(key, options).then(() => 0)
          : this.#cells.get(key).ask.with(options)[f](arg, expected))
        this.#recorder.end(id, 'ok', { out })
        if (f === 'read') this.#lastSeen.set(key, out)
        else if (f === 'write' || (f === 'cas' && out === 1)) this.#lastSeen.set(key, arg)
        return this.#options.onAnswered('cell')
      } catch (cause) {
        const error = codeOf(cause)
        if (!isResent || resends === RESENDS_MAX)
          return this.#recorder.end(id, !isResent && error === 'NO_QUORUM' ? 'fail' : 'unknown', { error })
        await pause(100)
      }
    }
  }

  /** @param {string} key */
  #partitionOf(key) {
    const [name, partition] = key.split('/')
    return { name, topic: this.#topics[name], partition: Number(partition) }
  }

  /** @param {number} count @returns {Write[]} */
  #newWrites(count) {
    return Array.from({ length: count }, () => [anyKey(), String(this.#unique())])
  }

  /** Readers begin here, so that a restart does not add a whole partition to the history. @param {string} key */
  #nearEnd(key) {
    const { topic, partition } = this.#partitionOf(key)
    return Math.max(topic.offsets()[partition].next - 20, 0)
  }

  /** @param {Positions} positions @param {string} key @param {number} transaction */
  async #poll(positions, key, transaction) {
    const { topic, partition } = this.#partitionOf(key)
    const id = this.#unique()
    const from = positions.get(key) ?? this.#nearEnd(key)
    /** @type {Entry[]} */
    const records = []
    this.#recorder.begin(id, { kind: 'poll', key, from, records, transaction })
    try {
      for await (const batch of topic.read({ partition, from }))
        for (const { offset, value } of batch) records.push([offset, value])
      this.#recorder.end(id, 'ok', { records, isWhole: true })
    } catch (error) {
      this.#recorder.end(id, 'unknown', { records, error: codeOf(error) })
    }
    positions.set(key, records.length > 0 ? records[records.length - 1][0] + 1 : from)
  }

  /** Follows one partition, and records each batch as a poll. @param {string} key */
  #follow(key) {
    const { topic, partition } = this.#partitionOf(key)
    let from = this.#nearEnd(key)
    return insist(async () => {
      for await (const batch of topic.read({ partition, from, follow: true })) {
        const records = Array.from(batch, ({ offset, value }) => /** @type {Entry} */ ([offset, value]))
        if (records.length === 0) continue
        this.#recorder.end(this.#unique(), 'ok', { kind: 'poll', callUs: nowUs(), key, from, records })
        from = records[records.length - 1][0] + 1
      }
    })
  }

  async #useQueue() {
    /** @type {Positions} */
    const positions = new Map()
    for (; this.#isRunning; await pause(10 + below(80))) {
      const id = this.#unique()
      try {
        await (below(4) === 0 ? this.#send(id) : this.#transact(id, positions))
      } catch (cause) {
        const error = codeOf(cause)
        this.#recorder.end(id, REFUSALS.has(error) ? 'fail' : 'unknown', { error })
      }
    }
  }

  /** @type {Map<string, import('walrus-log').Producer<string>>} */
  #producers = new Map()

  /** @param {number} id */
  async #send(id) {
    const writes = this.#newWrites(1)
    const [[key, value]] = writes
    const { topic, partition } = this.#partitionOf(key)
    this.#recorder.begin(id, { kind: 'send', writes })
    const producer = this.#producers.get(key) ?? topic.producer({ partition })
    this.#producers.set(key, producer)
    const { offset } = await producer.append(value)
    this.#recorder.end(id, 'ok', { offset })
  }

  /** @param {number} id @param {Positions} positions */
  async #transact(id, positions) {
    const writes = this.#newWrites(2 + below(4))
    this.#recorder.begin(id, { kind: 'transaction', writes })
    await this.#walrus.transaction(async (tx) => {
      for (const [key, value] of writes) {
        const { topic, partition } = this.#partitionOf(key)
        tx.append(topic, value, { partition })
        if (below(3) === 0) await this.#poll(positions, anyKey(), id)
      }
      if (below(10) === 0) throw Object.assign(new Error('rolled back'), { code: 'ROLLED_BACK' })
      this.#recorder.committing(id)
    })
    this.#recorder.end(id, 'ok')
    this.#options.onAnswered('transaction')
  }

  /** @typedef {{ producer: import('kafkajs').Producer, open: import('kafkajs').Transaction }} KafkaSession */

  async #useKafka() {
    /** @type {Positions} */
    const positions = new Map()
    /** @type {KafkaSession | undefined} */
    let session
    for (; this.#isRunning; await pause(20 + below(100))) {
      session = await (session === undefined
        ? this.#newKafkaSession().catch(() => pause(RETRY_MS, undefined))
        : this.#transactInKafka(session, positions))
    }
  }

  /** Fences the seat's earlier producers. @returns {Promise<KafkaSession>} */
  async #newKafkaSession() {
    const { brokers, seat } = this.#options
    const logLevel = kafkajs.logLevel.NOTHING
    const producer = new kafkajs.Kafka({
      brokers,
      logLevel,
      requestTimeout: 120_000,
      connectionTimeout: 5000,
    }).producer({
      transactionalId: `application-${seat}`,
      idempotent: true,
      maxInFlightRequests: 1,
      transactionTimeout: KAFKA_TRANSACTION_MS,
      retry: { retries: 8, initialRetryTime: 100, maxRetryTime: 1000 },
    })
    try {
      await limited(producer.connect())
      return { producer, open: await limited(producer.transaction()) }
    } catch (error) {
      producer.disconnect().catch(() => {})
      throw error
    }
  }

  /**
   * Most transactions commit. The others abort, outlast their timeout, or try to commit after a successor has fenced them.
   *
   * @param {KafkaSession} session
   * @param {Positions} positions
   * @returns {Promise<KafkaSession | undefined>} the session of the next transaction
   */
  async #transactInKafka({ producer, open }, positions) {
    const id = this.#unique()
    const writes = this.#newWrites(2 + below(3))
    const percent = 100 * Math.random()
    const provisional = []
    let mayCommit = false
    /** @type {KafkaSession | undefined} */
    let next
    this.#recorder.begin(id, { kind: 'kafka', writes })
    try {
      for (const [key, value] of writes) {
        const { name, partition } = this.#partitionOf(key)
        const [{ baseOffset }] = await limited(open.send({ topic: name, messages: [{ value, partition }] }))
        provisional.push(Number(baseOffset))
        if (below(3) === 0) await this.#poll(positions, key, id)
      }
      if (percent < 20) {
        await limited(open.abort())
        this.#recorder.end(id, 'fail', { error: 'ABORTED' })
      } else {
        if (percent < 24) next = await this.#newKafkaSession()
        else if (percent < 24.5) await pause(KAFKA_TRANSACTION_MS + 1000)
        mayCommit = next === undefined
        if (mayCommit) this.#recorder.committing(id)
        await limited(open.commit())
        this.#recorder.end(id, 'ok', { provisional, isFenced: !mayCommit })
        this.#options.onAnswered('kafka')
      }
      next ??= await producer.transaction().then(
        (open) => ({ producer, open }),
        () => undefined,
      )
    } catch (error) {
      const code = next === undefined ? codeOf(/** @type {Error} */ (error).cause ?? error) : 'FENCED'
      this.#recorder.end(id, mayCommit ? 'unknown' : 'fail', { error: code })
    }
    if (next?.producer !== producer) producer.disconnect().catch(() => {})
    return next
  }

  /** Copies each partition of `left` with a running count, which is state that a new owner must recover, and writes each value to `audit`. */
  #runStage() {
    const { left, copy, audit } = this.#topics
    /** @type {number[]} */
    const counts = []
    return left.consumer('stage').transform(
      async ({ partition, value }, tx) => {
        tx.append(audit, value, { key: value })
        if (below(8) === 0) await pause(below(30))
        if (tx.attempt === 1 && below(30) === 0) throw new Error('try again')
        tx.append(copy, `${counts[partition] + 1} ${value}`, { partition })
        counts[partition]++
      },
      {
        parallel: 3,
        order: 'partition',
        retryMs: () => 20,
        async onAssigned(partition) {
          let count = 0
          for await (const batch of copy.read({ partition }))
            for (const { value } of batch) count = Number(value.split(' ')[0])
          counts[partition] = count
        },
      },
    )
  }
}
