import { pathToFileURL } from 'node:url'
import { Walrus } from 'walrus-log'

const { exercise, runJob } = require('../exercise.cjs')

async function main(): Promise<void> {
  const walrus = await Walrus.open('./data')
  const url = pathToFileURL(require.resolve('./counter.js'))
  const counters = await walrus.entities<typeof import('./counter.js')>(url, { topic: 'counters' })
  await runJob(walrus, pathToFileURL(require.resolve('./job.js')))
  console.log(await exercise(walrus, counters))
  await walrus.close()
}

void main()
