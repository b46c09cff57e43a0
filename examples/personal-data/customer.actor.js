// A customer's entity. It receives, stores and returns only ciphertexts, so it needs no key and can be replayed after an erasure.
import { defineJournaledActor } from 'walrus-log'

const SURVEY_AFTER_MS = 30 * 86_400_000

/**
 * @typedef {{ email?: string, address?: string, orders: number }} State `email` and `address` are ciphertexts.
 * @typedef {{ type: 'registered', email: string } | { type: 'ordered', item: string, address: string }} Event
 * @typedef {object} Customer
 * @property {(email: string) => void} register
 * @property {(item: string, address: string) => State} order
 * @property {() => State} profile
 * @property {(email: string) => void} survey
 */

/** @type {import('walrus-log').JournaledOptions<Customer, State, Event, undefined>} */
const customer = {
  initial: { orders: 0 },
  apply: (state, event) =>
    event.type === 'registered'
      ? { ...state, email: event.email }
      : { ...state, address: event.address, orders: state.orders + 1 },
  commands: (context, { state, persist, remind }) => ({
    register(email) {
      remind('survey', { afterMs: SURVEY_AFTER_MS }).survey(email)
      return persist({ type: 'registered', email })
    },
    order: (item, address) => persist({ type: 'ordered', item, address }, (after) => after),
    profile: () => state(),
    async survey(email) {
      const mails = await context.walrus.topic('mails')
      await mails.append({ template: 'survey', to: email }, { key: context.name })
    },
  }),
}

export default defineJournaledActor(customer)
