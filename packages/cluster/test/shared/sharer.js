// A process that opens a shared log, and keeps it open until it is killed or its parent ends.

import { Walrus } from 'walrus-log'

const [directory, options] = process.argv.slice(2)
process.on('disconnect', () => process.exit(1))
await Walrus.open(directory, { shared: true, ...JSON.parse(options) })
process.send?.('open')
