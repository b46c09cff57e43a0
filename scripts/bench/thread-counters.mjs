// Counts messages, timers, syncs, pool tasks and threads in every thread of every process that inherits the variables of `countersEnv`.
//
// Each event appends one byte to the file of its quantity, so a file's size is a total, even after its writers have ended.

import fs from 'node:fs'
import { createRequire, syncBuiltinESMExports } from 'node:module'
import { Socket } from 'node:net'
import os from 'node:os'
import { join } from 'node:path'
import timers from 'node:timers'
import threads from 'node:worker_threads'

const QUANTITIES = /** @type {const} */ ([
  'socketMessages',
  'threadMessages',
  'timers',
  'syncs',
  'poolTasks',
  'threads',
])

/**
 * Creates the counters, and returns the variables that preload this module.
 *
 * @param {string} directory
 * @param {number} cores how many the machine appears to have, because the default numbers of threads depend on it
 * @param {string} [build] the build whose pool tasks are counted, at the cost of loading the pool's library in every thread
 */
export function countersEnv(directory, cores, build = '') {
  for (const quantity of QUANTITIES) fs.writeFileSync(join(directory, quantity), '')
  const preload = { NODE_OPTIONS: `--import=${import.meta.url}`, WALRUS_PRELOAD_THREADS: '1' }
  return { ...preload, COUNTERS_DIRECTORY: directory, COUNTERS_CORES: `${cores}`, COUNTERS_BUILD: build }
}

/** @param {string} directory @returns {Record<string, number>} */
export const readCounts = (directory) =>
  Object.fromEntries(QUANTITIES.map((quantity) => [quantity, fs.statSync(join(directory, quantity)).size]))

const { COUNTERS_DIRECTORY: directory = '', COUNTERS_CORES: cores, COUNTERS_BUILD: build } = process.env

/** @param {(typeof QUANTITIES)[number]} quantity @param {any} owner @param {string[]} methods */
function countCalls(quantity, owner, ...methods) {
  const descriptor = fs.openSync(join(directory, quantity), 'a')
  /** @param {Function} perform */
  const counted =
    (perform) =>
    (/** @type {unknown[]} */ ...args) => {
      fs.writeSync(descriptor, '.')
      return perform(...args)
    }
  for (const method of methods)
    owner[method] = new Proxy(owner[method], { apply: counted(Reflect.apply), construct: counted(Reflect.construct) })
}

/** Counts the timers that fire. Those of `node:timers/promises` are left out, so that a measuring program can wait with them. */
function countTimers() {
  const descriptor = fs.openSync(join(directory, 'timers'), 'a')
  /** @type {ProxyHandler<any>} */
  const firing = { apply: (call, self, args) => fs.writeSync(descriptor, '.') && Reflect.apply(call, self, args) }
  /** @type {ProxyHandler<any>} */
  const setting = {
    apply: (set, self, [call, ...rest]) => Reflect.apply(set, self, [new Proxy(call, firing), ...rest]),
  }
  for (const owner of [timers, globalThis])
    for (const method of /** @type {const} */ (['setTimeout', 'setInterval']))
      Object.assign(owner, { [method]: new Proxy(owner[method], setting) })
}

if (directory !== '') {
  countTimers()
  os.availableParallelism = () => Number(cores)
  // Unlike `write`, these are called once for all that a corked socket has gathered.
  countCalls('socketMessages', Socket.prototype, '_write', '_writev')
  countCalls('threadMessages', threads.MessagePort.prototype, 'postMessage')
  countCalls('threadMessages', Atomics, 'notify')
  countCalls('syncs', fs, 'fdatasync', 'fdatasyncSync', 'fsync', 'fsyncSync')
  countCalls('threads', threads, 'Worker')
  if (build) countCalls('poolTasks', createRequire(join(build, 'dist/index.js'))('piscina').prototype, 'run')
  syncBuiltinESMExports()
}
