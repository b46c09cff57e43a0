// @ts-check
import { defineActor } from '#actors/index.js'

/**
 * Counts its starts through another actor. It can throw at a chosen start, or exit its thread while starting.
 *
 * @typedef {{ next(): number }} Starts
 * @typedef {{ exitThread(): void, ping(): number }} Late
 * @typedef {{ starts: import('#actors/index.js').ActorRef<Starts>, throwsAt?: number, exits?: boolean }} LateArgs
 */
export default defineActor(
  /** @param {import('#actors/index.js').ActorContext<Late, LateArgs>} context */
  ({ args }) => ({
    async onStart() {
      const start = await args.starts.ask.next()
      if (start === args.throwsAt) throw new Error('not yet')
      if (args.exits) process.exit(4)
    },
    exitThread: () => process.exit(1),
    ping: () => 1,
  }),
)
