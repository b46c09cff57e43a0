// Runs the workload as a child process that is connected to a cluster. It may be killed, frozen or cut off at any moment.

import { Cluster } from '#cluster/index.js'
import { Recorder } from './history.js'
import { insist, openCells, openTopics, Workload } from './workload.js'

/** @type {{ addresses: string[], brokers: string[], directory: string, seat: number, life: number }} */
const { addresses, directory, ...own } = JSON.parse(process.argv[2])

process.on('disconnect', () => process.exit(1))
const walrus = await insist(() => Cluster.connect(addresses, { timeoutMs: 20_000 }))
const workload = new Workload(
  walrus,
  await insist(() => openTopics(walrus)),
  await insist(() => openCells(walrus, 1)),
  {
    ...own,
    recorder: new Recorder(directory, own.life),
    onAnswered: (answered) => process.send?.({ answered }),
  },
)
workload.start()

process.once('message', async () => {
  await workload.finish()
  process.send?.({ isFinished: true })
})
process.send?.({ isReady: true })
