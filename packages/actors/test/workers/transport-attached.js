// @ts-check
import { parentPort, workerData } from 'node:worker_threads'
import { attachThread } from '#actors/system/threads/actor-thread.js'
import { makeStubKernel } from './transport-kernel.js'

const { transport } = attachThread(workerData.buffers, makeStubKernel)
parentPort?.once('message', () => process.exit(0))
parentPort?.postMessage(transport.thread)
