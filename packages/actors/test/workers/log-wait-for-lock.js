// @ts-check
import fs from 'node:fs'
import { parentPort, workerData } from 'node:worker_threads'
import { Walrus } from '#actors/index.js'

// Opens a locked log, as a process or as a thread. Sends 'waits' when it checks the lock for the second time, echoes messages while it
// waits, and finally sends the records that it finds.

const { directory } = parentPort === null ? JSON.parse(process.argv[2]) : workerData
/** @param {unknown} message */
const report = (message) => (parentPort === null ? process.send?.(message) : parentPort.postMessage(message))
const from = parentPort ?? process
from.on('message', report)

const { openSync } = fs
let checks = 0
fs.openSync = (file, ...rest) => {
  if (String(file).endsWith('LOCK') && ++checks === 2) report('waits')
  return openSync(file, ...rest)
}
const walrus = await Walrus.open(directory, { lockWaitMs: 600_000 })
const found = []
for await (const batch of (await walrus.topic('trips')).read()) for (const { value } of batch) found.push(value)
await walrus.close()
report(found)
from.off('message', report)
