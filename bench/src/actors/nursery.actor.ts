import { type ActorRef, defineActor } from 'walrus-log'

interface Counter {
  add(by: number): void
  total(): number
}

/** Spawns many idle children on its own thread. */
export interface Nursery {
  /** Spawns children until there are `count`, and resolves once each has replied. */
  grow(count: number): Promise<void>
  /** This thread's heap usage after a garbage collection. */
  heapBytes(): number
}

const counter = defineActor<Counter>(() => {
  let total = 0
  return {
    add(by) {
      total += by
    },
    total: () => total,
  }
})

/** Asks in flight. */
const AT_ONCE = 1_000

export default defineActor<Nursery>(({ spawn }) => {
  const all: ActorRef<Counter>[] = []
  return {
    async grow(count) {
      while (all.length < count) {
        const children = Array.from({ length: Math.min(AT_ONCE, count - all.length) }, () => spawn(counter))
        await Promise.all(children.map((ref) => ref.ask.total()))
        all.push(...children)
      }
    },
    heapBytes() {
      globalThis.gc!()
      return process.memoryUsage().heapUsed
    },
  }
})
