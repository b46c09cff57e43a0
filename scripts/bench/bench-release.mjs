// Compares this build's speed with that of every release, in interleaved rounds: `npm run bench:release`.

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { readOptions, refuse } from '../options.mjs'
import { prepare, root } from '../prepare.mjs'
import { buildEarlier, RELEASES } from './earlier-build.mjs'
import { RATIO_MIN, Ratios } from './release-ratios.mjs'

const PLACES = ['host', 'cluster']
const WARM_UP_ROUNDS = 2
/** The total number of process sets used to measure a workload that seems slow. Identical processes can differ in speed by a third. */
const SETS_IF_SLOW = 3

const { values, positionals } = readOptions(
  `Compares this build's throughput with each release's, on one host and on three nodes. Prints the median and the range of the per-round ratios. Exits with 1 if a median is below ${RATIO_MIN}.`,
  {
    rounds: { type: 'number', default: '9', help: 'number of runs per build and workload' },
    earlier: {
      type: 'string',
      help: 'versions or commits to compare with instead of all releases, separated by commas',
    },
    place: { type: 'string', default: PLACES.join(), help: 'where the workloads run' },
  },
  'workload names (default: all)',
)
const places = values.place.split(',')
if (places.some((place) => !PLACES.includes(place)))
  refuse(`--place must be ${PLACES.join(', ')} or both; got '${values.place}'`)
if (Number(values.rounds) === 0) refuse('--rounds must be at least 1')
await prepare()
const earlier = values.earlier?.split(',') ?? Object.keys(RELEASES)
const builds = [root, ...earlier.map(buildEarlier)]

/** @param {import('node:child_process').ChildProcess} driver */
const answerOf = async (driver) => (await once(driver, 'message'))[0]

/**
 * Starts a process for each build, and yields each selected workload's name with its per-round rates, by build.
 *
 * @param {string} place
 * @param {string[]} wanted empty for all
 * @returns {AsyncGenerator<[string, number[][]]>}
 */
async function* measure(place, wanted) {
  const drivers = builds.map((build) => fork(new URL('./release-workloads.mjs', import.meta.url), [build, place]))
  for (const driver of drivers) driver.on('exit', (code) => code === 0 || process.exit(1))
  /** @type {string[][]} */
  const offered = await Promise.all(drivers.map(answerOf))
  for (const name of offered[0].filter((name) => wanted.length === 0 || wanted.includes(name))) {
    const order = [...drivers.keys()].filter((index) => offered[index].includes(name))
    /** @type {number[][]} */
    const rates = drivers.map(() => [])
    for (let round = -WARM_UP_ROUNDS; round < Number(values.rounds); round++) {
      order.push(...order.splice(0, 1))
      for (const index of order) {
        drivers[index].send(name)
        const rate = await answerOf(drivers[index])
        if (round >= 0) rates[index].push(rate)
      }
    }
    yield [name, rates]
  }
  for (const driver of drivers) driver.disconnect()
  await Promise.all(drivers.map((driver) => once(driver, 'exit')))
}

/** @param {string} place @param {string} name @param {string[]} cells */
function print(place, name, cells) {
  const line = `${place.padEnd(9)}${name.padEnd(14)}${cells.map((cell) => cell.padEnd(20)).join('')}`
  process.stdout.write(`${line.trimEnd()}\n`)
}

const headings = earlier.map((name) => (Object.hasOwn(RELEASES, name) ? name : name.slice(0, 7)))
print('', '', headings)
const unmeasured = new Set(positionals)
for (const place of places) {
  /** @type {Map<string, Ratios>} */
  const slow = new Map()
  for await (const [name, rates] of measure(place, positionals)) {
    const ratios = new Ratios().add(rates)
    unmeasured.delete(name)
    print(place, name, ratios.cells)
    if (ratios.isSlow) slow.set(name, ratios)
  }
  if (slow.size === 0) continue
  process.stdout.write(`After ${SETS_IF_SLOW - 1} more sets of processes:\n`)
  for (let set = 1; set < SETS_IF_SLOW; set++)
    for await (const [name, rates] of measure(place, [...slow.keys()])) slow.get(name)?.add(rates)
  for (const [name, ratios] of slow) {
    print(place, name, [...ratios.cells, ratios.isSlow ? 'too slow' : ''])
    if (ratios.isSlow) process.exitCode = 1
  }
}
if (unmeasured.size > 0)
  refuse(`Unknown workload ${[...unmeasured].join(' or ')}; scripts/bench/release-workloads.mjs lists them`)
