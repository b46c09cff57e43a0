import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

/** Load from outside this process, as fractions of the total CPU time of all cores. */
export interface Disturbance {
  /** Other processes and kernel threads. */
  others: number
  /** Time that the hypervisor gave to other guests. */
  stolen: number
}

/**
 * Returns a function that reports the disturbance since this call, or zeros if /proc is unavailable. `ownSeconds` returns the CPU time used
 * so far by the code under test, which by default is this process.
 */
export function watchDisturbance(ownSeconds: () => number = secondsOfThisProcess): () => Disturbance {
  const before = readTimes()
  const ownBefore = ownSeconds()
  return () => {
    const after = readTimes()
    if (before === undefined || after === undefined || after.total === before.total) return { others: 0, stolen: 0 }
    const total = after.total - before.total
    const ownTicks = (ownSeconds() - ownBefore) * TICKS_PER_SECOND
    const busy = after.busy - before.busy
    return { others: Math.max(busy - ownTicks, 0) / total, stolen: (after.stolen - before.stolen) / total }
  }
}

function secondsOfThisProcess(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6
}

/** Linux's USER_HZ, which does not depend on the kernel's tick rate. */
const TICKS_PER_SECOND = 100
/** The index of `utime` in a thread's `stat`, among the fields after the name. */
const USER_TICKS_FIELD = 11

function readTimes(): { busy: number; stolen: number; total: number } | undefined {
  let text: string
  try {
    text = readFileSync('/proc/stat', 'utf8')
  } catch {
    return undefined
  }
  const [user, nice, system, idle, ioWait, interrupts, softInterrupts, stolen] = text
    .split('\n')[0]
    .split(/\s+/)
    .slice(1)
    .map(Number)
  const busy = user + nice + system + interrupts + softInterrupts
  return { busy, stolen, total: busy + idle + ioWait + stolen }
}

export interface ThreadUsage {
  /** CPU time. */
  nanoseconds: number
  /** How often the thread was put on a core. */
  switches: number
}

/** Returns a function that reports what each thread of the process has used since this call. Linux only. */
export function threadUsageSince(processId: number): () => (ThreadUsage & { id: string })[] {
  const before = readThreadUsage(processId)
  return () =>
    Array.from(readThreadUsage(processId), ([thread, { nanoseconds, switches }]) => ({
      id: thread,
      nanoseconds: nanoseconds - (before.get(thread)?.nanoseconds ?? 0),
      switches: switches - (before.get(thread)?.switches ?? 0),
    }))
}

/** Parses one file of each thread in /proc, and returns the results by the threads' ids. */
function readThreads<Value>(processId: number, file: string, parse: (text: string) => Value): Map<string, Value> {
  const values = new Map<string, Value>()
  for (const thread of readdirSync(`/proc/${processId}/task`)) {
    try {
      values.set(thread, parse(readFileSync(`/proc/${processId}/task/${thread}/${file}`, 'utf8')))
    } catch {
      // The thread has exited since it was listed.
    }
  }
  return values
}

/** The name of each thread of the process, by its id. Linux only. */
export const readThreadNames = (processId: number): Map<string, string> =>
  readThreads(processId, 'comm', (text) => text.trimEnd())

/** How many bytes each thread of the process has written to files and sockets, by its id. Linux only. */
export const readThreadWrites = (processId: number): Map<string, number> =>
  readThreads(processId, 'io', (text) => Number(/wchar: (\d+)/.exec(text)![1]))

/** What each thread of the process has used so far, by its id. */
export function readThreadUsage(processId: number): Map<string, ThreadUsage> {
  return readThreads(processId, 'schedstat', (text) => {
    const [nanoseconds, , switches] = text.split(' ').map(Number)
    return { nanoseconds, switches }
  })
}

/** The user time of each thread of the process so far, in µs, by its id. It advances in steps of 10 ms. Linux only. */
export function readThreadUserTimes(processId: number): Map<string, number> {
  return readThreads(processId, 'stat', (text) => {
    // The name, in parentheses, may contain spaces.
    const fields = text.slice(text.lastIndexOf(') ') + 2).split(' ')
    return (1e6 * Number(fields[USER_TICKS_FIELD])) / TICKS_PER_SECOND
  })
}

export function formatDisturbance({ others, stolen }: Disturbance): string {
  const percent = (share: number): string => `${(share * 100).toFixed(0)} %`
  return `others ${percent(others)}, stolen ${percent(stolen)}`
}

/**
 * A measurement counts as disturbed if more than this fraction of the CPU time went to other work. The limit allows for the kernel's
 * writeback threads, which count as `others` although they work for the benchmark.
 */
const DISTURBED_SHARE = 0.15
const POLL_MS = 250

/** Waits for a quiet machine, and repeats disturbed measurements, until its time budget is spent. After that it accepts any result. */
export class Patience {
  #leftMs: number
  readonly #progress: (line: string) => void

  constructor(seconds: number, progress: (line: string) => void) {
    this.#leftMs = seconds * 1000
    this.#progress = progress
  }

  /** Returns the result of `measure`, and the disturbance during it. */
  async quietly<Result>(measure: () => Promise<Result>): Promise<{ result: Result; disturbance: Disturbance }> {
    for (;;) {
      await this.#waitForQuiet()
      const startMs = performance.now()
      const disturbanceSince = watchDisturbance()
      const result = await measure()
      const disturbance = disturbanceSince()
      if (this.#leftMs <= 0 || !isDisturbed(disturbance)) return { result, disturbance }
      this.#leftMs -= performance.now() - startMs
      this.#progress(`repeating a disturbed measurement: ${formatDisturbance(disturbance)}`)
    }
  }

  async #waitForQuiet(): Promise<void> {
    while (this.#leftMs > 0) {
      const disturbanceSince = watchDisturbance()
      await sleep(POLL_MS)
      if (!isDisturbed(disturbanceSince())) return
      this.#leftMs -= POLL_MS
    }
  }
}

const isDisturbed = ({ others, stolen }: Disturbance): boolean => others + stolen > DISTURBED_SHARE
