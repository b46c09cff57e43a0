// The bank's deferred work: holds, which an account's reminder expires, and standing orders, which are scheduled deposits.

/** @typedef {import('./bank.js').Teller} Teller */

/** Each account has few hold names, so that a new hold often replaces a pending one. */
const HOLD_NAMES = 2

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
 * Schedules deposits, and cancels some. An unanswered call is not retried, so its outcome is not checked.
 *
 * @param {Teller} teller @param {number} dueMsMax @param {import('@walrus-log/actors').Topic<object>} deposits
 */
export async function placeOrders(teller, dueMsMax, deposits) {
  while (await teller.next()) {
    const order = { id: teller.id(), cents: 50 + teller.below(50), dueMs: dueTime(teller, dueMsMax) }
    await teller.attempt(async () => {
      const { id } = await deposits.schedule(order, { at: order.dueMs, key: teller.account() })
      // Report the order only after the attempt to cancel it, because a backup may begin in between.
      const isCancelled = teller.below(3) === 0 && (await deposits.unschedule(id))
      teller.acknowledge({ type: 'order', id: order.id, isCancelled })
    })
  }
}

/** Half are due so soon that they race with their cancellation. @param {Teller} teller @param {number} dueMsMax */
function dueTime(teller, dueMsMax) {
  return Date.now() + teller.below(teller.below(2) === 0 ? dueMsMax : dueMsMax / 50)
}
