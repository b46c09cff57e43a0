// @ts-check
// Until this process is killed, appends numbers to a topic that an actor subscribes to. Reports the actor's progress.
import { Walrus } from '#actors/index.js'

const { directory } = JSON.parse(process.argv[2])
const walrus = await Walrus.open(directory, { durability: 'os' })
/** @type {import('#actors/index.js').Topic<number>} */
const topic = await walrus.topic('numbers', { partitions: 3, codec: 'json' })
/** @type {import('#actors/index.js').ActorRef<import('./journal-follower.js').Follower>} */
const ref = await walrus.spawn(new URL('./journal-follower.js', import.meta.url), { name: 'follower' })
await walrus.subscribe(topic, ref, { group: 'g', recordsMax: 20, inFlightMax: 3, checkpoint: { every: 100 } })
const producer = topic.producer()
for (let n = 1; ; n++) {
  while (!producer.send(n)) await producer.ready()
  if (n % 50 !== 0) continue
  await producer.flush()
  process.send?.(await ref.ask.look())
}
