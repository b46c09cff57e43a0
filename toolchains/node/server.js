import { Walrus } from 'walrus-log'
import { exercise, runJob } from './exercise.cjs'

const walrus = (await Walrus.open('./data')).ref()
const counters = await walrus.entities(new URL('./counter.mjs', import.meta.url), { topic: 'counters' })
process.once('SIGTERM', () => walrus.close())
await runJob(walrus, new URL('./job.mjs', import.meta.url))
console.log(await exercise(walrus, counters))
