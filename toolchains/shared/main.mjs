import { Walrus } from 'walrus-log'
import { exercise, runJob } from './exercise.cjs'

const walrus = await Walrus.open('./data')
const counters = await walrus.entities(new URL('./counter.mjs', import.meta.url), { topic: 'counters' })
await runJob(walrus, new URL('./job.mjs', import.meta.url))
console.log(await exercise(walrus, counters))
await walrus.close()
