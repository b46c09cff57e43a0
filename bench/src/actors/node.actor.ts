import { type ActorRef, defineActor } from 'walrus-log'
import { type Node, type Post, WORKLOADS, type WorkloadName } from './workloads.js'

export interface Driver {
  done(): void
}

/** A workload node as an actor. `meet` passes it the refs of all nodes. */
export interface NodeActor extends Node {
  meet(all: ActorRef<NodeActor>[], driver: ActorRef<Driver>): void
}

export default defineActor<NodeActor, { name: WorkloadName; self: number }>(({ args }) => {
  const tells: Node[] = []
  let refs: ActorRef<NodeActor>[] = []
  let driver: ActorRef<Driver> | undefined
  const post: Post = {
    to: (node) => tells[node],
    ready: (node) => refs[node].ready(),
    done: () => void driver!.tell.done(),
  }
  return {
    ...WORKLOADS[args.name].makeNode(args.self, post),
    meet(all: ActorRef<NodeActor>[], toDriver: ActorRef<Driver>) {
      refs = all
      driver = toDriver
      tells.push(...all.map(({ tell }) => tell.with({ onFull: 'drop' })))
    },
  } as never
})
