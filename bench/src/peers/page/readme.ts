/** Generates the README's table, which goes between two markers. */
import { median } from '../../figure.js'
import { QUEUES, type QueueName, type QueueRun } from '../../queues/compare.js'
import { CURRENT } from '../peer/walrus-node.js'
import type { JobResults, Machine, Results } from '../results.js'
import type { Measurement } from '../run/measure.js'
import { compare, roundsOf } from '../statistics.js'
import { formatWhole } from '../table.js'
import { jobRates, jobRatios } from './jobs-section.js'
import { type Format, rangeOf, table } from './markdown.js'
import { countOf } from './sections.js'

const BEGIN = '<!-- benchmarks: written by npm run bench:readme -->'
const END = '<!-- benchmarks: end -->'

/** Rounds that differ by more than this factor get their range shown. */
const NOISY_FACTOR = 1.5

/** The peers of each system. */
const SYSTEMS = {
  original: ['walrus-rust-append', 'walrus-rust-append-mmap', 'walrus-rust-batch-mmap'],
  Kafka: ['kafka-tuned'],
  RocksDB: ['rocksdb', 'rocksdb-log'],
  SQLite: ['better-sqlite3'],
}

const APPENDS: readonly { title: string; workload: string; against: (keyof typeof SYSTEMS)[] }[] = [
  { title: 'Ten threads append in bulk, synced', workload: 'each-10', against: ['original', 'Kafka', 'RocksDB'] },
  { title: 'The same without a sync', workload: 'none-10', against: ['original', 'Kafka', 'RocksDB'] },
  { title: 'One caller awaits each append', workload: 'each-1-wait', against: ['original', 'RocksDB', 'SQLite'] },
]
/** The second shows what remains of the first without a free core. */
const CALLS = { 'quiet-rate': 'One caller awaits each call to an actor', 'busy-rate': 'The same beside a busy process' }
const JOB_RIVALS: readonly QueueName[] = ['bullmq-ids', 'better-sqlite3-ids']

/** Each list of numbers has one for each round. */
interface Row {
  title: string
  rates: number[]
  rivals: { name: string; ratios: number[] }[]
}

/** Returns '' if nothing was compared. `docs` is the benchmark page's folder, relative to the README. */
export function readmePartOf(results: Results, docs: string): string {
  const rows = [...appendRows(results), ...pipelineRows(results), ...callRows(results), ...jobRows(results.jobs)]
  if (rows.length === 0) return ''
  const cells = rows.map(({ title, rates, rivals }) => [
    title,
    [
      `${formatRate(median(rates))}/s${isNoisy(rates) ? range(rates, formatRate) : ''}`,
      ...rivals.map(formatRival),
    ].join('<br>'),
  ])
  // A third column would not fit on a phone.
  return [
    table(['What ran', 'Walrus for Node'], cells, 2),
    `× is Walrus's rate divided by the other's, and losses are bold. Each figure is a median, followed by its range if the rounds disagree.${stallsOf(results.jobs)}`,
    `${conditionsOf(results, rows)} The [benchmark page](${docs}/benchmarks.md) has the method, the reasons for each loss, and plain files for comparison.`,
  ].join('\n\n')
}

const rateOf = ({ recordsPerSecond }: Measurement): number => recordsPerSecond

/** Each system is represented by the variant against which the log does worst. */
function appendRows(results: Results): Row[] {
  return APPENDS.flatMap(({ title, workload, against }) => {
    const ours = roundsOf(results, CURRENT.default, workload)
    const rivals = against.flatMap((name) =>
      SYSTEMS[name]
        .map((peer) => ({ name, ratios: compare(ours, roundsOf(results, peer, workload), rateOf)?.ratios ?? [] }))
        .filter(({ ratios }) => ratios.length > 0)
        .sort((left, right) => median(left.ratios) - median(right.ratios))
        .slice(0, 1),
    )
    return rivals.length === 0 ? [] : [{ title, rates: compare(ours, [], rateOf)!.values, rivals }]
  })
}

function rowOf(title: string, rates: number[], rivals: Record<string, number[]>): Row {
  const ratiosTo = (theirs: number[]): number[] => theirs.map((rate, round) => rates[round] / rate)
  return { title, rates, rivals: Object.entries(rivals).map(([name, theirs]) => ({ name, ratios: ratiosTo(theirs) })) }
}

function pipelineRows({ pipeline }: Results): Row[] {
  return (pipeline?.runs.full ?? []).map(({ visitsPerRequest: count, rounds }) => {
    const [ours, theirs] = [rounds.walrus, rounds.redis].map((runs) => runs.map(({ storedRate }) => storedRate))
    const title =
      count === 1 ? 'A pipeline from HTTP to SQLite, one record per request' : `The same with ${count} per request`
    return rowOf(title, ours, { 'Redis with piscina': theirs })
  })
}

function callRows({ calls }: Results): Row[] {
  if (calls === undefined) return []
  return Object.entries(CALLS).map(([name, title]) => {
    const { walrus, piscina, comlink } = calls.runs[name]
    return rowOf(title, walrus, { piscina, comlink: comlink! })
  })
}

/** The simplest run and the busiest. The benchmark page has all. */
const shownOf = ({ runs }: JobResults): QueueRun[] => [runs[0], runs.at(-1)!]

function jobRows(jobs: JobResults | undefined): Row[] {
  if (jobs === undefined) return []
  return shownOf(jobs).map((run) => {
    const where =
      run.processes === 1
        ? 'one process, with one caller'
        : `${run.processes} processes, with ${run.callers} callers each`
    const rivals = JOB_RIVALS.map((peer) => ({ name: QUEUES[peer], ratios: jobRatios(run, peer) }))
    return { title: `Jobs in ${where}`, rates: jobRates(run, 'walrus-queue'), rivals }
  })
}

const isNoisy = (values: number[]): boolean => Math.max(...values) > NOISY_FACTOR * Math.min(...values)
const range = (values: number[], format: Format): string => ` (${rangeOf(values, format).replaceAll(' ', '&nbsp;')})`
const formatRate = (rate: number): string => rate.toLocaleString('en-US', { maximumSignificantDigits: 3 })
const formatTimes = (ratio: number): string =>
  ratio < 1 ? ratio.toFixed(2) : ratio < 10 ? ratio.toPrecision(2) : ratio.toFixed(0)

/** The range is also shown if the rounds disagree on who wins. */
function formatRival({ name, ratios }: Row['rivals'][number]): string {
  const text = `${formatTimes(median(ratios))}×&nbsp;${name}`
  const hasRange = isNoisy(ratios) || (Math.min(...ratios) < 1 && Math.max(...ratios) > 1)
  return `${median(ratios) < 1 ? `**${text}**` : text}${hasRange ? range(ratios, formatTimes) : ''}`
}

function stallsOf(jobs: JobResults | undefined): string {
  if (jobs === undefined) return ''
  const stallOf = (queue: QueueName): string =>
    formatWhole(Math.max(...shownOf(jobs).flatMap(({ turns }) => turns[queue].map(({ stallMs }) => stallMs))))
  const [ours, bullmq, sqlite] = (['walrus-queue', ...JOB_RIVALS] as const).map(stallOf)
  return `\nEach job is synced, run by an empty function, and stored with its result. The longest stall of an event loop in these jobs was ${ours} ms with Walrus, ${bullmq} ms with BullMQ and ${sqlite} ms with SQLite.`
}

/** Names a part's run separately if it is not that of the appends. */
function conditionsOf({ machine, peers, pipeline, calls, jobs }: Results, rows: Row[]): string {
  const words = (version: string | null, { date, cores, node }: Machine): string =>
    `version ${version} on ${cores} cores with Node ${node.slice(1)}, on ${date}`
  const appends = words(peers[0].version, machine)
  const others = Object.entries({ 'the pipeline': pipeline, calls, jobs }).map(([name, part]) => {
    const own = part === undefined ? appends : words(part.versions.Walrus, part.machine)
    return own === appends ? '' : `; for ${name}, ${own}`
  })
  const rounds = countOf(Math.min(...rows.flatMap(({ rivals }) => rivals.map(({ ratios }) => ratios.length))))
  return `Measured in ${rounds}: ${appends}${others.join('')}.`
}

/** Replaces the text between the markers. Returns the README unchanged if it has no markers or `part` is empty. */
export function withReadmePart(readme: string, part: string): string {
  const from = readme.indexOf(BEGIN)
  const end = readme.indexOf(END, from)
  if (part === '' || from < 0 || end < 0) return readme
  return `${readme.slice(0, from + BEGIN.length)}\n\n${part}\n\n${readme.slice(end)}`
}
