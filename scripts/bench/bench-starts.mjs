// Compares the time and memory of short programs with those in an earlier build: `npm run bench starts`.

import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { readOptions } from '../options.mjs'
import { prepare, root } from '../prepare.mjs'
import { buildEarlier, LAST_RELEASE } from './earlier-build.mjs'
import { argumentsOf, STARTS } from './starts.mjs'

const { values, positionals } = readOptions(
  'Runs each start in new processes, alternating between this build and an earlier one. Prints the elapsed time, the CPU time of all threads and the peak memory, each as the mean of the lowest quarter of the runs.',
  {
    rounds: { type: 'number', default: '21', help: 'number of processes per build and start' },
    earlier: { type: 'string', default: LAST_RELEASE, help: 'the version or commit to compare with' },
    'compile-cache': { type: 'boolean', help: 'compare this build with and without the cache' },
  },
  'parts of the names of the starts (default: all)',
)
await prepare()
const scratch = mkdtempSync(join(tmpdir(), 'walrus-starts-'))
process.on('exit', () => rmSync(scratch, { recursive: true, force: true }))

/** @typedef {{ path: string, env?: Record<string, string> }} Build */
/** @type {Build[]} */
const builds = values['compile-cache']
  ? [
      { path: root, env: { NODE_COMPILE_CACHE: join(scratch, 'cache') } },
      { path: root, env: { NODE_DISABLE_COMPILE_CACHE: '1' } },
    ]
  : [{ path: root }, { path: buildEarlier(values.earlier) }]

const report = join(scratch, 'report.cjs')
writeFileSync(
  report,
  `if (require('node:worker_threads').isMainThread)
    process.on('exit', () => require('node:fs').writeSync(1, '\\n' + JSON.stringify(process.resourceUsage())))`,
)

/** @param {Build} build @param {string} name */
function measure({ path, env }, name) {
  const directory = mkdtempSync(join(scratch, 'data-'))
  const run = (/** @type {string} */ start) =>
    execFileSync(process.execPath, ['-r', report, ...argumentsOf(path, start, directory)], {
      encoding: 'utf8',
      env: { ...process.env, ...env },
    })
  if (name === 'walrus topics') run('the first inline append')
  const beganMs = performance.now()
  const output = run(name)
  const elapsedMs = performance.now() - beganMs
  rmSync(directory, { recursive: true })
  const { userCPUTime, systemCPUTime, maxRSS } = JSON.parse(output.slice(output.lastIndexOf('\n')))
  return [elapsedMs, (userCPUTime + systemCPUTime) / 1000, maxRSS / 1024]
}

/** Other load on the machine only ever adds time. @param {number[]} figures */
function meanOfLowest(figures) {
  const lowest = figures.toSorted((a, b) => a - b).slice(0, Math.ceil(figures.length / 4))
  return lowest.reduce((sum, figure) => sum + figure) / lowest.length
}

const UNITS = ['ms', 'CPU ms', 'MiB']
const printRow = (/** @type {string} */ name, /** @type {string[]} */ cells) =>
  process.stdout.write(`${name.padEnd(30)}${cells.map((cell) => cell.padStart(10)).join('')}\n`)

printRow(
  '',
  UNITS.flatMap((unit) => [unit, values['compile-cache'] ? 'no cache' : values.earlier, 'ratio']),
)
for (const name of Object.keys(STARTS)) {
  if (positionals.length > 0 && !positionals.some((part) => name.includes(part))) continue
  const pairs = Array.from({ length: Number(values.rounds) }, (_, round) =>
    round % 2 === 0
      ? builds.map((build) => measure(build, name))
      : builds
          .toReversed()
          .map((build) => measure(build, name))
          .reverse(),
  )
  const cells = UNITS.flatMap((_, unit) => {
    const [now, earlier] = [0, 1].map((at) => meanOfLowest(pairs.map((pair) => pair[at][unit])))
    return [now.toFixed(0), earlier.toFixed(0), (now / earlier).toFixed(2)]
  })
  printRow(name, cells)
}
