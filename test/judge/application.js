// Runs the workload as a child process that is connected to a cluster, or shares a log. It may be killed, frozen or cut off at any moment.

import { buildOf, importBuild } from './build.js'
import { Recorder } from './history.js'
import { openJobs } from './jobs.js'
import { insist, openCells, openTopics, Workload } from './workload.js'

/** @type {{ addresses?: string[], brokers: string[], directory: string, earlier?: string, seat: number, incarnation: number, life: number }} */
const { addresses, directory, earlier, incarnation, ...own } = JSON.parse(process.argv[2])

const build = buildOf(earlier, own.seat, incarnation)
if (build !== undefined) process.env['JUDGE_BUILD'] = build
console.error(`life ${own.life} runs ${build ?? 'this build'}`)
/** @type {typeof import('walrus-log')} */
const { Walrus } = await importBuild('walrus-log')
/** @type {typeof import('walrus-log')} */
const { Cluster } = await importBuild('walrus-log')
/** @type {typeof import('walrus-log')} */
const { listenKafka } = await importBuild('walrus-log')

process.on('disconnect', () => process.exit(1))
const options = { timeoutMs: 20_000 }
const walrus = await insist(() =>
  addresses === undefined ? Walrus.open(directory, { shared: options }) : Cluster.connect(addresses, options),
)
if (addresses === undefined) {
  await listenKafka(walrus, { port: Number(own.brokers[0].split(':')[1]) })
  process.once('SIGTERM', () => walrus.close().then(() => process.exit(0)))
}
const workload = new Workload(
  walrus,
  await insist(() => openTopics(walrus)),
  await insist(() => openCells(walrus, 1)),
  await insist(() => openJobs(walrus)),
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
