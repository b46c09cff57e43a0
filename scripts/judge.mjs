// Judges a cluster from outside, by what its applications saw during crashes and network partitions (test/judge).
// Exits with 1 if the run fails, and with 2 if it has no verdict.

import { randomInt } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { FAULT_NAMES, SIGNAL_NAMES, scheduleOf } from '../test/judge/faults.js'
import { NoVerdict } from '../test/judge/verdict.js'
import { buildEarlier, LAST_RELEASE } from './bench/earlier-build.mjs'
import { EXIT_INTERRUPTED } from './child.mjs'
import { readOptions, refuse } from './options.mjs'
import { prepare } from './prepare.mjs'

const { values } = readOptions(
  'Runs three nodes and three applications on loopback, kills, freezes and partitions them, and checks the history of their calls. Needs Linux and Go.',
  {
    seconds: { type: 'number', default: '60', help: 'how long to keep starting faults' },
    seed: { type: 'number', default: String(randomInt(1, 1e9)), help: 'determines the faults, but not process timing' },
    shared: { type: 'boolean', help: 'run three applications on a shared log instead, without nodes or partitions' },
    mixed: { type: 'boolean', help: `run some of the processes on ${LAST_RELEASE}` },
    faults: { type: 'string', help: `only these faults, separated by commas: ${FAULT_NAMES.join(', ')}` },
  },
)
const possible = values.shared ? SIGNAL_NAMES : FAULT_NAMES
const names = values.faults?.split(',') ?? possible
for (const name of names) if (!possible.includes(name)) refuse(`Unknown fault '${name}'; --help lists the faults`)
if (process.platform !== 'linux') refuse('The judge needs Linux, where every address of 127.0.0.0/8 is local')
await prepare()
const earlier = values.mixed ? buildEarlier(LAST_RELEASE) : undefined

// The nodes and applications would inherit a developer's secret, token or store.
for (const name of Object.keys(process.env)) if (/^(AWS|WALRUS)_/.test(name)) delete process.env[name]
const { seededRandom } = await import('../packages/actors/dist/testkit/random.js')
const { Judge } = await import('../test/judge/judge.js')

const directory = mkdtempSync(join(tmpdir(), 'walrus-judge-'))
/** @param {string} line */
const say = (line) => process.stderr.write(`${line}\n`)
const faults = values.faults === undefined ? '' : ` --faults ${values.faults}`
const replay = `npm run faults judge -- --seconds ${values.seconds} --seed ${values.seed}${faults}${values.shared ? ' --shared' : ''}${values.mixed ? ' --mixed' : ''}\nData and logs: ${directory}`

/** @param {unknown} error @returns {never} */
function fail(error) {
  console.error(error instanceof NoVerdict ? 'No verdict:' : 'Failed:', error)
  say(`Replay the faults with: ${replay}`)
  process.exit(error instanceof NoVerdict ? 2 : 1)
}

const judge = new Judge(directory, say, { isShared: values.shared, earlier })
process.on('exit', () => judge.kill())
process.on('uncaughtException', fail)
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(EXIT_INTERRUPTED))

say(replay)
const checked = await judge
  .run(scheduleOf(seededRandom(Number(values.seed)), names), Number(values.seconds))
  .catch(fail)
process.stdout.write(`Passed:\n${checked.map((line) => `  ${line}\n`).join('')}`)
// A node that was just killed may still be completing a write.
rmSync(directory, { recursive: true, maxRetries: 10 })
// The judge's own client would keep redialling the nodes.
process.exit(0)
