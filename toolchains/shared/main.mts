import { Walrus } from 'walrus-log'
import { exercise } from './exercise.cjs'

const walrus: Walrus = await Walrus.open('./data')
const counters = await walrus.entities(new URL('./src/counter.ts', import.meta.url), { topic: 'counters' })
console.log(await exercise(walrus, counters))
await walrus.close()
