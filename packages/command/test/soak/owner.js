// Owns a shared log, in a process that its parent can measure. The application is another process.

import { listenKafka, Walrus } from 'walrus-log'
import { answerParent, probe } from './probe.js'

const [directory, port] = process.argv.slice(2)
await listenKafka(await Walrus.open(directory, { shared: true }), { port: Number(port) })
answerParent({ probe })
process.send?.({ isReady: true })
