/** The table of headline figures, for the README and the benchmark page. */
import { median } from '../../figure.js'
import { CANNOT_SUSTAIN, cannotSustain, SUSTAINED_SHARE } from '../figures.js'
import { type Build, CURRENT, EARLIER } from '../peer/walrus-node.js'
import type { Results } from '../results.js'
import { compare, isNarrow, NARROW_FACTOR, NARROW_ROUNDS_MIN, roundsOf } from '../statistics.js'
import { formatRatio, formatWhole } from '../table.js'
import { TAIL_LOAD } from '../workload.js'
import { type Metric, numberOf, PLAIN_FILES, timesBetter, WALRUS_RUST } from './goals.js'
import { table } from './markdown.js'

interface Row extends Metric {
  title: string
}

const OS = "`durability: 'os'`"
const AWAITED = 'records/s, one producer awaiting each sync'
const ROWS: readonly Row[] = [
  { title: 'records/s, 10 producers, synced', workload: 'each-10', of: 'recordsPerSecond' },
  { title: `records/s, 10 producers, not synced (${OS})`, workload: 'none-10', of: 'recordsPerSecond' },
  { title: AWAITED, workload: 'each-1-wait', of: 'recordsPerSecond' },
  { title: "the same with `writers: 'inline'`", workload: 'each-1-wait', of: 'recordsPerSecond', isInline: true },
  { title: `records/s read back (${OS})`, workload: 'none-10', of: 'replayPerSecond' },
  {
    title: `p99 ms from append to reader, at ${formatWhole(TAIL_LOAD)} records/s (${OS})`,
    workload: 'tail',
    of: 'latency',
    load: TAIL_LOAD,
  },
]

/** Compared only between builds. */
const COLD_ROWS: readonly Row[] = [
  { title: 'records/s, 10 new threads, synced', workload: 'each-10-cold', of: 'recordsPerSecond' },
  { title: `records/s, 10 new threads, not synced (${OS})`, workload: 'none-10-cold', of: 'recordsPerSecond' },
]

/** Each cell compares the log with the strongest of the column's peers. */
const COLUMNS: readonly { title: string; peers: readonly string[] }[] = [
  { title: 'original Walrus', peers: WALRUS_RUST },
  { title: 'tuned Kafka', peers: ['kafka-tuned'] },
  // `db_bench` is left out, because its threads all write the same keys, and it does not verify what it reads.
  { title: 'RocksDB', peers: ['rocksdb', 'rocksdb-log'] },
  { title: 'best of Redis, NATS, SQLite', peers: ['redis', 'nats', 'better-sqlite3'] },
  { title: 'plain files (the limit)', peers: PLAIN_FILES },
]
/** The peers that a cell names, because their column has several systems. */
const SYSTEMS: Record<string, string> = { redis: 'Redis', nats: 'NATS', 'better-sqlite3': 'SQLite' }

const NOISY = 'noisy'
const NONE = '–'

const LEGEND = `× is how many times better the log is, as the median of the rounds; below 1× it is worse. Each column uses its best variant for the row.
Settings are the defaults unless a row names others. Plain files (the better of \`fs.WriteStream\` and sonic-boom) are the limit rather than
an alternative: they have no record boundaries, checksums or offsets.`
const MARKERS: Record<string, string> = {
  [NOISY]: `*${NOISY}*: the middle rounds (three of five) differ by more than a factor of ${NARROW_FACTOR}, or there are fewer than ${NARROW_ROUNDS_MIN} rounds.`,
  [CANNOT_SUSTAIN]: `*${CANNOT_SUSTAIN}*: in at least half of the rounds, the reader received less than ${SUSTAINED_SHARE * 100} % of the rate.`,
  [NONE]: `${NONE}: not measured. Latency needs a reader that is notified of new records, which the original Walrus, RocksDB and SQLite lack.`,
}

/** One build's table, or '' if nothing was compared with it. `hasRanges` adds the range of all rounds to each cell. */
export function headlineTable(results: Results, build: Build, hasRanges: boolean): string {
  const rows = measuredRows(results, build).map((row) => [
    row.title,
    ownCell(results, row, peerOf(build, row), hasRanges),
    ...COLUMNS.map(({ peers }) => ratioCell(results, row, peerOf(build, row), peers, hasRanges)),
  ])
  if (rows.every((cells) => cells.slice(2).every((cell) => cell === NONE))) return ''
  return table(['workload', titleOf(results, build), ...COLUMNS.map(({ title }) => `vs. ${title}`)], rows)
}

/** Compares this build with the earlier one. Returns '' if no earlier build was measured. */
export function progressTable(results: Results): string {
  const rows = measuredRows(results, EARLIER, [...ROWS, ...COLD_ROWS]).map((row) => [
    row.title,
    ownCell(results, row, peerOf(CURRENT, row), false),
    ownCell(results, row, peerOf(EARLIER, row), false),
    ratioCell(results, row, peerOf(CURRENT, row), [peerOf(EARLIER, row)], true),
  ])
  if (rows.length === 0) return ''
  return table(['workload', 'this build', titleOf(results, EARLIER), 'times better'], rows)
}

export const legendOf = (tables: string): string => `${LEGEND}\n${markersOf(tables)}`.trimEnd()

/** Explains the markers that occur in the tables. */
export const markersOf = (tables: string): string =>
  Object.entries(MARKERS)
    .flatMap(([marker, words]) => (tables.includes(marker) ? [words] : []))
    .join('\n')

export const titleOf = ({ peers }: Results, build: Build): string =>
  peers.find(({ name }) => name === build.default)?.title ?? build.default

const peerOf = (build: Build, { isInline }: Row): string => (isInline ? build.inline : build.default)

const measuredRows = (results: Results, build: Build, rows = ROWS): Row[] =>
  rows.filter((row) => roundsOf(results, peerOf(build, row), row.workload).some((round) => round !== null))

const isBehind = (results: Results, { workload, load }: Row, peer: string): boolean =>
  cannotSustain(roundsOf(results, peer, workload), load)

function ownCell(results: Results, row: Row, peer: string, hasRange: boolean): string {
  const own = compare(roundsOf(results, peer, row.workload), [], numberOf(row))
  if (own === undefined) return isBehind(results, row, peer) ? `*${CANNOT_SUSTAIN}*` : NONE
  return cellOf(own.values, (value) => Number(value.toPrecision(3)).toLocaleString('en-US'), '', hasRange)
}

function ratioCell(results: Results, row: Row, ours: string, peers: readonly string[], hasRange: boolean): string {
  const [strongest] = peers
    .map((peer) => ({ peer, ratios: timesBetter(results, row, ours, peer)?.ratios ?? [] }))
    .filter(({ ratios }) => ratios.length > 0)
    .sort((left, right) => median(left.ratios) - median(right.ratios))
  if (strongest === undefined) {
    const ran = peers.filter((peer) => roundsOf(results, peer, row.workload).some((round) => round !== null))
    return ran.length > 0 && ran.every((peer) => isBehind(results, row, peer)) ? `*${CANNOT_SUSTAIN}*` : NONE
  }
  const cell = cellOf(strongest.ratios, formatRatio, '×', hasRange)
  return Object.hasOwn(SYSTEMS, strongest.peer) ? `${SYSTEMS[strongest.peer]}: ${cell}` : cell
}

function cellOf(values: readonly number[], format: (value: number) => string, unit: string, hasRange: boolean): string {
  const figure = isNarrow(values) ? `${format(median(values))}${unit}` : `*${NOISY}*`
  return hasRange ? `${figure} (${format(Math.min(...values))}..${format(Math.max(...values))})` : figure
}
