import { defineJournaledActor } from '@walrus-log/actors'
import { expect, test } from 'vitest'
import { seedsOf } from '../programs/programs.js'
import { start } from '../world/events.js'
import { World } from '../world/world.js'
import { SimulatedProcess, withProcesses } from './simulated-process.js'

interface Counter {
  add(amount: number): Promise<number>
  sum(): Promise<number>
}

const counter = defineJournaledActor({
  initial: 0,
  apply: (sum: number, amount: number) => sum + amount,
  commands: (_context, { state, persist }) => ({
    add: (amount: number) => persist(amount, (sum) => sum),
    sum: () => state(),
  }),
})

async function startCounter(world: World) {
  const process = new SimulatedProcess({ world, seeds: seedsOf(world), timeoutMs: 60_000, wakeMs: () => 0.1 })
  const run: typeof process.run = (use) => world.settled('the call completes', process.run(use))
  return run(async (walrus) => {
    const sums = await walrus.entities(counter, { topic: 'sums', partitions: 1, idleMs: 3_600_000 })
    return { process, run, ask: sums.get('a').ask as unknown as Counter }
  })
}

test('an idle shard notices a rescue of its events, so its next write does not take back a later answer', () =>
  withProcesses(async () => {
    const world = new World(1)
    await world.grow(3)
    const { process, run, ask } = await startCounter(world)
    await run(() => ask.add(1))
    await world.pass(2000)
    const [late, ...others] = world.nodes
    world.kill(late, false)
    await world.pass(10_000)
    expect(await run(() => ask.add(10))).toBe(11)

    for (const node of others) {
      world.kill(node, false)
      const { disk, id } = node
      disk.calmly(() => {
        disk.removeTree(`/data/node-${id}/sums`)
        for (const name of disk.list(`/data/node-${id}/.partitions`))
          if (/^sums(?!\.(states|answers|inbox))/.test(name)) disk.remove(`/data/node-${id}/.partitions/${name}`)
      })
    }
    for (const node of world.nodes) start(world, node)
    await world.until('all nodes serve', () => world.serving.length === 3)
    await world.pass(10_000)
    const { end } = await world.settled('the plan', world.at(late).rescue('sums', 0, null))
    await world.settled('the rescue', world.at(late).rescue('sums', 0, end))
    await world.pass(10_000)
    // The shard stores its states as it stops, so the lost event still counts.
    expect(await run(() => ask.sum())).toBe(11)
    expect(await run(() => ask.add(100))).toBe(111)
    process.kill()
    await world.pass(10_000)
    const next = await startCounter(world)
    expect(await next.run(() => next.ask.sum())).toBe(111)
  }))
