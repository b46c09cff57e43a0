// @ts-check
import { defineActor } from '#actors/index.js'

/**
 * Watches and asks an actor in another thread. Neither actor runs in the opener's thread.
 *
 * @typedef {import('#actors/index.js').End} End
 * @typedef {import('#actors/index.js').ActorRef<import('./actor-ends.js').Ends>} EndsRef
 * @typedef {{
 *   watchToItsEnd(ref: EndsRef): Promise<{ reason: string, message: string | undefined, asked: string }>,
 *   killIt(ref: import('#actors/index.js').ActorRef<object>): Promise<string>
 * }} Watcher
 */
export default defineActor(
  /** @param {import('#actors/index.js').ActorContext<Watcher, undefined>} context */
  (context) => {
    /** @type {(end: End) => void} */
    let onEnd = () => {}
    return {
      async watchToItsEnd(ref) {
        /** @type {Promise<End>} */
        const ended = new Promise((resolve) => {
          onEnd = resolve
        })
        context.watch(ref)
        ref.tell.uncaught()
        const asked = ref.ask
          .with({ timeoutMs: 60_000 })
          .hang()
          .then(
            () => 'answered',
            (/** @type {{ code: string }} */ error) => error.code,
          )
        const { reason, error } = await ended
        return { reason, message: error?.message, asked: await asked }
      },
      killIt: async (ref) => (await context.kill(ref)).reason,
      /** @param {import('#actors/index.js').ActorRef<object>} _ref @param {End} end */
      onEnded: (_ref, end) => onEnd(end),
    }
  },
  { reentrant: true },
)
