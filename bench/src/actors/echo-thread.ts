import { once } from 'node:events'
import { MessageChannel, Worker } from 'node:worker_threads'
import type { Remote } from 'comlink'
import { nodeEndpoint, wrap } from './comlink.js'
import type { EchoThread } from './echo.worker.js'

const ENTRY = new URL('./echo.worker.js', import.meta.url)

export interface EchoEnds {
  /** A round trip with `postMessage`. */
  byPort(value: number): Promise<unknown>
  remote: Remote<EchoThread>
  end(): Promise<unknown>
}

/** Starts an echo thread. It keeps the calling thread alive until `end` is called. */
export async function startEchoThread(): Promise<EchoEnds> {
  const { port1, port2 } = new MessageChannel()
  const worker = new Worker(ENTRY, { workerData: { comlink: port2 }, transferList: [port2] })
  await once(worker, 'message')
  // Replies arrive in request order.
  const waiting: ((value: unknown) => void)[] = []
  worker.on('message', (value) => waiting.shift()!(value))
  return {
    byPort: (value) =>
      new Promise((resolve) => {
        waiting.push(resolve)
        worker.postMessage(value)
      }),
    remote: wrap<EchoThread>(nodeEndpoint(port1)),
    end() {
      port1.close()
      return worker.terminate()
    },
  }
}
