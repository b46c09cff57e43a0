/** What `--headline` measures: the README's table, and little else. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { compareCalls } from '../cases/actors-calls.js'
import { comparePipelines } from '../cases/pipeline.js'
import { Patience } from '../machine.js'
import { compareQueues } from '../queues/compare.js'
import { PROCESSES } from '../queues/queue.js'
import { describeMachine } from './machine.js'
import { CURRENT, THIS_BUILD, versionOf } from './peer/walrus-node.js'
import type { Part, PeerResults, Results } from './results.js'
import type { Progress } from './run/contenders.js'
import { condaVersion } from './set-up/conda.js'
import { MANIFESTS } from './set-up/tools.js'

/** The peers beside the log, by workload. A system's variant is left out only if another is clearly faster, in writing and in reading. */
const RUNS: Record<string, readonly string[]> = {
  'none-10': [
    'walrus-rust-append',
    'walrus-rust-append-mmap',
    'walrus-rust-batch-mmap',
    'kafka-tuned',
    'rocksdb',
    'rocksdb-log',
    'write-stream',
  ],
  'each-10': ['walrus-rust-batch-mmap', 'kafka-tuned', 'rocksdb-log', 'write-stream'],
  'each-1-wait': [
    CURRENT.inline,
    'walrus-rust-append',
    'walrus-rust-append-mmap',
    'rocksdb',
    'rocksdb-log',
    'better-sqlite3',
  ],
}

/** The options that `--headline` implies. The limit stays below the kernel's threshold for write-back. */
export const HEADLINE_OPTIONS = [
  ...['--rounds', '5', '--seconds', '1.5', '--mebibytes-max', '1024'],
  ...['--workload', ...Object.keys(RUNS)],
  ...['--only', ...new Set(Object.values(RUNS).flat())],
]

/** Marks the runs that the table does not need. Throws if a peer is not set up, because the table would lack a rival. */
export function limitToHeadline(peers: readonly PeerResults[]): void {
  for (const { name, missing, workloads } of peers) {
    if (missing !== undefined) throw new Error(`the README's table needs ${name}: ${missing}`)
    for (const found of workloads)
      if (name !== CURRENT.default && !RUNS[found.workload]?.includes(name)) found.unable = 'left out to save time'
  }
}

const pinned = (folder: string, name: string): string =>
  JSON.parse(readFileSync(join(MANIFESTS, folder, 'package.json'), 'utf8')).dependencies[name]

/** Measures the pipeline, the calls and the jobs, unless `results` has them already. Calls `keep` after each. */
export async function measureParts(
  results: Results,
  directory: string,
  keep: () => void,
  progress: Progress,
): Promise<void> {
  const { rounds } = results.settings
  const settings = { directory, rounds, scale: 1, progress, patience: new Patience(0, progress), profiler: undefined }
  const partOf = <Runs>(runs: Runs, peers: Record<string, string>): Part<Runs> => ({
    machine: describeMachine(directory),
    versions: { Walrus: versionOf(THIS_BUILD), ...peers },
    runs,
  })
  const Redis = condaVersion(join(MANIFESTS, 'redis'))

  results.pipeline ??= partOf(await comparePipelines(settings), {
    Redis,
    ioredis: pinned('pipeline', 'ioredis'),
    piscina: pinned('pipeline', 'piscina'),
  })
  keep()
  // These two peers are dependencies of the benchmark's own package.
  results.calls ??= partOf(await compareCalls(settings), {
    piscina: pinned('..', 'piscina'),
    comlink: pinned('..', 'comlink'),
  })
  keep()
  if (results.jobs !== undefined) return
  // In one process and in several, with one caller in each process, and with 100 in all.
  const runs = []
  for (const processes of [1, PROCESSES]) runs.push(...(await compareQueues(settings, processes, [1, 100 / processes])))
  results.jobs = partOf(runs, {
    BullMQ: pinned('queues', 'bullmq'),
    Redis,
    'better-sqlite3': pinned('npm', 'better-sqlite3'),
  })
  keep()
}
