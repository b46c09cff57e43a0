import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { proxy, Walrus, wrapRemote } from 'walrus-log'

const DEVICES = ['printer', 'laptop', 'phone', 'router', 'monitor']
const FAULTS = ['is slow', 'does not start', 'makes a noise', 'is too hot']

const directory = mkdtempSync(join(tmpdir(), 'search-index-'))
const walrus = await Walrus.open(directory)
try {
  const tickets = await walrus.topic('tickets', { codec: 'json', partitions: 1 })
  const producer = tickets.producer()
  for (let id = 0; id < 100_000; id++) {
    const text = `My ${DEVICES[id % DEVICES.length]} ${FAULTS[id % FAULTS.length]}`
    while (!producer.send({ id, text })) await producer.ready()
  }
  await producer.flush()

  const url = new URL('./index.actor.js', import.meta.url)
  const ref =
    /** @type {import('walrus-log').ActorRef<import('walrus-log').RemoteProtocol<import('./index.actor.js').SearchIndex>>} */ (
      await walrus.spawn(url)
    )
  const { remote: index, close } = wrapRemote(await walrus.actors(), ref)

  let indexed = 0
  const onProgress = proxy((/** @type {number} */ count) => {
    indexed = count
  })
  await index.catchUp(onProgress)
  console.log(`${indexed} tickets are indexed`)
  console.log('slow printer:', await index.search('slow printer'))

  await tickets.append({ id: 100_000, text: 'My printer is on fire' })
  console.log('printer fire:', await index.search('printer fire'))
  close()
} finally {
  await walrus.close()
  rmSync(directory, { recursive: true })
}
