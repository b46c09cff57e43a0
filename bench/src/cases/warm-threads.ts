import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { figureOf } from '../figure.js'
import { nodeDriver } from '../peers/peer/node-driver.js'
import { SEED_PAYLOAD } from '../peers/workload.js'
import { formatMarkdownTable, formatNumber, formatRatioCell } from '../report.js'
import { runRounds } from '../rounds.js'
import { scaled } from '../settings.js'
import type { ProducerSteps } from '../workers/producers-process.js'
import { type StepProcess, startSteps } from '../workers/steps.js'
import type { Case } from './case.js'

const NAME = 'warm-threads'
const THREADS = 10
/** For each thread, in each round. */
const RECORDS = 100_000
/** V8 needs at least 300,000 records to optimize the code of a thread. */
const WARM_UP_ROUNDS = 5

export const warmThreads: Case = {
  name: NAME,
  about: 'ten fully warm threads that append without a sync, against fs.WriteStream',
  isOptional: true,
  async run(settings) {
    const records = scaled(settings, RECORDS)
    const processes = new Map<string, StepProcess<ProducerSteps>>()
    try {
      for (const engine of ['walrus', 'write-stream']) {
        const directory = join(settings.directory, `${NAME}-${engine}`)
        mkdirSync(directory)
        const words = [engine, directory, `${THREADS}`]
        processes.set(engine, await startSteps('./producers-process.js', words, nodeDriver(engine).environment))
      }
      const members = Array.from(processes, ([name, { run }]) => ({
        name,
        warmBytes: (THREADS * records * (SEED_PAYLOAD.least + SEED_PAYLOAD.most)) / 2,
        run: () => run('produce', records),
      }))
      for (let round = 0; round < WARM_UP_ROUNDS; round++) for (const { run } of members) await run()
      const [values, baselines] = Object.values(await runRounds(settings, NAME, members))
      const figure = figureOf({
        name: `${NAME}/records`,
        unit: 'records/s',
        against: 'fs.WriteStream',
        values,
        baselines,
      })
      const headings = ['records/s', 'Walrus', 'fs.WriteStream', 'Walrus / fs.WriteStream']
      const rates = [figure.value, figure.baseline!].map(formatNumber)
      settings.progress(
        `\n${formatMarkdownTable(headings, [['ten warm threads, no sync', ...rates, formatRatioCell(figure)]])}`,
      )
      return [figure]
    } finally {
      await Promise.all(Array.from(processes.values(), ({ kill }) => kill()))
    }
  },
}
