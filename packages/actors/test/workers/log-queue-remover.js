// @ts-check
import { parentPort, workerData } from 'node:worker_threads'
import { Walrus } from '#actors/index.js'

const queue = await (await Walrus.attach(workerData.handle)).queue('jobs')
parentPort?.postMessage(await queue.remove('job'))
