import fs from 'node:fs'
import path from 'node:path'
import { Walrus } from '#actors/index.js'

// Appends to many topics in rounds, until several consecutive rounds have needed only one sync each. It then reports the number of rounds,
// and where each segment's data ended before those rounds. It waits to be killed, or exits without calling `close`.
const { directory, topics, sharedRounds, writers, stays } = JSON.parse(process.argv[2])
const walrus = await Walrus.open(directory, { writers, writerThreadsMax: 1 })
const names = Array.from({ length: topics }, (_, topic) => `t${topic}`)
const producers = await Promise.all(names.map(async (name) => (await walrus.topic(name, { codec: 'utf8' })).producer()))

/** @param {string} name */
function dataEnd(name) {
  const bytes = fs.readFileSync(path.join(directory, 'default', name, '0', `${'0'.repeat(20)}.log`))
  return bytes.findLastIndex((byte) => byte !== 0) + 1
}

let rounds = 0
/** @type {number[]} */
let ends = []
for (let shared = 0; shared < sharedRounds; rounds++) {
  if (shared === 0 && rounds > 0) ends = names.map(dataEnd)
  const before = walrus.stats().syncs
  await Promise.all(producers.map((producer) => producer.append(`${rounds}`.padEnd(200, '.'))))
  shared = walrus.stats().syncs - before === 1 ? shared + 1 : 0
}
if (stays) process.on('message', () => {})
process.send?.({ rounds, ends })
