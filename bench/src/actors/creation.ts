import { MessageChannel } from 'node:worker_threads'
import { Piscina } from 'piscina'
import { ActorSystem, defineActor } from 'walrus-log'
import { expose, nodeEndpoint, wrap } from './comlink.js'
import type { Rates } from './interleaved.js'
import { POOL_TASK } from './piscina-way.js'
import type { WayName } from './way.js'
import { compute } from './workloads.js'

interface Once {
  work(theta: number): void
}

/** Savina's fork-join creation benchmark: each actor does one computation and stops. The actors all run on this thread. */
export async function interleavedCreation({ slices, actors }: { slices: number; actors: number }): Promise<Rates> {
  const system = await ActorSystem.start()
  const pool = new Piscina({ filename: POOL_TASK, minThreads: 1, maxThreads: 1 })
  const forms: Record<WayName, (count: number) => Promise<void>> = {
    actors: (count) => byActors(system, count),
    port: byPorts,
    comlink: byComlink,
    piscina: async (count) => {
      await Promise.all(Array.from({ length: count }, (_, number) => pool.run(number + 0.5)))
    },
  }
  const ms: Record<WayName, number> = { actors: 0, port: 0, comlink: 0, piscina: 0 }
  const ways = Object.keys(forms) as WayName[]
  for (let slice = -1; slice < slices; slice++) {
    for (const way of ways) {
      const fromMs = performance.now()
      await forms[way](actors)
      if (slice >= 0) ms[way] += performance.now() - fromMs
    }
  }
  await pool.destroy()
  await system.close()
  return Object.fromEntries(ways.map((way) => [way, (slices * actors * 1000) / ms[way]]))
}

function byActors(system: ActorSystem, count: number): Promise<void> {
  return new Promise((resolve) => {
    let left = count
    const once = defineActor<Once>(({ stop }) => ({
      work(theta) {
        compute(theta)
        stop()
      },
      onStop() {
        if (--left > 0) return
        system.unref()
        resolve()
      },
    }))
    system.ref()
    for (let number = 0; number < count; number++) system.spawn(once).tell.work(number + 0.5)
  })
}

/** Uses a channel per actor, because that is the closest equivalent of an actor with its own address. */
function byPorts(count: number): Promise<void> {
  return new Promise((resolve) => {
    let left = count
    for (let number = 0; number < count; number++) {
      const { port1, port2 } = new MessageChannel()
      port2.on('message', (theta) => {
        compute(theta)
        port2.close()
        if (--left === 0) resolve()
      })
      port1.postMessage(number + 0.5)
    }
  })
}

async function byComlink(count: number): Promise<void> {
  const calls: Promise<void>[] = []
  for (let number = 0; number < count; number++) {
    const { port1, port2 } = new MessageChannel()
    expose({ work: (theta: number) => void compute(theta) } satisfies Once, nodeEndpoint(port2))
    const remote = wrap<Once>(nodeEndpoint(port1))
    calls.push(remote.work(number + 0.5).then(() => port1.close()))
  }
  await Promise.all(calls)
}
