// A small bank, written against the public API. The simulation of whole clusters and `npm run faults chaos` both run it.
//
//   teller ──▶ deposits ── subscription ──▶ account (entity)
//   teller ── ask, with an id ────────────▶ account ──▶ accounts (its events)
//   accounts ── each ──▶ credits the other account, and writes to receipts ── subscription ──▶ auditor (journaled actor)
//                 └──▶ accounts.dead ── each ──▶ receipts
//   teller ──▶ activity (retention), positions (compaction), by named producers
//   teller ── schedule ──▶ deposits; teller ── hold ──▶ account ── reminder ──▶ account (due-work.js)
//   teller ── schedule, recurring ──▶ statements (due-work.js)
//   teller ── tells, asks without ids, and reads ──▶ account (notes.js)
//   deposits ── transform ──▶ fees, fees.audit, or deposits.dead (fees.js)
//   operator ──▶ adds partitions to deposits and receipts, and resets groups of deposits (administration.js)
//
// An application tolerates the errors that an outage causes. Any other error is a fault.

import account from './account.actor.js'
import { addPartition, Review, tryReset } from './administration.js'
import auditor from './auditor.actor.js'
import { declareStatements, placeHolds, placeOrders } from './due-work.js'
import { chargeFees, openFeeTopics } from './fees.js'
import { leaveNotes, readAccounts } from './notes.js'

/** @typedef {import('walrus-log').Walrus} Walrus */
/** @typedef {import('./account.actor.js').Account} Account */
/** @typedef {import('./auditor.actor.js').Auditor} Auditor */
/** @typedef {import('./account.actor.js').Transfer} Transfer */
/** @typedef {import('./account.actor.js').AccountEvent} AccountEvent */
/**
 * @typedef {object} BankOptions Settings shared by all applications of one bank.
 * @property {number} accounts
 * @property {number} partitions
 * @property {number} segmentBytes
 * @property {number} askTimeoutMs
 * @property {number} [replicas]
 * @property {boolean} [counts] if false, the topics `activity` and `positions` are not used
 * @property {boolean} [fees] if true, a stage charges a fee for each deposit
 * @property {boolean} [notes] if true, tellers leave notes and read the accounts. The oracle then needs all acknowledgements in their true order
 * @property {number} [dueMsMax] if set, tellers place holds and standing orders that are due within this time, and declare recurring statements
 * @property {number} [administers] the fraction of a teller's steps at which its application adds a partition or resets a group
 * @property {number} [segmentEntries] for `activity` and `positions`; default 16
 * @property {number} [paddingBytes] in each account's state
 * @property {Omit<import('walrus-log').EntitiesOptions, 'topic' | 'args'>} [entities] with `threads`, the accounts run on shared threads
 */
/**
 * An acknowledgement that an application received from the cluster. The oracle checks the log against it.
 *
 * @typedef {{ type: 'transfer', transfer: Transfer, isAccepted: boolean }
 *   | { type: 'deposit', id: string }
 *   | { type: 'order', id: string, isCancelled: boolean }
 *   | { type: 'statement', id: string, dueMs: number, isFirst: boolean }
 *   | { type: 'hold', kind: 'held' | 'released', id: string }
 *   | { type: 'partitions', topic: string, count: number }
 *   | { type: 'reset' }
 *   | { type: 'note', id: string, told: string[] }
 *   | { type: 'reading', id: string, account: string }
 *   | { type: 'read', id: string, account: string, events: number }
 *   | { type: 'count', topic: CountedTopic, seat: number, count: number }} Acknowledgement
 * @typedef {'activity' | 'positions'} CountedTopic
 */
/**
 * @typedef {object} ApplicationOptions
 * @property {number} seat identifies its producers and its auditor. Only one application uses a seat at a time
 * @property {string} name unique among all applications that ever run
 * @property {number} tellers how many transfers it has in flight
 * @property {number} pauseMsMax between two steps of a teller
 * @property {boolean} [isKilledOften] if true, a record may fail with `HANDLER_CRASHED`, because repeated kills look like a crash
 * @property {() => unknown} [work] awaited in each call of the consumer that writes receipts
 * @property {typeof auditor} [auditor] in place of the definition in auditor.actor.js
 * @property {() => number} random
 * @property {(ms: number) => Promise<unknown>} pause
 * @property {(acknowledgement: Acknowledgement) => void} onAcknowledged
 * @property {(error: unknown) => void} onFault
 */

/**
 * @typedef {object} Teller The functions that an application provides to its loops in other files.
 * @property {() => Promise<boolean>} next pauses, and resolves to whether trading continues
 * @property {(count: number) => number} below returns a random integer below `count`
 * @property {() => string} account returns a random account name
 * @property {() => string} id returns a new id
 * @property {(key: string, id?: string) => ReturnType<import('walrus-log').EntityRef<Account>['ask']['with']>} ask
 * @property {(key: string) => import('walrus-log').EntityRef<Account>['tell']} tell
 * @property {<Result>(call: () => Promise<Result>) => Promise<Result>} retry repeats the call during an outage
 * @property {(call: () => Promise<unknown>) => Promise<void>} attempt abandons the call during an outage
 * @property {(acknowledgement: Acknowledgement) => void} acknowledge
 * @property {(error: unknown) => void} fail
 */

/** A call that fails with one of these codes may be retried. */
const OUTAGE_CODES = ['NO_QUORUM', 'NOT_CONNECTED', 'UNKNOWN_OUTCOME', 'ASK_TIMEOUT']
const RETRY_MS = 50
/** The number of keys per seat in the compacted topic. */
export const POSITION_KEYS = 4

/** @param {unknown} error @returns {boolean} */
export function isOutage(error) {
  const { code, cause } = /** @type {{ code?: string, cause?: unknown }} */ (error ?? {})
  return code === 'ACTOR_FAILED' || code === 'SPAWN_FAILED' ? isOutage(cause) : OUTAGE_CODES.includes(code ?? '')
}

/** Receipts of these amounts always fail, and are written from the dead letters. @param {number} cents */
export const isPoison = (cents) => cents % 7 === 0
/** Receipts of these amounts fail at the first attempt. @param {number} cents */
const isFlaky = (cents) => cents % 3 === 0

class PrinterError extends Error {}

/** @param {number} index */
export const accountName = (index) => `account ${index}`

/** Opens or creates the bank's topics. @param {Walrus} walrus @param {BankOptions} options */
export async function openTopics(
  walrus,
  { partitions, segmentBytes, replicas, counts = true, segmentEntries = 16, dueMsMax },
) {
  const json = /** @type {const} */ ({ codec: 'json', segmentBytes, replicas })
  const [deposits, receipts, activity, positions, dead, statements] = await Promise.all([
    walrus.topic('deposits', { ...json, partitions }),
    walrus.topic('receipts', { ...json, partitions }),
    counts && walrus.topic('activity', { ...json, segmentEntries, retention: { bytes: 256 * segmentEntries } }),
    counts && walrus.topic('positions', { ...json, segmentEntries, cleanup: 'compact' }),
    walrus.topic('accounts.dead', { codec: 'msgpack', segmentBytes, replicas }),
    dueMsMax !== undefined && walrus.topic('statements', json),
  ])
  return { deposits, receipts, activity, positions, dead, statements }
}

/**
 * Few accounts stay active, so most messages activate one.
 *
 * @param {Walrus} walrus @param {BankOptions} bank
 * @returns {Promise<import('walrus-log').Entities<Account>>}
 */
function openAccounts(walrus, { partitions, segmentBytes, replicas, paddingBytes = 0, dueMsMax, entities }) {
  const defaults = { partitions, segmentBytes, replicas, awakeMax: 2, replayMax: 50 }
  const options = {
    ...defaults,
    ...entities,
    topic: 'accounts',
    args: { paddingBytes, hasHolds: dueMsMax !== undefined },
  }
  if (options.threads === undefined) return walrus.entities(account, options)
  return /** @type {never} */ (walrus.entities(new URL('./account.actor.js', import.meta.url), options))
}

/** One process of the bank. */
export class Application {
  #walrus
  #bank
  #options
  #ids = 0
  #isTrading = true
  #isClosing = false
  /** @type {Promise<unknown>[]} */
  #trading = []
  /** @type {{ close(): Promise<unknown> }[]} */
  #consumers = []
  /** @type {Awaited<ReturnType<typeof openAccounts>> | undefined} */
  #accounts
  /** @type {import('walrus-log').ActorRef<Auditor> | undefined} */
  #auditor

  /** @param {Walrus} walrus @param {BankOptions} bank @param {ApplicationOptions} options */
  constructor(walrus, bank, options) {
    this.#walrus = walrus
    this.#bank = bank
    this.#options = options
  }

  /** Resolves once all parts of the application are running. */
  async start() {
    const walrus = this.#walrus
    const { seat, tellers } = this.#options
    const topics = await this.#retry(() => openTopics(walrus, this.#bank))
    const accounts = await this.#retry(() => openAccounts(walrus, this.#bank))
    this.#accounts = accounts
    const events = await this.#retry(() => walrus.topic('accounts'))
    const name = `auditor-${seat}`
    const ref = await this.#retry(() => walrus.spawn(this.#options.auditor ?? auditor, { name }))
    this.#auditor = ref
    await this.#subscribe(() =>
      walrus.subscribe(topics.receipts, ref, { group: name, inFlightMax: 1, checkpoint: { every: 5 } }),
    )
    const subscribe = () =>
      this.#subscribe(() =>
        walrus.subscribe(topics.deposits, accounts, { group: 'deposits', checkpoint: { every: 5 } }),
      )
    let stopBooking = await subscribe()
    this.#writeReceipts(events, topics.dead, topics.receipts.producer())
    if (this.#bank.fees) {
      const feeTopics = await this.#retry(() => openFeeTopics(walrus, this.#bank))
      const consumer = topics.deposits.consumer('fees')
      this.#watch(consumer, chargeFees(consumer, feeTopics))
    }
    if (tellers === 0) return
    const { dueMsMax, administers } = this.#bank
    const teller = this.#teller()
    // Redelivers all deposits, which the accounts must skip. The reset is refused while another application is in the group.
    const replayDeposits = async () => {
      await stopBooking()
      await teller.attempt(async () => {
        if (await tryReset(topics.deposits, 'deposits', { to: 'start' })) teller.acknowledge({ type: 'reset' })
      })
      if (!this.#isClosing) stopBooking = await subscribe()
    }
    const loops = [
      this.#deposit(topics.deposits.producer()),
      ...(topics.activity ? [this.#count('activity', topics.activity)] : []),
      ...(topics.positions ? [this.#count('positions', topics.positions)] : []),
      ...Array.from({ length: tellers }, () => this.#transfer()),
      ...(dueMsMax === undefined ? [] : [placeHolds(teller, dueMsMax), placeOrders(teller, dueMsMax, topics.deposits)]),
      ...(topics.statements ? [declareStatements(teller, topics.statements)] : []),
      ...(this.#bank.notes ? [leaveNotes(teller), readAccounts(teller)] : []),
      ...(administers ? [this.#administer(teller, administers, topics, replayDeposits)] : []),
    ]
    this.#trading = loops.map((loop) => loop.catch(this.#fail))
  }

  /** Starts no more transfers or deposits, and resolves once those in flight are answered. Consumers keep running. */
  async stopTrading() {
    this.#isTrading = false
    await Promise.all(this.#trading)
  }

  /** A graceful stop that does not wait for transfers in flight. The caller closes the log afterwards. */
  async close() {
    this.#isTrading = false
    this.#isClosing = true
    await Promise.allSettled(this.#consumers.map((consumer) => consumer.close()))
  }

  /** Queries the balances of all accounts and the totals of this application's auditor. */
  async answers() {
    const timeout = this.#bank.askTimeoutMs
    const names = Array.from({ length: this.#bank.accounts }, (_, index) => accountName(index))
    const balances = await Promise.all(names.map((name) => this.#retry(() => this.#ask(name).balance())))
    const audit = await this.#retry(async () => this.#auditor?.ask.with({ timeoutMs: timeout }).totals())
    return { balances: Object.fromEntries(names.map((name, index) => [name, balances[index]])), audit }
  }

  /** @param {unknown} error */
  #fail = (error) => {
    const { code } = /** @type {{ code?: string }} */ (error ?? {})
    const isCutOff = isOutage(error) || code === 'CLOSED' || code === 'ACTOR_STOPPED'
    if (!this.#isClosing || !isCutOff) this.#options.onFault(error)
  }

  /** @template Result @param {() => Promise<Result>} call @returns {Promise<Result>} */
  async #retry(call) {
    for (; ; await this.#options.pause(RETRY_MS)) {
      try {
        return await call()
      } catch (error) {
        if (this.#isClosing || !isOutage(error)) throw error
      }
    }
  }

  /** @param {string} key */
  #account(key) {
    if (this.#accounts === undefined) throw new Error('the application has not started')
    return this.#accounts.get(key)
  }

  /** @param {string} key @param {string} [id] */
  #ask(key, id) {
    return this.#account(key).ask.with({ id, timeoutMs: this.#bank.askTimeoutMs })
  }

  /**
   * Resolves to a function that stops the subscription.
   *
   * @param {() => Promise<import('walrus-log').Subscription<unknown>>} subscribe
   */
  async #subscribe(subscribe) {
    const subscription = await this.#retry(subscribe)
    let isStopped = false
    this.#consumers.push({ close: () => subscription.stop() })
    void subscription.ended.then(({ reason, error }) => {
      if (!this.#isClosing && !(isStopped && (error === undefined || isOutage(error))))
        this.#options.onFault(new Error(`a subscription ended: ${reason}`, { cause: error }))
    })
    return () => {
      isStopped = true
      return subscription.stop()
    }
  }

  /** @returns {Teller} */
  #teller() {
    return {
      next: () => this.#next(),
      below: (count) => this.#below(count),
      account: () => accountName(this.#below(this.#bank.accounts)),
      id: () => this.#id(),
      ask: (key, id) => this.#ask(key, id),
      tell: (key) => this.#account(key).tell,
      retry: (call) => this.#retry(call),
      async attempt(call) {
        await call().catch((error) => isOutage(error) || Promise.reject(error))
      },
      acknowledge: this.#options.onAcknowledged,
      fail: this.#fail,
    }
  }

  /**
   * @param {Teller} teller @param {number} share
   * @param {Awaited<ReturnType<typeof openTopics>>} topics @param {() => Promise<void>} replayDeposits
   */
  async #administer(teller, share, { deposits, receipts }, replayDeposits) {
    const review = new Review(teller, deposits, `review-${this.#options.name.replaceAll(' ', '-')}`)
    const grow = [deposits, receipts].map((topic) => () => addPartition(teller, topic, this.#bank.partitions))
    const steps = [...grow, replayDeposits, () => review.run(), () => review.run()]
    while (await this.#next()) if (this.#options.random() < share) await steps[this.#below(steps.length)]()
  }

  /**
   * @param {import('walrus-log').Topic<AccountEvent>} events
   * @param {import('walrus-log').Topic<AccountEvent>} dead
   * @param {import('walrus-log').Producer<Transfer>} receipts
   */
  #writeReceipts(events, dead, receipts) {
    /** @param {import('walrus-log').LogRecord<AccountEvent>} record */
    const transferOf = ({ key, value }) => {
      const { id, to, cents } = /** @type {Required<AccountEvent>} */ (value)
      return { id, from: Buffer.from(key ?? []).toString(), to, cents }
    }
    /** @type {import('walrus-log').RetryPause} */
    const retryMs = (attempt, error) => {
      if (error instanceof PrinterError) return attempt < 2 ? RETRY_MS : undefined
      const isCrash = /** @type {{ code?: string }} */ (error).code === 'HANDLER_CRASHED'
      if (!(isCrash ? this.#options.isKilledOften : isOutage(error))) this.#fail(error)
      return RETRY_MS
    }
    const clearing = events.consumer('clearing', { checkpoint: { every: 4 } })
    /** @type {import('walrus-log').Deliver<AccountEvent>} */
    const clear = async (record, { attempt }) => {
      if (record.value?.kind !== 'sent') return
      const transfer = transferOf(record)
      await this.#options.work?.()
      await this.#ask(transfer.to, `credit ${transfer.id}`).receive(transfer)
      if (isPoison(transfer.cents) || (isFlaky(transfer.cents) && attempt === 1)) throw new PrinterError('paper jam')
      await receipts.append(transfer, { key: transfer.id })
    }
    this.#watch(clearing, clearing.each(clear, { parallel: 8, retryMs, deadLetters: 'accounts.dead' }))
    const late = dead.consumer('late-receipts')
    /** @type {import('walrus-log').Deliver<AccountEvent>} */
    const print = (record) => receipts.append(transferOf(record), { key: transferOf(record).id })
    this.#watch(late, late.each(print, { retryMs }))
  }

  /** @param {{ close(): Promise<unknown> }} consumer @param {Promise<unknown>} each */
  #watch(consumer, each) {
    this.#consumers.push(consumer)
    each.then(() => this.#isClosing || this.#fail(new Error('each() resolved while following')), this.#fail)
  }

  /** Pauses, then resolves to whether trading continues. */
  async #next() {
    const { pause, random, pauseMsMax } = this.#options
    await pause(random() * pauseMsMax)
    return this.#isTrading
  }

  /** @param {number} count */
  #below(count) {
    return Math.floor(this.#options.random() * count)
  }

  #id() {
    return `${this.#options.name}.${this.#ids++}`
  }

  async #transfer() {
    while (await this.#next()) {
      const [from, to] = [0, 1].map(() => accountName(this.#below(this.#bank.accounts)))
      const transfer = { id: this.#id(), from, to, cents: 1 + this.#below(40) }
      const isAccepted = await this.#retry(() => this.#ask(from, transfer.id).send(transfer))
      this.#options.onAcknowledged({ type: 'transfer', transfer, isAccepted })
    }
  }

  /** An unanswered deposit is not retried. @param {import('walrus-log').Producer<object>} producer */
  async #deposit(producer) {
    while (await this.#next()) {
      const id = this.#id()
      const key = accountName(this.#below(this.#bank.accounts))
      try {
        await producer.append({ id, cents: 50 + this.#below(50) }, { key })
        this.#options.onAcknowledged({ type: 'deposit', id })
      } catch (error) {
        if (!isOutage(error)) throw error
      }
    }
  }

  /**
   * Appends 0, 1, 2, … as the seat's named producer, continuing where the seat's previous application stopped.
   *
   * @param {CountedTopic} name @param {import('walrus-log').Topic<object>} topic
   */
  async #count(name, topic) {
    const { seat, onAcknowledged } = this.#options
    await this.#retry(async () => {
      const producer = topic.producer({ producerId: `seat-${seat}` })
      try {
        await producer.ready()
        for (let count = producer.lastSequence + 1; await this.#next(); count++) {
          await producer.append({ seat, count }, { key: `${seat} ${count % POSITION_KEYS}` })
          onAcknowledged({ type: 'count', topic: name, seat, count })
        }
      } finally {
        await producer.close().catch(() => {})
      }
    })
  }
}
