import { expect, test } from 'vitest'
import { collectGarbage } from '../../../core/test/support/collect-garbage.js'
import { measured } from '../../../core/test/support/measured.js'
import { timesOf } from '../../../core/test/support/stride.js'
import { isClusterHealthy } from './checks.js'
import { newLedger, Traffic } from './clients.js'
import { World } from './world.js'

const MINUTE_MS = 60_000
/** Extends the outage to an hour under `npm run faults torture -- --exhaustive --only world`. */
const LATER_MINUTES = timesOf(1, 55)
/** The heap growth allowed for data that the simulation itself retains: the clients' entries, on three disks. */
const KEPT_BYTES_MAX = 8 * 1024 * 1024

/** Advances time by `count` minutes. Returns the number of events, and the heap size afterwards. */
async function minutes(world: World, count: number): Promise<{ events: number; heapBytes: number }> {
  const before = world.events
  await world.pass(count * MINUTE_MS)
  collectGarbage()
  return { events: world.events - before, heapBytes: process.memoryUsage().heapUsed }
}

async function clusterOfThree(seed: number): Promise<World> {
  const world = new World(seed)
  for (let count = 0; count < 3; count++) world.add()
  await world.until('all nodes serve', () => world.nodes.every(({ node }) => node !== undefined))
  return world
}

test.each([
  ['one node of three', 1],
  ['a majority', 2],
])('the work and memory of the remaining nodes do not grow while %s is down for a long time', async (_what, silent) => {
  const world = await clusterOfThree(silent)
  const ledger = newLedger('trips')
  const traffic = new Traffic(world, ledger)
  traffic.write(1000)
  traffic.read(1000)
  await world.pass(5000)
  for (const node of world.nodes.slice(0, silent)) world.kill(node, true)
  await minutes(world, 1)
  const early = await minutes(world, 1)
  await minutes(world, LATER_MINUTES)
  const late = await minutes(world, 1)
  expect(late.events).toBeLessThan(1.2 * early.events)
  measured('heap bytes that an outage adds', late.heapBytes - early.heapBytes, KEPT_BYTES_MAX)
  for (const node of world.nodes) world.start(node)
  await world.until('the cluster is healthy', () => world.settled('the status', isClusterHealthy(world)))
})
