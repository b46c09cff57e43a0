// Runs seeded simulations of a log on a simulated disk, and of Raft peers, partition replicas and whole clusters on a simulated network:
// `npm run faults torture -- --seeds 20000 --from 1`. A failing seed is printed with the command that replays it. With `--exhaustive`, tests that
// normally sample a few fault points or rounds try every point and run many rounds. With `--minutes`, see torture-timed.mjs.
//
// The checks are in packages/core/test/simulation/story.ts, packages/core/test/model, packages/actors/test/simulation/writer-story.ts,
// packages/cluster/test/raft/simulation/checks.ts, packages/cluster/test/replication/partition-story.ts and
// packages/cluster/test/world/checks.ts.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { readOptions, refuse } from './options.mjs'
import { commandFile, prepare, root, runNode } from './prepare.mjs'
import { simulationFiles, testFiles } from './test-tiers.mjs'
import { runFor } from './torture-timed.mjs'

const { values } = readOptions(
  'Runs seeded simulations of a log on a simulated disk, with faults and crashes at any call, and of a cluster on a simulated network.',
  {
    seeds: { type: 'number', default: '2000', help: 'number of seeds to run' },
    from: { type: 'number', default: '1', help: 'first seed; the rest are consecutive' },
    minutes: { type: 'number', help: 'instead, run random seeds for this long, with equal time for each simulation' },
    only: {
      type: 'string',
      default: '',
      help: 'run only simulations whose path contains this, such as raft, partition or world',
    },
    exhaustive: {
      type: 'boolean',
      help: 'instead, inject every fault and corruption at every point, and run many rounds of the random thread and kill tests',
    },
  },
)
if (values.minutes !== undefined && values.exhaustive) refuse('--minutes cannot be combined with --exhaustive')
await prepare()
const files = values.exhaustive
  ? testFiles()
      .filter((name) => name.includes(values.only))
      .filter((name) => readFileSync(join(root, name), 'utf8').includes("/support/stride.js'"))
  : simulationFiles().filter((file) => file.includes(values.only))
if (files.length === 0) refuse(`No simulation has '${values.only}' in its path`)
if (values.minutes !== undefined) process.exit(await runFor(files, Number(values.minutes)))
process.exit(
  await runNode(commandFile('vitest'), ['run', ...files, '--reporter=default', '--disableConsoleIntercept'], {
    env: {
      ...process.env,
      WALRUS_TORTURE_SEEDS: values.seeds,
      WALRUS_TORTURE_FROM: values.from,
      WALRUS_TEST_SEED: process.env['WALRUS_TEST_SEED'] ?? (values.exhaustive ? String(Date.now() % 1e9) : undefined),
      WALRUS_EXHAUSTIVE: '1',
    },
  }),
)
