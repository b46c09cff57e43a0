import fs from 'node:fs'
import { Walrus } from '#actors/index.js'

// Consumes a topic with two consumers in one group. Each record is logged with a synchronous write, which survives a kill. Reports its
// progress to the parent.
const { directory, group, checkpoint, file } = JSON.parse(process.argv[2])
const walrus = await Walrus.open(directory)
const topic = await walrus.topic('t')
const descriptor = fs.openSync(file, 'a')
await Promise.all(
  [0, 1].map(async (name) => {
    for await (const { value } of topic.consumer(group, { checkpoint })) {
      fs.writeSync(descriptor, `${name} ${value}\n`)
      process.send?.(value)
    }
  }),
)
