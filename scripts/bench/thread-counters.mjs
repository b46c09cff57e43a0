// Counts a process's messages, syncs and pool tasks in shared memory. It is preloaded into every thread: see shared-log-costs.mjs.

import fs from 'node:fs'
import { createRequire, syncBuiltinESMExports } from 'node:module'
import { Socket } from 'node:net'
import { join } from 'node:path'
import { getEnvironmentData, isMainThread, MessagePort, setEnvironmentData } from 'node:worker_threads'

export const QUANTITIES = /** @type {const} */ (['socketMessages', 'threadMessages', 'syncs', 'poolTasks'])

// A thread inherits this data from the thread that starts it.
if (isMainThread) {
  const memory = new SharedArrayBuffer(QUANTITIES.length * Int32Array.BYTES_PER_ELEMENT)
  setEnvironmentData(import.meta.url, { counts: new Int32Array(memory), build: fs.realpathSync(process.argv[2]) })
}
const { counts, build } = /** @type {{ counts: Int32Array, build: string }} */ (getEnvironmentData(import.meta.url))

/** The totals of all threads, in the order of `QUANTITIES`. */
export const readCounts = () => QUANTITIES.map((_, at) => Atomics.load(counts, at))

/** @param {(typeof QUANTITIES)[number]} quantity @param {any} owner @param {string[]} methods */
function countCalls(quantity, owner, ...methods) {
  const at = QUANTITIES.indexOf(quantity)
  for (const method of methods) {
    owner[method] = new Proxy(owner[method], {
      apply(target, self, args) {
        Atomics.add(counts, at, 1)
        return Reflect.apply(target, self, args)
      },
    })
  }
}

// Unlike `write`, these are called once for all that a corked socket has gathered.
countCalls('socketMessages', Socket.prototype, '_write', '_writev')
countCalls('threadMessages', MessagePort.prototype, 'postMessage')
countCalls('threadMessages', Atomics, 'notify')
countCalls('syncs', fs, 'fdatasync', 'fdatasyncSync', 'fsync', 'fsyncSync')
countCalls('poolTasks', createRequire(join(build, 'dist/index.js'))('piscina').prototype, 'run')
syncBuiltinESMExports()
