// Owns a shared log, in a process that its parent can measure. The application is another process.

import { Walrus } from '@walrus-log/actors'
import { listenKafka } from '@walrus-log/kafka'
import { answerParent, probe } from './probe.js'

const [directory, port] = process.argv.slice(2)
await listenKafka(await Walrus.open(directory, { shared: true }), { port: Number(port) })
answerParent({ probe })
process.send?.({ isReady: true })
