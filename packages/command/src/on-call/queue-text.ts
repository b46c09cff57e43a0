// Formats queues and jobs as text.

import type { ShownJob } from '@walrus-log/console'
import type { QueueDescription } from '@walrus-log/console/internal/operations/queues.js'
import { type Place, withPlace } from '../options/hints.js'
import { count, timeLeft } from '../output/numbers.js'
import type { Output } from '../output/output.js'
import { fitToLine, printable, shownText, timeText } from '../output/record-text.js'
import { renderTable } from '../output/table.js'

export const STATES = ['waiting', 'delayed', 'running', 'done', 'failed', 'cancelled'] as const

/** How much of a job's input a terminal shows after a long id. */
const REST_COLUMNS_MIN = 20
const CANCELLING = 'cancelled, but its handler has not ended'

/** The table of counts, followed by what the numbers do not show. */
export function queuesLines(queues: readonly QueueDescription[], stdout: Output): string[] {
  const rows = queues.map(({ queue, counts, waitingSeconds, workers }) => [
    queue,
    ...STATES.map((state) => count(counts[state])),
    counts.waiting > 0 ? timeLeft(waitingSeconds) : '-',
    workers === undefined ? '?' : count(workers.length),
  ])
  return [
    renderTable(['queue', ...STATES, 'longest wait', 'workers'], rows, stdout),
    ...queues.filter(({ isPaused }) => isPaused).map(({ queue }) => `${queue} is paused`),
    ...queues
      .filter(({ isFull }) => isFull)
      .map(({ queue }) => `The index of ${queue} is full; further jobs wait in the log, and are not counted`),
    ...queues
      .filter(({ isDiskFull }) => isDiskFull)
      .map(({ queue }) => `The disk of ${queue} is full, so adds are refused`),
    ...(queues.some(({ workers }) => workers === undefined)
      ? ['Workers are not stored in the files; an application with listenConsole or a shared log reports them']
      : []),
  ]
}

const processText = ({ host, pid }: { host: string | null; pid: number | null }): string =>
  host === null ? 'an unknown process' : printable(`process ${pid} on ${host}`)

export function queueLines(description: QueueDescription, stdout: Output): string[] {
  const { limits, workers = [], oldestRunning: oldest } = description
  const lines = queuesLines([description], stdout)
  const rows = workers.map((worker) => [processText(worker), count(worker.running), count(worker.parallel)])
  if (rows.length > 0) lines.push(renderTable(['worker', 'running', 'parallel'], rows, stdout))
  if (oldest !== undefined) {
    const id = printable(oldest.id ?? '(damaged)')
    lines.push(`Oldest running job: ${id}, since ${timeText(oldest.startedAt)}, in ${processText(oldest)}`)
  }
  const limitTexts = Object.entries(limits).map(([name, limit]) => `${name} ${limit}`)
  return [...lines, `Limits: ${limitTexts.join(', ')}`]
}

const inputText = ({ input, isDamaged }: ShownJob): string =>
  input === null && isDamaged ? '(damaged)' : shownText(input)

/** Never truncates the id, because the other commands need all of it. */
export function jobLine(job: ShownJob, { isTerminal, columns = 120 }: Output): string {
  const { id, attempts, error, finishedAt, startedAt, dueAt, addedAt } = job
  const head = printable(`${id}  ${timeText(finishedAt ?? startedAt ?? dueAt ?? addedAt)}  attempts ${attempts}  `)
  const remark = job.isCancelling ? CANCELLING : error
  const rest = `${remark === undefined ? '' : `(${remark})  `}${inputText(job)}`
  return head + fitToLine(rest, { isTerminal, columns: Math.max(columns - head.length, REST_COLUMNS_MIN) })
}

export function jobLines(job: ShownJob, place: Place): string[] {
  const { id, state, attempts, tenant, priority, progress, result, error, stack } = job
  const time = (ms: number | undefined): string | undefined => (ms === undefined ? undefined : timeText(ms))
  const facts = {
    ...{ id, state: job.isCancelling ? `${state} (${CANCELLING})` : state, attempts, tenant, priority },
    ...{ added: time(job.addedAt), due: time(job.dueAt), started: time(job.startedAt), finished: time(job.finishedAt) },
    ...{ input: inputText(job), progress: progress && shownText(progress), result: result && shownText(result), error },
    damaged: job.isDamaged && withPlace("yes; run 'walrus verify'", place),
  }
  const line = (name: string, value: unknown): string => printable(`${name.padEnd(10)}${value}`)
  return [
    ...Object.entries(facts).flatMap(([name, value]) => (value === undefined ? [] : [line(name, value)])),
    ...(stack?.split('\n') ?? []).map((frame, index) => line(index === 0 ? 'stack' : '', frame)),
  ]
}
