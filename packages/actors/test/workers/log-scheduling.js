// Schedules `count` numbers. If `appended` is set, reports when the topic has that many records and waits to be killed. Otherwise exits.
import { Walrus } from '#actors/index.js'

const { directory, count, appended, at = 0 } = JSON.parse(process.argv[2])
const walrus = await Walrus.open(directory, { writerThreadsMax: 1 })
const mails = await walrus.topic('mails', { codec: 'json', durability: 'none' })
await Promise.all(Array.from({ length: count }, (_, number) => mails.schedule(number, { at })))
if (appended !== undefined) {
  walrus.ref()
  const wanted = Math.min(mails.offsets()[0].next + appended, 6000)
  while (mails.offsets()[0].next < wanted) await new Promise((resolve) => setTimeout(resolve, 1))
}
process.send?.('ready')
