import { Walrus } from 'walrus-log'
import { exercise } from './exercise.cjs'

const walrus = await Walrus.open('./data', { lockWaitMs: 60_000 })
process.once('SIGINT', () => walrus.close().then(() => process.exit()))

const counters = await walrus.entities(new URL('./counter.mjs', import.meta.url), { topic: 'counters' })
console.log(await exercise(walrus.ref(), counters))
