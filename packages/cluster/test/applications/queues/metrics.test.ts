import { expect, test } from 'vitest'
import { QUEUE, queueStory } from './scene.js'

test('only the leader of a queue reports it, even if no client has asked for it', () =>
  queueStory(3, async (scene) => {
    const { world } = scene
    await scene.with((jobs) => jobs.add(1))
    await world.pass(5000)
    // `measure` also queries the real file system, which takes no simulated time.
    const [metrics] = await Promise.all([Promise.all(world.nodes.map(({ node }) => node!.measure())), world.pass(500)])
    const valuesOf = (wanted: string) => metrics.flat().flatMap(({ name, values }) => (name === wanted ? values : []))
    expect(valuesOf('walrus_queue_jobs').filter(({ value }) => value > 0)).toEqual([
      { labels: { queue: QUEUE, state: 'waiting' }, value: 1 },
    ])
    expect(valuesOf('walrus_queue_attempt_run_seconds')).toContainEqual({
      labels: { queue: QUEUE },
      suffix: '_count',
      value: 0,
    })
    expect(valuesOf('walrus_queue_waiting_seconds')).toEqual([
      { labels: { queue: QUEUE }, value: expect.closeTo(5, -1) },
    ])
  }))
