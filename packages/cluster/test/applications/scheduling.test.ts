import type { Topic, Walrus } from '@walrus-log/actors'
import { expect, test } from 'vitest'
import { backupCluster } from '#cluster/backup/cluster-backup.js'
import { ClusterDestination } from '#cluster/client/cluster-destination.js'
import { adopt } from '#cluster/node/membership/adoption.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { seedsOf } from '../programs/programs.js'
import { numbers, sorted, valuesOf } from '../support/numbers.js'
import { start } from '../world/events.js'
import { World, type WorldNode } from '../world/world.js'
import { BACKUP_FOLDER } from './backups.js'
import { SimulatedProcess, withProcesses } from './simulated-process.js'
import { NO_LOCK } from './stopped-node.js'

const TIMEOUT_MS = 60_000

const processOf = (world: World): SimulatedProcess =>
  new SimulatedProcess({ world, seeds: seedsOf(world), timeoutMs: TIMEOUT_MS, wakeMs: () => 0.1 })

const mailsOf = (walrus: Walrus): Promise<Topic<number>> => walrus.topic('mails', { codec: 'json', partitions: 2 })

/** Runs `use` in a process that is killed afterwards. */
async function withMails<Result>(world: World, use: (mails: Topic<number>) => Promise<Result>): Promise<Result> {
  const process = processOf(world)
  const result = await world.settled(
    'the process is done',
    process.run(async (walrus) => use(await mailsOf(walrus))),
  )
  process.kill()
  return result
}

const stateOf = (world: World) =>
  withMails(world, async (mails) => ({
    values: sorted(await valuesOf(mails)),
    pending: (await mails.stats()).scheduled,
  }))

async function schedulerOf(world: World): Promise<WorldNode> {
  const { topics } = await world.settled('the status', world.at(world.serving[0]).status())
  return world.nodes[topics.find(({ name }) => name === '__walrus_scheduled')!.partitions[0].holder - 1]
}

async function clusterOf(nodes: number, seed = 1): Promise<World> {
  const world = new World(seed)
  await world.grow(nodes)
  await world.pass(2000)
  return world
}

test.each([1])('records are scheduled, cancelled and appended exactly once across failovers (seed %i)', (seed) =>
  withProcesses(async () => {
    const world = await clusterOf(3, seed)
    await withMails(world, (mails) => mails.schedule(0, { afterMs: 0 }))
    const wanted = [0]
    let isOver = false
    const process = processOf(world)
    const working = process.run(async (walrus) => {
      const mails = await mailsOf(walrus)
      for (let number = 1; !isOver; number++) {
        const { id } = await mails.schedule(number, { afterMs: [0, 20, 3000][number % 3] })
        if (number % 4 > 0 || !(await mails.cancelScheduled(id))) wanted.push(number)
      }
    })
    for (let round = 0; round < 4; round++) {
      const before = wanted.length
      await world.until('more are scheduled', () => wanted.length > before + 10)
      const node = await schedulerOf(world)
      // From now on, the node's replies do not reach the client.
      world.net.cut.add(`${node.host}>${process.host}`)
      await world.pass(30 * world.random())
      world.kill(node, round % 2 === 0)
      world.net.cut.clear()
      await world.pass(round % 2 === 0 ? 8000 : 100)
      start(world, node)
      await world.until('all nodes serve', () => world.serving.length === 3)
    }
    isOver = true
    await world.settled('the client is done', working)
    process.kill()
    await world.pass(15_000)
    expect(await stateOf(world)).toEqual({ values: wanted, pending: 0 })
  }),
)

test('each scheduled record in a backup is either appended or pending, and a cluster that adopts the backup appends the pending ones', () =>
  withProcesses(async () => {
    const world = await clusterOf(1)
    await withMails(world, (mails) => Promise.all(numbers(0, 100).map((n) => mails.schedule(n, { afterMs: 20 * n }))))
    await world.pass(500)
    const disk = new SimulatedDisk()
    const { machine } = world.program(undefined, disk)
    const backup = new Promise((resolve) =>
      machine.soon(() => {
        const cluster = new ClusterDestination(machine, seedsOf(world), TIMEOUT_MS)
        resolve(backupCluster({ machine, cluster, target: BACKUP_FOLDER, verify: false }))
      }),
    )
    await world.settled('the backup has ended', backup)
    expect((await stateOf(world)).pending).toBeGreaterThan(0)

    const adopted = new World(2)
    adopt({ fs: disk, lock: NO_LOCK, dateMs: () => 0 }, { dataDir: '/data', namespace: 'default', node: 1 })
    adopted.add(false, { disk })
    await adopted.pass(world.clock.nowMs() + 10_000)
    expect(await stateOf(adopted)).toEqual({ values: numbers(0, 100), pending: 0 })
  }))
