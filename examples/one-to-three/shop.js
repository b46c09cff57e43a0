// The application. It works with any `Walrus`, whether that is a local log or a cluster.

/** @param {number} order */
const customerOf = (order) => `customer ${order % 7}`

export class Shop {
  /** The numbers of the billed orders. @type {number[]} */
  billed = []
  #till
  #billing

  /** @param {import('walrus-log').Topic<{ number: number }>} orders */
  constructor(orders) {
    this.#till = orders.producer({ producerId: 'till', partition: 0 })
    this.#billing = orders.consumer('billing')
  }

  /** @param {import('walrus-log').Walrus} walrus */
  static async open(walrus) {
    const shop = new Shop(await walrus.topic('orders', { codec: 'json' }))
    await shop.#till.ready()
    return shop
  }

  /** How many orders the till has taken, in this run and all earlier runs. */
  get taken() {
    return this.#till.lastSequence + 1
  }

  /** Appends `count` orders. @param {number} count */
  async sell(count) {
    const orders = Array.from({ length: count }, (_, index) => this.taken + index)
    await Promise.all(orders.map((number) => this.#till.append({ number }, { key: customerOf(number) })))
  }

  /** Bills the next `count` orders after the group's cursor. @param {number} count */
  async bill(count) {
    for (const end = this.billed.length + count; this.billed.length < end;) {
      const orders = await this.#billing.read({ limit: end - this.billed.length, wait: true })
      for (const { keyText, value } of orders) {
        if (keyText !== customerOf(value.number)) throw new Error(`order ${value.number} has lost its customer`)
        this.billed.push(value.number)
      }
    }
    await this.#billing.commit()
  }
}
