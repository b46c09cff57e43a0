import { type ActorDefinition, type ActorRef, defineActor } from 'walrus-log'

export interface Sum {
  done(sum: number): void
}

export interface SkynetArgs {
  first: number
  size: number
  to: ActorRef<Sum>
  /** Whether to spread this actor's children over the shared threads. Deeper descendants stay on their parent's thread. */
  isSpread?: boolean
}

type Module = typeof import('./skynet.actor.js')

const BRANCHES = Array.from({ length: 10 }, (_, branch) => branch)
const URL_OF_THIS = new URL(import.meta.url)
const SPREAD = { placement: 'shared', spread: true } as const

/** A tree of actors with `size` leaves. Each actor reports a number and stops. A leaf reports its own number; a parent, its children's sum. */
const skynet: ActorDefinition<Sum, SkynetArgs> = defineActor<Sum, SkynetArgs>(({ args, self, spawn, stop }) => {
  const { first, size, to, isSpread } = args
  let left = BRANCHES.length
  let sum = 0
  const report = (value: number): void => {
    to.tell.done(value)
    stop()
  }
  const part = size / BRANCHES.length
  const argsOf = (branch: number): SkynetArgs => ({ first: first + branch * part, size: part, to: self })
  return {
    onStart() {
      if (size === 1) return report(first)
      if (isSpread)
        return Promise.all(BRANCHES.map((branch) => spawn<Module>(URL_OF_THIS, { ...SPREAD, args: argsOf(branch) })))
      for (const branch of BRANCHES) void spawn(skynet, { args: argsOf(branch) })
      return undefined
    },
    done(value) {
      sum += value
      if (--left === 0) report(sum)
    },
  }
})

export default skynet
