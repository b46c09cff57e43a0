// A process that runs accounts in its main thread, or with `threads` in workers. A message from its parent blocks the main thread until its standard input ends.

import { readSync } from 'node:fs'
import { Walrus } from 'walrus-log'
import account from '../../../../test/face/programs/account.js'

const ACCOUNT_URL = new URL('../../../../test/face/programs/account.js', import.meta.url)
const [directory, options] = process.argv.slice(2)
process.on('disconnect', () => process.exit(1))
const walrus = await Walrus.open(directory, { shared: true })
const settings = { topic: 'accounts', partitions: 2, ...JSON.parse(options) }
const definition = /** @type {typeof account} */ (settings.threads ? ACCOUNT_URL : account)
const accounts = await walrus.entities(definition, settings)
for (const key of 'abcdef') await accounts.get(key).ask.deposit(1)
process.on('message', () => process.send?.('blocked', () => readSync(0, Buffer.alloc(1))))
process.send?.('open')
