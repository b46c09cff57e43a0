// @ts-check
import { defineActor } from '#actors/index.js'

/** @typedef {{ spawnIn(bulkhead: string): Promise<void>, exitThread(): void }} Tenant */
/** @typedef {import('#actors/index.js').ActorRef<{ mayStop(): Promise<void>, stopped(): void }>} Porter */

/** Spawns children in bulkheads. Its `onStop` lasts until `porter` answers. */
export default defineActor(
  /** @param {import('#actors/index.js').ActorContext<Tenant, { porter: Porter }>} context */
  ({ args, spawn }) => ({
    async spawnIn(bulkhead) {
      await spawn(new URL(import.meta.url), { bulkhead, args })
    },
    exitThread: () => process.exit(1),
    async onStop() {
      await args.porter.ask.with({ timeoutMs: 600_000 }).mayStop()
      args.porter.tell.stopped()
    },
  }),
)
