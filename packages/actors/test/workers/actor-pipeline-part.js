// @ts-check
import { defineActor } from '#actors/index.js'

/**
 * One thread of the pipeline in `log-many-cores.js`.
 *
 * @typedef {{ append(topic: string, source: number, count: number): Promise<void> }} PipelinePart
 */
export default defineActor(
  /** @param {import('#actors/index.js').ActorContext<PipelinePart, undefined>} context */
  ({ walrus }) => ({
    /** Writes to the partitions in turn, and keeps its lanes. */
    async append(name, source, count) {
      const topic = await walrus.topic(name)
      const producers = topic.offsets().map((_, partition) => topic.producer({ partition }))
      await Promise.all(
        Array.from({ length: count }, (_, number) => producers[number % producers.length].append({ source, number })),
      )
    },
  }),
)
