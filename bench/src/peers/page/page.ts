import { median } from '../../figure.js'
import { EMPTY } from '../../process-start.js'
import { CANNOT_SUSTAIN, SUSTAINED_SHARE } from '../figures.js'
import { CURRENT, EARLIER } from '../peer/walrus-node.js'
import type { Results, StartResults } from '../results.js'
import type { Measurement } from '../run/measure.js'
import { NARROW_FACTOR } from '../statistics.js'
import { formatRatio, formatWhole } from '../table.js'
import type { Workload } from '../workload.js'
import type { Chart } from './chart.js'
import { hardestOf, hasAim, verdictsOf } from './goals.js'
import { headlineTable, legendOf, markersOf, progressTable, titleOf } from './headline.js'
import { picture, table } from './markdown.js'
import { aroundRounds, capital, isOf, joined, machineWords, measuredOf, winnersOf } from './sections.js'
import { TABLES_FILE } from './tables-page.js'

const MEBIBYTE = 2 ** 20

/**
 * Builds the main page: the headline figures, the aims, their plots, and the method. The theme of `charts` does not matter, since only their names and titles are
 * used. `plots` is their folder, relative to the page.
 */
export function pageOf(results: Results, charts: readonly Chart[], plots: string): string {
  return joined([
    headOf(plots),
    machineSection(results),
    headlineSection(results),
    earlierSection(results),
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

This page compares the log with its alternatives on one machine. \`npm run bench:peers -- --out docs/internals\` generates it from
\`benchmarks.json\`, along with [all tables, settings and other plots](${plots}/${TABLES_FILE}).

Rely on the ratios, because absolute numbers depend on the machine. Each round measures all peers within minutes of each other, and a ratio
is the median over the rounds.`

function machineSection(results: Results): string {
  const { machine, settings } = results
  const { seconds, bytesMax, workloads } = settings
  const { least, most } = workloads[0].payload
  return [
    machineWords(machine),
    `Each run writes for ${seconds} s, or ${formatWhole(bytesMax / MEBIBYTE)} MiB of payload, whichever comes first.`,
    `Payloads are ${least} to ${most} bytes unless stated otherwise.`,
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
    `During the runs, other processes and kernel threads used ${shareOf(({ others }) => others)} of the CPU time,`,
    `and other virtual machines on the host used ${shareOf(({ stolen }) => stolen)}.`,
  ]
}

function headlineSection(results: Results): string {
  const headline = headlineTable(results, CURRENT, true)
  if (headline === '') return ''
  return `## Headline figures\n\nThis is the README's table, with the range of all rounds in parentheses.\n\n${headline}\n\n${legendOf(headline)}`
}

function earlierSection(results: Results): string {
  const progress = progressTable(results)
  if (progress === '') return ''
  const headline = headlineTable(results, EARLIER, true)
  return joined([
    `## Compared with ${titleOf(results, EARLIER)}`,
    'That release ran in the same rounds, with the same driver.',
    progress,
    headline === '' ? '' : `Its own headline figures:\n\n${headline}`,
    markersOf(progress + headline),
  ]).trimEnd()
}

function verdictSection(results: Results): string {
  const verdicts = hardestOf(verdictsOf(results))
  if (verdicts.length === 0) return ''
  const titles = new Map(results.settings.workloads.map(({ name, title }) => [name, title]))
  const peers = new Map(results.peers.map(({ name, title }) => [name, title]))
  const rows = verdicts.map(({ goal, peer, ratio, spread, isReached, isUndecided, most }) => [
    titles.get(goal.workload) ?? goal.workload,
    `${goal.what} (${peers.get(peer) ?? peer})`,
    `${goal.atLeast}`,
    `${formatRatio(ratio)} (${spread.map(formatRatio).join('..')})`,
    most === null ? '' : formatRatio(most),
    isUndecided ? 'too noisy to tell' : reachedWords(isReached, most !== null && most < goal.atLeast),
  ])
  const headings = ['workload', 'against', 'aim', 'ours / theirs (range)', 'bare writes / theirs', 'reached']
  if (verdicts.some(({ most }) => most !== null)) return `## Aims\n\n${BARE}\n\n${table(headings, rows)}`
  const withoutBare = (cells: readonly string[]): string[] => cells.filter((_, column) => column !== BARE_COLUMN)
  return `## Aims\n\n${table(withoutBare(headings), rows.map(withoutBare))}`
}

const BARE_COLUMN = 4
const BARE = `Bare writes are a baseline: each producer repeatedly writes the same prepared bytes to its own plain file. A log can be slightly faster,
because it needs fewer threads for its writes. But if bare writes fall several times short of an aim, no log can reach it on this machine.`

function reachedWords(isReached: boolean, isBeyondAll: boolean): string {
  if (isReached) return 'yes'
  return isBeyondAll ? 'no, nor do bare writes' : '**no**'
}

/** Builds the section for a workload that has an aim. If the workload has several loads, only the primary one is plotted. */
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
    '## From process start to the first durable write',
    `Each process loads its package, creates a log or a database, and waits until one record is on disk. The empty process is timed to its
exit. The log starts two threads, so that the application never waits for the disk; better-sqlite3 writes on the calling thread.`,
    table(['process', 'ms', 'ratio to an empty process', 'peak memory, MiB', 'ratio to an empty process'], rows),
    `Medians over ${empty.ms.length} rounds of \`npm run bench:peers -- start --out docs/internals\`.\n${machineWords(machine)}`,
    `The load average before the run was ${load.toFixed(1)}. The log's threads start in parallel only if cores are free.`,
  ])
}

function peerSection({ peers }: Results): string {
  const lines = peers.map(({ title, version, missing, about }) => {
    const installed = version === null ? `not set up: ${missing}` : version
    return `- **${title}** (${installed}). ${about}`
  })
  return `## What is measured\n\n${lines.join('\n')}`
}

const METHOD = `## How it is measured

- **One at a time**, in interleaved rounds: A B C, then C B A. Each run gets new processes and an empty directory.
- **Warm code.** Each peer first writes to other topics for a second, or Kafka for twenty. In Node, that time starts once all threads are
  running, and the records are then read back and deleted. The workloads "in new threads" have no warm-up.
- **Warm memory.** Just before the clock starts, the file system is synced, and a file as large as the run's limit is written and deleted.
  A virtual machine's host reclaims free pages, and faulting them in again would slow all peers to a similar rate.
- **The clock** runs from the first send to the last acknowledgement. Without fsync, a record counts once it has been
  written to the operating system. Runs are short, so most of the data is still in memory when they end.
- **In flight**: a producer has at most 1,000 records unacknowledged or in one batch, unless its settings say
  otherwise. With fsync before each ack, this limit determines how many records share a sync.
- **Everything is read back** immediately, from the page cache, and compared with what was sent, byte for byte and in order. This pass is
  the replay.
- **Kafka, Redis and JetStream are servers** that run on the same CPUs and are reached over the loopback interface. The other peers run
  in the calling process. All peers use one thread per producer.
- **CPU time and memory** cover both the driver and the server. Memory is the peak resident size, including mapped files.
- **Latencies** are measured with one producer and one tailing reader, at the same fixed rates for all peers, after an untimed phase at
  the highest of them. They start at a record's scheduled send time, so a stall counts against every record that it delays. A round
  in which the reader receives less than ${SUSTAINED_SHARE * 100} % of the rate has no latency. If that happens in at least half of the rounds, the peer
  "${CANNOT_SUSTAIN}" the rate. Only the long \`steady\` run uses a fraction of each peer's own maximum.
- **A headline figure is published** only if its rounds agree within a factor of ${NARROW_FACTOR}, once the lowest and the highest quarter of them
  are left out. Of five rounds, that leaves the middle three.
- **After kill -9**, the time runs from starting the processes until all of them are ready.
- **Event-loop delay** is measured with \`perf_hooks.monitorEventLoopDelay\` in the sending thread.

[bench/README.md](../../bench/README.md#comparison-with-peers) has more details, and explains how to run the benchmark.`
