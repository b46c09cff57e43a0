import { Walrus } from 'walrus-log'
import { exercise, runJob } from './exercise.cjs'

const walrus: Walrus = await Walrus.open('./data')
const counters = await walrus.entities(new URL('./src/counter.ts', import.meta.url), { topic: 'counters' })
await runJob(walrus, new URL('./src/job.ts', import.meta.url))
console.log(await exercise(walrus, counters))
await walrus.close()
