// Runs seeded simulations of a log on a simulated disk, and of Raft peers, partition replicas and whole clusters on a simulated network:
// `npm run torture -- --seeds 20000 --from 1`. A failing seed is printed with the command that replays it. With `--exhaustive`, tests that
// normally sample a few fault points or rounds try every point and run many rounds.
//
// The checks are in packages/core/test/simulation/story.ts, packages/core/test/model, packages/actors/test/simulation/writer-story.ts,
// packages/cluster/test/raft/simulation/checks.ts, packages/cluster/test/replication/partition-story.ts and
// packages/cluster/test/world/checks.ts.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { readOptions, refuse } from './options.mjs'
import { commandFile, prepare, root, runNode } from './prepare.mjs'

const { values } = readOptions(
  'Runs seeded simulations of a log on a simulated disk, with faults and crashes at any call, and of a cluster on a simulated network.',
  {
    seeds: { type: 'number', default: '2000', help: 'number of seeds to run' },
    from: { type: 'number', default: '1', help: 'first seed; the rest are consecutive' },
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
await prepare()
const files = values.exhaustive
  ? readdirSync(join(root, 'packages'), { recursive: true, encoding: 'utf8' })
      .filter((name) => /^[^\\/]+[\\/]test[\\/].*\.test\.ts$/.test(name) && name.includes(values.only))
      .map((name) => join('packages', name))
      .filter((name) => readFileSync(join(root, name), 'utf8').includes("/support/stride.js'"))
  : [
      'packages/core/test/simulation/torture.test.ts',
      'packages/core/test/simulation/wal.test.ts',
      'packages/core/test/cursor/deliveries.test.ts',
      'packages/actors/test/simulation/writer.test.ts',
      'packages/actors/test/simulation/writer-wal.test.ts',
      'packages/actors/test/simulation/writer-store.test.ts',
      'packages/actors/test/journal/simulation/journals.test.ts',
      'packages/actors/test/journal/simulation/reminders.test.ts',
      'packages/actors/test/entities/crashes.test.ts',
      'packages/actors/test/schedule/scheduler.test.ts',
      'packages/actors/test/schedule/lost-tail.test.ts',
      'packages/actors/test/schedule/jobs.test.ts',
      'packages/cluster/test/raft/simulation/simulation.test.ts',
      'packages/cluster/test/replication/partition.test.ts',
      'packages/cluster/test/world/world.test.ts',
      'packages/cluster/test/world/older-builds.test.ts',
      'packages/cluster/test/programs/programs.test.ts',
      'packages/cluster/test/programs/group-admin.test.ts',
      'packages/cluster/test/kafka/cursors.test.ts',
      'packages/cluster/test/world/topic-admin.test.ts',
      'packages/cluster/test/world/tier.test.ts',
      'packages/cluster/test/applications/bank.test.ts',
      'packages/cluster/test/applications/transactions/transactions.test.ts',
      'packages/cluster/test/world/securing.test.ts',
      'packages/cluster/test/kafka/simulation/clients.test.ts',
      'packages/cluster/test/kafka/simulation/transactions.test.ts',
      'packages/cluster/test/disasters/cluster.test.ts',
      'packages/cluster/test/disasters/host.test.ts',
      'packages/cluster/test/fuzz/frames.test.ts',
      'packages/cluster/test/fuzz/credentials.test.ts',
      'packages/cluster/test/fuzz/commits.test.ts',
      'packages/cluster/test/fuzz/listeners.test.ts',
      'packages/kafka/test/groups/simulation.test.ts',
      'packages/kafka/test/fuzz/kafka-codec.test.ts',
      'packages/kafka/test/fuzz/kafka-listener.test.ts',
      ...readdirSync(join(root, 'packages/store/test/simulation'))
        .filter((name) => name.endsWith('.test.ts'))
        .map((name) => `packages/store/test/simulation/${name}`),
    ].filter((file) => file.includes(values.only))
if (files.length === 0) refuse(`No simulation has '${values.only}' in its path`)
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
