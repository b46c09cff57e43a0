import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { Piscina } from 'piscina'
import { ActorSystem } from 'walrus-log'
import { median } from '../figure.js'
import { startEchoThread } from './echo-thread.js'
import { POOL_TASK } from './piscina-way.js'

const ECHO = new URL('./echo.actor.js', import.meta.url)
const READY_SCRIPT = "require('node:worker_threads').parentPort.postMessage('ready')"

type EchoModule = typeof import('./echo.actor.js')

/** Median time from a spawn call to the first reply: milliseconds for `pinned`, microseconds for `shared`. */
export interface StartTimes {
  pinned: { actors: number; worker: number; piscina: number }
  shared: { actors: number; port: number; comlink: number }
}

/** Measures startup times sequentially, alternating between the implementations. Teardown is not timed. */
export async function startTimes({ threads, things }: { threads: number; things: number }): Promise<StartTimes> {
  return { pinned: await pinnedStarts(threads), shared: await sharedStarts(things) }
}

async function timed<Value>(start: () => Promise<Value>): Promise<{ ms: number; value: Value }> {
  const fromMs = performance.now()
  const value = await start()
  return { ms: performance.now() - fromMs, value }
}

/** Measures the startup time on a new thread. */
async function pinnedStarts(count: number): Promise<StartTimes['pinned']> {
  const system = await ActorSystem.start()
  const actors: number[] = []
  const workers: number[] = []
  const pools: number[] = []
  for (let number = 0; number < count; number++) {
    const actor = await timed(() => system.spawn<EchoModule>(ECHO))
    actors.push(actor.ms)
    await system.stop(actor.value)
    const worker = await timed(async () => {
      const started = new Worker(READY_SCRIPT, { eval: true })
      await once(started, 'message')
      return started
    })
    workers.push(worker.ms)
    await worker.value.terminate()
    const pool = await timed(async () => {
      const made = new Piscina({ filename: POOL_TASK, minThreads: 1, maxThreads: 1 })
      await made.run(0)
      return made
    })
    pools.push(pool.ms)
    await pool.value.destroy()
  }
  await system.close()
  return { actors: median(actors), worker: median(workers), piscina: median(pools) }
}

/** Measures the startup time on an existing thread. */
async function sharedStarts(count: number): Promise<StartTimes['shared']> {
  const system = await ActorSystem.start()
  const thread = await startEchoThread()
  const samples: Record<keyof StartTimes['shared'], number[]> = { actors: [], port: [], comlink: [] }
  const starts: Record<keyof StartTimes['shared'], () => Promise<unknown>> = {
    actors: () => system.spawn<EchoModule>(ECHO, { placement: 'shared' }),
    port: () => thread.byPort(0),
    comlink: () => new thread.remote.Thing(0),
  }
  const ways = Object.keys(starts) as (keyof StartTimes['shared'])[]
  for (let number = -count; number < count; number++) {
    for (const way of ways) {
      const { ms } = await timed(starts[way])
      if (number >= 0) samples[way].push(ms * 1000)
    }
  }
  await thread.end()
  await system.close()
  return { actors: median(samples.actors), port: median(samples.port), comlink: median(samples.comlink) }
}
