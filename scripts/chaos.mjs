// Runs the bank workload (packages/cluster/test/bank) on real processes: either a cluster that receives random signals (`npm run faults chaos --
// --seconds 1200`), or a host with an object store that is repeatedly destroyed (`npm run faults chaos -- --losses 50`).

import { createHash } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { EXIT_INTERRUPTED } from './child.mjs'
import { readOptions } from './options.mjs'
import { prepare } from './prepare.mjs'

const { values } = readOptions(
  'Runs a bank workload on three nodes and three applications on loopback, sends them SIGKILL, SIGSTOP and SIGTERM, and checks the balances.',
  {
    seconds: { type: 'number', default: '60', help: 'how long to keep sending signals' },
    losses: {
      type: 'number',
      help: "instead, run one host with SeaweedFS on loopback and destroy it and its disk N times, first with durability 'store', then 'disk'",
    },
    seed: {
      type: 'number',
      default: String(Date.now() % 1e9),
      help: 'determines the signals, but not process timing',
    },
  },
)
await prepare()

let draws = 0
const random = () => createHash('sha256').update(`${values.seed} ${draws++}`).digest().readUInt32BE() / 2 ** 32
const directory = mkdtempSync(join(tmpdir(), 'walrus-chaos-'))
/** @param {string} line */
const say = (line) => process.stderr.write(`${line}\n`)

async function signalCluster() {
  const { Chaos } = await import('../test/chaos/chaos.js')
  const chaos = new Chaos(directory, random, say)
  process.on('exit', () => chaos.kill())
  return chaos.run(Number(values.seconds))
}

async function loseHosts() {
  const { runHostLosses } = await import('../packages/store/test/chaos/host-losses.js')
  const { startS3Server } = await import('./tools/s3-server.mjs')
  const server = await startS3Server()
  const checked = []
  try {
    for (const durability of /** @type {const} */ (['store', 'disk'])) {
      const url = `s3://${server.bucket}/bank-${durability}`
      checked.push(...(await runHostLosses({ directory, server, url, durability, random, say }, Number(values.losses))))
    }
  } finally {
    await server.stop()
  }
  return checked
}

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(EXIT_INTERRUPTED))

const length = values.losses === undefined ? `--seconds ${values.seconds}` : `--losses ${values.losses}`
say(`npm run faults chaos -- ${length} --seed ${values.seed}\nData and logs: ${directory}`)
try {
  const checked = await (values.losses === undefined ? signalCluster() : loseHosts())
  process.stdout.write(`Passed:\n${checked.map((line) => `  ${line}\n`).join('')}`)
  rmSync(directory, { recursive: true })
} catch (error) {
  console.error('Failed:', error)
  process.exit(1)
}
