// The bank's deferred work: holds, which an account's reminder expires, standing orders, which are scheduled deposits, and
// statements, which are recurring records.

import assert from 'node:assert/strict'

/** @typedef {import('./bank.js').Teller} Teller */

/** Each account has few hold names, so that a new hold often replaces a pending one. */
const HOLD_NAMES = 2
const PERIOD_MS = 2000
/** The recurring records by id. Both have the period `PERIOD_MS`. @type {Record<string, import('walrus-log').ScheduleOptions>} */
const STATEMENTS = {
  each: { everyMs: PERIOD_MS, missed: 'each' },
  one: { cron: '*/2 * * * * *', timeZone: 'Europe/Berlin' },
}

/** Places holds, and releases some. @param {Teller} teller @param {number} dueMsMax */
export async function placeHolds(teller, dueMsMax) {
  while (await teller.next()) {
    const account = teller.account()
    const name = `hold ${teller.below(HOLD_NAMES)}`
    const hold = { id: teller.id(), name, dueMs: dueTime(teller, dueMsMax), repeats: teller.below(4) === 0 }
    await teller.retry(() => teller.ask(account, hold.id).hold(hold))
    teller.acknowledge({ type: 'hold', kind: 'held', id: hold.id })
    if (teller.below(3) > 0) continue
    const id = teller.id()
    await teller.retry(() => teller.ask(account, id).release({ id, name }))
    teller.acknowledge({ type: 'hold', kind: 'released', id })
  }
}

/**
 * Schedules deposits, half of them with ids of their own. Cancels some, and schedules another deposit with the id of others.
 * An unanswered call is not retried, so its outcome is not checked.
 *
 * @param {Teller} teller @param {number} dueMsMax @param {import('walrus-log').Topic<object>} deposits
 */
export async function placeOrders(teller, dueMsMax, deposits) {
  /** @param {import('walrus-log').ScheduleOptions} options */
  const place = async (options) => {
    const order = { id: teller.id(), cents: 50 + teller.below(50), dueMs: dueTime(teller, dueMsMax) }
    const result = await deposits.schedule(order, { ...options, at: order.dueMs, key: teller.account() })
    return { ...result, order: order.id }
  }
  while (await teller.next()) {
    await teller.attempt(async () => {
      const first = await place({ id: teller.below(2) === 0 ? teller.id() : undefined })
      const { id } = first
      // Report the order only after the attempt to cancel or replace it, because a backup may begin in between.
      const choice = teller.below(4)
      const second = choice < 2 ? await place({ id, replace: choice === 0 }) : undefined
      const isCancelled = choice === 2 ? await deposits.cancelScheduled(id) : second?.status === 'replaced'
      teller.acknowledge({ type: 'order', id: first.order, isCancelled })
      if (second !== undefined)
        teller.acknowledge({ type: 'order', id: second.order, isCancelled: second.status === 'kept' })
    })
  }
}

/**
 * Declares the recurring records at the start, and again from time to time. They are never cancelled.
 *
 * @param {Teller} teller @param {import('walrus-log').Topic<object>} statements
 */
export async function declareStatements(teller, statements) {
  do {
    for (const [id, options] of Object.entries(STATEMENTS)) {
      const replace = teller.below(2) === 0
      const { dueAt: dueMs, status } = await teller.retry(() => statements.schedule({}, { ...options, id, replace }))
      teller.acknowledge({ type: 'statement', id, dueMs, isFirst: status === 'created' })
    }
  } while (await teller.next())
}

/**
 * Throws if an occurrence is early, repeated or skipped. Describes an announced occurrence that is still missing, if there is one.
 *
 * @param {import('./oracle.js').Books} books @param {readonly import('./bank.js').Acknowledgement[]} acknowledged
 */
export function missingStatement({ statements }, acknowledged) {
  let missing
  for (const [id, { missed }] of Object.entries(STATEMENTS)) {
    const own = statements.filter(({ value }) => value.id === id)
    for (const [index, { timestamp, value }] of own.entries()) {
      assert.ok(timestamp >= value.dueMs, `the statement '${id}' of ${value.dueMs} was appended at ${timestamp}`)
      if (index === 0) continue
      const last = own[index - 1]
      const gapMs = value.dueMs - last.value.dueMs
      // Only the times that had passed when the last one was appended may be left out.
      const latestMs = PERIOD_MS + (missed === 'each' ? last.value.dueMs : last.timestamp)
      const isNext = gapMs > 0 && gapMs % PERIOD_MS === 0 && value.dueMs <= latestMs
      assert.ok(isNext, `the statement '${id}' of ${value.dueMs} follows that of ${last.value.dueMs}`)
    }
    const times = new Set(own.map(({ value }) => value.dueMs))
    for (const each of acknowledged) {
      if (each.type !== 'statement' || each.id !== id) continue
      const firstMs = own[0]?.value.dueMs ?? each.dueMs
      assert.ok(!each.isFirst || each.dueMs === firstMs, `the job '${id}' was created again for ${each.dueMs}`)
      if (!times.has(each.dueMs)) missing ??= `the statement '${id}' of ${each.dueMs} is not appended`
    }
  }
  return missing
}

/** Half are due so soon that they race with their cancellation. @param {Teller} teller @param {number} dueMsMax */
function dueTime(teller, dueMsMax) {
  return Date.now() + teller.below(teller.below(2) === 0 ? dueMsMax : dueMsMax / 50)
}
