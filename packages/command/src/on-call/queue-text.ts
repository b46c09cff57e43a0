// Formats queues and jobs as text.

import type { ShownJob } from '@walrus-log/console'
import type { QueueDescription, QueueFailures } from '@walrus-log/console/internal/operations/queues.js'
import { type Place, withPlace } from '../options/hints.js'
import { count, counted, seconds, timeLeft } from '../output/numbers.js'
import type { Output } from '../output/output.js'
import { fitToLine, printable, shownText, timeText } from '../output/record-text.js'
import { renderTable } from '../output/table.js'

export const STATES = ['waiting', 'delayed', 'running', 'done', 'failed', 'cancelled'] as const

/** The width of a line that goes to a pipe or a file. */
const COLUMNS_DEFAULT = 120
/** How much of an error or an input is shown after a long id. */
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
    ...queues.flatMap(overlongLines),
    ...queues.flatMap(workerLines),
    ...(queues.some(({ workers }) => workers === undefined)
      ? ['Workers are not stored in the files; an application with listenConsole or a shared log reports them']
      : []),
  ]
}

const durationText = (ms: number): string =>
  ms < 1000 ? `${Math.round(ms)} ms` : ms < 100_000 ? seconds(ms / 1000) : timeLeft(ms / 1000)

function overlongLines({ queue, oldestRunning: oldest, usualSeconds }: QueueDescription): string[] {
  if (!oldest?.isOverlong) return []
  const usual = usualSeconds === undefined ? '' : `; recent jobs took up to ${durationText(usualSeconds * 1000)}`
  return [printable(`Job ${oldest.id ?? '(damaged)'} of ${queue} has run for ${timeLeft(oldest.seconds!)}${usual}`)]
}

const workerLines = ({ queue, workers = [] }: QueueDescription): string[] =>
  workers.flatMap(({ blockedSeconds, outage, shortage, ...worker }) => {
    const name = `The worker of ${queue} in ${processText(worker)}`
    if (blockedSeconds !== undefined) return `${name} has been blocked for ${timeLeft(blockedSeconds)}`
    if (shortage !== undefined) return `${name} waits for room: ${printable(shortage)}`
    return outage === undefined ? [] : `${name} fails in every call: ${printable(outage.split('\n', 1)[0])}`
  })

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

const firstLine = (text: string): string => text.replace(/\r?\n.*/s, '…')
const timeToSecond = (ms: number): string => timeText(ms).replace(/\.\d+/, '')

/** Never truncates the id, because the other commands need all of it. With `isFull`, it truncates nothing. */
export function jobLine(job: ShownJob, { columns = COLUMNS_DEFAULT }: Output, isFull = false): string {
  const { id, attempts, error, finishedAt, startedAt, dueAt, addedAt } = job
  const head = printable(`${id}  ${timeText(finishedAt ?? startedAt ?? dueAt ?? addedAt)}  attempts ${attempts}  `)
  const remark = job.isCancelling ? CANCELLING : isFull ? error : error && firstLine(error)
  const crashes = job.crashes === undefined ? '' : `crashes ${job.crashes}${job.isSuspect ? ' (suspect)' : ''}  `
  const rest = `${crashes}${remark === undefined ? '' : `(${remark})  `}${inputText(job)}`
  return head + fitToLine(rest, { isTerminal: !isFull, columns: Math.max(columns - head.length, REST_COLUMNS_MIN) })
}

/** A paragraph for each of the `limit` largest groups. A table would leave little room for the errors. */
export function failuresLines({ count: all, groups }: QueueFailures, limit: number, { columns }: Output): string[] {
  const shown = groups.slice(0, limit)
  const others = shown.reduce((left, group) => left - group.count, all)
  return [
    ...shown.flatMap(({ key, pattern, count: jobs, firstAt, lastAt, example }) => [
      '',
      printable(pattern || '(no message)'),
      `  ${counted(jobs, 'job')}, first ${timeToSecond(firstAt)}, last ${timeToSecond(lastAt)}, group ${key}`,
      printable(`  such as job ${example.id ?? '(damaged)'}`),
      ...(example.error === pattern ? [] : [fitToLine(`  ${firstLine(example.error)}`, { isTerminal: true, columns })]),
    ]),
    ...(others > 0 ? ['', `${counted(others, 'job')} with other errors`] : []),
  ]
}

/** Why the job is held back, and until when. */
function suspicionOf({ state, isSuspect, dueAt }: ShownJob): string {
  if (!isSuspect) return ''
  if (dueAt !== undefined) return `, so it is a suspect, and is delayed until ${timeToSecond(dueAt)}`
  return state === 'waiting' ? ', so it is a suspect; a thread starts one of those at a time' : ', so it is a suspect'
}

export function jobLines(job: ShownJob, place: Place): string[] {
  const { id, state, attempts, tenant, priority, progress, saved, result, error, stack, durationMs } = job
  const time = (ms: number | undefined): string | undefined => (ms === undefined ? undefined : timeText(ms))
  const facts = {
    ...{ id, state: job.isCancelling ? `${state} (${CANCELLING})` : state, error, attempts },
    crashes: job.crashes && `${job.crashes} in a row${suspicionOf(job)}`,
    ...{ duration: durationMs === undefined ? undefined : durationText(durationMs), tenant, priority },
    ...{ added: time(job.addedAt), due: time(job.dueAt), started: time(job.startedAt), finished: time(job.finishedAt) },
    ...{ input: inputText(job), progress: progress && shownText(progress) },
    ...{ saved: saved && shownText(saved), result: result && shownText(result) },
    damaged: job.isDamaged && withPlace("yes; run 'walrus verify'", place),
  }
  const line = (name: string, value: unknown): string => printable(`${name.padEnd(10)}${value}`)
  return [
    ...Object.entries(facts).flatMap(([name, value]) => (value === undefined ? [] : [line(name, value)])),
    ...(stack?.split('\n') ?? []).map((frame, index) => line(index === 0 ? 'stack' : '', frame)),
  ]
}
