// Measures what this process holds. The inspector reaches every thread without its help, even one that sleeps in `Atomics.wait`.
// The session is inside the process, and opens no port.

import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { Session } from 'node:inspector/promises'
import { setTimeout as pause } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'

/**
 * @typedef {object} ThreadUsage
 * @property {string} name
 * @property {number} heapBytes after a full collection, without `codeBytes`
 * @property {number} codeBytes compiled code, which grows for as long as V8 finds functions to optimize
 * @property {number} externalBytes buffers and WebAssembly memory
 * @property {Record<string, number>} [counts] live objects by class, and the entries of all maps, sets and arrays
 */
/** @typedef {{ threads: ThreadUsage[], rssBytes: number, descriptors: number, cpuMs: number }} Usage */
/** @typedef {{ counts?: boolean, snapshotPrefix?: string }} ProbeOptions */
/** @typedef {(method: string, params?: object) => Promise<any>} Post */

/** Finalizers run in a later turn than the collection, and may release more. */
const FINALIZE_MS = 20
const END_MS_MAX = 60_000
/** Counting is slow. The threads of pools come and go, and sync threads keep only what their writers do. */
const UNCOUNTED = /^(pool|walrus-sync)/

/** Runs in the measured thread. The flag is reset, because threads that start with it cannot use Node's cache of compiled code. */
function exposeGc() {
  if (globalThis.gc !== undefined) return
  const { setFlagsFromString } = process.getBuiltinModule('node:v8')
  setFlagsFromString('--expose-gc')
  globalThis.gc = process.getBuiltinModule('node:vm').runInNewContext('gc')
  setFlagsFromString('--no-expose-gc')
}

/** Runs in the measured thread. @this {object[]} */
function countObjects() {
  const { types } = process.getBuiltinModule('node:util')
  /** @type {Map<object, number>} */
  const byPrototype = new Map()
  /** @type {Map<string, number>} */
  const counts = new Map()
  let entries = 0
  for (const object of this) {
    if (types.isProxy(object) || object === this) continue
    const prototype = Object.getPrototypeOf(object)
    byPrototype.set(prototype, (byPrototype.get(prototype) ?? 0) + 1)
    if (Array.isArray(object)) entries += object.length
    else if (typeof object !== 'function' && (types.isMap(object) || types.isSet(object))) entries += object.size
  }
  for (const [prototype, count] of byPrototype) {
    const name = Object.getOwnPropertyDescriptor(prototype, 'constructor')?.value?.name || 'Object'
    counts.set(name, (counts.get(name) ?? 0) + count)
  }
  return { ...Object.fromEntries(counts), entries }
}

/** @param {string} name @param {Post} post @param {ProbeOptions} options @returns {Promise<ThreadUsage>} */
async function probeThread(name, post, { counts: isCounted, snapshotPrefix }) {
  const objectGroup = 'probe'
  /** @param {string} expression */
  const evaluate = async (expression) =>
    (await post('Runtime.evaluate', { expression, returnByValue: true })).result.value
  await evaluate(`(${exposeGc})(), gc()`)
  await pause(FINALIZE_MS)
  const { heapUsed, external } = await evaluate('gc(), process.memoryUsage()')
  const code = await evaluate(`process.getBuiltinModule('node:v8').getHeapCodeStatistics()`)
  const codeBytes = code.code_and_metadata_size + code.bytecode_and_metadata_size
  let counts
  if (isCounted && !UNCOUNTED.test(name)) {
    const { result } = await post('Runtime.evaluate', { expression: 'Object.prototype', objectGroup })
    const { objects } = await post('Runtime.queryObjects', { prototypeObjectId: result.objectId, objectGroup })
    const counting = { objectId: objects.objectId, functionDeclaration: String(countObjects), returnByValue: true }
    counts = (await post('Runtime.callFunctionOn', counting)).result.value
    await post('Runtime.releaseObjectGroup', { objectGroup })
  }
  if (snapshotPrefix !== undefined) {
    const file = `${JSON.stringify(`${snapshotPrefix}-${name.replace(/\W+/g, '-')}-`)} + threadId + '.heapsnapshot'`
    const threadId = `const { threadId } = process.getBuiltinModule('node:worker_threads')`
    await evaluate(`{ ${threadId}; process.getBuiltinModule('node:v8').writeHeapSnapshot(${file}) }`)
  }
  return { name, heapBytes: heapUsed - codeBytes, codeBytes, externalBytes: external, counts }
}

/** @param {Session} session @param {string} sessionId @returns {Post} */
function postTo(session, sessionId) {
  let id = 0
  return async (method, params) => {
    const message = JSON.stringify({ id: ++id, method, params })
    const answered = once(session, `answer ${sessionId}`)
    await session.post('NodeWorker.sendMessageToWorker', { sessionId, message })
    const [{ result, error }] = await answered
    if (error !== undefined) throw Object.assign(new Error(`${method}: ${error.message}`), error)
    return result
  }
}

/** @type {Promise<unknown>} */
let lastProbe = Promise.resolve()

// V8 aborts the process if a thread is terminated while the inspector interrupts its `Atomics.wait`, as a pool does with an idle thread.
const { terminate } = Worker.prototype
Worker.prototype.terminate = async function () {
  await lastProbe
  return terminate.call(this)
}

/** @param {ProbeOptions} options */
export function probe(options) {
  const usage = probeProcess(options)
  lastProbe = usage
  return usage
}

/** @param {ProbeOptions} options @returns {Promise<Usage>} */
async function probeProcess(options) {
  const session = new Session()
  session.setMaxListeners(0).connect()
  /** @type {{ sessionId: string, name: string, ended: Promise<undefined> }[]} */
  const workers = []
  session.on('NodeWorker.attachedToWorker', ({ params: { sessionId, workerInfo } }) => {
    const name = workerInfo.title.replace(/^\[worker \d+\] ?/, '') || 'pool'
    workers.push({ sessionId, name, ended: once(session, `end ${sessionId}`).then(() => undefined) })
  })
  session.on('NodeWorker.detachedFromWorker', ({ params }) => session.emit(`end ${params.sessionId}`))
  session.on('NodeWorker.receivedMessageFromWorker', ({ params }) => {
    const message = JSON.parse(params.message)
    if ('id' in message) session.emit(`answer ${params.sessionId}`, message)
  })
  try {
    const threads = [await probeThread('main', (method, params) => session.post(method, params), options)]
    await session.post('NodeWorker.enable', { waitForDebuggerOnStart: false })
    for (const { sessionId, name, ended } of workers.slice()) {
      // A thread that is ending answers with an error, or not at all.
      const probing = probeThread(name, postTo(session, sessionId), options).catch((error) =>
        Promise.race([ended, pause(END_MS_MAX, error, { ref: false }).then((error) => Promise.reject(error))]),
      )
      const usage = await Promise.race([probing, ended])
      if (usage !== undefined) threads.push(usage)
    }
    const { user, system } = process.cpuUsage()
    const descriptors = process.platform === 'linux' ? readdirSync('/proc/self/fd').length : 0
    return { threads, rssBytes: process.memoryUsage.rss(), descriptors, cpuMs: (user + system) / 1000 }
  } finally {
    session.disconnect()
  }
}

/**
 * Answers the parent's calls, and exits with the parent.
 *
 * @param {Record<string, (argument: any) => unknown>} calls
 */
export function answerParent(calls) {
  process.on('disconnect', () => process.exit(1))
  process.on('message', async (/** @type {{ call: string, argument: unknown }} */ { call, argument }) => {
    process.send?.({ result: await calls[call](argument) })
  })
}
