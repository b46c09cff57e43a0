// @ts-check
// Sends asks to entities until this process is killed. Reports every reply, and every message that it sends with an id.
import { Walrus } from '#actors/index.js'

const { directory, durability, options, keys, run } = JSON.parse(process.argv[2])
const walrus = await Walrus.open(directory, { durability })
/** @type {import('#actors/index.js').Entities<import('./entity-customer.js').Customer>} */
const customers = await walrus.entities(new URL('./entity-customer.js', import.meta.url), options)

for (let round = 0; ; round++) {
  const messages = Array.from({ length: 200 }, (_, index) => ({
    key: `key ${Math.floor(Math.random() ** 2 * keys)}`,
    id: index % 4 === 0 ? `${run}.${round}.${index}` : undefined,
  }))
  await new Promise((resolve) => process.send?.({ sent: messages.filter(({ id }) => id !== undefined) }, resolve))
  await Promise.all(
    messages.map(async ({ key, id }) => {
      // `cents` counts the messages that have an id.
      const count = await customers
        .get(key)
        .ask.with({ id, timeoutMs: 60_000 })
        .pay(id === undefined ? 0 : 1)
      process.send?.({ answered: { key, id, count } })
    }),
  )
}
