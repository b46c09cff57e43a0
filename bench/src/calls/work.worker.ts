import { parentPort } from 'node:worker_threads'
import { expose, nodeEndpoint, transfer } from '../actors/comlink.js'
import { add, stamp } from './work.js'

const exposed = { add, stamp: (bytes: Uint8Array<ArrayBuffer>) => transfer(stamp(bytes), [bytes.buffer]) }

export type Exposed = typeof exposed

expose(exposed, nodeEndpoint(parentPort!))
