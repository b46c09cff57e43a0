import { Walrus } from 'walrus-log'
import counter from './counter.mjs'

async function open() {
  await globalThis.walrus?.close()
  const walrus = await Walrus.open('./data')
  globalThis.walrus = walrus
  return { walrus, counters: await walrus.entities(counter, { topic: 'counters' }) }
}

// A reload evaluates this file again. The next call then reopens the log, with the edited code.
if (process.env.NODE_ENV === 'development') globalThis.log = undefined

export function getLog() {
  if (globalThis.log === undefined) {
    globalThis.log = globalThis.opening = Promise.allSettled([globalThis.opening]).then(open)
    globalThis.log.catch(() => delete globalThis.log)
  }
  return globalThis.log
}
