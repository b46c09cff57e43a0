// A process that copies `jobs` to `done` in its main thread. The value 3, or a message from its parent, blocks that thread until its
// standard input ends.

import { readSync } from 'node:fs'
import { Walrus } from 'walrus-log'

const block = () => {
  process.send?.('blocked')
  readSync(0, Buffer.alloc(1))
}
process.on('disconnect', () => process.exit(1))
process.on('message', block)
const walrus = await Walrus.open(process.argv[2], { shared: true })
const [jobs, done] = [await walrus.topic('jobs'), await walrus.topic('done')]
await jobs.consumer('g', { name: 'blocker', blockedTimeoutMs: 2000 }).transform(({ value }, tx) => {
  if (value === 3) block()
  tx.append(done, value)
})
