// Runs one application of the bank as a child process. Reports acknowledgements to its parent, and exits with 1 at the first fault.

import { setTimeout as pause } from 'node:timers/promises'
import { Cluster } from 'walrus-log'
import { Application, isOutage } from '../../packages/cluster/test/bank/bank.js'
import { EXIT_CUT_SHORT } from './member.js'

/** @type {{ addresses: string[], bank: import('../../packages/cluster/test/bank/bank.js').BankOptions, seat: number, name: string, tellers: number }} */
const { addresses, bank, ...own } = JSON.parse(process.argv[2])

/** @param {unknown} error @returns {never} */
function fail(error) {
  console.error(error)
  process.exit(1)
}

/** @returns {Promise<import('walrus-log').Walrus>} */
const connect = () =>
  Cluster.connect(addresses, { timeoutMs: 5_000 }).catch((error) => (isOutage(error) ? connect() : fail(error)))

process.on('disconnect', () => process.exit(1))
const walrus = await connect()
const application = new Application(walrus, bank, {
  ...own,
  pauseMsMax: 100,
  isKilledOften: true,
  random: Math.random,
  pause,
  onAcknowledged: (acknowledgement) => process.send?.({ acknowledgement }),
  onFault: fail,
})
await application.start()

process.once('SIGTERM', async () => {
  await application.close()
  // In an outage, `close` reports the records that it could not store, or the entities that it had to terminate.
  await walrus.close().catch((error) => {
    if (!isOutage(error) && error.code !== 'STOP_TIMEOUT') fail(error)
    console.error(error)
    process.exit(EXIT_CUT_SHORT)
  })
  process.exit(0)
})
process.on('message', async () => {
  await application.stopTrading()
  process.send?.({ answers: await application.answers() })
})
process.send?.({ isReady: true })
