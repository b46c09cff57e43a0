import { defineJournaledActor } from 'walrus-log'

/** @typedef {{ id: string, from: string, to: string, cents: number }} Transfer */
/** @typedef {{ id: string, cents: number }} Deposit */
/** @typedef {{ id: string, name: string, dueMs: number, repeats: boolean }} Hold Moves no money. Replaces the account's hold with the same name. */
/**
 * `number` counts the account's events and `balance` is its balance after this one, so an account that starts from a wrong state leaves
 * evidence in the log.
 *
 * @typedef {'deposited' | 'sent' | 'received' | 'held' | 'released' | 'expired' | 'noted'} Kind
 * @typedef {{ kind: Kind, id: string, cents: number, to?: string, name?: string, timeMs?: number }} Movement
 * @typedef {Movement & { number: number, balance: number }} AccountEvent
 */

/**
 * @typedef {object} Account
 * @property {(transfer: Transfer) => boolean | Promise<boolean>} send returns false if the balance is too low
 * @property {(transfer: Transfer) => Promise<boolean>} receive
 * @property {(records: { value: Deposit }[]) => Promise<boolean>} onRecords
 * @property {(hold: Hold) => Promise<boolean>} hold
 * @property {(release: { id: string, name: string }) => Promise<boolean>} release
 * @property {(hold: Hold) => Promise<boolean>} expire called by the hold's reminder
 * @property {(id: string) => Promise<boolean>} note moves no money
 * @property {() => number} balance
 * @property {() => number} events
 */
/** @typedef {{ events: number, balance: number, padding: string }} State */

/** The overdraft limit of an account. */
export const CREDIT_CENTS = 80
/** The interval of a repeating reminder, which is cancelled when it first fires. */
const REPEAT_MS = 20

/** @param {Movement} movement */
export const changeOf = ({ kind, cents }) => (kind === 'sent' ? -cents : cents)

/**
 * The account does not check for duplicates: message ids, source offsets and reminders must prevent them.
 *
 * @type {import('walrus-log').JournaledOptions<Account, State, AccountEvent, { paddingBytes: number, hasHolds: boolean }>}
 */
const account = {
  initial: ({ paddingBytes }) => ({ events: 0, balance: 0, padding: '.'.repeat(paddingBytes) }),
  apply: ({ events, balance, padding }, event) => ({
    padding,
    events: events + 1,
    balance: balance + changeOf(event),
  }),
  commands({ args }, journal) {
    const { state, persist } = journal
    // Accessing these functions changes how an entity tracks its commands, so only a bank with holds accesses them.
    const { remind, cancelReminder } = args.hasHolds ? journal : /** @type {typeof journal} */ ({})
    /** @param {Movement} movement */
    const book = (movement) =>
      persist({ ...movement, number: state().events, balance: state().balance + changeOf(movement) }, () => true)
    return {
      send: ({ id, to, cents }) => cents <= state().balance + CREDIT_CENTS && book({ kind: 'sent', id, to, cents }),
      receive: ({ id, cents }) => book({ kind: 'received', id, cents }),
      onRecords: ([{ value }]) => book({ kind: 'deposited', id: value.id, cents: value.cents }),
      hold(hold) {
        const { id, name, dueMs, repeats } = hold
        remind(name, { at: dueMs, everyMs: repeats ? REPEAT_MS : undefined }).expire(hold)
        return book({ kind: 'held', id, cents: 0, name, timeMs: dueMs })
      },
      release({ id, name }) {
        cancelReminder(name)
        return book({ kind: 'released', id, cents: 0, name })
      },
      expire({ id, name, repeats }) {
        if (repeats) cancelReminder(name)
        return book({ kind: 'expired', id, cents: 0, name, timeMs: Date.now() })
      },
      note: (id) => book({ kind: 'noted', id, cents: 0 }),
      balance: () => state().balance,
      events: () => state().events,
    }
  },
}

export default defineJournaledActor(account)
