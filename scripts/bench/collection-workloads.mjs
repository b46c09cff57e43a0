// Runs one workload of the budgets for major garbage collections: `node --trace-gc collection-workloads.mjs BUILD NAME DIRECTORY`.
// It prints BEGIN and END around the part that counts, and V8 prints the collections of all threads in between.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { Worker } from 'node:worker_threads'

const [build, name, directory] = process.argv.slice(2)
const productUrl = pathToFileURL(join(build, 'dist/index.js')).href
const { Walrus, withTestKit } = await import(productUrl)

const RECORD = Buffer.alloc(4000, 'walrus')
const RECORDS = 50_000
const LARGE = Buffer.alloc(100_000, 'walrus')
const LARGE_COUNT = 4000

/** V8 advances a collection in tasks of the event loop. */
const pause = () => sleep(50)

/** @param {() => Promise<unknown>} work */
async function counted(work) {
  await pause()
  writeSync(1, '\nBEGIN\n')
  await work()
  await pause()
  writeSync(1, '\nEND\n')
  // Shows that a collection would have been counted.
  globalThis.gc?.()
}

/** @param {number} count @param {(index: number) => Promise<unknown>} step */
async function repeat(count, step) {
  for (let index = 0; index < count; index++) await step(index)
}

/** @param {() => Promise<unknown>} step */
const repeatLarge = (step) => Promise.all(Array.from({ length: 8 }, () => repeat(LARGE_COUNT / 8, step)))

/** @param {string} source */
function moduleOf(source) {
  const file = join(directory, 'module.mjs')
  writeFileSync(file, `import { defineActor, Walrus } from '${productUrl}'\n${source}`)
  return pathToFileURL(file)
}

const open = (folder = 'log') => Walrus.open(join(directory, folder), { durability: 'os' })

/** @param {any} walrus */
const appendOne = async (walrus) => (await walrus.topic('one')).append(RECORD)

/** 200 MB. */
async function filledTopic() {
  const topic = await (await open()).topic('records')
  const producer = topic.producer()
  for (let count = 0; count < RECORDS; count++) while (!producer.send(RECORD)) await producer.ready()
  await producer.close()
  return topic
}

/** Keeps 100 MB of objects. That makes the young generation grow to its full size, as it does in any large application. */
function growHeap() {
  const kept = Array.from({ length: 1_000_000 }, (_, index) => ({ index, list: [index], next: null }))
  Object.assign(globalThis, { kept })
  globalThis.gc?.()
}

/** @type {Record<string, () => Promise<unknown>>} */
const WORKLOADS = {
  async '12 logs'() {
    /** @param {string} folder */
    const cycle = async (folder) => {
      const walrus = await open(folder)
      await appendOne(walrus)
      await pause()
      await walrus.close()
    }
    await cycle('first')
    await counted(() => repeat(12, (index) => cycle(`log-${index}`)))
  },

  async '12 test kits'() {
    const cycle = () => withTestKit((/** @type {any} */ kit) => appendOne(kit.walrus)).then(pause)
    await cycle()
    await counted(() => repeat(12, cycle))
  },

  async "6 actors' threads"() {
    const walrus = await open()
    await appendOne(walrus)
    const actor = moduleOf(`export default defineActor(({ walrus }) => ({
      append: async () => void (await (await walrus.topic('one')).append(new Uint8Array(100))) }))`)
    const spawn = async () =>
      (await walrus.spawn(actor, { placement: 'pinned' })).ask.with({ timeoutMs: 60_000 }).append()
    await counted(() => repeat(6, spawn))
  },

  async '6 attached workers'() {
    const walrus = await open()
    await appendOne(walrus)
    const worker = moduleOf(`import { parentPort, workerData } from 'node:worker_threads'
      await (await (await Walrus.attach(workerData)).topic('one')).append(new Uint8Array(100))
      parentPort.on('message', () => {}).postMessage('appended')`)
    await counted(() => repeat(6, () => once(new Worker(worker, { workerData: walrus.handle() }), 'message')))
  },

  async 'a slow read of 200 MB'() {
    const topic = await filledTopic()
    let count = 0
    await counted(async () => {
      for await (const batch of topic.read())
        for (const { value } of batch) if (RECORD.equals(value) && ++count % 250 === 0) await sleep(10)
    })
    assert.equal(count, RECORDS)
  },

  async '400 MB for each'() {
    const topic = await filledTopic()
    growHeap()
    let count = 0
    /** @param {{ value: Buffer }} record */
    const handle = ({ value }) => {
      if (RECORD.equals(value)) count++
    }
    const options = { follow: false, checkpoint: { every: 10_000 } }
    await counted(() => repeat(2, (group) => topic.consumer(`group-${group}`, options).each(handle, { parallel: 32 })))
    assert.equal(count, 2 * RECORDS)
  },

  async '400 MB of jobs'() {
    const queue = await (await open()).queue('jobs', { codec: 'bytes' })
    growHeap()
    queue.work((/** @type {Buffer} */ input) => void assert(LARGE.equals(input)), { parallel: 8 })
    await counted(() => repeatLarge(async () => queue.result((await queue.add(LARGE)).id)))
  },

  async '400 MB of replies'() {
    const source = `const reply = Buffer.alloc(${LARGE.length}, 'walrus')
      export default defineActor(() => ({ get: () => reply }))`
    const actor = await (await open()).spawn(moduleOf(source), { placement: 'pinned' })
    growHeap()
    await counted(() => repeatLarge(async () => assert(LARGE.equals(await actor.ask.get()))))
  },
}

await WORKLOADS[name]()
process.exit(0)
