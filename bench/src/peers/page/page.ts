import { median } from '../../figure.js'
import type { Results } from '../results.js'
import type { Measurement } from '../run/measure.js'
import { roundsOf } from '../statistics.js'
import { formatWhole } from '../table.js'
import type { Workload } from '../workload.js'
import { callsSection } from './calls-section.js'
import type { Chart } from './chart.js'
import { jobsSection } from './jobs-section.js'
import { picture } from './markdown.js'
import { pipelineSection } from './pipeline-section.js'
import { capital, countOf, isOf, joined, machineWords, measuredOf, winnersOf } from './sections.js'
import { TABLES_FILE } from './tables-page.js'

const MEBIBYTE = 2 ** 20

/**
 * Builds the main page: the plots of the README's appends and their method, the pipeline, the calls and the jobs. The theme of `charts` does not matter, since only their names and titles are
 * used. `plots` is their folder, relative to the page.
 */
export function pageOf(results: Results, charts: readonly Chart[], plots: string): string {
  return joined([
    headOf(plots),
    machineSection(results),
    ...measuredOf(results).map((workload) => plotSection(results, workload, charts, plots)),
    peerSection(results),
    METHOD,
    pipelineSection(results.pipeline),
    callsSection(results.calls),
    jobsSection(results.jobs),
  ])
}

const headOf = (plots: string): string => `# Benchmarks, side by side

This page explains the [README's table](../../README.md#performance). [\`npm run bench:readme\`](../../bench/README.md#the-headline-table) measures and generates both,
along with [all tables, settings and other plots](${plots}/${TABLES_FILE}).

Rely on the ratios, because absolute numbers depend on the machine. Each round measures all peers within minutes of each other, and a ratio
is the median over the rounds. This machine's disk is fast, and all code is warm; see also [slow syncs and cold processes](benchmarks-features.md#slow-syncs-and-cold-processes).

Other pages have [single features](benchmarks-features.md), [clusters](benchmarks-clusters.md), [the Kafka listener](benchmarks-kafka.md), [security and object stores](benchmarks-security-and-store.md), and [bare system calls](benchmarks-baselines.md).`

function machineSection(results: Results): string {
  const { machine, settings } = results
  const { seconds, bytesMax, workloads } = settings
  const { least, most } = workloads[0].payload
  return [
    '## Appends\n',
    machineWords(machine),
    `Each run writes for ${seconds} s, or ${formatWhole(bytesMax / MEBIBYTE)} MiB of payload, whichever comes first.`,
    `Payloads are ${least} to ${most} bytes.`,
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

function plotSection(results: Results, workload: Workload, charts: readonly Chart[], plots: string): string {
  return [
    `### ${capital(workload.title)}`,
    ...charts.filter((chart) => isOf(workload, chart)).map((chart) => picture(chart, plots)),
    `Medians over ${countOf(roundsOf(results, results.peers[0].name, workload.name).length)}.`,
    ...winnersOf(results, workload),
  ].join('\n\n')
}

function peerSection({ peers }: Results): string {
  const lines = peers.map(({ title, version, missing, about }) => {
    const installed = version === null ? `not set up: ${missing}` : version
    return `- **${title}** (${installed}). ${about}`
  })
  return `### What is measured\n\n${lines.join('\n')}`
}

const METHOD = `### How it is measured

- **One at a time**, in interleaved rounds: A B C, then C B A. Each run gets new processes and an empty directory.
- **Warm code.** Each peer first writes to other topics for a second, or Kafka for twenty. In Node, that time starts once all threads are
  running, and the records are then read back and deleted.
- **Warm memory.** Just before the clock starts, the file system is synced, and a file as large as the run's limit is written and deleted.
  A virtual machine's host reclaims free pages, and faulting them in again would slow all peers to a similar rate.
- **The clock** runs from the first send to the last acknowledgement. Without fsync, a record counts once it has been
  written to the operating system. Runs are short, so most of the data is still in memory when they end.
- **In flight**: a producer has at most 1,000 records unacknowledged or in one batch, unless its settings say
  otherwise. With fsync before each ack, this limit determines how many records share a sync.
- **Everything is read back** immediately, from the page cache, and compared with what was sent, byte for byte and in order. This pass is
  the replay.
- **A server**, such as Kafka, runs on the same CPUs and is reached over the loopback interface. The other peers run in the calling
  process. All peers use one thread per producer.
- **CPU time and memory** cover both the driver and the server. Memory is the peak resident size, including mapped files.
- **The README** compares the log with each system's fastest variant.

[bench/README.md](../../bench/README.md#comparison-with-peers) has more details, and explains how to run the benchmark.`
