// The tailing reader's thread. It counts the records, and measures each one's latency from the time when it was due.
import { parentPort, workerData } from 'node:worker_threads'
import type { Assignment } from '../protocol.js'
import { nowMs } from './clock.js'
import { ENGINES } from './engines.js'
import { TailMemory } from './tail-memory.js'

export interface FollowerData {
  engineName: string
  assignment: Assignment
  topic: string
  shared: unknown
  tail: SharedArrayBuffer
}

const { engineName, assignment, topic, shared, tail }: FollowerData = workerData
const memory = new TailMemory(tail)
const { follow } = await ENGINES[engineName]()
if (follow === undefined) throw new Error(`${engineName} does not support tailing`)
parentPort!.postMessage({ name: 'ready' })
await follow({ assignment, shared, topic }, (records) => memory.receive(records, nowMs()))
