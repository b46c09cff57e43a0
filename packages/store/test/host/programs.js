// Programs that use the installed package. Run as `node programs.js NAME ARGUMENT`, or as a worker thread with a handle.

import { createRequire, register } from 'node:module'
import { isMainThread, parentPort, workerData } from 'node:worker_threads'

const entry = (/** @type {string} */ name) => new URL(`../../../../dist/${name}`, import.meta.url)

/** Any import of the store's code fails from here on. */
const REFUSE_STORE = `export async function load(url, context, next) {
  const loaded = await next(url, context)
  if (/\\/lib\\/store|aws4/.test(url) || /function (storeSettings|checkStoreOption)\\b/.test(loaded.source)) throw new Error('the store was loaded')
  return loaded
}`

/** @type {Record<string, (given: any) => Promise<unknown>>} */
const programs = {
  async 'no-close'({ store }) {
    const { Walrus } = createRequire(import.meta.url)('../../../../dist/index.cjs')
    const walrus = await Walrus.open(undefined, { store, durability: 'os' })
    const topic = await walrus.topic('orders', { codec: 'utf8' })
    topic.producer().send('last')
  },
  async 'no-store'({ directory }) {
    register(`data:text/javascript,${encodeURIComponent(REFUSE_STORE)}`)
    const { Walrus } = await import(entry('index.js').href)
    const walrus = await Walrus.open(directory)
    await (await walrus.topic('orders', { codec: 'utf8' })).producer().append('a')
    await walrus.close()
    await (await Walrus.open(directory, { readOnly: true })).close()
    // The store package would reject this URL, so no request is ever made.
    console.log(await Walrus.open(directory, { store: 's3://' }).catch((/** @type {Error} */ error) => error.message))
  },
}

async function attached() {
  const { Walrus } = await import('walrus-log')
  const walrus = await Walrus.attach(workerData)
  const ack = (await walrus.topic('orders')).producer().appendSync('thread')
  await (await walrus.topic('notes', { codec: 'utf8', durability: 'os' })).producer().append('note')
  await walrus.stored()
  await walrus.close()
  parentPort?.postMessage(ack.durability)
}

if (isMainThread) void programs[process.argv[2]](JSON.parse(process.argv[3]))
else void attached()
