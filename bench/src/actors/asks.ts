import { setTimeout as pause } from 'node:timers/promises'
import { Piscina } from 'piscina'
import { ActorSystem } from 'walrus-log'
import { median } from '../figure.js'
import { startEchoThread } from './echo-thread.js'
import { POOL_TASK } from './piscina-way.js'
import type { WayName } from './way.js'

const ECHO = new URL('./echo.actor.js', import.meta.url)
/** Asks per slice. The transports take turns, one slice each. */
const SLICE_ASKS = 200
/** The number of warm-up asks. It is enough for the JIT to compile the hot code on every thread. */
const WARM_UP_ASKS = 10_000
const WARM_UP_SLICES = 15
const IN_FLIGHT = 32
/** Approximate duration of a pipelined slice. It is long because threads that were asleep take a while to spread over the cores. */
const BUSY_SLICE_MS = 250
const PAUSE_MS = 1

type Ask = (value: number) => Promise<unknown>

/** Microseconds, by transport. */
export type Times = Partial<Record<WayName, number>>

/** Times sequential round trips, `pauseMs` apart, in microseconds. */
async function single(ask: Ask, pauseMs: number): Promise<number[]> {
  const all: number[] = []
  for (let number = 0; number < SLICE_ASKS; number++) {
    if (pauseMs > 0) await pause(pauseMs)
    const from = performance.now()
    await ask(number)
    all.push((performance.now() - from) * 1000)
  }
  return all
}

/** Mean microseconds per ask, with `IN_FLIGHT` asks in flight. */
async function pipelined(ask: Ask, count: number): Promise<number[]> {
  let left = count
  const next = async (): Promise<void> => {
    while (left-- > 0) await ask(left)
  }
  const from = performance.now()
  await Promise.all(Array.from({ length: IN_FLIGHT }, next))
  return [((performance.now() - from) * 1000) / count]
}

export const ASK_SITUATIONS = {
  asleep: (ask: Ask) => single(ask, 0),
  'after-a-pause': (ask: Ask) => single(ask, PAUSE_MS),
  busy: pipelined,
}
export type AskSituation = keyof typeof ASK_SITUATIONS

/** Median round trip to another thread in microseconds, for each situation. */
export async function interleavedAsks({ slices }: { slices: number }): Promise<Record<AskSituation, Times>> {
  const system = await ActorSystem.start()
  const thread = await startEchoThread()
  const pool = new Piscina({ filename: POOL_TASK, minThreads: 1, maxThreads: 1 })
  try {
    const ref = await system.spawn<typeof import('./echo.actor.js')>(ECHO)
    const asks: Record<WayName, Ask> = {
      actors: (value) => ref.ask.echo(value),
      port: thread.byPort,
      comlink: (value) => thread.remote.echo(value),
      piscina: (value) => pool.run(value),
    }
    const busyCounts = new Map<WayName, number>()
    for (const [way, ask] of Object.entries(asks) as [WayName, Ask][]) {
      await pipelined(ask, WARM_UP_ASKS)
      const [microseconds] = await pipelined(ask, WARM_UP_ASKS)
      busyCounts.set(way, Math.ceil((BUSY_SLICE_MS * 1000) / microseconds))
      // Also warm up the code for sleeping and waking, which pipelined asks never run.
      for (let slice = 0; slice < WARM_UP_SLICES; slice++) await single(ask, 0)
    }
    const times = {} as Record<AskSituation, Times>
    for (const [situation, measure] of Object.entries(ASK_SITUATIONS)) {
      const all = new Map<WayName, number[]>()
      for (let slice = 0; slice < slices; slice++) {
        for (const [way, ask] of Object.entries(asks) as [WayName, Ask][]) {
          all.set(way, [...(all.get(way) ?? []), ...(await measure(ask, busyCounts.get(way)!))])
        }
      }
      times[situation as AskSituation] = Object.fromEntries([...all].map(([way, each]) => [way, median(each)]))
    }
    return times
  } finally {
    await pool.destroy()
    await thread.end()
    await system.close()
  }
}
