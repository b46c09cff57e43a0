// @ts-check
import { parentPort, workerData } from 'node:worker_threads'
import { Walrus } from '#actors/index.js'
import appender from './actor-appender.js'

// A user's own thread. It calls one of the log's actors, and spawns an actor of its own.
const walrus = await Walrus.attach(workerData)
const found = /** @type {any} */ (await walrus.find('pinned'))
const pinned = await found.ask.append('from attached')
const actors = await walrus.actors()
const own = await actors.spawn(appender).ask.append('own')
const inspected = (await walrus.inspect()).actors.map(({ path }) => path).filter((path) => !path.includes('$'))
await walrus.close()
parentPort?.postMessage({ pinned, own, inspected })
