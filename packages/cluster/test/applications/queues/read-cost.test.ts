// Budgets for the bytes that a node reads from its files for a queue's backlog.

import { expect, test } from 'vitest'
import { addJobs, type Backlog, drain, JOB_BYTES, SHAPES } from '../../../../actors/test/queue/backlogs.js'
import { start } from '../../world/events.js'
import { queueStory } from './scene.js'

const COUNT = 10_000

test.each([
  ['100 tenants, each added together', false],
  ['mixed due times', true],
] as const)('a node reads about its own bytes for each job: %s, restarted: %s', (shape, restarts) =>
  queueStory(1, async (scene) => {
    const { world } = scene
    const [node] = world.nodes
    await scene.with((jobs) => addJobs(jobs as Backlog, COUNT, SHAPES[shape]))
    if (restarts) {
      await world.settled('the node has stopped', world.stop(node))
      start(world, node)
      await scene.with((jobs) => jobs.counts())
    }
    const before = node.program!.bytesRead
    expect(await scene.with((jobs) => drain(jobs as Backlog, COUNT))).toBeGreaterThan(0.9)
    expect((node.program!.bytesRead - before) / COUNT).toBeLessThan(3 * JOB_BYTES)
  }),
)
