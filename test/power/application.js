// A child process that uses the packed product. In the role `run`, it works until it is killed, and reports once it has taken the
// scenario's steps. In the role `check`, it receives the marks for each crashed disk, and replies if the disk is right. A fault ends it.

import { on } from 'node:events'
import fs from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { inspect } from 'node:util'
import { Cluster, Walrus } from 'walrus-log'
import * as appends from './loads/appends.js'
import { queue } from './loads/queue.js'
import * as services from './loads/services.js'
import * as upkeep from './loads/upkeep.js'
import { Promises } from './promises.js'
import { below, oneIn } from './random.js'
import { appendSome, times } from './records.js'
import { verify } from './verify.js'
import { maybeBackUp, maybeRead, plainTopics } from './without-writer.js'

/** @type {Record<string, import('./loads/load.js').Load>} */
const LOADS = { ...appends, ...services, ...upkeep, queue }
const NODES = 3

/** @type {import('./workplace.js').Job} */
const job = JSON.parse(process.argv[2])
const { scenario } = job
const loadNames = scenario.loads.split(' ')
const directoryOf = (/** @type {number} */ disk) => `${job.root}/mount${disk}/data`
const logs = scenario.isCluster
  ? Array.from({ length: NODES }, (_, disk) => ({ directory: directoryOf(disk), namespace: `node-${disk + 1}` }))
  : [{ directory: directoryOf(0), namespace: 'default' }]
let steps = 0
/** What is being done, for the report of a fault. */
let stage = 'the workload'

/** @type {import('./loads/load.js').Context['forever']} */
async function forever(step, pauseMsMax = 3) {
  for (; ; await sleep(below(pauseMsMax))) {
    await step()
    if (++steps === (scenario.steps ?? 120)) process.send?.('busy')
  }
}

const joinNodes = () =>
  times(NODES, (disk) =>
    Cluster.join({
      nodeId: disk + 1,
      dataDir: directoryOf(disk),
      threads: 1,
      raftHost: '127.0.0.1',
      raftPort: job.port + disk,
      clientHost: '127.0.0.1',
      clientPort: job.port + NODES + disk,
      ...(disk > 0 && { join: [`127.0.0.1:${job.port}`] }),
      timeoutMs: 60_000,
    }),
  )

/** @param {Walrus} walrus @param {Promises} promises */
const openLoads = (walrus, promises, names = loadNames) =>
  Promise.all(names.map((name) => LOADS[name]({ walrus, promises, job, forever })))

async function run() {
  const marks = fs.openSync(`${job.root}/fuse/marks`, 'r+')
  const promises = new Promises([], (mark) => fs.writeSync(marks, JSON.stringify(mark)))
  if (scenario.readsFirst && fs.existsSync(directoryOf(0))) await maybeRead(promises, directoryOf(0))
  promises.mark('hot')
  const [walrus] = scenario.isCluster
    ? await joinNodes()
    : [
        await Walrus.open(directoryOf(0), {
          ...scenario.open,
          durability: job.durability,
          onEvent: ({ type }) => type === 'owner-changed' && promises.mark('hot'),
        }),
      ]
  await Promise.all((await openLoads(walrus, promises)).map((load) => load.run()))
}

/** A backup that is made before the first writer must pass the same checks as the log. Returns false if it was refused. @param {Promises} promises */
async function maybeCheckBackup(promises) {
  const target = `${job.root}/first-backup`
  fs.rmSync(target, { recursive: true, force: true })
  if (!(await maybeBackUp(directoryOf(0), target))) return false
  const walrus = await Walrus.open(target, { writers: 'inline' })
  const names = loadNames.filter((name) => name !== 'backup')
  for (const load of await openLoads(walrus, new Promises([...promises.marks]), names)) await load.check()
  await walrus.close()
  return true
}

/** @param {Promises} promises */
async function checkWriter(promises) {
  // Starting threads is most of a check's cost, so most checks write inline.
  const options = oneIn(4) ? scenario.open : { writers: /** @type {const} */ ('inline') }
  const opened = scenario.isCluster ? await joinNodes() : [await Walrus.open(directoryOf(0), options)]
  for (const load of await openLoads(opened[0], promises)) await load.check()
  for (const topic of await plainTopics(opened[0]))
    await times(topic.config.partitions, (partition) => appendSome(promises, topic, 'new', { partition }))
  await Promise.all(opened.map((walrus) => walrus.close()))
  for (const { directory, namespace } of logs) await verify(directory, namespace)
}

/** @param {Promises} promises */
async function check(promises) {
  let isRefused = false
  for (const { directory, namespace } of logs) {
    // The power may have failed before the log was created.
    if (!fs.existsSync(`${directory}/${namespace}`)) continue
    stage = `a read-only open of ${namespace}`
    if (!(await maybeRead(promises, directory, namespace))) isRefused = true
    stage = 'a backup before the first writer'
    if (!scenario.isCluster && !(await maybeCheckBackup(promises))) isRefused = true
  }
  stage = 'the first writer'
  await checkWriter(promises)
  return { isRefused }
}

// Exiting could wait for a disk whose server has ended with the parent.
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))
try {
  if (job.role === 'run') await run()
  else for await (const [marks] of on(process, 'message')) process.send?.(await check(new Promises(marks)))
} catch (error) {
  fs.writeSync(2, `In ${stage}: ${inspect(error)}\n`)
  process.exit(1)
}
