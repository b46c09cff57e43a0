// Compares the CPU time of short programs with that in an earlier build: `npm run bench starts`.

import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { readOptions } from '../options.mjs'
import { prepare, root } from '../prepare.mjs'
import { buildEarlier, LAST_RELEASE } from './earlier-build.mjs'
import { argumentsOf, STARTS } from './starts.mjs'

const { values, positionals } = readOptions(
  'Runs each start in new processes, alternating between this build and an earlier one. Prints the CPU time of all threads, as the mean of the fastest quarter of the runs.',
  {
    rounds: { type: 'number', default: '21', help: 'number of processes per build and start' },
    earlier: { type: 'string', default: LAST_RELEASE, help: 'the version or commit to compare with' },
  },
  'parts of the names of the starts (default: all)',
)
await prepare()
const builds = [root, buildEarlier(values.earlier)]
const scratch = mkdtempSync(join(tmpdir(), 'walrus-starts-'))
process.on('exit', () => rmSync(scratch, { recursive: true, force: true }))
// Node 20 would read all of these certificates at each start.
delete process.env['NODE_EXTRA_CA_CERTS']

const report = join(scratch, 'report.cjs')
writeFileSync(
  report,
  `if (require('node:worker_threads').isMainThread)
    process.on('exit', () => require('node:fs').writeSync(1, '\\n' + Object.values(process.cpuUsage()).reduce((a, b) => a + b)))`,
)

/** @param {string} build @param {string} name */
function cpuMs(build, name) {
  const directory = mkdtempSync(join(scratch, 'data-'))
  const run = (/** @type {string} */ start) =>
    execFileSync(process.execPath, ['-r', report, ...argumentsOf(build, start, directory)], { encoding: 'utf8' })
  if (name === 'walrus topics') run('the first inline append')
  const microseconds = Number(run(name).split('\n').at(-1))
  rmSync(directory, { recursive: true })
  return microseconds / 1000
}

/** Other load on the machine only ever adds time. @param {number[]} times */
function fastestMs(times) {
  const fastest = times.toSorted((a, b) => a - b).slice(0, Math.ceil(times.length / 4))
  return fastest.reduce((sum, ms) => sum + ms) / fastest.length
}

process.stdout.write(
  `${'CPU ms'.padEnd(30)}${'this'.padStart(8)}${values.earlier.padStart(10)}${'ratio'.padStart(8)}\n`,
)
for (const name of Object.keys(STARTS)) {
  if (positionals.length > 0 && !positionals.some((part) => name.includes(part))) continue
  const pairs = Array.from({ length: Number(values.rounds) }, (_, round) =>
    round % 2 === 0
      ? builds.map((build) => cpuMs(build, name))
      : builds
          .toReversed()
          .map((build) => cpuMs(build, name))
          .reverse(),
  )
  const [now, earlier] = [0, 1].map((at) => fastestMs(pairs.map((pair) => pair[at])))
  const cells = [now.toFixed(0).padStart(8), earlier.toFixed(0).padStart(10), (now / earlier).toFixed(2).padStart(8)]
  process.stdout.write(`${name.padEnd(30)}${cells.join('')}\n`)
}
