import type { Walrus } from '@walrus-log/actors'
import { expect, onTestFinished, test, vi } from 'vitest'
import { backupCluster } from '#cluster/backup/cluster-backup.js'
import { ClusterDestination } from '#cluster/client/cluster-destination.js'
import { NodeTransactionPort } from '#cluster/node/api/transactions.js'
import { adopt } from '#cluster/node/membership/adoption.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { seedsOf } from '../programs/programs.js'
import { appendNumbers, numbers, valuesOf } from '../support/numbers.js'
import { firstOnDisk, TIERED, TOPIC } from '../world/tier-client.js'
import { World } from '../world/world.js'
import { WorldStore } from '../world/world-store.js'
import { BACKUP_FOLDER } from './backups.js'
import { SimulatedProcess, withProcesses } from './simulated-process.js'
import { NO_LOCK } from './stopped-node.js'

const TIMEOUT_MS = 60_000
const [APPLIED, COMMITTED, INPUTS] = [30, 31, 40]

/** Runs `use` in a process that is killed afterwards. */
async function run<Result>(world: World, use: (walrus: Walrus) => Promise<Result>): Promise<Result> {
  const process = new SimulatedProcess({ world, seeds: seedsOf(world), timeoutMs: TIMEOUT_MS, wakeMs: () => 0.1 })
  const result = await world.settled('the process is done', process.run(use))
  process.kill()
  return result
}

/** Copies the inputs below `to`, one per transaction. */
async function copyUpTo(walrus: Walrus, to: number): Promise<void> {
  const [inputs, outputs] = [await walrus.topic<number>('inputs'), await walrus.topic<string>(TOPIC)]
  await inputs
    .consumer('copying', { follow: false, to })
    .transform(({ value }, tx) => tx.append(outputs, `${value}`), { recordsMax: 1 })
}

const outputsOf = (world: World): Promise<number[]> =>
  run(world, async (walrus) => (await valuesOf(await walrus.topic<string>(TOPIC))).map(Number))

/** Leaves the world with one commit that it cannot apply. Returns a function that lets coordinators append again. */
async function commitWithoutApplying(world: World, settings: object): Promise<() => void> {
  let isBlocked = false
  const { openWriter } = NodeTransactionPort.prototype
  const spy = vi.spyOn(NodeTransactionPort.prototype, 'openWriter')
  onTestFinished(() => spy.mockRestore())
  spy.mockImplementation(async function (this: NodeTransactionPort, target) {
    const writer = await openWriter.call(this, target)
    return { ...writer, append: (...args) => (isBlocked ? new Promise(() => {}) : writer.append(...args)) }
  })
  await run(world, async (walrus) => {
    await walrus.topic(TOPIC, settings)
    await appendNumbers(await walrus.topic('inputs', { codec: 'json' }), 0, INPUTS)
    await copyUpTo(walrus, APPLIED)
  })
  isBlocked = true
  await run(world, async (walrus) => {
    copyUpTo(walrus, COMMITTED).catch(() => {})
    const inputs = await walrus.topic('inputs')
    while ((await inputs.describeGroup('copying')).lag > INPUTS - COMMITTED);
  })
  await world.pass(5000)
  expect(await outputsOf(world)).toEqual(numbers(0, APPLIED))
  return () => spy.mockRestore()
}

async function expectCompleted(world: World): Promise<void> {
  await world.pass(10_000)
  expect(await outputsOf(world)).toEqual(numbers(0, COMMITTED))
  await run(world, (walrus) => copyUpTo(walrus, INPUTS))
  expect(await outputsOf(world)).toEqual(numbers(0, INPUTS))
}

function adopted(world: World, disk: SimulatedDisk): World {
  adopt({ fs: disk, lock: NO_LOCK, dateMs: () => 0 }, { dataDir: '/data', namespace: 'default', node: 1 })
  const successor = world.successor()
  successor.add(false, { disk })
  return successor
}

test('an unapplied commit is completed by a cluster that adopts a backup', () =>
  withProcesses(async () => {
    const world = new World(1)
    await world.grow(3)
    const unblock = await commitWithoutApplying(world, { codec: 'utf8' })
    const disk = new SimulatedDisk()
    const { machine } = world.program(undefined, disk)
    const backup = new Promise((resolve) =>
      machine.soon(() => {
        const cluster = new ClusterDestination(machine, seedsOf(world), TIMEOUT_MS)
        resolve(backupCluster({ machine, cluster, target: BACKUP_FOLDER, verify: true }))
      }),
    )
    await world.settled('the backup has ended', backup)
    unblock()
    await expectCompleted(adopted(world, disk))
  }))

test.each(['takes over the store', "adopts the backup of a tiered node's folder"])(
  'an unapplied commit is completed by a cluster that %s',
  (how) =>
    withProcesses(async () => {
      const world = new World(1)
      const store = new WorldStore(world)
      await world.grow(1)
      const unblock = await commitWithoutApplying(world, TIERED)
      const [node] = world.nodes
      expect(firstOnDisk(node)).toBeGreaterThan(0)
      world.kill(node, false)
      unblock()
      if (how === 'takes over the store') {
        const { world: copy } = store.startCopy([node.disk])
        await copy.until('the node serves', () => copy.serving.length === 1)
        await copy.settled('the takeover', copy.at(copy.nodes[0]).takeOverStore(false))
        return expectCompleted(copy)
      }
      await store.backUp(node)
      node.disk.removeTree('/data')
      node.disk.rename('/backup', '/data')
      await expectCompleted(adopted(world, node.disk))
    }),
)
