import { appendFileSync } from 'node:fs'
import { Walrus } from 'walrus-log'
import { runJob } from './exercise.cjs'

const walrus = await Walrus.open(process.env.WALRUS_DATA_DIR ?? './data', { shared: true })
process.once('SIGINT', () => walrus.close().then(() => process.exit()))

let isClosing = false
process.once('SIGINT', () => {
  isClosing = true
})

const counters = await walrus.entities(new URL('./counter.mjs', import.meta.url), { topic: 'counters' })
const requests = await walrus.topic('requests', { codec: 'utf8' })
const emails = await walrus.queue('emails')

/** Notes each acknowledged record in a file, with the entity's answer and the result of a job. */
async function serve() {
  await runJob(walrus, new URL('./job.mjs', import.meta.url))
  for (let number = 0; !isClosing; number++) {
    const value = `${process.pid}.${number}`
    await requests.append(value)
    const { id } = await emails.add(value)
    const answer = await counters.get(value).ask.add(new Date(7))
    appendFileSync('acknowledged', `${value} ${answer}, ${await emails.result(id)}\n`)
  }
}

serve().catch((error) => isClosing || console.log('failed:', error))
