import { describe, expect, test } from 'vitest'
import type { WorldNode } from '../../world/world.js'
import { QUEUE, type QueueScene, queueStory } from './scene.js'

type Fault = (scene: QueueScene, leader: WorldNode) => unknown

describe('a worker keeps its jobs, and an idle one gets new jobs, after the leader', () => {
  test.each<[string, Fault]>([
    ['is killed', ({ world }, leader) => world.kill(leader, false)],
    ['loses power', ({ world }, leader) => world.kill(leader, true)],
    ['is frozen', ({ world }, leader) => world.pause(leader)],
    ['is cut off from the other nodes', (scene, leader) => scene.isolate(leader)],
    ['is stopped', ({ world }, leader) => world.settled('it has stopped', world.stop(leader))],
    ['moves its replica to another thread', ({ world }) => world.moveAll(`${QUEUE}/0`, 1)],
  ])('%s', (_, fault) =>
    queueStory(
      3,
      async (scene) => {
        const { world } = scene
        const busy = await scene.holder(2)
        await scene.add('a', 'b')
        await world.until('both run', () => busy.started.length === 2)
        const idle = await scene.holder()
        const [leader, { lease }] = [await scene.leader(), await scene.partition()]
        await fault(scene, leader)
        // The add starts the new service, and with it the count of the workers' silence.
        await scene.add('c')
        await world.until('the idle worker has the job', () => idle.started.length > 0, 10_000)
        await world.pass(20_000)
        expect((await scene.partition(world.nodes.find((node) => node !== leader))).lease).toBeGreaterThan(lease)
        expect([busy.started, busy.aborted, idle.started]).toEqual([['a', 'b'], [], ['c']])
        await busy.finish()
        await idle.finish()
        expect(await scene.results('a', 'b', 'c')).toEqual(['a', 'b', 'c'])
      },
      { threads: 2 },
    ),
  )
})
