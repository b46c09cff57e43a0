// A shop that encrypts personal data before any call to Walrus, and decrypts it only to show it or to send a mail.
import { KeyStore } from './key-store.js'

const REVIEW_AFTER_MS = 7 * 86_400_000

/** @typedef {{ template: string, to: string }} Mail In the log, `to` is a ciphertext. */

/**
 * @param {import('walrus-log').Walrus} walrus
 * @param {string} keysDirectory
 */
export async function openShop(walrus, keysDirectory) {
  const keys = new KeyStore(keysDirectory)
  /** @type {import('walrus-log').Topic<Mail>} */
  const mails = await walrus.topic('mails', { codec: 'json' })
  const url = new URL('./customer.actor.js', import.meta.url)
  /** @type {import('walrus-log').Entities<import('./customer.actor.js').Customer>} */
  const customers = await walrus.entities(url, { topic: 'customers', partitions: 1, threads: 1 })

  return {
    /**
     * Returns the customer's id, a random pseudonym that is the key of their entity and of their records.
     *
     * @param {string} email
     */
    async register(email) {
      const id = keys.create()
      const to = keys.encrypt(id, email)
      await customers.get(id).ask.register(to)
      await mails.append({ template: 'welcome', to }, { key: id })
      return id
    },

    /**
     * @param {string} id
     * @param {{ orderId: string, item: string, address: string }} order
     */
    async order(id, { orderId, item, address }) {
      const { email } = await customers.get(id).ask.with({ id: orderId }).order(item, keys.encrypt(id, address))
      if (email !== undefined)
        await mails.schedule({ template: 'review', to: email }, { key: id, afterMs: REVIEW_AFTER_MS })
    },

    /**
     * Returns undefined for an erased customer, even if a restore has brought their entity back.
     *
     * @param {string} id
     */
    async profile(id) {
      const state = await customers.get(id).ask.profile()
      const email = state.email && keys.decrypt(id, state.email)
      if (email === undefined) return undefined
      return { email, address: state.address && keys.decrypt(id, state.address), orders: state.orders }
    },

    /**
     * Sends the mails that are waiting.
     *
     * @param {(mail: Mail) => unknown} send the mail provider
     */
    sendMails(send) {
      return mails.consumer('mailer', { follow: false }).each(
        async ({ key, value }) => {
          const to = keys.decrypt(Buffer.from(key ?? []).toString(), value.to)
          if (to === undefined) return // the customer was erased, so a retry could never succeed
          try {
            await send({ template: value.template, to })
          } catch (error) {
            // Throw only the code. The provider's error may quote the address, and a dead letter would store it.
            throw new Error(`the mail was refused with code ${/** @type {{ code?: unknown }} */ (error).code}`)
          }
        },
        { retryMs: [10], deadLetters: 'mails.dead' },
      )
    },

    /**
     * Deleting the key erases the data. Deleting the entity then drops its state and its reminder. If interrupted, call this again.
     *
     * @param {string} id
     */
    async erase(id) {
      keys.erase(id)
      await customers.delete(id)
    },
  }
}
