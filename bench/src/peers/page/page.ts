import { median } from '../../figure.js'
import { EMPTY } from '../../process-start.js'
import type { Results, StartResults } from '../results.js'
import type { Measurement } from '../run/measure.js'
import { formatRatio, formatWhole } from '../table.js'
import type { Workload } from '../workload.js'
import type { Chart } from './chart.js'
import { hardestOf, hasAim, verdictsOf } from './goals.js'
import { picture, table } from './markdown.js'
import { aroundRounds, capital, isOf, joined, machineWords, measuredOf, winnersOf } from './sections.js'
import { TABLES_FILE } from './tables-page.js'

const MEBIBYTE = 2 ** 20

/**
 * Builds the main page: the aims, their plots, and the method. The theme of `charts` does not matter, since only their names and titles are
 * used. `plots` is their folder, relative to the page.
 */
export function pageOf(results: Results, charts: readonly Chart[], plots: string): string {
  return joined([
    headOf(plots),
    machineSection(results),
    verdictSection(results),
    ...measuredOf(results)
      .filter(({ name }) => hasAim(name))
      .map((workload) => plotSection(results, workload, charts, plots)),
    results.start === undefined ? '' : startSection(results.start),
    peerSection(results),
    METHOD,
  ])
}

const headOf = (plots: string): string => `# Benchmarks, side by side

The log beside what else could do its work, on one machine. \`npm run bench:peers -- --out docs/internals\` writes this page from
\`benchmarks.json\`, and [all tables, settings and other plots](${plots}/${TABLES_FILE}).

Read the ratios, because absolute numbers are this machine's. A ratio is the median over the rounds, each of which measures all
within the same minutes.`

function machineSection(results: Results): string {
  const { machine, settings } = results
  const { seconds, bytesMax, workloads } = settings
  const { least, most } = workloads[0].payload
  return [
    machineWords(machine),
    `Each run writes for ${seconds} s, or ${formatWhole(bytesMax / MEBIBYTE)} MiB of payload if that is sooner;`,
    `payloads of ${least} to ${most} bytes unless said otherwise.`,
    ...besideRuns(results),
  ].join('\n')
}

/** Describes the background load during the runs. */
function besideRuns({ peers }: Results): string[] {
  const runs = peers.flatMap(({ workloads }) =>
    workloads.flatMap(({ rounds }) => rounds.filter((round) => round !== null)),
  )
  if (runs.length === 0) return []
  const shareOf = (of: (disturbance: Measurement['disturbance']) => number): string => {
    const shares = runs.map(({ disturbance }) => of(disturbance) * 100)
    return `${median(shares).toFixed(0)} % (at most ${Math.max(...shares).toFixed(0)} %)`
  }
  return [
    `While they wrote, other processes and the kernel's own threads took ${shareOf(({ others }) => others)} of the processors' time,`,
    `other guests of the host ${shareOf(({ stolen }) => stolen)}.`,
  ]
}

function verdictSection(results: Results): string {
  const verdicts = hardestOf(verdictsOf(results))
  if (verdicts.length === 0) return ''
  const titles = new Map(results.settings.workloads.map(({ name, title }) => [name, title]))
  const peers = new Map(results.peers.map(({ name, title }) => [name, title]))
  const rows = verdicts.map(({ goal, peer, ratio, spread, isReached, most }) => [
    titles.get(goal.workload) ?? goal.workload,
    `${goal.what} (${peers.get(peer) ?? peer})`,
    `${goal.atLeast}`,
    `${formatRatio(ratio)} (${spread.map(formatRatio).join('..')})`,
    most === null ? '' : formatRatio(most),
    reachedWords(isReached, most !== null && most < goal.atLeast),
  ])
  const headings = ['work', 'against', 'aim', 'ours over theirs (spread)', 'bare writes over theirs', 'reached']
  return `## Aims\n\n${BARE}\n\n${table(headings, rows)}`
}

const BARE = `Bare writes are no log, but plain files, one a producer, that take the same bytes, made once, again and again. A log may pass them by a
little, since it needs fewer threads for its writes; where they miss an aim by a multiple, none can reach it there.`

function reachedWords(isReached: boolean, isBeyondAll: boolean): string {
  if (isReached) return 'yes'
  return isBeyondAll ? 'no, nor can it be' : '**no**'
}

/** Builds the section for a workload that has an aim. If the workload has several loads, only the highest is plotted. */
function plotSection(results: Results, workload: Workload, charts: readonly Chart[], plots: string): string {
  return [
    `## ${capital(workload.title)}`,
    ...charts
      .filter((chart) => isOf(workload, chart))
      .slice(-1)
      .map((chart) => picture(chart, plots)),
    ...aroundRounds(results, workload),
    ...winnersOf(results, workload),
  ].join('\n\n')
}

export function startSection({ machine, load, programs }: StartResults): string {
  const empty = programs[EMPTY]
  const overEmpty = (values: number[], baselines: number[]): string =>
    formatRatio(median(values.map((value, round) => value / baselines[round])))
  const rows = Object.entries(programs).map(([title, { ms, peakBytes }]) => [
    title,
    formatWhole(median(ms)),
    overEmpty(ms, empty.ms),
    formatWhole(median(peakBytes) / MEBIBYTE),
    overEmpty(peakBytes, empty.peakBytes),
  ])
  return joined([
    '## From the start of a process to its first durable write',
    `Each process loads its package, creates a log or a database, and waits until one record is on the disk. The empty process is timed to its
exit. The log starts two threads, so that the application never waits for the disk; better-sqlite3 writes on the calling thread.`,
    table(['process', 'ms', 'over an empty process', 'peak memory, MiB', 'over an empty process'], rows),
    `Medians over ${empty.ms.length} rounds of \`npm run bench:peers -- start --out docs/internals\`.\n${machineWords(machine)}`,
    `The load average before the run was ${load.toFixed(1)}. The log's threads start in parallel only if cores are free.`,
  ])
}

function peerSection({ peers }: Results): string {
  const lines = peers.map(({ title, version, missing, about }) => {
    const installed = version === null ? `not set up: ${missing}` : version
    return `- **${title}** (${installed}). ${about}`
  })
  return `## Who is measured\n\n${lines.join('\n')}`
}

const METHOD = `## How it is measured

- **One at a time**, in interleaved rounds: A B C, then C B A. Each run has new processes, an empty directory, and memory that the host has
  already given to this machine.
- **The clock** runs from the first send to the last acknowledgement, after a warm-up. Without fsync, a record counts when the operating
  system has it. Most of it is then still in memory, because runs are short.
- **In flight**: a producer has at most 1,000 records that are not acknowledged, or that are one batch, unless its settings say something
  else. With fsync before each ack, this decides how many records share a sync.
- **Everything is read back** at once, out of the system's cache, and compared with what was sent, byte for byte and in order. This pass is
  the replay.
- **Kafka, Redis and JetStream are servers** on the same processors, asked over the loopback interface. All others run in the process that
  uses them. Each has a thread for each producer.
- **Processor time and memory** are those of the driver and the server together. Memory is the most that was resident, mapped files included.
- **Latencies** are those of one producer and one reader that follows it, at a share of the most that both keep up. They count from the
  moment at which a record was due, so a pause counts for each record that it delays.
- **After kill -9**, the time runs from starting the processes until all are ready to go on.
- **An event loop's delay** is that of \`perf_hooks.monitorEventLoopDelay\` in the thread that sends.

[bench/README.md](../../bench/README.md#the-log-beside-its-peers) says more, and how to run it.`
