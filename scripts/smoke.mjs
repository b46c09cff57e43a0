// Packs the package, installs it into a temporary project, and runs the steps of smoke/suite there. It needs no shell.

import {
  closeSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { EXIT_INTERRUPTED, runChild } from './child.mjs'
import { readOptions, refuse } from './options.mjs'
import { prepare, root } from './prepare.mjs'
import { npm, npmInstall } from './smoke/install.mjs'
import { RUNTIMES } from './smoke/runtimes.mjs'
import { STEP_LIMIT_MS, STEPS } from './smoke/suite/step-list.mjs'

const { values, positionals } = readOptions(
  'Installs the packed package, and uses it as its users do.',
  { on: { type: 'string', default: 'node', help: `the runtime: ${Object.keys(RUNTIMES).join(', ')}` } },
  `the steps to run: ${STEPS.join(', ')} (all)`,
)
if (!Object.hasOwn(RUNTIMES, values.on))
  refuse(`Unknown runtime '${values.on}'; choose from ${Object.keys(RUNTIMES).join(', ')}`)
for (const step of positionals)
  if (!STEPS.includes(step)) refuse(`Unknown step '${step}'; choose from ${STEPS.join(', ')}`)

await prepare({ withTypes: true })
const runtime = await RUNTIMES[values.on]()
const project = realpathSync(mkdtempSync(join(tmpdir(), 'walrus-smoke-')))
const counts = { passed: 0, failed: 0, skipped: 0 }
process.on('exit', () => {
  if (counts.failed === 0) rmSync(project, { recursive: true, force: true, maxRetries: 10 })
  else console.log(`The project and its logs are kept in ${project}`)
})
await install()
console.log(`Smoke suite on ${runtime.title}`)
for (const step of positionals.length > 0 ? positionals : STEPS) {
  const reason = runtime.skipped?.[step]
  if (reason !== undefined) console.log(`skipped ${step}: ${reason}`)
  counts[reason === undefined ? await run(step) : 'skipped']++
}
console.log(`${counts.passed} passed, ${counts.failed} failed, ${counts.skipped} skipped`)
process.exitCode = counts.failed === 0 ? 0 : 1

async function install() {
  await npm(root, ['pack', '--ignore-scripts', '--pack-destination', project])
  const { name, version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  writeFileSync(join(project, 'package.json'), '{ "private": true, "type": "module" }\n')
  await npmInstall(project, [`./${name}-${version}.tgz`, 'fastify@5', ...(runtime.installFlags ?? [])])
  cpSync(join(root, 'scripts/smoke/suite'), join(project, 'suite'), { recursive: true })
}

/** Runs a step in a process and a folder of its own. @param {string} step */
async function run(step) {
  const cwd = join(project, step)
  mkdirSync(cwd, { recursive: true })
  // Files instead of pipes, which Wine's background processes would keep open.
  const logs = ['stdout', 'stderr'].map((name) => join(project, `${step}.${name}`))
  const outputs = logs.map((log) => openSync(log, 'w'))
  const [file, ...words] = runtime.command
  const startMs = performance.now()
  const { status, isStopped } = await runChild(file, [...words, '../suite/run-step.mjs', step], {
    cwd,
    env: { ...process.env, NO_COLOR: '1', ...runtime.env },
    stdio: ['ignore', ...outputs],
    // A step ends itself at its limit, unless its thread is blocked.
    timeout: 2 * STEP_LIMIT_MS,
    killSignal: 'SIGKILL',
  })
  for (const output of outputs) closeSync(output)
  if (isStopped) process.exit(EXIT_INTERRUPTED)
  console.log(`${status === 0 ? 'passed' : 'FAILED'}  ${step} (${((performance.now() - startMs) / 1000).toFixed(1)} s)`)
  if (status === 0) return 'passed'
  for (const log of logs) process.stdout.write(readFileSync(log, 'utf8').replace(/^(?=.)/gm, '    '))
  return 'failed'
}
