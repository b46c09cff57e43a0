import { expect, test } from 'vitest'
import { queueStory } from './scene.js'

test.for([-900_000, 900_000])("delays count on the service's clock, if that is %i ms ahead of the client's", (skewMs) =>
  queueStory(1, async (scene) => {
    const { world } = scene
    world.clock.startDateMs = Date.UTC(2030, 0)
    const { machine } = world.nodes[0].program!
    const dateMs = machine.dateMs.bind(machine)
    machine.dateMs = () => dateMs() + skewMs
    const worker = await scene.holder()
    await scene.with(async (jobs) => {
      // The first add asks for the time, and must not be overtaken meanwhile.
      const adds = [jobs.add(1, { id: 'now', afterMs: 0 }), jobs.add(2, { id: 'now' })]
      expect((await Promise.all(adds)).map(({ isNew }) => isNew)).toEqual([true, false])
      await jobs.addAll([{ input: 3, id: 'later', afterMs: 10_000 }])
    })
    await world.pass(9000)
    expect(worker.started).toEqual(['now'])
    await world.pass(2000)
    expect(worker.started).toEqual(['now', 'later'])
  }),
)
