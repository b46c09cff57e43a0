// A process that runs the peers' workload `none-10` in threads that last for all rounds. In each round, every thread writes a new topic,
// reads it back, and deletes it.

import { once } from 'node:events'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'
import { ENGINES } from '../peers/node-driver/engines.js'
import { Source } from '../peers/node-driver/source.js'
import { warmUp } from '../peers/node-driver/warm-up.js'
import { WorkerLine } from '../peers/node-driver/worker-line.js'
import { makePayloads } from '../peers/payloads.js'
import { THIS_BUILD } from '../peers/peer/walrus-node.js'
import type { Assignment } from '../peers/protocol.js'
import { SEED_PAYLOAD } from '../peers/workload.js'
import { answerSteps } from './steps.js'

const [engineName, directory, threads] = process.argv.slice(2)
const engine = await ENGINES[engineName]()
/** The fields that the engines read in this workload. */
const assignment = {
  directory,
  durability: 'none',
  depth: 1000,
  packages: THIS_BUILD,
} as Assignment
const lines: WorkerLine<{ name: 'ready' } | { name: 'written' }, number | 'verify'>[] = []

const steps = {
  /** Each thread writes `records`. Returns the rate of all threads together. */
  async produce(records: number) {
    const startMs = performance.now()
    await Promise.all(lines.map((line) => line.tell(records, 'written')))
    const seconds = (performance.now() - startMs) / 1000
    await Promise.all(lines.map((line) => line.tell('verify', 'ready')))
    return (lines.length * records) / seconds
  },
}

export type ProducerSteps = typeof steps

async function runThread({ shared, producer }: { shared: unknown; producer: number }): Promise<void> {
  const values = makePayloads(1, SEED_PAYLOAD)
  const control = { words: new Int32Array(new SharedArrayBuffer(8)), stopAt: 0, countAt: 1 }
  const nextOrder = async (answer: string): Promise<unknown> => {
    parentPort!.postMessage({ name: answer })
    return (await once(parentPort!, 'message'))[0]
  }
  for (;;)
    await warmUp(engine, { assignment, shared }, { producer, values }, async (store) => {
      const source = new Source(values, producer, (await nextOrder('ready')) as number, control)
      await store.produce(source)
      await nextOrder('written')
      return source
    })
}

if (isMainThread) {
  const shared = (await engine.prepare?.(assignment))?.shared
  for (let producer = 0; producer < Number(threads); producer++) {
    const options = { argv: process.argv.slice(2), workerData: { shared, producer } }
    lines.push(new WorkerLine(new Worker(new URL(import.meta.url), options)))
  }
  await Promise.all(lines.map((line) => line.answer('ready')))
  answerSteps(steps)
} else await runThread(workerData)
