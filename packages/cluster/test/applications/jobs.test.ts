import { expect, test } from 'vitest'
import { addressOf, CLIENT_PORT, World } from '../world/world.js'
import { SimulatedProcess, withProcesses } from './simulated-process.js'

test('a consumer with follow: false does not wait forever for partitions that another live consumer holds', () =>
  withProcesses(async () => {
    const world = new World(1)
    await world.grow(1)
    const seeds = [{ host: addressOf(world.nodes[0].host), port: CLIENT_PORT }]
    const reads = new SimulatedProcess({ world, seeds, timeoutMs: 8000, wakeMs: () => 0.1 }).run(async (walrus) => {
      const topic = await walrus.topic('jobs', { codec: 'json', partitions: 2 })
      for (const partition of [0, 1]) await topic.producer({ partition }).append(partition)
      const first = await topic.consumer('g', { follow: false }).read(10)
      const second = await topic.consumer('g', { follow: false }).read(10)
      return [first.length, second.length]
    })
    expect(await world.settled('both have read', reads)).toEqual([2, 0])
  }))
