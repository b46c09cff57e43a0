// Cuts the power of real file systems under a working log, and checks the disks that could remain (test/power).
// Exits with 1 after a fault or without the required evidence, and with 0 if this machine cannot run it.

import { mkdtempSync, rmdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { Exploration } from '../test/power/exploration.js'
import { canMount, FILE_SYSTEMS, whyUnsupported } from '../test/power/file-systems.js'
import { SABOTAGES, SCENARIOS } from '../test/power/scenarios.js'
import { WORK } from '../test/power/work.js'
import { Workplace } from '../test/power/workplace.js'
import { runChild } from './child.mjs'
import { readOptions, refuse } from './options.mjs'
import { prepare } from './prepare.mjs'

/** The second round is the first that cuts into a recovery. */
const ROUNDS_MIN = 2
/** The limit on the rounds that search for a sabotage's effect, or for work that no cut has hit. */
const SEARCH_ROUNDS_MAX = 12

const { values } = readOptions(
  'Records the writes to loop devices, and opens the disks that a power failure could leave. Needs Linux, root, /dev/fuse, cc and each mkfs.',
  {
    minutes: {
      type: 'number',
      default: '0',
      help: 'time to fill; each scenario has at least two rounds on each file system',
    },
    fs: { type: 'string', default: 'ext4,xfs,btrfs', help: `some of ${Object.keys(FILE_SYSTEMS).join(', ')}` },
    only: { type: 'string', default: Object.keys(SCENARIOS).join(), help: 'scenarios, separated by commas' },
    cuts: { type: 'number', default: '6', help: 'power failures in each round' },
    sabotage: { type: 'boolean', help: 'omit syncs in three ways instead, and fail unless each is noticed' },
    required: { type: 'boolean', help: 'fail instead of skipping what this machine cannot run' },
    keep: { type: 'string', help: 'a directory for the disk images and marks of each fault' },
    port: { type: 'number', default: '22800', help: "the first of the nodes' six loopback ports" },
  },
)

/** @param {string} list @param {object} known */
function namesIn(list, known) {
  const names = list.split(',')
  for (const name of names)
    if (!Object.hasOwn(known, name)) refuse(`Unknown name '${name}'; choose from ${Object.keys(known).join(', ')}`)
  return names
}

const [systemNames, scenarioNames] = [namesIn(values.fs, FILE_SYSTEMS), namesIn(values.only, SCENARIOS)]
if (Number(values.cuts) === 0) refuse('--cuts must be at least 1')

/** @param {string} line */
const say = (line) => process.stdout.write(`${line}\n`)

/** @param {string} line */
function fail(line) {
  say(`FAILED ${line}`)
  process.exitCode = 1
}

/** @param {string} reason */
const skip = (reason) => (values.required ? fail(reason) : say(`Skipped: ${reason}`))

/** Runs this script again in a mount namespace of its own, so that no mount or loop device outlives it. */
async function runInNamespace() {
  const reason = whyUnsupported()
  if (reason !== undefined) return skip(`this machine allows no recorded loop devices, because ${reason}`)
  await prepare()
  const root = mkdtempSync(join(tmpdir(), 'walrus-power-'))
  const env = { ...process.env, WALRUS_POWER_ROOT: root }
  const { status } = await runChild('unshare', ['--mount', ...process.argv], { stdio: 'inherit', env })
  rmdirSync(root)
  process.exitCode = status
}

/** @param {Workplace} place @param {string} system @param {string} name @param {(exploration: Exploration) => boolean} isDone */
async function explore(place, system, name, isDone, sabotage = '') {
  const scenario = SCENARIOS[name]
  const disks = Array.from({ length: scenario.disks ?? 1 }, (_, disk) => disk)
  const keptIn = values.keep && resolve(values.keep, `${system}-${name}-${Date.now()}`)
  const exploration = new Exploration({ place, kind: FILE_SYSTEMS[system], scenario, disks, sabotage }, keptIn)
  while (exploration.faults.length === 0 && !isDone(exploration)) await exploration.runRound(Number(values.cuts))
  await exploration.close()
  return exploration
}

/** @param {Exploration['counts'][]} list */
function describe(list) {
  const sum = (/** @type {keyof Exploration['counts']} */ key) => list.reduce((total, counts) => total + counts[key], 0)
  const cuts = WORK.map((work) => `${sum(work)} in a ${work}`).join(', ')
  return `${sum('disks')} disks; cuts: ${cuts}; ${sum('refusals')} needed a replay before reading`
}

/** @param {Workplace} place @param {string[]} systems */
async function search(place, systems) {
  const endMs = Date.now() + Number(values.minutes) * 60_000
  const pairs = scenarioNames.flatMap((name) => systems.map((system) => ({ name, system })))
  /** @type {{ system: string, counts: Exploration['counts'] }[]} */
  const results = []
  for (const { name, system } of pairs) {
    const dueMs = Date.now() + (endMs - Date.now()) / (pairs.length - results.length)
    const { counts, faults, missedWork } = await explore(
      place,
      system,
      name,
      ({ rounds, missedWork }) =>
        rounds >= (missedWork.length > 0 ? SEARCH_ROUNDS_MAX : ROUNDS_MIN) && Date.now() >= dueMs,
    )
    results.push({ system, counts })
    say(`${system} ${name}: ${describe([counts])}`)
    if (faults.length > 0) fail(`${system} ${name}, on ${faults.length} of its disks: ${faults[0]}`)
    else if (missedWork.length > 0) fail(`${system} ${name}: no cut fell into a ${missedWork.join(' or a ')}`)
  }
  say('')
  for (const system of systems)
    say(`${system}: ${describe(results.filter((result) => result.system === system).map(({ counts }) => counts))}`)
}

/** @param {Workplace} place @param {string[]} systems */
async function sabotage(place, systems) {
  for (const [how, name] of Object.entries(SABOTAGES)) {
    for (const system of systems) {
      const { counts, faults } = await explore(place, system, name, ({ rounds }) => rounds >= SEARCH_ROUNDS_MAX, how)
      // A workload that fails before any cut proves nothing about the checks.
      if (faults.length > 0 && counts.disks > 0) say(`${system}: noticed '${how}'. ${faults[0].split('\n')[0]}`)
      else fail(`${system}: did not notice '${how}' on ${counts.disks} disks. ${faults.join()}`)
    }
  }
}

const root = process.env['WALRUS_POWER_ROOT']
if (root === undefined) await runInNamespace()
else {
  const place = new Workplace(root, Number(values.port))
  const systems = systemNames.filter((name) => canMount(FILE_SYSTEMS[name], place.at('probe'), place.at('mount', 0)))
  for (const name of systemNames)
    if (!systems.includes(name)) skip(`this machine cannot mount ${name} on a loop device`)
  await (values.sabotage ? sabotage : search)(place, systems)
}
