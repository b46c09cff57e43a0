// @ts-check
import { parentPort, workerData } from 'node:worker_threads'
import { Walrus } from '#actors/index.js'

// Uses the queue `jobs` while the thread that opened the log is blocked. That thread sets `gate[0]`, and waits for `gate[1]`.
const { handle, gate } = workerData
const port = /** @type {import('node:worker_threads').MessagePort} */ (parentPort)
const queue = await (await Walrus.attach(handle)).queue('jobs')
port.postMessage('ready')
Atomics.wait(gate, 0, 0)

const added = [await queue.add(1, { id: 'first' }), await queue.add(2, { id: 'first' })]
const worker = queue.work(() => 'thread')
const first = await queue.result('first')
const second = await queue.result((await queue.add(3)).id)
await worker.close()
Atomics.store(gate, 1, 1)
Atomics.notify(gate, 1)
port.postMessage({ areNew: added.map(({ isNew }) => isNew), results: [first, second] })
