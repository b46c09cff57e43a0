import { median } from '../../figure.js'
import { QUEUE_NAMES, QUEUES, type QueueName, type QueueRun, TURN_MS } from '../../queues/compare.js'
import { JOBS_AT_ONCE, JOBS_KEPT } from '../../queues/queue.js'
import { DETAILS } from '../../queues/team.js'
import { formatNumber, formatRatio } from '../../report.js'
import type { JobResults } from '../results.js'
import { formatWhole } from '../table.js'
import { table, withRange } from './markdown.js'
import { conditionsOfPart, NOT_MEASURED } from './sections.js'

export const jobRates = ({ turns }: QueueRun, queue: QueueName): number[] =>
  turns[queue].map(({ jobsPerSecond }) => jobsPerSecond)

/** Walrus's rate divided by that of `peer`, round by round. */
export const jobRatios = (run: QueueRun, peer: QueueName): number[] =>
  jobRates(run, peer).map((rate, round) => run.turns['walrus-queue'][round].jobsPerSecond / rate)

export function jobsSection(jobs: JobResults | undefined): string {
  const figures = jobs === undefined ? [NOT_MEASURED] : figuresOf(jobs)
  return ['## Jobs', WHAT, ...figures, WHY, METHOD].join('\n\n')
}

function figuresOf(jobs: JobResults): string[] {
  const rows = jobs.runs.flatMap((run) =>
    QUEUE_NAMES.map((queue) => [
      `${run.processes} × ${run.callers}`,
      QUEUES[queue],
      withRange(jobRates(run, queue), formatWhole),
      queue === 'walrus-queue' ? '1' : withRange(jobRatios(run, queue), formatRatio),
      ...DETAILS.map(({ field }) => formatNumber(median(run.turns[queue].map((turn) => turn[field])))),
    ]),
  )
  const headings = ['processes × callers', 'queue', 'jobs/s', 'Walrus / queue', ...DETAILS.map((each) => each.heading)]
  return [table(headings, rows, 2), conditionsOfPart(jobs, jobs.runs[0].turns['walrus-queue'].length)]
}

const WHAT = `Each process adds jobs of 200 bytes, and handles jobs with an empty function. A caller awaits one \`add\` after another. Every job has an id and a stored result, and the last
${formatWhole(JOBS_KEPT)} done jobs are kept. Walrus runs \`walrus.queue\`: on a plain log in one process, and on a [shared log](../guide/shared-log.md) in several.
The README shows the simplest case and the busiest, which are the first and the last of the four.`

const WHY = `SQLite writes and syncs on the calling thread, so a job wakes no other thread, but the event loop waits for the disk. Among several processes, one holds the lock while the
others' event loops are blocked. Walrus blocks none, and pays for that in CPU time: a job passes from its caller to the queue's service, the writer and a worker, and in a shared log through a socket too.
BullMQ runs two scripts in Redis for each job, so it gains least from more callers.`

const METHOD = `### How the queues are compared

- **Durability is equal.** \`add\` resolves once the job is synced: with \`'disk'\`, with Redis's \`appendfsync always\`, or with SQLite's WAL mode and \`synchronous = FULL\`. Each worker
  takes up to ${JOBS_AT_ONCE} jobs at once, and syncs its progress.
- **The SQLite queue** is written for this benchmark, on better-sqlite3. The callers of one turn of the event loop share a transaction. A worker stores its results in the transaction
  that claims the next jobs, and polls every 5 ms when idle. It has no retries, delays or priorities, and does not recover a dead worker's jobs.
- **One queue runs at a time.** The others' processes, and Redis, are paused by \`SIGSTOP\`, so their polling costs nothing. Each round begins with another queue.
- **All warm up alike**, in eight untimed rounds, and two more whenever the number of callers changes. After each pause, a queue runs untimed for 0.2 s.
- **The callers add jobs for ${TURN_MS / 1000} s**, and the time counts until all are handled. SQLite's waiting writers sleep for up to 100 ms, which can cost it up to 5 % at the end.
  The benchmark fails unless each job ran exactly once.
- **The longest stall** is the longest delay of a 10 ms timer in any process. **The slowest process's share** is the number of jobs that it added, as a percentage of the fastest one's.
  **Switches and CPU time** cover all threads, including Redis's.`
