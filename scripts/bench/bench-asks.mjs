// Measures what an ask to an entity in another process costs, in this build and in an earlier one: `npm run bench asks`.

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { readOptions } from '../options.mjs'
import { prepare, root } from '../prepare.mjs'
import { buildEarlier, LAST_RELEASE } from './earlier-build.mjs'
import { Ratios } from './release-ratios.mjs'
import { startNodes } from './workload-parts.mjs'

const RUN_MS = 500
/** A dozen threads compile their own copy of the code. Until they have, an ask costs several times as much. */
const WARM_UP_MS = 2500
/** Each is a name and its callers. An ask's share refers to the append above it. @type {[string, number][]} */
const WORKLOADS = [
  ...[100, 1].flatMap((callers) =>
    ['append', 'write', 'read', 'id'].map((name) => /** @type {[string, number]} */ ([name, callers])),
  ),
  ['subscription', 1],
]

const { values } = readOptions(
  "Two processes run the entities, and the second asks them, on a shared log and on three nodes. Prints each rate against the earlier build's, and against this build's awaited appends.",
  {
    rounds: { type: 'number', default: '7', help: 'number of runs per build and workload' },
    earlier: { type: 'string', default: LAST_RELEASE, help: 'the version or commit to compare with' },
    place: { type: 'string', default: 'shared,cluster', help: 'where the workloads run' },
  },
)
await prepare()
const builds = [root, buildEarlier(values.earlier)]
// Each child has a listener.
process.setMaxListeners(0)
const scratch = mkdtempSync(join(tmpdir(), 'walrus-asks-'))
process.on('exit', () => rmSync(scratch, { recursive: true, force: true, maxRetries: 20 }))

/** @param {string} place @param {string} build */
async function start(place, build) {
  const directory = mkdtempSync(join(scratch, place))
  const ports = place === 'cluster' ? await startNodes(join(build, 'dist/command/main.js'), directory) : []
  const nodes = ports.map((port) => `127.0.0.1:${port}`).join()
  const processes = []
  while (processes.length < 2) {
    const child = fork(new URL('./ask-workloads.mjs', import.meta.url), [build, directory, nodes])
    child.on('exit', (code) => code === 0 || process.exit(1))
    process.prependListener('exit', () => child.kill('SIGKILL'))
    await once(child, 'message')
    processes.push(child)
  }
  return processes
}

/** @param {import('node:child_process').ChildProcess[]} processes @param {[string, number]} workload @param {number} ms */
async function run([, asker], workload, ms) {
  asker.send([...workload, ms])
  return /** @type {number} */ ((await once(asker, 'message'))[0])
}

/** @param {string[]} cells */
const print = (cells) =>
  process.stdout.write(
    `${cells
      .map((cell) => cell.padEnd(24))
      .join('')
      .trimEnd()}\n`,
  )

print(['', 'per second', `of ${values.earlier}`, 'share of appends'])
for (const place of values.place.split(',')) {
  const subjects = await Promise.all(builds.map((build) => start(place, build)))
  for (const workload of WORKLOADS) await Promise.all(subjects.map((subject) => run(subject, workload, WARM_UP_MS)))
  /** By workload, build and round. @type {number[][][]} */
  const rates = WORKLOADS.map(() => [[], []])
  for (let round = 0; round < Number(values.rounds); round++)
    for (const [at, workload] of WORKLOADS.entries())
      for (const build of [round % 2, 1 - (round % 2)])
        rates[at][build].push(await run(subjects[build], workload, RUN_MS))
  let appends = rates[0][0]
  for (const [at, [name, callers]] of WORKLOADS.entries()) {
    const [own, earlier] = rates[at]
    if (name === 'append') appends = own
    const pairs = [[own, earlier], ...(name === 'append' || name === 'subscription' ? [] : [[own, appends]])]
    const median = own.toSorted((left, right) => left - right)[own.length >> 1]
    print([
      `${place} ${name}-${callers}`,
      (1000 * median).toFixed(0),
      ...pairs.flatMap((pair) => new Ratios().add(pair).cells),
    ])
  }
  for (const child of subjects.flat()) child.disconnect()
}
process.exit(0)
