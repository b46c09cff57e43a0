import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Figure, figureOf } from '../figure.js'
import { encodePayloads, makePayloads } from '../peers/payloads.js'
import { PEERS } from '../peers/peer/peers.js'
import { CURRENT } from '../peers/peer/walrus-node.js'
import { measure } from '../peers/run/measure.js'
import { SetUpTools } from '../peers/set-up/tools.js'
import { WORKLOADS } from '../peers/workload.js'
import { compareQueues, QUEUES } from '../queues/compare.js'
import { PROCESSES } from '../queues/queue.js'
import { formatMarkdownTable, formatNumber, formatRatioCell } from '../report.js'
import { runRounds } from '../rounds.js'
import type { Settings } from '../settings.js'
import type { Case } from './case.js'

const NAME = 'slow-syncs'
/** One caller appends less than a megabyte in this time. */
const APPEND_RUN = { seconds: 1, warmUpSeconds: 0.5, bytesMax: 2 ** 24, sampleMs: 100 }
/** For each number of callers. Many callers come first, and so warm the code for one. */
const WARM_UP_ROUNDS = 3

/** While it exists, every new child process runs with `bench/peers/slow-syncs`. Linux only. */
class SlowSyncs implements Disposable {
  readonly #file: string
  readonly #environment = process.env
  #checked = 0

  constructor(library: string, directory: string) {
    this.#file = join(directory, `${NAME}.totals`)
    writeFileSync(this.#file, new BigUint64Array(2))
    // A sync through io_uring would bypass the C library.
    process.env = { ...process.env, LD_PRELOAD: library, SLOW_SYNCS_TOTALS: this.#file, UV_USE_IO_URING: '0' }
  }

  get totals(): { syncs: number; ms: number } {
    const bytes = readFileSync(this.#file)
    return { syncs: Number(bytes.readBigUInt64LE(0)), ms: Number(bytes.readBigUInt64LE(8)) / 1e6 }
  }

  /** Throws unless the slowed syncs since the last check account for all the acknowledgements. A sync serves each caller at most once. */
  check(peer: string, acknowledged: number, callers: number): void {
    const syncs = this.totals.syncs - this.#checked
    this.#checked += syncs
    if (syncs * callers < acknowledged)
      throw new Error(`${peer}: only ${syncs} syncs were slowed, for ${Math.floor(acknowledged)} acknowledgements`)
  }

  [Symbol.dispose](): void {
    process.env = this.#environment
  }
}

interface Row {
  title: string
  /** Against SQLite, and then against BullMQ if it ran. */
  figures: Figure[]
}

async function appendRow(settings: Settings, slow: SlowSyncs): Promise<Row> {
  const workload = WORKLOADS.find(({ name }) => name === 'each-1-wait')!
  const { directory, scale, progress } = settings
  const run = { ...APPEND_RUN, seconds: APPEND_RUN.seconds * scale, directory, payloads: join(directory, 'payloads') }
  writeFileSync(run.payloads, encodePayloads(makePayloads(1, workload.payload)))
  const members = [CURRENT.default, 'better-sqlite3'].map((name) => ({
    name,
    warmBytes: 0,
    async run() {
      const installed = await PEERS.find((peer) => peer.name === name)!.setUp(new SetUpTools(progress))
      const { records, recordsPerSecond } = await measure(name, installed, workload, run)
      slow.check(name, records, 1)
      return recordsPerSecond
    },
  }))
  const [values, baselines] = Object.values(await runRounds(settings, NAME, members))
  const figure = figureOf({ name: `${NAME}/append`, unit: 'records/s', against: 'SQLite', values, baselines })
  return { title: 'one caller awaits each append', figures: [figure] }
}

async function jobRows(settings: Settings, slow: SlowSyncs, processes: number): Promise<Row[]> {
  const runs = await compareQueues(
    {
      ...settings,
      warmUpRounds: WARM_UP_ROUNDS,
      checkTurn: (team, jobs, callers) => slow.check(team, jobs, processes * callers),
    },
    processes,
    [100 / processes, 1],
  )
  return runs.toReversed().map(({ callers, turns }) => ({
    title: `jobs, ${processes} × ${callers}`,
    figures: (['better-sqlite3-ids', 'bullmq-ids'] as const).map((peer) =>
      figureOf({
        name: `${NAME}/${processes}x${callers}-${peer}`,
        unit: 'jobs/s',
        against: QUEUES[peer],
        values: turns['walrus-queue'].map(({ jobsPerSecond }) => jobsPerSecond),
        baselines: turns[peer].map(({ jobsPerSecond }) => jobsPerSecond),
      }),
    ),
  }))
}

export const slowSyncs: Case = {
  name: NAME,
  about: 'an awaited append and jobs with every sync a millisecond longer, against better-sqlite3 and BullMQ on Redis',
  isOptional: true,
  async run(settings) {
    const tools = new SetUpTools(settings.progress)
    const folder = await tools.prepared(NAME, async (cwd) => {
      await tools.run('cc', ['-std=gnu23', '-O2', '-shared', '-fPIC', '-o', 'slow-syncs.so', 'slow-syncs.c'], { cwd })
    })
    using slow = new SlowSyncs(join(folder, 'slow-syncs.so'), settings.directory)
    const rows = [await appendRow(settings, slow)]
    for (const processes of [1, PROCESSES]) for (const row of await jobRows(settings, slow, processes)) rows.push(row)
    const { syncs, ms } = slow.totals
    const table = formatMarkdownTable(
      [`simulated syncs of ${(ms / syncs).toFixed(1)} ms`, 'Walrus, per second', 'Walrus / SQLite', 'Walrus / BullMQ'],
      rows.map(({ title, figures: [sqlite, bullmq] }) => [
        title,
        formatNumber(sqlite.value),
        formatRatioCell(sqlite),
        bullmq === undefined ? '' : formatRatioCell(bullmq),
      ]),
    )
    settings.progress(`\n${table}`)
    return rows.flatMap(({ figures }) => figures)
  },
}
