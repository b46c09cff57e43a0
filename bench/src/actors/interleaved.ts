import { actorWay } from './actor-way.js'
import { startMesh } from './mesh.js'
import { piscinaWay } from './piscina-way.js'
import { type Running, WAY_NAMES, type Way, type WayName } from './way.js'
import { WORKLOADS, type WorkloadName } from './workloads.js'

const WAYS: Record<WayName, Way> = {
  actors: actorWay,
  port: (name) => startMesh(new URL('./port.worker.js', import.meta.url), name),
  comlink: (name) => startMesh(new URL('./comlink.worker.js', import.meta.url), name),
  piscina: piscinaWay,
}

/** Operations per second, by transport. */
export type Rates = Partial<Record<WayName, number>>

export interface Interleaved {
  name: WorkloadName
  slices: number
  /** Approximate length of each transport's slice. A slice of a few milliseconds would mostly measure wake-ups. */
  sliceMs: number
  /** Operations per warm-up run, and the minimum per slice. `operations / SLOW` must be at least the number of starting nodes. */
  operations: number
  /** JIT warm-up time per transport, for up to `THREADS_PER_WARM_UP` threads. */
  warmUpMs: number
}

/** `warmUpMs` is long enough to warm up this many threads. */
const THREADS_PER_WARM_UP = 3
/** Slow transports divide the number of operations by this factor. */
const SLOW = 8

const operationsOf = (way: WayName, operations: number): number =>
  way === 'actors' || way === 'port' ? operations : Math.ceil(operations / SLOW)

/** Runs the transports in turn, one slice each. Their threads stay alive, and sleep between slices. */
export async function interleavedWorkload(options: Interleaved): Promise<Rates> {
  const { name, slices, sliceMs, operations, warmUpMs } = options
  const ways = WAY_NAMES.filter((way) => way !== 'piscina' || WORKLOADS[name].tasksAtOnce !== undefined)
  const running: [WayName, Running][] = []
  const ms = new Map<WayName, number>(ways.map((way) => [way, 0]))
  const counts = new Map<WayName, number>()
  try {
    for (const way of ways) running.push([way, await WAYS[way](name)])
    // Scale the warm-up with the thread count, because each thread compiles its own code and the threads compete for cores.
    const allMs = warmUpMs * Math.max(WORKLOADS[name].threads / THREADS_PER_WARM_UP, 1)
    for (const [way, { run }] of running) {
      const count = operationsOf(way, operations)
      let lastMs = 0
      for (const untilMs = performance.now() + allMs; performance.now() < untilMs;) {
        const fromMs = performance.now()
        await run(count)
        lastMs = performance.now() - fromMs
      }
      counts.set(way, Math.max(count, Math.round((count * sliceMs) / lastMs)))
    }
    for (let slice = 0; slice < slices; slice++) {
      for (const [way, { run }] of running) {
        const fromMs = performance.now()
        await run(counts.get(way)!)
        ms.set(way, ms.get(way)! + performance.now() - fromMs)
      }
    }
  } finally {
    for (const [, { close }] of running) await close()
  }
  return Object.fromEntries([...ms].map(([way, sum]) => [way, (slices * counts.get(way)! * 1000) / sum]))
}
