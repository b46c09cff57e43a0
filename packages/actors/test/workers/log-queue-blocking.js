// @ts-check
import { isMainThread, parentPort, workerData } from 'node:worker_threads'
import { Walrus } from '#actors/index.js'

// A thread or process with a worker for each of `queues`. It sends `ready`, and the ids of the jobs that it starts. A job whose id begins with `blocks`
// blocks the thread until `gate` opens, and any other job runs until the next message.
const { handle, directory, queues, gate } = isMainThread ? JSON.parse(process.argv[2]) : workerData
const send = (/** @type {string} */ message) => (parentPort ? parentPort.postMessage(message) : process.send?.(message))
const walrus = await (isMainThread ? Walrus.open(directory, { shared: true }) : Walrus.attach(handle))

/** @type {import('#actors/index.js').JobHandler<unknown, unknown>} */
function run(_input, { id }) {
  send(id)
  if (id.startsWith('blocks')) return Atomics.wait(gate ?? new Int32Array(new SharedArrayBuffer(4)), 0, 0)
  return new Promise((resolve) => (parentPort ?? process).once('message', resolve))
}

for (const [name, options] of Object.entries(queues)) (await walrus.queue(name)).work(run, options)
send('ready')
