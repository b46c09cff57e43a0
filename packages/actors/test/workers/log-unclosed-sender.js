// Sends until a record is refused, and ends without closing anything.

import { Walrus } from '#actors/index.js'

const { directory, drops } = JSON.parse(process.argv[2])
process.once('unhandledRejection', (/** @type {{ field: string }} */ error) => {
  process.exitCode = 1
  process.send?.(error.field)
})
const walrus = await Walrus.open(directory)
const producer = (await walrus.topic('trips', { codec: 'json' })).producer()
let km = 0
while (producer.send(km)) km++
if (!drops) while (!producer.send(km)) await producer.ready()
