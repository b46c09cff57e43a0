// A process that sends an ask and a tell to an account, and does not close the log.

import { Walrus } from 'walrus-log'
import account from '../../../../test/face/programs/account.js'

const walrus = await Walrus.open(process.argv[2], { shared: true })
const accounts = await walrus.entities(account, { topic: 'accounts', threads: 0 })
await accounts.get('a').ask.deposit(1)
accounts.get('a').tell.deposit(1)
