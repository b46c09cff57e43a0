// Checks the bank end to end: its topics against each other, and against the acknowledgements that its applications received.

import assert from 'node:assert/strict'
import { CREDIT_CENTS, changeOf } from './account.actor.js'
import { isPoison, POSITION_KEYS } from './bank.js'
import { missingStatement } from './due-work.js'
import { missingFee } from './fees.js'
import { checkNotes, checkReads } from './notes.js'

/** @typedef {import('./bank.js').Acknowledgement} Acknowledgement */
/** @typedef {import('./account.actor.js').AccountEvent} AccountEvent */
/** @typedef {import('./account.actor.js').Transfer} Transfer */
/** @typedef {{ seat: number, count: number }} Count */
/** @template Value @typedef {{ key: string, timestamp: number, value: Value }[]} Records */
/**
 * @typedef {object} Books
 * @property {Records<AccountEvent>} events
 * @property {Records<import('./account.actor.js').Deposit & { dueMs?: number }>} deposits
 * @property {Records<Transfer>} receipts
 * @property {Records<AccountEvent>} dead
 * @property {Records<{ id: string }>} fees
 * @property {Records<{ id: string }>} feeAudit
 * @property {Records<{ id: string }>} feesDead
 * @property {Records<{ id: string, dueMs: number }>} statements the id and nominal time of each occurrence
 * @property {Records<Count>} activity
 * @property {Records<Count>} positions
 * @property {Record<string, number>} partitions of each topic
 * @property {readonly [fromMs: number, toMs: number][]} [jumps] of the clocks
 */
/** @typedef {Awaited<ReturnType<import('./bank.js').Application['answers']>>} Answers */

/**
 * Reads the bank's topics. Effects are read before their causes, so the books of a running bank are consistent too.
 *
 * @param {Pick<import('walrus-log').Walrus, 'topic' | 'topics'>} walrus
 * @returns {Promise<Books>}
 */
export async function readBooks(walrus) {
  const partitions = Object.fromEntries((await walrus.topics()).map(({ name, partitions }) => [name, partitions]))
  /** @param {string} name @param {(record: import('walrus-log').LogRecord<any>) => any} contentOf */
  const read = async (name, contentOf = ({ value }) => value) => {
    const records = []
    if (!(name in partitions)) return []
    for await (const batch of (await walrus.topic(name)).read())
      for (const record of batch) {
        const { partition, key, timestamp } = record
        records.push({ partition, key: Buffer.from(key ?? []).toString(), timestamp, value: contentOf(record) })
      }
    // A reader interleaves partitions as their batches arrive, so sort to make two reads of the same books comparable.
    return records.sort((one, other) => one.partition - other.partition).map(({ partition: _, ...record }) => record)
  }
  /** Retention may remove records while they are being read. @param {string} name @returns {ReturnType<typeof read>} */
  const readRetained = (name) =>
    read(name).catch((error) => (error.code === 'OFFSET_OUT_OF_RANGE' ? readRetained(name) : Promise.reject(error)))
  return {
    fees: await read('fees'),
    feeAudit: await read('fees.audit'),
    feesDead: await read('deposits.dead'),
    receipts: await read('receipts'),
    dead: await read('accounts.dead'),
    events: await read('accounts'),
    deposits: await read('deposits'),
    statements: await read('statements', ({ headers }) => ({
      id: headers?.['walrus-job'],
      dueMs: headers?.['walrus-due'],
    })),
    activity: await readRetained('activity'),
    positions: await read('positions'),
    partitions,
  }
}

/** Replays the events, and checks that each follows from its account's earlier ones. @param {Books} books */
function replay({ events, jumps = [] }) {
  /** @type {Map<string, { events: number, balance: number }>} */
  const accounts = new Map()
  /** @type {Record<AccountEvent['kind'], Map<string, AccountEvent & { account: string }>>} */
  const booked = {
    deposited: new Map(),
    sent: new Map(),
    received: new Map(),
    held: new Map(),
    released: new Map(),
    expired: new Map(),
    noted: new Map(),
  }
  /** The pending holds, by account and name. @type {Map<string, AccountEvent>} */
  const holds = new Map()
  for (const { key, value: event } of events) {
    const before = accounts.get(key) ?? { events: 0, balance: 0 }
    const balance = before.balance + changeOf(event)
    const isNext = event.number === before.events && event.balance === balance
    if (!isNext) assert.fail(`${key} had ${JSON.stringify(before)}, and then booked ${JSON.stringify(event)}`)
    assert.ok(balance >= -CREDIT_CENTS, `${key} is overdrawn by ${event.id}`)
    assert.ok(!booked[event.kind].has(event.id), `${event.id} was ${event.kind} twice`)
    booked[event.kind].set(event.id, { ...event, account: key })
    if (event.name !== undefined) replayHold(holds, `${event.name} of ${key}`, event, jumps)
    accounts.set(key, { events: before.events + 1, balance })
  }
  return { accounts, holds, ...booked }
}

/**
 * Checks that only the pending hold of a name expires, and never early. The clock may go back between a reminder and its handler.
 *
 * @param {Map<string, AccountEvent>} holds @param {string} name @param {AccountEvent} event @param {NonNullable<Books['jumps']>} jumps
 */
function replayHold(holds, name, event, jumps) {
  const pending = holds.get(name)
  if (event.kind === 'expired') {
    assert.equal(
      pending?.id,
      event.id,
      `${event.id} expired as ${name}, although it was released, replaced or never placed`,
    )
    const [timeMs, dueMs] = [Number(event.timeMs), Number(pending?.timeMs)]
    const wasDue = timeMs >= dueMs || jumps.some(([fromMs, toMs]) => fromMs >= dueMs && toMs <= timeMs)
    assert.ok(wasDue, `${event.id} expired at ${timeMs}, before ${dueMs}`)
  }
  if (event.kind === 'held') holds.set(name, event)
  else holds.delete(name)
}

/**
 * Throws unless the books are a consistent cut that includes all of `acknowledged`: nothing is lost or duplicated, and every effect has its
 * cause. This holds for a backup, and for a bank that has stopped trading.
 *
 * @param {Books} books
 * @param {readonly Acknowledgement[]} acknowledged
 */
export function checkConsistent(books, acknowledged) {
  const booked = replay(books)
  const { deposited, sent, received } = booked
  const deposits = new Map(books.deposits.map(({ key, value }) => [value.id, { account: key, cents: value.cents }]))
  assert.equal(deposits.size, books.deposits.length, 'a deposit is stored twice')
  for (const {
    timestamp,
    value: { id, dueMs = 0 },
  } of books.deposits)
    assert.ok(timestamp >= dueMs, `the order ${id} was appended at ${timestamp}, before ${dueMs}`)
  for (const { id, account, cents } of deposited.values())
    assert.deepEqual(deposits.get(id), { account, cents }, `${account} booked ${id}, which nobody deposited`)
  for (const { id, account, cents } of received.values())
    assert.ok(sent.get(id)?.to === account && sent.get(id)?.cents === cents, `${account} received ${id}, never sent`)
  for (const { value } of books.receipts)
    assert.equal(received.get(value.id)?.cents, value.cents, `${value.id} has a receipt, and was not received`)
  for (const { value } of books.dead) {
    assert.ok(received.has(value.id), `${value.id} is a dead letter, and was not received`)
    assert.ok(isPoison(value.cents), `${value.id} is a dead letter, and its receipt would have succeeded`)
  }
  for (const acknowledgement of acknowledged) {
    if (acknowledgement.type === 'deposit')
      assert.ok(deposits.has(acknowledgement.id), `the acknowledged deposit ${acknowledgement.id} is lost`)
    if (acknowledgement.type === 'order')
      assert.ok(
        !acknowledgement.isCancelled || !deposits.has(acknowledgement.id),
        `the cancelled order ${acknowledgement.id} was appended`,
      )
    if (acknowledgement.type === 'hold')
      assert.ok(
        booked[acknowledgement.kind].has(acknowledgement.id),
        `${acknowledgement.id} was ${acknowledgement.kind}, and that is lost`,
      )
    if (acknowledgement.type === 'partitions')
      assert.ok(
        books.partitions[acknowledgement.topic] >= acknowledgement.count,
        `${acknowledgement.topic} has lost its added partitions`,
      )
    if (acknowledgement.type !== 'transfer') continue
    const { transfer, isAccepted } = acknowledgement
    const what = isAccepted ? 'was accepted, and is not booked' : 'was declined, and is booked'
    assert.equal(sent.has(transfer.id), isAccepted, `the transfer ${transfer.id} ${what}`)
  }
  checkCounts(books, acknowledged)
  checkNotes(booked.noted, acknowledged)
  checkReads(booked, acknowledged)
  missingFee(books)
  missingStatement(books, acknowledged)
  return booked
}

/** Retention removes only the oldest records, and compaction only superseded ones. @param {Books} books @param {readonly Acknowledgement[]} acknowledged */
function checkCounts({ activity, positions }, acknowledged) {
  /** @type {Map<number, number>} */
  const lastOfSeat = new Map()
  for (const { value } of activity) {
    const last = lastOfSeat.get(value.seat) ?? value.count - 1
    assert.equal(value.count, last + 1, `activity of seat ${value.seat} goes from ${last} to ${value.count}`)
    lastOfSeat.set(value.seat, value.count)
  }
  /** @type {Map<string, number>} */
  const lastOfKey = new Map()
  for (const { key, value } of positions) {
    assert.ok(value.count > (lastOfKey.get(key) ?? -1), `position ${key} goes back to ${value.count}`)
    lastOfKey.set(key, value.count)
  }
  for (const acknowledgement of acknowledged) {
    if (acknowledgement.type !== 'count') continue
    const { topic, seat, count } = acknowledgement
    // Retention may have removed all records of a seat.
    const last =
      topic === 'activity' ? (lastOfSeat.get(seat) ?? count) : (lastOfKey.get(`${seat} ${count % POSITION_KEYS}`) ?? -1)
    assert.ok(last >= count, `${topic} has lost the acknowledged record ${count} of seat ${seat}`)
  }
}

/**
 * Describes work that the consumers still have to do. Returns undefined if every order and announced statement is appended, every deposit is booked and charged,
 * every hold has ended, and every transfer is credited, has its receipt and is audited. A bank that has stopped trading must reach that state.
 *
 * @param {Books} books
 * @param {readonly Answers[]} answers from each running application
 * @param {readonly Acknowledgement[]} acknowledged
 */
export function unfinished(books, answers, acknowledged = []) {
  const { deposited, sent, holds } = replay(books)
  for (const acknowledgement of acknowledged)
    if (acknowledgement.type === 'order' && !acknowledgement.isCancelled && !deposited.has(acknowledgement.id))
      return `the order ${acknowledgement.id} is not booked`
  for (const [name, { id }] of holds) return `${name}, ${id}, has not expired`
  const receipts = new Set(books.receipts.map(({ value }) => value.id))
  const deposit = books.deposits.find(({ value }) => !deposited.has(value.id))
  if (deposit !== undefined) return `the deposit ${deposit.value.id} is not booked`
  for (const id of sent.keys()) if (!receipts.has(id)) return `the transfer ${id} has no receipt`
  const totals = { receipts: books.receipts.length, cents: sum(books.receipts.map(({ value }) => value.cents)) }
  const wrong = answers.find(({ audit }) => audit?.receipts !== totals.receipts || audit.cents !== totals.cents)
  if (wrong === undefined) return missingFee(books) ?? missingStatement(books, acknowledged)
  return `an auditor has ${JSON.stringify(wrong.audit)}, and the receipts are ${JSON.stringify(totals)}`
}

/**
 * Throws unless the bank is consistent and finished, and the accounts hold exactly the money that was deposited. Returns counts of what it
 * checked.
 *
 * @param {Books} books
 * @param {readonly Acknowledgement[]} acknowledged
 * @param {readonly Answers[]} answers from each running application, requested after the bank had finished
 */
export function checkFinished(books, acknowledged, answers) {
  const { accounts, sent, expired, noted } = checkConsistent(books, acknowledged)
  assert.equal(unfinished(books, answers, acknowledged), undefined)
  const dead = new Set(books.dead.map(({ value }) => value.id))
  for (const { id, cents } of sent.values()) assert.ok(!isPoison(cents) || dead.has(id), `${id} has no dead letter`)
  const cents = sum(books.deposits.map(({ value }) => value.cents))
  for (const { balances } of answers) {
    for (const [name, balance] of Object.entries(balances))
      assert.equal(balance, accounts.get(name)?.balance ?? 0, `${name} answers a balance that its events do not give`)
    assert.equal(sum(Object.values(balances)), cents, 'money has appeared or vanished')
  }
  return {
    deposits: books.deposits.length,
    transfers: sent.size,
    receipts: books.receipts.length,
    dead: dead.size,
    expired: expired.size,
    notes: noted.size,
    reads: acknowledged.filter(({ type }) => type === 'read').length,
    statements: books.statements.length,
    orders: acknowledged.filter(({ type }) => type === 'order').length,
    resets: acknowledged.filter(({ type }) => type === 'reset').length,
    growths: acknowledged.filter(({ type }) => type === 'partitions').length,
    cents,
  }
}

/** @param {number[]} numbers */
const sum = (numbers) => numbers.reduce((total, number) => total + number, 0)
