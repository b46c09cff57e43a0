import { parentPort, workerData } from 'node:worker_threads'
import { Walrus, WalrusError } from '#actors/index.js'

// Attaches to a log by `handle`, or opens `directory`, and then runs the commands that it receives as messages.
/** @typedef {{ do: string, topic: string, options?: object, count?: number }} Order */

const { handle, directory, options, name, forgets, holds = 1 } = workerData
const walrus = handle ? await Walrus.attach(handle) : await Walrus.open(directory, { durability: 'os', ...options })
/** @type {(answer: unknown) => void} */
const reply = (answer) => parentPort?.postMessage(answer)
if (!handle) reply(walrus.handle())
for (let times = 1; times < holds; times++) await Walrus.attach(handle)
if (forgets) {
  // Attach many times, and never close.
  for (let times = 1; times < forgets; times++) await Walrus.attach(handle)
  const producer = (await walrus.topic('t')).producer()
  await producer.append(`${name}:0`)
} else {
  parentPort?.on('message', async (order) => {
    try {
      await obey(order)
    } catch (error) {
      const isWalrusError = error instanceof WalrusError
      reply({ error: { .../** @type {object} */ (error), message: String(error), isWalrusError } })
    }
  })
}

/** @param {Order} order */
async function obey(order) {
  switch (order.do) {
    case 'close':
      await walrus.close()
      return parentPort?.close()
    case 'topics':
      return reply((await walrus.topics()).map((topic) => topic.name))
    case 'topic':
      return reply((await walrus.topic(order.topic, order.options)).config)
    case 'delete':
      return reply(await walrus.deleteTopic(order.topic))
    case 'stats':
      return reply(walrus.stats())
    case 'append':
      return reply(await append(order))
    case 'append one by one':
      return reply(appendOneByOne((await walrus.topic(order.topic)).producer(), order))
    case 'append and send':
      return reply(await appendAndSend(order))
    case 'read':
      return reply(await read(order))
    case 'follow':
      return follow(order)
    case 'send forever':
    case 'send until closed':
      return sendForever(order)
  }
}

/** Uses `append` for every hundredth record and `send` for the rest. Returns the appends' offsets. @param {Order} order */
async function append({ topic, count = 0 }) {
  const producer = (await walrus.topic(topic)).producer()
  const offsets = []
  for (let index = 0; index < count; index++) {
    const value = `${name}:${index}`
    if (index % 100 === 0) {
      const { partition, offset } = await producer.append(value)
      offsets.push([partition, offset])
    } else {
      while (!producer.send(value)) producer.readySync()
    }
  }
  await producer.flush()
  await producer.close()
  return { offsets }
}

/** @param {import('#actors/index.js').Producer<string>} producer @param {Order} order */
function appendOneByOne(producer, { count = 0 }) {
  return Array.from({ length: count }, (_none, index) => producer.appendSync(`${name}:${index}`).offset)
}

/** Appends `count` records, and sends one more in the same turn of the event loop. @param {Order} order */
async function appendAndSend({ topic, count = 0 }) {
  const producer = (await walrus.topic(topic)).producer()
  const appends = Array.from({ length: count }, (_none, index) => producer.append(`${index}`.padEnd(1000)))
  reply('appended')
  while (!producer.send('last')) producer.readySync()
  await producer.flush()
  return { appended: (await Promise.all(appends)).length }
}

/** @param {Order} order */
async function read({ topic, options, count }) {
  let records = 0
  for await (const batch of (await walrus.topic(topic)).read(options)) {
    for (const _record of batch) if (++records === count) break
  }
  return { records }
}

/** @param {Order} order */
async function follow({ topic }) {
  const batches = (await walrus.topic(topic)).read({ follow: true })
  reply('following')
  for await (const _batch of batches);
}

/** @param {Order} order */
async function sendForever({ topic }) {
  const producer = (await walrus.topic(topic)).producer()
  for (let index = 0; ; index++) {
    const value = `${name}:${index}:${'x'.repeat((index * 7) % 500)}`
    while (!producer.send(value)) await producer.ready()
    if (index === 100) reply('sending')
    // Yield, so that the thread receives events from other threads.
    if (index % 50 === 0) await new Promise((resolve) => setImmediate(resolve))
  }
}
