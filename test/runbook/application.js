// Runs the workload in a separate process, which a test can kill or freeze. Each message from the test calls a method of `Workload`, and
// the reply carries the result.

import { Cluster, Walrus } from 'walrus-log'
import { PATIENCE_MS, Workload } from './workload.js'

/** @typedef {{ addresses: string[] } | { dir: string, options: import('walrus-log').OpenOptions }} Target */

/** @param {{ type: string, error?: unknown }} event */
function onEvent({ type, error }) {
  if (type !== 'spawned' && type !== 'ended') console.error(`event ${type} ${error ?? ''}`)
}

/** @type {Workload} */
let workload

/** @param {Target} target */
async function open(target) {
  workload = new Workload(
    'addresses' in target
      ? await Cluster.connect(target.addresses, { timeoutMs: PATIENCE_MS, onEvent })
      : await Walrus.open(target.dir, { ...target.options, onEvent }),
  )
}

process.on('disconnect', () => process.exit(1))
process.on('message', async (message) => {
  const { method, args, ledger } = /** @type {{ method: string, args: [Target], ledger: Workload['ledger'] }} */ (
    message
  )
  try {
    if (method === 'open') return void process.send?.({ result: await open(...args) })
    workload.ledger = ledger
    process.send?.({ result: await Reflect.get(workload, method).apply(workload, args), ledger })
  } catch (error) {
    const { message, code, stack } = /** @type {NodeJS.ErrnoException} */ (error)
    process.send?.({ error: { message, code, stack }, ledger: method === 'open' ? undefined : ledger })
  }
})
