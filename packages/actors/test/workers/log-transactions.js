import { isMainThread, parentPort, workerData } from 'node:worker_threads'
import { Walrus } from '#actors/index.js'

// Runs one of the programs below, in a process or in a worker thread. None closes the log.

const { program, directory, handle, options } = isMainThread ? JSON.parse(process.argv[2]) : workerData
const fileSystem = new URL('./log-topic-faults.js', import.meta.url)
const walrus = await (isMainThread ? Walrus.open(directory, { fileSystem, ...options }) : Walrus.attach(handle))
const [orders, invoices, audit] = await Promise.all(['orders', 'invoices', 'audit'].map((name) => walrus.topic(name)))

/** @param {unknown} message */
const report = (message) =>
  isMainThread ? new Promise((resolve) => process.send?.(message, resolve)) : parentPort?.postMessage(message)

/** @param {import('#actors/index.js').Transaction} tx @param {unknown} value */
function write(tx, value) {
  tx.append(invoices, value)
  tx.append(audit, value)
}

/** @type {Record<string, () => Promise<unknown>>} */
const programs = {
  /** Places orders in pairs, while a stage bills them. Reports each pair that has committed. */
  async shop() {
    void orders.consumer('billing').transform(({ value }, tx) => write(tx, value), { recordsMax: 3 })
    for (let number = Math.max(-1, ...orders.offsets().map(({ next }) => 2 * next - 1)) + 1; ; number += 2) {
      await walrus.transaction((tx) => {
        for (const partition of [0, 1]) tx.append(orders, number + partition, { partition })
      })
      await report(number + 2)
    }
  },
  /** Reports once it has handled 50 records, and never ends. */
  async stage() {
    let count = 0
    /** @type {import('#actors/index.js').Transform<unknown>} */
    const handle = ({ value }, tx) => {
      write(tx, value)
      if (++count === 50) report('busy')
    }
    await orders.consumer('billing').transform(handle, { recordsMax: 5 })
  },
  async poisoned() {
    /** @type {import('#actors/index.js').Transform<unknown>} */
    const handle = ({ value }, tx) => {
      write(tx, value)
      if (value === 2 || value === 3 || value === 7) process.kill(process.pid, 'SIGKILL')
    }
    await orders.consumer('billing', { follow: false }).transform(handle, { deadLetters: 'dead' })
  },
  async awaited() {
    await report((await walrus.transaction((tx) => write(tx, 0)).catch((error) => error.code)) ?? 'committed')
  },
  async unawaited() {
    void walrus.transaction((tx) => write(tx, 0))
  },
  async billed() {
    await orders.consumer('billing', { follow: false }).transform(({ value }, tx) => write(tx, value))
    await report('committed')
  },
}
await programs[program]()
