// Runs `PipelineChaos` with every fault, twice over. Run it in a mount namespace of its own: DIRECTORY KIND SEED [BUILD].

import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdirSync } from 'node:fs'
import { FAULTS, PipelineChaos } from './pipeline.js'

const [directory, kind, seed, build] = process.argv.slice(2)

let draws = 0
const random = () => createHash('sha256').update(`${seed} ${draws++}`).digest().readUInt32BE() / 2 ** 32
const faults = [...FAULTS, ...FAULTS]
  .map((fault) => ({ fault, place: random() }))
  .sort((one, other) => one.place - other.place)
  .map(({ fault }) => fault)

mkdirSync(`${directory}/disk`)
execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=300m', 'tmpfs', `${directory}/disk`])
const options = { directory, kind: /** @type {import('./pipeline.js').Kind} */ (kind), random, build }
console.log(await new PipelineChaos({ ...options, log: (line) => console.error(line) }).run(faults))
