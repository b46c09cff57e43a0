import { subscribe } from 'node:diagnostics_channel'
import { Walrus } from 'walrus-log'
import { startFlow } from './flow.js'
import * as steps from './steps.js'

// One line for each attempt of any queue.
subscribe('walrus-log:job:attempt', (message) => {
  const { queue, id, outcome } = /** @type {import('walrus-log').JobAttempt} */ (message)
  console.log(queue, id, outcome)
})

const walrus = await Walrus.open(process.env.WALRUS_DATA_DIR ?? './data', { shared: true })
await startFlow(walrus, steps)
process.once('SIGTERM', () => walrus.close({ drainMs: 25_000 }))
console.log('ready')
