import { fork } from 'node:child_process'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Walrus } from 'walrus-log'
import { atMost, type Figure, figureOf } from '../figure.js'
import { withFreshLog } from '../fresh-log.js'
import type { Restart, RestartRequest } from '../scheduling/restart.process.js'
import { type Settings, scaled } from '../settings.js'
import type { Case } from './case.js'

const PENDING = 1_000_000
const VALUE_BYTES = 100
/** The number of records that fall due at random times, at a rate of a thousand per second. */
const TIMED = 2000
/** Enough time to schedule all records before the first is due. */
const LEAD_MS = 500
const BACKLOG = 50_000
const ROUNDS_MAX = 3
const PROCESS = fileURLToPath(new URL('../scheduling/restart.process.js', import.meta.url))

/** Opens the log in a child process, then kills the process. */
async function restart(directory: string, count = 0, hasIds = false): Promise<Restart> {
  const request: RestartRequest = { directory, count, valueBytes: VALUE_BYTES, hasIds }
  const child = fork(PROCESS, [JSON.stringify(request)], { execArgv: ['--expose-gc'] })
  const exited = once(child, 'exit')
  try {
    const failed = exited.then(([code]) => Promise.reject(new Error(`the process exited with code ${code}`)))
    return (await Promise.race([once(child, 'message'), failed]))[0]
  } finally {
    child.kill('SIGKILL')
    await exited
  }
}

/** Schedules records whose values are their due times. Resolves to how late each one reached a tailing reader, in ascending order. */
async function lateness(walrus: Walrus, name: string, dueTimes: number[]): Promise<number[]> {
  const topic = await walrus.topic<number>(name, { codec: 'json' })
  const scheduled = Promise.all(dueTimes.map((at) => topic.schedule(at, { at })))
  const lateMs: number[] = []
  for await (const batch of topic.read({ follow: true })) {
    const nowMs = Date.now()
    for (const { value } of batch) lateMs.push(nowMs - value)
    if (lateMs.length >= dueTimes.length) break
  }
  await scheduled
  lateMs.sort((one, other) => one - other)
  if (lateMs[0] < 0) throw new Error(`a record was ${-lateMs[0]} ms early`)
  return lateMs
}

async function run(settings: Settings): Promise<Figure[]> {
  const [pending, timed, backlog] = [PENDING, TIMED, BACKLOG].map((count) => scaled(settings, count, 10))
  const [full, named, empty] = ['full', 'named', 'empty'].map((name) => join(settings.directory, `scheduling-${name}`))
  const { scheduledPerSecond } = await restart(full, pending)
  const withIds = await restart(named, pending, true)
  await restart(empty)
  const restarts: Restart[][] = []
  for (let round = 0; round < Math.min(settings.rounds, ROUNDS_MAX); round++) {
    const { result } = await settings.patience.quietly(async () => [
      await restart(full),
      await restart(named),
      await restart(empty),
    ])
    for (const { pending: found } of result.slice(0, 2))
      if (found !== pending) throw new Error(`${found} of ${pending} records are pending`)
    restarts.push(result)
  }
  const [lateMs, backlogMs] = await withFreshLog(settings, full, {}, async (walrus) => {
    await lateness(walrus, 'warm-up', [Date.now()])
    const firstMs = Date.now() + LEAD_MS
    const dueTimes = Array.from({ length: timed }, () => firstMs + Math.floor(Math.random() * timed))
    const spread = await lateness(walrus, 'timed', dueTimes)
    return [spread, await lateness(walrus, 'backlog', Array(backlog).fill(Date.now()))]
  })
  await Promise.all([full, named, empty].map((directory) => rm(directory, { recursive: true })))
  const size = `${pending.toLocaleString('en-US')} pending records of ${VALUE_BYTES} bytes`
  const figure = (name: string, unit: string, values: number[], note: string, most?: number): Figure =>
    figureOf({ name: `scheduling/${name}`, unit, against: null, values, note, ...(most && { target: atMost(most) }) })
  const more = (log: number, of: (restart: Restart) => number): number[] =>
    restarts.map((round) => of(round[log]) - of(round[2]))
  const [seconds, secondsWithIds] = [0, 1].map((log) => more(log, (one) => one.seconds))
  const [megabytes, megabytesWithIds] = [0, 1].map((log) => more(log, (one) => one.residentBytes / 1e6))
  return [
    figure('restart', 's', seconds, `what ${size} add to a restart after kill -9`, 1),
    figure('memory', 'MB', megabytes, `what ${size} add to the process`, 100),
    figure('restart-ids', 's', secondsWithIds, 'the same, if each record has its own id'),
    figure('memory-ids', 'MB', megabytesWithIds, 'the same, if each record has its own id', 150),
    figure(
      'lateness',
      'ms',
      [lateMs.at(-1)!],
      `the latest of ${timed} records due at 1,000 a second, beside ${size}`,
      1000,
    ),
    figure('lateness-median', 'ms', [lateMs[timed >>> 1]], 'from the due time until a follower has the record'),
    figure('scheduled', 'records/s', [scheduledPerSecond], '4,096 calls at a time'),
    figure('scheduled-ids', 'records/s', [withIds.scheduledPerSecond], 'the same, if each record has its own id'),
    figure(
      'backlog',
      'records/s',
      [(1000 * backlog) / Math.max(backlogMs.at(-1)!, 1)],
      'scheduled for now, and appended',
    ),
  ]
}

export const scheduling: Case = {
  name: 'scheduling',
  about: 'a million scheduled records: their memory, what they add to a restart, and how late records are appended',
  run,
}
