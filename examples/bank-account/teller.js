// A child process that executes its parent's transfers and reports each outcome, until it is killed.
import { Walrus } from 'walrus-log'

const [directory] = process.argv.slice(2)
const walrus = await Walrus.open(directory, { durability: 'disk' })
const url = new URL('./account.actor.js', import.meta.url)
/** @type {Map<string, import('walrus-log').ActorRef<import('./account.actor.js').Account>>} */
const accounts = new Map()
for (const name of ['alice', 'bob', 'carol']) {
  accounts.set(name, await walrus.spawn(url, { name, placement: 'shared' }))
}

process.on('message', async (/** @type {Transfer | 'balances'} */ message) => {
  if (message === 'balances') {
    const balances = await Promise.all([...accounts].map(async ([name, ref]) => [name, await ref.ask.balance()]))
    process.send?.({ balances })
    return
  }
  process.send?.({ done: message.id, outcome: await transfer(message) })
})
process.send?.('open')

/**
 * The withdrawal and the deposit both carry the transfer's id, so resending a transfer is safe.
 *
 * @typedef {{ id: string, from: string | null, to: string, cents: number }} Transfer
 * @param {Transfer} transfer
 */
async function transfer({ id, from, to, cents }) {
  if (from !== null) {
    const left = await accounts.get(from)?.ask.withdraw(id, cents)
    if (left === 'too little') return 'too little'
  }
  await accounts.get(to)?.ask.deposit(id, cents)
  return 'done'
}
