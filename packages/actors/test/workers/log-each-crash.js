import { setImmediate } from 'node:timers/promises'
import { Walrus } from '#actors/index.js'

// Consumes a topic in which the record 'bad' ends the process, as specified by `how`.
const { directory, how } = JSON.parse(process.argv[2])
const walrus = await Walrus.open(directory)
const topic = await walrus.topic('t')
/** @type {import('#actors/index.js').Deliver<string>} */
const deliver = async ({ value }) => {
  await setImmediate()
  if (value !== 'bad') return
  if (how === 'exit') process.exit(7)
  process.kill(process.pid, 'SIGKILL')
  await new Promise(() => {})
}
await topic.consumer('g', { follow: false }).each(deliver, { parallel: 8, deadLetters: 'dead' })
await walrus.close()
process.disconnect()
