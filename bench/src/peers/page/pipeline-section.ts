import { pipelineTable } from '../../cases/pipeline.js'
import type { Results } from '../results.js'
import { conditionsOfPart, NOT_MEASURED } from './sections.js'

export function pipelineSection(part: Results['pipeline']): string {
  const figures =
    part === undefined
      ? [NOT_MEASURED]
      : [pipelineTable(part.runs).trimEnd(), conditionsOfPart(part, part.runs[0].rounds.walrus.length)]
  return ['## A pipeline', WHAT, ...figures, WHY, METHOD].join('\n\n')
}

const WHAT = `The [pipeline example](../guide/pipeline.md) takes page visits over HTTP, enriches them, counts them, and stores them in SQLite. It runs beside the same program on Redis streams and piscina.
*Accepted* counts until the last HTTP answer, and *stored* until the database and the totals have the last visit. The ratio and the README use the stored rate, and losses are bold.
The last four columns are each kind of process's CPU time per visit. With Walrus, the main process includes the log.`

const WHY = `CPU time limits both programs:

- **With one visit per request**, batches are small, and each batch wakes several threads of Walrus's main process, whereas Redis serves its clients in one thread. The largest item in the profile is the thread of the shared log's owner.
- **With a hundred**, the largest item is the SQLite sink. It has one thread on both sides, so more cores would soon make it the limit.
- The client, HTTP, the enrichment and SQLite are the same on both sides, and take more than a third of the time with Redis. So on two cores, even a log that cost nothing would miss the benchmark's aim of three times the rate of Redis.`

const METHOD = `### How the pipelines are compared

- **The work is equal.** Both use the example's own HTTP server, enrichment and SQLite sink, with the same batch sizes. The files that differ are in \`bench/peers/pipeline\`.
- **The guarantees are equal.** Both acknowledge only what is synced, Redis with \`appendfsync always\`. The benchmark fails unless each visit is stored and counted once.
- **In Redis**, a visit is one entry of a stream. The client pipelines its commands, and a request takes one Lua script. A second script stores a batch of rows, adds their counts to the totals, and trims their visits,
  so Redis needs neither consumer groups nor a second reader for the totals.
- **One pipeline is loaded at a time**, by a client on the same cores that keeps 64 connections busy. After one untimed round, the rounds alternate their order.`
