// A process of a shared log with a fault of its own. It loads the package from the URL in its arguments, and answers each command of its parent.

import { openSync } from 'node:fs'

const [directory, entry] = process.argv.slice(2)
process.on('disconnect', () => process.exit(1))
const { Walrus } = await import(entry)
/** @param {import('walrus-log').WalrusEvent} event */
const onEvent = (event) => event.type === 'task-failed' && process.send?.({ failed: event.error.message })
/** @param {Error} error @returns {Promise<never>} */
const report = (error) => new Promise(() => process.send?.({ outcome: error.message }))
const walrus = await Walrus.open(directory, { shared: true, onEvent }).catch(report)
const topic = await walrus.topic('t', { codec: 'json' }).catch(report)

function leak() {
  try {
    for (;;) openSync('/dev/null', 'r')
  } catch {}
}

/** @type {Record<string, () => Promise<unknown>>} */
const commands = {
  append: () => topic.append('own'),
  schedule: () => topic.schedule('later', { afterMs: 3_600_000 }),
  consume: () => topic.consumer('script', { follow: false }).each(() => {}),
  list: () => walrus.topics(),
  add: async () => (await walrus.queue('q')).add(1),
  create: async () => (await walrus.topic(`t-${process.pid}`, { codec: 'json' })).append(1),
  close: () => walrus.close(),
  leak: async () => [leak(), setInterval(leak, 5)],
}
process.on('message', (name) =>
  commands[String(name)]().then(
    () => process.send?.({ outcome: 'ok' }),
    (error) => process.send?.({ outcome: error.message }),
  ),
)
process.send?.({ outcome: 'open' })
