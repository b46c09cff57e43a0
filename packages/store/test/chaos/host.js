// One host of the bank, in a separate process. It restores from the bucket, sends its books to its parent, and then trades.
// It reports only acknowledgements that must survive the loss of its directory, and exits with code 1 at the first fault.

import { setTimeout as pause } from 'node:timers/promises'
import { Walrus } from 'walrus-log'
import { Application } from '../../../cluster/test/bank/bank.js'
import { readBooks } from '../../../cluster/test/bank/oracle.js'

/**
 * @typedef {object} HostOptions
 * @property {string} directory
 * @property {import('walrus-log').StoreOptions} store
 * @property {'disk' | 'store'} durability
 * @property {import('../../../cluster/test/bank/bank.js').BankOptions} bank
 * @property {string} name
 */

/** A generous limit that only guards against a hang. */
const LOCK_WAIT_MS = 150_000

/** @type {HostOptions} */
const { directory, store, durability, bank, name } = JSON.parse(process.argv[2])

/** @param {unknown} error @returns {never} */
function fail(error) {
  console.error(error)
  process.exit(1)
}

process.on('disconnect', () => process.exit(1))
const walrus = await Walrus.open(directory, { store, durability, lockWaitMs: LOCK_WAIT_MS })
process.send?.({ books: await readBooks(walrus) })

const application = new Application(walrus, bank, {
  seat: 1,
  name,
  tellers: 6,
  pauseMsMax: 20,
  isKilledOften: true,
  random: Math.random,
  pause,
  onAcknowledged(acknowledgement) {
    const report = () => process.send?.({ acknowledgement })
    if (durability === 'store') report()
    else walrus.stored().then(report, fail)
  },
  onFault: fail,
})
await application.start()
for (const topic of ['deposits', 'receipts'])
  await walrus.topic(topic, { localRetention: { bytes: bank.segmentBytes } })

process.once('SIGTERM', async () => {
  await application.close()
  await walrus.close()
  process.exit(0)
})
process.on('message', async () => {
  await application.stopTrading()
  const answers = await application.answers()
  process.send?.({ answers, books: await readBooks(walrus) })
})
process.send?.({ isReady: true })
