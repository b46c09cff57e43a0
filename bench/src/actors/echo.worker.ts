import { type MessagePort, parentPort, workerData } from 'node:worker_threads'
import { expose, nodeEndpoint } from './comlink.js'

/** The interface exposed through comlink. */
export interface EchoThread {
  echo(value: number): number
  Thing: new (value: number) => { value(): number }
}

class Thing {
  readonly #value: number

  constructor(value: number) {
    this.#value = value
  }

  value(): number {
    return this.#value
  }
}

/** This thread echoes messages directly on its parent port, and through comlink on a second port. */
const port = parentPort!
port.on('message', (value) => port.postMessage(value))
const exposed: EchoThread = { echo: (value) => value, Thing }
expose(exposed, nodeEndpoint((workerData as { comlink: MessagePort }).comlink))
port.postMessage('ready')
