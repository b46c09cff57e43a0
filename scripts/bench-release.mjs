// Compares this build's speed with the last release's, in interleaved rounds: `npm run bench:release`.

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { buildEarlier, EARLIER_COMMIT } from './earlier-build.mjs'
import { readOptions } from './options.mjs'
import { prepare, root } from './prepare.mjs'

const WARM_UP_ROUNDS = 2

const { values, positionals } = readOptions(
  "Prints this build's rates divided by the last release's, on one host and on three nodes: the median of the rounds, and their range.",
  {
    rounds: { type: 'number', default: '9', help: 'how often each build runs each workload' },
    earlier: { type: 'string', help: 'a commit to compare with instead of the last release' },
  },
  'the names of workloads; all if left out',
)
await prepare()
const prebuilt = values.earlier === undefined ? process.env['WALRUS_EARLIER_BUILD'] : undefined
const builds = [prebuilt ?? buildEarlier(values.earlier ?? EARLIER_COMMIT), root]

/** @param {import('node:child_process').ChildProcess} driver */
const answerOf = async (driver) => (await once(driver, 'message'))[0]

for (const place of ['host', 'cluster']) {
  const drivers = builds.map((build) => fork(new URL('./release-workloads.mjs', import.meta.url), [build, place]))
  for (const driver of drivers) driver.on('exit', (code) => code === 0 || process.exit(1))
  /** @type {string[][]} */
  const [names] = await Promise.all(drivers.map(answerOf))
  for (const name of names.filter((name) => positionals.length === 0 || positionals.includes(name))) {
    const ratios = []
    for (let round = -WARM_UP_ROUNDS; round < Number(values.rounds); round++) {
      const rates = [0, 0]
      for (const index of round % 2 === 0 ? [0, 1] : [1, 0]) {
        drivers[index].send(name)
        rates[index] = await answerOf(drivers[index])
      }
      if (round >= 0) ratios.push(rates[1] / rates[0])
    }
    const sorted = ratios.sort((left, right) => left - right).map((ratio) => ratio.toFixed(2))
    const range = `${sorted[0]}..${sorted.at(-1)}`
    process.stdout.write(`${place.padEnd(9)}${name.padEnd(14)}${sorted[sorted.length >> 1]} (${range})\n`)
  }
  for (const driver of drivers) driver.disconnect()
}
