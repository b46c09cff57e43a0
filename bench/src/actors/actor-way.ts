import { type ActorRef, ActorSystem, defineActor } from 'walrus-log'
import type { Driver, NodeActor } from './node.actor.js'
import { shareOf, type Way } from './way.js'
import { WORKLOADS } from './workloads.js'

const NODE = new URL('./node.actor.js', import.meta.url)

type NodeModule = typeof import('./node.actor.js')

/** Runs a workload on actors, using only the public API. Messages are sent with `tell`. */
export const actorWay: Way = async (name) => {
  const { nodes, threads, placement, starters, dones } = WORKLOADS[name]
  let left = 0
  let resolve: () => void = () => {}
  let reject: (error: Error) => void = () => {}
  const system = await ActorSystem.start({
    sharedThreadsMax: threads,
    onEvent: (event) => {
      if (event.type === 'failed') reject(event.error)
    },
  })
  const driver = system.spawn(
    defineActor<Driver>(() => ({
      done() {
        if (--left === 0) resolve()
      },
    })),
  )
  const refs: ActorRef<NodeActor>[] = []
  for (let self = 0; self < nodes; self++) {
    refs.push((await system.spawn<NodeModule>(NODE, { placement, args: { name, self } })) as ActorRef<NodeActor>)
  }
  for (const ref of refs) await ref.ask.meet(refs, driver)
  return {
    async run(count) {
      left = dones
      const isDone = new Promise<void>((settle, fail) => {
        resolve = settle
        reject = fail
      })
      system.ref()
      for (let starter = 0; starter < starters; starter++) {
        refs[nodes - 1 - starter].tell.start(shareOf(count, starters))
      }
      await isDone
      system.unref()
    },
    close: () => system.close(),
  }
}
