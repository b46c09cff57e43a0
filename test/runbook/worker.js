// A worker process of the shared log in the directory that its argument names. A job whose input is 'crash' kills it, unless it is `fixed`.
// One whose input is 'hang' never ends, and 'block' blocks its thread for good.

import { Walrus } from 'walrus-log'

const [directory, version] = process.argv.slice(2)
process.on('disconnect', () => process.exit(1))
const walrus = await Walrus.open(directory, { shared: true })
const mails = await walrus.queue('mails')
mails.work((input) => {
  if (input === 'hang') return new Promise(() => {})
  if (input === 'block') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
  return input === 'crash' && version !== 'fixed' ? process.kill(process.pid, 'SIGKILL') : 'sent'
})
process.send?.('open')
