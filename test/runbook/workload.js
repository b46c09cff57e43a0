// The application used by all runbook tests. It uses every kind of state, and records acknowledged writes in a ledger:
//
// trips      one long partition, read by the group `reports`, and by a reader that keeps its own position
// orders     two partitions, written by an idempotent producer, read by the group `billing`, and subscribed to by the accounts
// mails      the destination of scheduled records
// accounts   entities with balances, reminders and message ids
// audit      a journaled actor that counts the rounds

import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { defineJournaledActor } from 'walrus-log'

/**
 * @typedef {object} Ledger
 * @property {number} rounds
 * @property {Record<string, string[]>} records By `topic/partition`: the offset, timestamp, key and value of each.
 * @property {Record<string, number[]>} cursors By group.
 * @property {string[]} pending The ids of scheduled records that fall due long after the test.
 * @property {string[]} mails The values of the other scheduled records, sorted.
 * @property {Record<string, { cents: number, reminders: string[] }>} accounts
 * @property {number[]} sequences The idempotent producer's last sequences.
 * @property {number} answer The reply to the last round's message with an id.
 * @property {{ text: string, next: number } | null} position A reader's position in `trips`, stored outside the log.
 * @property {{ position: string, offset: number, pending: string[] } | null} lost The position and ids issued for discarded records.
 *
 * @typedef {Pick<Ledger, 'rounds' | 'records' | 'cursors' | 'mails' | 'accounts'> & { pending: number | undefined }} Contents
 * @typedef {{ deposit(cents: number, reminder: string): number, balance(): number, onRecords(records: { value: number }[]): void }} Account
 */

const KEYS = ['ada', 'bob', 'eve']
const YEAR_MS = 365 * 86_400_000
/** The runbook trims `trips` before this offset. */
export const TRIMMED = 20_000
/** This timeout only guards against a hang. */
export const PATIENCE_MS = 120_000
const PATIENT = { timeoutMs: PATIENCE_MS }

/** @type {ReturnType<typeof defineJournaledActor<Account, number, number>>} */
const account = defineJournaledActor({
  initial: 0,
  apply: (cents, amount) => cents + amount,
  commands: (_context, { state, persist, remind }) => ({
    deposit(cents, reminder) {
      remind(reminder, { afterMs: YEAR_MS }).balance()
      return persist(cents, (after) => after)
    },
    balance: () => state(),
    onRecords: ([order]) => persist(Number(order.value)),
  }),
})

/** @type {ReturnType<typeof defineJournaledActor<{ add(): void, count(): number }, number, number>>} */
const audit = defineJournaledActor({
  initial: 0,
  apply: (count) => count + 1,
  commands: (_context, { state, persist }) => ({ add: () => persist(1), count: () => state() }),
})

/** @returns {Ledger} */
export const emptyLedger = () => ({
  rounds: 0,
  records: { 'trips/0': [], 'orders/0': [], 'orders/1': [] },
  cursors: { reports: [TRIMMED], billing: [0, 0] },
  pending: [],
  mails: [],
  accounts: Object.fromEntries(KEYS.map((key) => [key, { cents: 0, reminders: [] }])),
  sequences: [-1, -1],
  answer: 0,
  position: null,
  lost: null,
})

/** @param {string} line */
export const offsetOf = (line) => Number.parseInt(line, 10)

/** @param {{ offset: number, timestamp: number, key: string | Uint8Array | null, value: unknown }} record */
const lineOf = ({ offset, timestamp, key, value }) => `${offset} ${timestamp} ${Buffer.from(key ?? '-')} ${value}`

/**
 * Waits until `isDone` is true. A timeout is not an error, because the comparison that follows shows what is missing.
 * @param {() => Promise<boolean>} isDone
 */
async function settle(isDone) {
  for (const endMs = Date.now() + PATIENCE_MS; !(await isDone()) && Date.now() < endMs;) await sleep(50)
}

export class Workload {
  /** @type {Ledger} */
  ledger = emptyLedger()
  #walrus
  /** @type {ReturnType<typeof startActors> | undefined} */
  #actors

  /** @param {import('walrus-log').Walrus} walrus */
  constructor(walrus) {
    this.#walrus = walrus
  }

  /** With a store, most segments of `trips` and `orders` are offloaded. @param {boolean} hasStore */
  async create(hasStore) {
    const local = (/** @type {number} */ bytes) => (hasStore ? { localRetention: { bytes } } : {})
    await this.#walrus.topic('trips', { codec: 'utf8', segmentEntries: 1000, ...local(150_000) })
    await this.#walrus.topic('orders', { codec: 'utf8', partitions: 2, segmentEntries: 10, ...local(0) })
    await this.#walrus.topic('mails', { codec: 'utf8' })
    await this.appendTrips(TRIMMED + 2500)
  }

  /** Changes every kind of state, and asserts that each change builds on the state in the ledger. Schedules a record that is due after `dueMs`. */
  async round(dueMs = 0) {
    const { ledger } = this
    const round = ++ledger.rounds
    await this.appendTrips(50)
    await Promise.all([this.#order(round), this.consume('trips', 'reports', 40)])
    await this.consume('orders', 'billing', 20)
    const mails = await this.#topic('mails')
    if (ledger.pending.length > 0)
      assert(await mails.cancelScheduled(ledger.pending.splice(0, 1)[0]), 'a schedule is lost')
    for (const value of ['late', 'later']) ledger.pending.push((await mails.schedule(value, { afterMs: YEAR_MS })).id)
    await mails.schedule(`mail ${round}`, { afterMs: dueMs })
    ledger.mails = [...ledger.mails, `mail ${round}`].sort()
    await this.follow()
    if (ledger.lost === null) return
    // New records have reused the lost offsets by now.
    const { position, offset, pending } = ledger.lost
    for (const id of pending)
      assert(!(await mails.cancelScheduled(id)), 'the id of a lost schedule matches another one')
    await assert.rejects(this.#tripsAfter([position]), { code: 'LOG_DIVERGED', offset })
    ledger.lost = null
  }

  /** Reads the trips after the ledger's position, and asserts that none is skipped or repeated. */
  async follow() {
    const { position, records } = this.ledger
    const { lines, text } = await this.#tripsAfter(position === null ? [] : [position.text])
    const due = records['trips/0'].filter((line) => offsetOf(line) >= (position?.next ?? 0))
    assert(lines.join() === due.join(), 'a read from a position has skipped or repeated records')
    this.ledger.position = { text, next: offsetOf(lines[lines.length - 1]) + 1 }
  }

  /** @param {string} queue */
  async addJob(queue) {
    await (await this.#walrus.queue(queue)).add('hello')
  }

  /** @param {number} count */
  async appendTrips(count) {
    const producer = (await this.#topic('trips')).producer()
    for (let done = 0; done < count; done += 250) {
      const values = Array.from({ length: Math.min(250, count - done) }, (_, at) => `trip ${done + at}`)
      for (const [at, receipt] of (await producer.appendBatch(values)).entries())
        this.ledger.records['trips/0'].push(lineOf({ ...receipt, key: null, value: values[at] }))
    }
    await producer.close()
  }

  /**
   * Consumes and commits `count` records, which must directly follow the group's cursors.
   * @param {string} name @param {string} group @param {number} count
   */
  async consume(name, group, count) {
    const topic = await this.#topic(name)
    const before = this.ledger.cursors[group]
    const consumer = topic.consumer(group, { checkpoint: 'manual', from: this.ledger.rounds > 1 ? 'start' : before[0] })
    const handled = before.map(() => /** @type {string[]} */ ([]))
    while (handled.flat().length < count) {
      const signal = AbortSignal.timeout(PATIENCE_MS)
      const records = await consumer.read({ limit: count - handled.flat().length, wait: true, signal })
      for (const record of records) handled[record.partition].push(lineOf(record))
    }
    await consumer.commit()
    await consumer.close()
    for (const [partition, lines] of handled.entries()) {
      const due = this.ledger.records[`${name}/${partition}`].filter((line) => offsetOf(line) >= before[partition])
      assert.deepEqual(lines, due.slice(0, lines.length), `${group} has skipped or repeated records`)
    }
    this.ledger.cursors[group] = await this.#cursors(name, group)
  }

  /** Reads everything back. @returns {Promise<Contents>} */
  async contents() {
    const { accounts, counter } = await this.#startActors()
    const stored = await this.#walrus.storedEntities('accounts')
    /** @type {Contents['accounts']} */
    const states = {}
    for (const key of KEYS) {
      const cents = await accounts.get(key).ask.with(PATIENT).balance()
      states[key] = { cents, reminders: (await stored.get(key))?.reminders.map(({ name }) => name).sort() ?? [] }
    }
    const mails = await this.#topic('mails')
    const pending = async () => (await mails.stats()).scheduled
    const delivered = async () => (await this.read('mails'))['mails/0'].map((line) => line.split(' - ')[1]).sort()
    await settle(async () => (await delivered()).length >= this.ledger.mails.length)
    await settle(async () => ((await pending()) ?? Number.POSITIVE_INFINITY) <= this.ledger.pending.length)
    return {
      rounds: await counter.ask.with(PATIENT).count(),
      records: { ...(await this.read('trips')), ...(await this.read('orders')) },
      cursors: { reports: await this.#cursors('trips', 'reports'), billing: await this.#cursors('orders', 'billing') },
      pending: await pending(),
      mails: await delivered(),
      accounts: states,
    }
  }

  /** @param {string} name @returns {Promise<Ledger['records']>} */
  async read(name) {
    const topic = await this.#topic(name)
    const partitions = Array.from({ length: topic.config.partitions }, () => /** @type {string[]} */ ([]))
    for await (const batch of topic.read())
      for (const record of batch) partitions[record.partition].push(lineOf(record))
    return Object.fromEntries(partitions.map((lines, partition) => [`${name}/${partition}`, lines]))
  }

  /** Appends to several topics at once, which makes them share the write-ahead log. @param {string} value */
  async appendTogether(value) {
    const [trips, orders] = [await this.#topic('trips'), await this.#topic('orders')]
    const producers = [trips.producer(), orders.producer({ partition: 0 }), orders.producer({ partition: 1 })]
    for (let left = 50; left >= 0; left--) {
      const appends = producers.map(async (producer, index) => {
        // Orders of zero cents do not change the balances.
        const record = index === 0 ? { key: null, value: `${value} ${left || 'last'}` } : { key: 'zoe', value: '0' }
        const receipt = await producer.append(record.value, { key: record.key })
        this.ledger.records[index === 0 ? 'trips/0' : `orders/${index - 1}`].push(lineOf({ ...receipt, ...record }))
      })
      await Promise.all(appends)
    }
  }

  stored() {
    return this.#walrus.stored()
  }

  close() {
    return this.#walrus.close()
  }

  /** @param {number} round */
  async #order(round) {
    const { ledger } = this
    const { accounts, counter } = await this.#startActors()
    const deposit = (/** @type {string} */ key, /** @type {number} */ number) =>
      accounts
        .get(key)
        .ask.with({ ...PATIENT, id: `deposit ${number}` })
        .deposit(1000, `reminder ${number}`)
    if (round > 1) assert.equal(await deposit('eve', round - 1), ledger.answer, 'a message id is forgotten')
    for (const key of KEYS) {
      ledger.answer = await deposit(key, round)
      ledger.accounts[key].cents += 1000
      ledger.accounts[key].reminders = [...ledger.accounts[key].reminders, `reminder ${round}`].sort()
    }
    await counter.ask.with(PATIENT).add()

    const till = (await this.#topic('orders')).producer({ producerId: 'till' })
    await till.ready()
    assert.deepEqual([...till.lastSequences], ledger.sequences, 'the sequences of the producer differ from the ledger')
    for (const key of KEYS) {
      const values = Array.from({ length: 10 }, (_, at) => String(at + 1))
      for (const [at, receipt] of (await till.appendBatch(values, { key })).entries()) {
        ledger.records[`orders/${receipt.partition}`].push(lineOf({ ...receipt, key, value: values[at] }))
        ledger.sequences[receipt.partition]++
        ledger.accounts[key].cents += at + 1
      }
    }
    await till.close()
    for (const key of KEYS)
      await settle(async () => (await accounts.get(key).ask.with(PATIENT).balance()) >= ledger.accounts[key].cents)
  }

  /** @param {string[]} positions */
  async #tripsAfter(positions) {
    const found = { lines: /** @type {string[]} */ ([]), text: '' }
    for await (const batch of (await this.#topic('trips')).read({ positions })) {
      for (const record of batch) found.lines.push(lineOf(record))
      found.text = batch.position ?? found.text
    }
    return found
  }

  #startActors() {
    this.#actors ??= startActors(this.#walrus)
    return this.#actors
  }

  /** @param {string} name @returns {Promise<import('walrus-log').Topic<string>>} */
  #topic(name) {
    return this.#walrus.topic(name, { create: false })
  }

  /** @param {string} name @param {string} group */
  async #cursors(name, group) {
    const { partitions } = await (await this.#topic(name)).describeGroup(group)
    return partitions.map(({ cursor }) => cursor ?? 0)
  }
}

/** @param {import('walrus-log').Walrus} walrus */
async function startActors(walrus) {
  const [accounts, counter] = await Promise.all([
    walrus.entities(account, { topic: 'accounts', partitions: 1 }),
    walrus.spawn(audit, { name: 'audit' }),
  ])
  await walrus.subscribe('orders', accounts, { group: 'accounts' })
  return { accounts, counter }
}
