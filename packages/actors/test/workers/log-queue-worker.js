// @ts-check
import { once } from 'node:events'
import { setImmediate as immediate, setTimeout as sleep } from 'node:timers/promises'
import { parentPort, workerData } from 'node:worker_threads'
import { Walrus } from '#actors/index.js'

// A worker of the queue `name`. A job's input says what it does. The thread's messages are `ready`, and the ids of the jobs that it starts.
const { handle, name, options, gate } = workerData
const port = /** @type {import('node:worker_threads').MessagePort} */ (parentPort)
const walrus = await Walrus.attach(handle)
const queue = await walrus.queue(name)
const block = () => void Atomics.wait(gate, 0, 0)

const worker = queue.work(async (input, { id, signal }) => {
  port.postMessage(id)
  if (input === 'exits') process.exit(1)
  if (input === 'hangs') await once(signal, 'abort')
  while (input === 'calls') await sleep(1).then(() => walrus.topics())
  return signal.aborted ? 'aborted' : 'thread'
}, options)

port.on('message', async (order) => {
  if (order === 'block') {
    // By then, the worker has sent its next take.
    await immediate()
    port.postMessage('blocking')
    block()
    await queue.counts()
    port.postMessage('awake')
  } else if (order === 'await the end') port.postMessage(await worker.closed.then(() => 'closed', String))
  else {
    const result = queue.result(order.closeDuring).catch(({ code }) => code)
    await queue.counts()
    await walrus.close()
    port.postMessage(await result)
    port.close()
  }
})
port.postMessage('ready')
