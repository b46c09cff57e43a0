// Opens the log in the given directory, starts a listener, and sends the port to the parent. Any message closes the log.

import { listenKafka, Walrus } from 'walrus-log'

const walrus = await Walrus.open(process.argv[2], { durability: 'os' })
const { port } = await listenKafka(walrus, { port: 0 })
process.once('message', () => void walrus.close())
// From here on only the listener keeps the process alive.
process.channel?.unref()
process.send?.(port)
