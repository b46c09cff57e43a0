import type { Topic } from '@walrus-log/actors'
import { SCHEDULE_TOPIC } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { seedsOf } from '../programs/programs.js'
import { numbers, sorted, valuesOf } from '../support/numbers.js'
import { start } from '../world/events.js'
import { World } from '../world/world.js'
import { SimulatedProcess, withProcesses } from './simulated-process.js'

/** Runs `use` in a process that is killed afterwards. */
async function withMails<Result>(world: World, use: (mails: Topic<number>) => Promise<Result>): Promise<Result> {
  const process = new SimulatedProcess({ world, seeds: seedsOf(world), timeoutMs: 60_000, wakeMs: () => 0.1 })
  const result = await world.settled(
    'the process is done',
    process.run(async (walrus) => use(await walrus.topic('mails', { codec: 'json', partitions: 3 }))),
  )
  process.kill()
  return result
}

const stateOf = (world: World) =>
  withMails(world, async (mails) => ({
    values: sorted(await valuesOf(mails)),
    pending: (await mails.stats()).scheduled,
  }))

test('after a rescue of the schedule topic, no record is appended twice and pending records are appended when due', () =>
  withProcesses(async () => {
    const world = new World(1)
    await world.grow(3)
    await world.pass(2000)
    const optionsOf = (n: number) => ({ afterMs: n < 30 ? 5000 + 50 * n : 60_000, headers: { n } })
    await withMails(world, (mails) => Promise.all(numbers(0, 40).map((n) => mails.schedule(n, optionsOf(n)))))
    await world.pass(2000)
    const [late, ...others] = world.nodes
    world.kill(late, false)
    await world.pass(15_000)
    expect(await stateOf(world)).toEqual({ values: numbers(0, 30), pending: 10 })

    for (const node of others) {
      world.kill(node, false)
      const { disk, id } = node
      disk.calmly(() => {
        disk.removeTree(`/data/node-${id}/${SCHEDULE_TOPIC}`)
        for (const name of disk.list(`/data/node-${id}/.partitions`))
          if (name.startsWith(SCHEDULE_TOPIC)) disk.remove(`/data/node-${id}/.partitions/${name}`)
      })
    }
    for (const node of world.nodes) start(world, node)
    await world.until('all nodes serve', () => world.serving.length === 3)
    await world.pass(10_000)
    const { end } = await world.settled('the plan', world.at(late).rescue(SCHEDULE_TOPIC, 0, null))
    await world.settled('the rescue', world.at(late).rescue(SCHEDULE_TOPIC, 0, end))
    await world.pass(5000)
    expect(await stateOf(world)).toEqual({ values: numbers(0, 30), pending: 10 })
    await world.pass(40_000)
    expect(await stateOf(world)).toEqual({ values: numbers(0, 40), pending: 0 })
  }))
