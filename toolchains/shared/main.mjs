import { Walrus } from 'walrus-log'
import { exercise } from './exercise.cjs'

const walrus = await Walrus.open('./data')
const counters = await walrus.entities(new URL('./counter.mjs', import.meta.url), { topic: 'counters' })
console.log(await exercise(walrus, counters))
await walrus.close()
