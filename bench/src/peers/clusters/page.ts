import { median } from '../../figure.js'
import { table } from '../page/markdown.js'
import type { Machine } from '../results.js'
import { CONTENDERS } from './contenders.js'
import type { Figures } from './running-cluster.js'

export interface RunResults {
  machine: Machine
  /** The version of each peer when it was measured. */
  versions: Record<string, string | undefined>
  /** How long each workload spent writing. */
  seconds: number
  /** By contender. */
  rounds: Record<string, Figures[]>
  /** Why a contender was skipped or did not finish. */
  failures: Record<string, string>
}

/** The JSON file's content: the single-topic run, plus the run of the `topics` workload. */
export interface ClusterResults extends RunResults {
  manyTopics?: RunResults
}

const COLUMNS: Partial<Record<keyof Figures, string>> = {
  1: '1 waiting client',
  16: '16 waiting',
  100: '100 waiting',
  pipelined: '10 pipelining',
  read: 'one reader',
  memory: 'memory, MiB',
  pause: 'pause, s',
}

/** The ratios on the page: a contender's figure, and the contender by whose figure it is divided. */
const RATIOS: readonly [name: string, figure: keyof Figures, against: string][] = [
  ['walrus', '1', 'bare'],
  ['walrus', '16', 'bare'],
  ['walrus', '100', 'bare'],
  ['walrus', 'pipelined', 'bare'],
  ['walrus', 'pipelined', 'kafka'],
  ['walrus', 'read', 'kafka'],
  ['walrus-text', '1', 'bare'],
  ['walrus-text', '16', 'bare'],
  ['walrus-text', '100', 'bare'],
]

const shown = (value: number): string => value.toLocaleString('en', { maximumSignificantDigits: value < 1 ? 2 : 3 })
const spreadOf = (values: number[]): string =>
  `${shown(median(values))} (${shown(Math.min(...values))}..${shown(Math.max(...values))})`

function titleOf({ versions }: RunResults, name: string): string {
  const { title } = CONTENDERS.find((contender) => contender.name === name)!
  return versions[name] === undefined ? title : `${title} ${versions[name]}`
}

/** The figure's value in each round that measured it. With `against`, each value is divided by that contender's value in the same round. */
function valuesOf({ rounds }: RunResults, name: string, figure: keyof Figures, against?: string): number[] {
  const below = (round: number) => (against === undefined ? 1 : rounds[against]?.[round]?.[figure])
  return (rounds[name] ?? []).map((figures, round) => figures[figure]! / below(round)!).filter(Number.isFinite)
}

function ratioRow(results: ClusterResults, [name, figure, against]: (typeof RATIOS)[number]): string[] {
  const values = valuesOf(results, name, figure, against)
  const what = `${titleOf(results, name).replace(/.*, /, '')}: ${COLUMNS[figure]}`
  return [what, titleOf(results, against), values.length === 0 ? 'not measured' : spreadOf(values)]
}

function conditionsOf({ machine, seconds, rounds }: RunResults): string {
  const count = Math.max(0, ...Object.values(rounds).map(({ length }) => length))
  return `${machine.date}. ${machine.processor}, ${machine.cores} cores, ${Math.round(machine.memoryBytes / 2 ** 30)} GiB of memory, ${machine.system}, ${machine.fileSystem}, Node ${machine.node}.
Medians of ${count} rounds, in which each workload writes for ${seconds} s.`
}

function failuresOf(run: RunResults): string[] {
  const { rounds, failures } = run
  return Object.entries(failures).map(
    ([name, why]) =>
      `- **${titleOf(run, name)}** is not measured${name in rounds ? ' to the end' : ''}: ${why.split('\n')[0]}.`,
  )
}

function manyTopicsOf(run: RunResults | undefined): string {
  const method = `200 clients wait for each acknowledgement, each on its own topic. The systems are configured as above, so they acknowledge only synced entries.
This is a separate run on new clusters: \`npm run bench peers -- clusters --workload topics --out docs/internals\` measures it alone, and keeps the other
figures. The topics are created once, warmed up, written in every round, and read back at the end.`
  if (run === undefined) return `${method}\n\nThis workload has not been measured yet.`
  const rows = Object.keys(run.rounds).map((name) => [titleOf(run, name), spreadOf(valuesOf(run, name, 'topics'))])
  const rates = table(['', 'entries per second'], rows)
  return [method, conditionsOf(run), rates, ...failuresOf(run)].join('\n\n')
}

export function pageOf(results: ClusterResults): string {
  const { rounds } = results
  const measured = CONTENDERS.filter(({ name }) => name in rounds)
  const figures = Object.keys(COLUMNS) as (keyof Figures)[]
  const medians = measured.map(({ name }) => [
    titleOf(results, name),
    ...figures
      .map((figure) => valuesOf(results, name, figure))
      .map((all) => (all.length > 0 ? shown(median(all)) : '')),
  ])
  return `# Clusters, side by side

Three nodes of each system and their clients, all on one machine and one disk. \`npm run bench peers -- clusters --out docs/internals\` writes this page
from \`benchmarks-clusters.json\`. Rely on the ratios, because absolute numbers depend on the machine.

${conditionsOf(results)}

## Entries per second

${table(['', ...Object.values(COLUMNS)], medians)}

Each ratio below is the median of the per-round ratios, followed by their range.

${table(
  ['workload', 'against', 'ratio'],
  RATIOS.map((ratio) => ratioRow(results, ratio)),
)}

## Where the time goes

This is what \`perf\` shows on the nodes.

- **Waiting clients** are limited by the two cores, not by the disk. Most of the time is spent in JavaScript, with no single hot function, and
  the CPU caches are cold after each thread switch. An application's entries also make a round trip to its forwarding thread, which text-protocol
  clients avoid. The bare loop in Node runs one thread and a few lines of code per node, and its clients are in Go.
- **Pipelines and readers** spend their time copying. Each node assembles a batch from the chunks that it reads from the socket, and each append frame has a
  CRC-32. A reader fetches the next 1 MiB while it processes the previous chunk.

## How it is measured

- Entries are 1,024 bytes, and are written to a new topic with one partition and three replicas. Each system is configured to sync before it acknowledges, as described below; the syncs were not counted.
- A client *waits* for each acknowledgement, or *pipelines* with 1,000 entries in flight. Clients connect to the topic's leader.
- Everything is read back, and compared byte by byte and in each client's order. *One reader* is the rate at which the pipelined entries are read back.
- *Memory* is the sum of the three nodes' peak resident sizes.
- The *pause* is the longest wait of 16 clients when the leader is killed with SIGKILL. It is measured for the binary protocol only, after all rounds.
  The benchmark runs \`walrus cluster wait\` between kills, because a restarted node counts towards no quorum until it has read its open segments.
- All clusters are started first, and warmed up: ours and Kafka for 7 s on each of three topics per workload, so that every node has compiled the leader's code. Each round then measures one cluster at a time, while the others are idle.

${[...measured.map(({ name, about }) => `- **${titleOf(results, name)}**: ${about}.`), ...failuresOf(results)].join('\n')}

## 200 topics

${manyTopicsOf(results.manyTopics)}`
}
