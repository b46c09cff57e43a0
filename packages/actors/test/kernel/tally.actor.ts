import { type ActorRef, defineActor } from 'walrus-log'

export interface Tally {
  add(n: number): void
  total(): number
  later(word?: string): Promise<string>
  introduce(other: ActorRef<Tally>): void
  readonly version: number
}

export default defineActor<Omit<Tally, 'version'>, { start: number }>(({ args }) => {
  let n = args.start
  return {
    add(by) {
      n += by
    },
    total: () => n,
    later: async (word = 'none') => word,
    introduce(other) {
      other.tell.add(n)
    },
  }
})
