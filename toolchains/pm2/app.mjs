import { appendFileSync } from 'node:fs'
import { Walrus } from 'walrus-log'

const walrus = await Walrus.open('./data', { shared: true })
process.once('SIGINT', () => walrus.close().then(() => process.exit()))

let isClosing = false
process.once('SIGINT', () => {
  isClosing = true
})

const counters = await walrus.entities(new URL('./counter.mjs', import.meta.url), { topic: 'counters' })
const requests = await walrus.topic('requests', { codec: 'utf8' })

/** Notes each acknowledged record in a file, with the entity's answer. */
async function serve() {
  for (let number = 0; !isClosing; number++) {
    const value = `${process.pid}.${number}`
    await requests.append(value)
    appendFileSync('acknowledged', `${value} ${await counters.get(value).ask.add(new Date(7))}\n`)
  }
}

serve().catch((error) => isClosing || console.log('failed:', error))
