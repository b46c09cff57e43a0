// @ts-check
import { parentPort, workerData } from 'node:worker_threads'
import { EventedLoop } from '#actors/system/threads/evented-loop.js'
import { ActorMemory } from '#actors/system/transport/actor-memory.js'
import { LaneTransport } from '#actors/system/transport/lane-transport.js'
import { refs } from './transport-refs.js'

/** A thread whose only actor replies to asks and counts tells. */
const { buffers, thread } = workerData
const memory = new ActorMemory(buffers)
let count = 0
let sum = 0

/** @type {Record<string, (...args: any[]) => unknown>} */
const methods = {
  add(/** @type {number} */ number) {
    if (number !== count) throw new Error(`message ${number} came after ${count} others`)
    count++
    sum += number
  },
  record(/** @type {{ id: number, name: string, tags: string[] }} */ { id, name, tags }) {
    if (id !== count || name !== `name ${id}` || tags.length !== 2) throw new Error(`record ${id} came as ${name}`)
    count++
  },
  bytes(/** @type {Uint8Array} */ bytes) {
    if (bytes[0] !== (count & 0xff) || bytes.length !== 64)
      throw new Error(`bytes ${bytes[0]} came after ${count} others`)
    count++
  },
  total: () => ({ count, sum }),
  echo: (/** @type {unknown[]} */ ...args) => args,
}

const transport = new LaneTransport(
  memory,
  thread,
  {
    onMessage({ from, method, args, ask, receipt, bytes }) {
      transport.begun(from, receipt, bytes)
      const value = methods[method](...args)
      if (ask !== 0) transport.control(from, [ask, value])
    },
    onControl() {},
    onThreadEnded() {},
  },
  refs,
)
const loop = new EventedLoop(memory, transport, () => {})
loop.ref()
parentPort?.postMessage('ready')
