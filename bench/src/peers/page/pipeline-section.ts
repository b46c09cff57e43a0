import { fullTable, lightTable, saturationTable } from '../../cases/pipeline.js'
import type { Results } from '../results.js'
import { conditionsOfPart, NOT_MEASURED } from './sections.js'

export function pipelineSection(part: Results['pipeline']): string {
  if (part === undefined) return ['## A pipeline', WHAT, NOT_MEASURED, METHOD].join('\n\n')
  const { full, light } = part.runs
  const conditions = conditionsOfPart(part, full[0].rounds.walrus.length)
  const figures = [fullTable(full), conditions, WHY, LIGHT, lightTable(light), SERIAL, saturationTable(full)]
  return ['## A pipeline', WHAT, ...figures.map((text) => text.trimEnd()), METHOD].join('\n\n')
}

const WHAT = `The [pipeline example](../guide/pipeline.md) takes page visits over HTTP, enriches them, counts them, and stores them in SQLite. It runs beside the same program on Redis streams and piscina,
and beside a ceiling: the same work with no log, which a crash would lose.
*Accepted* counts until the last HTTP answer, and *stored* until the database and the totals have the last visit. The ratio and the README use the stored rate, and losses are bold.
The last four columns are each kind of process's CPU time per visit. With Walrus, the main process includes the log.`

const WHY = `CPU time limits all three programs. The aim is 0.7 of the rate without a log.

- **With one visit per request**, about eight requests share a batch. Each batch still passes the owner, the writer and the stage, which are threads of their own, whereas Redis serves its clients in one thread.
- **With a hundred**, the stage takes most time. Walrus stores each row twice, once to commit it and once in its topic.`

const LIGHT = `### At a light load

Each request has one visit, and they come at a steady rate. The CPU time is that of all processes but the client.
A request that is alone pays for six syncs: its visit, three for the stage's transaction, and two for the totals. Each wakes the owner and the writer, whose code and caches are cold at this rate.`

const SERIAL = `### With more cores

Some threads exist once, however many cores there are. The table divides the pipeline's CPU time by each such thread's, which gives the number of cores at which it would saturate.
These figures are computed from the runs above, not measured on a larger machine. The lowest of a program is its limit.`

const METHOD = `### How the pipelines are compared

- **The work is equal.** Both use the example's own HTTP server, enrichment and SQLite sink, with the same batch sizes. The files that differ are in \`bench/peers/pipeline\` and \`bench/peers/pipeline-ceiling\`.
- **The guarantees are equal.** Both acknowledge only what is synced, Redis with \`appendfsync always\`. The benchmark fails unless each visit is stored and counted once.
- **In Redis**, a visit is one entry of a stream. The client pipelines its commands, and a request takes one Lua script. A second script stores a batch of rows, adds their counts to the totals, and trims their visits,
  so Redis needs neither consumer groups nor a second reader for the totals.
- **One pipeline is loaded at a time**, by a client on the same cores that keeps 64 connections busy. After one untimed round, the rounds alternate their order.`
