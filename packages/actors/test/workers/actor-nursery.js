// @ts-check
import { defineActor } from '#actors/index.js'
import tally from './actor-tally.js'

/**
 * Spawns large numbers of children.
 *
 * @typedef {{ fill(count: number): Promise<void>, spawnAndStop(times: number): Promise<void>, heap(): number }} Nursery
 */
export default defineActor(
  /** @param {import('#actors/index.js').ActorContext<Nursery, undefined>} context */
  ({ spawn, stop }) => ({
    async fill(count) {
      let last
      for (let child = 0; child < count; child++) last = spawn(tally, { args: { start: child } })
      // No timeout, because its timer would wake the thread later.
      await last?.ask.with({ timeoutMs: Number.POSITIVE_INFINITY }).total()
    },
    async spawnAndStop(times) {
      for (let time = 0; time < times; time++) {
        const child = spawn(tally, { args: { start: time } })
        child.tell.add(1)
        await stop(child)
      }
    },
    heap() {
      globalThis.gc?.()
      return process.memoryUsage().heapUsed
    },
  }),
)
