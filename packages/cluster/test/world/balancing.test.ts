import { encodeBatch, needsClusterBackup, PartitionLog, segmentBases, TopicStore, verifyLog } from '@walrus-log/core'
import { expect, onTestFinished, test, vi } from 'vitest'
import { FLAPPING_FAILURES } from '#cluster/balancing/node-watch.js'
import { STUCK_MS } from '#cluster/balancing/schedule.js'
import { Links } from '#cluster/net/links.js'
import { adopt } from '#cluster/node/membership/adoption.js'
import { UNUSED_MS } from '#cluster/node/moved-replicas.js'
import { Replicas } from '#cluster/node/replicas.js'
import { randomOf } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { trim } from '../applications/stopped-node.js'
import { append, ConnectedProgram } from '../programs/connected-program.js'
import { settingOf } from '../programs/programs.js'
import { requireBalanced, setBalancing, untilBalanced } from './balance.js'
import { isClusterHealthy } from './checks.js'
import type { Ways } from './program.js'
import { Rules } from './rules.js'
import { World, type WorldNode } from './world.js'

const PARTITIONS = 12

/** One node per character of `zones`; `-` means no zone. */
async function worldOf(zones: string, ways: Partial<Ways> = {}): Promise<World> {
  const world = new World(1)
  Object.assign(world.ways, { leaseEntriesMax: 1_000_000 }, ways)
  world.rules = new Rules()
  for (const zone of zones) await join(world, zone)
  await world.pass(2000)
  return world
}

async function join(world: World, zone = '-'): Promise<WorldNode> {
  const node = world.add(false, { flags: zone === '-' ? {} : { zone } })
  await world.until('the node serves', () => node.node !== undefined)
  return node
}

/** A client of the topic `orders`. */
async function sceneOf(world: World, partitions = PARTITIONS, copies = 3) {
  const done = <Value>(promise: Promise<Value>): Promise<Value> => world.settled('the call completes', promise)
  const client = new ConnectedProgram(settingOf(world, 10_000))
  onTestFinished(() => client.log.kill())
  const topic = await done(client.open('orders', { partitions, copies }))
  const all = Array.from({ length: partitions }, (_, partition) => partition)
  const placements = async () =>
    (await done(world.at(world.serving[0]).status())).topics.find(({ name }) => name === 'orders')!.partitions
  /** Runs `action` while writing to all partitions. Asserts that all appends succeed and are read back in order. Returns the highest latency. */
  const underLoad = async (action: () => Promise<unknown>, pauseMs = 600): Promise<number> => {
    let [isOver, waitMsMax] = [false, 0]
    const writing = all.map(async (partition) => {
      const producer = topic.producer({ partition })
      const sent: string[] = []
      const outcomes: (number | Error)[] = []
      while (!isOver) {
        const sentMs = world.clock.nowMs()
        sent.push(`${partition} ${sentMs}`)
        outcomes.push(await append(producer, sent.at(-1)!))
        waitMsMax = Math.max(waitMsMax, world.clock.nowMs() - sentMs)
        await client.pause(world.random() * 2 * pauseMs)
      }
      expect(outcomes.filter((outcome) => outcome instanceof Error)).toEqual([])
      expect((await client.read(topic, partition)).slice(-sent.length)).toEqual(sent)
    })
    await world.pass(1000)
    await action()
    isOver = true
    await done(Promise.all(writing))
    return waitMsMax
  }
  /** The partitions for which the node has segment files. */
  const storedOn = ({ id, disk }: WorldNode): number[] =>
    all.filter((partition) => {
      const directory = `/data/node-${id}/orders/${partition}`
      return disk.exists(directory) && segmentBases(disk.list(directory)).length > 0
    })
  const counts = async () => (await untilBalanced(world)).nodes.map(({ replicas, leases }) => `${replicas}/${leases}`)
  const read = () => done(client.read(topic, 0))
  const write = () => done(Promise.all(all.map((partition) => append(topic.producer({ partition }), 'x'))))
  return { done, topic, placements, write, underLoad, storedOn, counts, read }
}

const requireWell = (world: World): Promise<void> =>
  world.until('the cluster is healthy', () => world.settled('the status', isClusterHealthy(world)))

test('a joining node gets its share of replicas, the others free their disk space, and the cluster becomes idle', async () => {
  const world = await worldOf('---')
  const { placements, underLoad, storedOn, counts } = await sceneOf(world)
  const waitMs = await underLoad(async () => {
    await join(world)
    expect(await counts()).toEqual(['9/3', '9/3', '9/3', '9/3'])
  })
  expect(waitMs).toBeLessThan(250)
  await world.pass(UNUSED_MS + 3000)
  const before = await placements()
  for (const node of world.nodes) {
    const own = before.filter(({ copies }) => copies.includes(node.id)).map(({ partition }) => partition)
    // A backup must not mistake the remains of a moved replica for an empty partition.
    expect(() => needsClusterBackup(node.disk, `/data/node-${node.id}`)).toThrow('has no replica of partitions')
    expect(storedOn(node)).toEqual(own)
  }
  const calls = (): number[] => world.nodes.map(({ disk }) => disk.calls)
  const callsBefore = calls()
  await world.pass(2 * UNUSED_MS)
  expect(calls()).toEqual(callsBefore)
  expect(await placements()).toEqual(before)
  const [first] = world.nodes
  await world.settled('it stops', world.stop(first))
  const reports = verifyLog({ fs: first.disk, directory: '/data/node-1', nowMs: 0 })
  expect([...reports].flatMap((report) => [report, ...report.partitions]).flatMap(({ findings }) => findings)).toEqual(
    [],
  )
  // A trim skips the folders of the replicas that have moved away.
  const kept = storedOn(first)
  expect(trim(first, 'orders').map(({ partition }) => partition)).toEqual(kept)
})

test('a drained node is emptied evenly, and gets its share back when the drain is undone', async () => {
  const world = await worldOf('----')
  const { done, underLoad, storedOn, counts } = await sceneOf(world)
  await underLoad(async () => {
    await done(world.at(world.nodes[0]).drain(2))
    expect(await counts()).toEqual(['12/4', '0/0', '12/4', '12/4'])
    await world.until('its disk is free', () => storedOn(world.nodes[1]).length === 0)
    await done(world.at(world.nodes[0]).undoDrain(2))
    expect(await counts()).toEqual(['9/3', '9/3', '9/3', '9/3'])
  })
})

test('a drain without a spare node finishes once the replica count is lowered', async () => {
  const world = await worldOf('---')
  const { done, underLoad, counts } = await sceneOf(world, 2)
  await underLoad(async () => {
    await done(world.at(world.nodes[0]).drain(3))
    await world.pass(3000)
    await sceneOf(world, 2, 2)
    await world.pass(3000)
    expect(await counts()).toEqual(['2/1', '2/1', '0/0'])
  })
})

test('a rolling restart moves no replica, and leaves the leases evenly spread', async () => {
  const world = await worldOf('----')
  const { done, placements, underLoad, counts } = await sceneOf(world)
  const replicas = async () => (await placements()).map(({ copies }) => copies.toSorted())
  const before = await replicas()
  await underLoad(async () => {
    for (const node of world.nodes) {
      await done(world.stop(node))
      await world.pass(2000)
      world.start(node)
      await world.until('the node serves', () => node.node !== undefined)
      await requireWell(world)
    }
    expect(await counts()).toEqual(['9/3', '9/3', '9/3', '9/3'])
  })
  expect(await replicas()).toEqual(before)
})

test('leases do not keep returning to a node whose disk stalls at each write', async () => {
  const world = await worldOf('---')
  const { placements, write } = await sceneOf(world, 3)
  await write()
  world.nodes[0].slowMs = 8000
  for (let count = 0; count < FLAPPING_FAILURES; count++) {
    await world.pass(8000)
    await write()
  }
  await world.pass(15_000)
  expect((await placements()).map(({ holder: leader }) => leader)).not.toContain(1)
})

test('a drain chooses another target node if the leader cannot reach the first one', async () => {
  const world = await worldOf('---')
  const { done, placements, write } = await sceneOf(world, 3, 1)
  await write()
  const [drained, empty] = [world.nodes[1], await join(world)]
  const isDrained = async () => (await placements()).every(({ copies }) => !copies.includes(drained.id))
  world.net.cut.add(`${drained.host}>${empty.host}`).add(`${empty.host}>${drained.host}`)
  await done(world.at(world.nodes[0]).drain(drained.id))
  await world.pass(STUCK_MS - 1000)
  expect(await isDrained()).toBe(false)
  await world.until('it is drained', isDrained, 15_000)
})

test('the leases of an adopted log spread over the nodes that join it', async () => {
  const disk = new SimulatedDisk(randomOf(1))
  new TopicStore(disk, '/data/default').open('orders', { partitions: 6, codec: 'utf8' }, { durability: 'disk' }, 0)
  for (let partition = 0; partition < 6; partition++) {
    const place = { fs: disk, directory: `/data/default/orders/${partition}`, partition }
    const log = PartitionLog.open({ ...place, segmentBytes: 4096, segmentEntries: 5, recovery: 'strict', now: () => 0 })
    const origin = { producerId: 1, producerEpoch: 0, sequenceFirst: 0, timestampMs: 0 }
    log.appendBatch(encodeBatch([{ value: Buffer.from('old') }], origin).region, 0)
    log.sync()
    log.close()
  }
  const machine = { fs: disk, lock: () => ({ release() {} }), dateMs: () => 0 }
  adopt(machine, { dataDir: '/data', namespace: 'default', node: 1 })
  const world = new World(1)
  world.add(false, { disk })
  await world.grow(1)
  const { underLoad, counts } = await sceneOf(world, 6)
  await underLoad(async () => {
    await world.grow(3)
    expect(await counts()).toEqual(['6/2', '6/2', '6/2'])
  })
})

test('replicas move into a new zone, including those of the cursor topic', async () => {
  const world = await worldOf('aab')
  const { done, placements, underLoad } = await sceneOf(world, 4)
  await done(world.nodes[0].node!.parts.text.get('orders', new AbortController().signal))
  await underLoad(async () => {
    await join(world, 'c')
    await requireBalanced(world)
  })
  for (const { copies } of await placements()) expect(copies).toEqual(expect.arrayContaining([3, 4]))
  const { nodes, topics } = await done(world.at(world.nodes[0]).status())
  expect(nodes).toMatchObject([{ zone: 'a' }, { zone: 'a' }, { zone: 'b' }, { zone: 'c' }])
  expect(topics.map(({ name }) => name)).toContain('__cursors')
})

test("a partition moves into a new zone even if its leader restarts after reaching the lease's entry limit", async () => {
  // Lease checks are so rare that the lease does not rotate during the test.
  const world = await worldOf('aab', { leaseEntriesMax: 1, leaseCheckMs: 600_000 })
  const { placements, write } = await sceneOf(world, 1)
  await write()
  await join(world, 'c')
  const leader = world.nodes[(await placements())[0].holder - 1]
  world.kill(leader, true)
  world.start(leader)
  await world.until('the node serves', () => leader.node !== undefined)
  await untilBalanced(world)
  expect((await placements())[0].copies).toContain(4)
})

test('with balancing off, new topics and replacements still respect zones, and nothing else moves', async () => {
  const world = await worldOf('aabbcc')
  await setBalancing(world, false)
  const { done, placements } = await sceneOf(world, 6)
  const zones = async () =>
    (await placements()).map(({ copies }) =>
      copies
        .map((id) => 'aabbccd'[id - 1])
        .sort()
        .join(''),
    )
  expect(await zones()).toEqual(Array(6).fill('abc'))
  await done(world.at(world.nodes[0]).drain(6))
  await world.until('it is drained', async () => (await placements()).every(({ copies }) => !copies.includes(6)))
  await join(world, 'd')
  await world.pass(8000)
  expect(await zones()).toEqual(Array(6).fill('abc'))
  await setBalancing(world, true)
  expect((await untilBalanced(world)).nodes.at(-1)!.replicas).toBe(3)
})

test('a replica is kept until its replacement has caught up, and the next planner finishes the move', async () => {
  const world = await worldOf('---')
  const { placements, underLoad, storedOn, counts } = await sceneOf(world, 4)
  await underLoad(() => world.pass(1000))
  const before = await placements()
  const slow = await join(world)
  slow.slowMs = 3 * UNUSED_MS
  const calls: string[] = []
  slow.disk.trace = (call) => calls.push(call)
  await world.pass(2.5 * UNUSED_MS)
  slow.disk.trace = undefined
  expect(storedOn(slow)).toHaveLength(3)
  expect(calls.filter((call) => /remove.*\.log$/.test(call))).toEqual([])
  expect((await placements()).map(({ copies }) => copies)).toEqual(before.map(({ copies }) => copies))
  slow.slowMs = 0
  world.kill(world.nodes[0], true)
  await world.until(
    'the others are balanced',
    async () => (await placements()).some(({ copies }) => copies.includes(4)),
    90_000,
  )
  world.start(world.nodes[0])
  await world.until('the node serves', () => world.serving.length === 4)
  expect(await counts()).toEqual(['3/1', '3/1', '3/1', '3/1'])
})

test('a replica that moves back to its former node keeps its records, even if its replies to the leader are delayed', async () => {
  const world = await worldOf('---')
  const { done, placements, underLoad, read } = await sceneOf(world, 1, 1)
  await underLoad(() => world.pass(1000))
  const [values, [{ holder: former }]] = [await read(), await placements()]
  const operator = world.at(world.nodes[0])
  await done(operator.drain(former))
  await untilBalanced(world)
  const { send } = Links.prototype
  const delayed: (() => boolean)[] = []
  const spy = vi.spyOn(Links.prototype, 'send').mockImplementation(function (this: Links, node, message) {
    const sendNow = (): boolean => send.call(this, node, message)
    return message.to === 'copy' && message.message.type === 'fed' ? delayed.push(sendNow) > 0 : sendNow()
  })
  onTestFinished(() => spy.mockRestore())
  await done(operator.undoDrain(former))
  const [{ holder: leader }] = await placements()
  for (const id of [6 - former - leader, leader]) await done(operator.drain(id))
  await world.pass(1.5 * UNUSED_MS)
  spy.mockRestore()
  for (const sendNow of delayed) sendNow()
  await world.pass(3 * UNUSED_MS)
  expect((await placements())[0]).toMatchObject({ copies: [former], next: values.length })
  expect(await read()).toEqual(values)
})

test('a former replica keeps its records while a current replica is down, and later removes them even if it has restarted', async () => {
  const world = await worldOf('----')
  const { done, placements, underLoad, storedOn } = await sceneOf(world, 1)
  await underLoad(() => world.pass(1000))
  const former = world.nodes[(await placements())[0].holder - 1]
  await done(world.at(former).drain(former.id))
  await untilBalanced(world)
  const [{ copies, holder: leader }] = await placements()
  const down = world.nodes[copies.find((id) => id !== leader)! - 1]
  world.kill(down, false)
  await world.pass(2.5 * UNUSED_MS)
  expect(storedOn(former)).toEqual([0])
  world.kill(former, true)
  for (const node of [down, former]) world.start(node)
  await world.until('its disk is free', () => storedOn(former).length === 0)
})

test('a node removes nothing before it has caught up with the metadata', async () => {
  const world = await worldOf('---')
  const { done, placements, underLoad, storedOn } = await sceneOf(world, 1, 1)
  await underLoad(() => world.pass(1000))
  const former = world.nodes[(await placements())[0].holder - 1]
  await done(world.at(former).drain(former.id))
  await untilBalanced(world)
  const open = vi.spyOn(Replicas.prototype, 'open').mockReturnValue()
  onTestFinished(() => open.mockRestore())
  world.kill(former, false)
  world.start(former)
  await world.pass(2.5 * UNUSED_MS)
  expect(storedOn(former)).toEqual([0])
})

test('a node that returns after a rescue keeps the records that the rescue discarded', async () => {
  const world = await worldOf('---')
  const { done, placements, underLoad, storedOn } = await sceneOf(world, 1, 1)
  await underLoad(() => world.pass(1000))
  const [former] = await placements()
  await done(world.at(world.nodes[0]).drain(former.holder))
  await untilBalanced(world)
  await done(world.at(world.nodes[0]).undoDrain(former.holder))
  await underLoad(() => world.pass(1000), 100)
  const lost = world.nodes[(await placements())[0].holder - 1]
  world.kill(lost, false)
  await world.pass(1000)
  // Disable the invariant checks, because they would fail on a rescue that discards records.
  world.rules = undefined
  await done(world.at(world.serving[0]).rescue('orders', 0, 0))
  world.start(lost)
  await world.pass(3 * UNUSED_MS)
  expect((await placements())[0].copies).toEqual([former.holder])
  expect(storedOn(lost)).toEqual([0])
})

test('a former replica keeps its records if a rescue discarded them after it had left', async () => {
  const world = await worldOf('-----')
  const { done, placements, underLoad, storedOn } = await sceneOf(world, 1, 1)
  await underLoad(() => world.pass(1000))
  const leader = async (): Promise<WorldNode> => world.nodes[(await placements())[0].holder - 1]
  const former = await leader()
  await done(world.at(former).drain(former.id))
  await untilBalanced(world)
  const lost = await leader()
  for (const node of [former, lost]) world.kill(node, false)
  await world.pass(5000)
  // A rescue needs a replica, so send the node a replication message, which makes it create an empty one.
  const [other] = world.serving
  const vacant = { type: 'vacant', lease: 1 } as const
  const { send } = Links.prototype
  const spy = vi.spyOn(Links.prototype, 'send').mockImplementation(function (this: Links, node, message) {
    if (node === other.id) send.call(this, node, { to: 'copy', partition: 'orders/0', message: vacant })
    return send.call(this, node, message)
  })
  await world.pass(1000).finally(() => spy.mockRestore())
  world.rules = undefined
  expect(await done(world.at(other).rescue('orders', 0, 0))).toMatchObject({ node: other.id, end: 0 })
  world.start(former)
  await world.pass(3 * UNUSED_MS)
  expect(storedOn(former)).toEqual([0])
})

test('a node does not remove the records of another topic with the same name', async () => {
  const world = await worldOf('---')
  const { placements, storedOn } = await sceneOf(world, 1, 1)
  const [{ holder: leader }] = await placements()
  const other = world.nodes.find(({ id }) => id !== leader)!
  world.kill(other, false)
  const directory = `/data/node-${other.id}`
  new TopicStore(other.disk, directory).open('orders', {}, { durability: 'disk' }, 7)
  const place = { fs: other.disk, directory: `${directory}/orders/0`, partition: 0 }
  const log = PartitionLog.open({ ...place, segmentBytes: 4096, segmentEntries: 5, recovery: 'strict', now: () => 0 })
  const origin = { producerId: 1, producerEpoch: 0, sequenceFirst: 0, timestampMs: 0 }
  log.appendBatch(encodeBatch([{ value: Buffer.from('old') }], origin).region, 0)
  log.sync()
  log.close()
  world.start(other)
  await world.pass(3 * UNUSED_MS)
  expect(storedOn(other)).toEqual([0])
})

test('a former replica keeps its records if the new replica was trimmed by hand, and readers can still read them', async () => {
  const world = await worldOf('---')
  const { done, placements, underLoad, read } = await sceneOf(world, 1, 1)
  await underLoad(() => world.pass(1000))
  const values = await read()
  const former = world.nodes[(await placements())[0].holder - 1]
  await done(world.at(former).drain(former.id))
  await untilBalanced(world)
  const trimmed = world.nodes[(await placements())[0].holder - 1]
  world.kill(trimmed, false)
  trim(trimmed, 'orders')
  world.start(trimmed)
  await world.pass(3 * UNUSED_MS)
  expect(await read()).toEqual(values)
})

test('a node is ready again once a replica with unusable files has moved away', async () => {
  const world = await worldOf('----')
  const { done, placements, underLoad, storedOn } = await sceneOf(world, 1)
  await underLoad(() => world.pass(1000))
  const [{ copies, holder: leader }] = await placements()
  const former = world.nodes[copies.find((id) => id !== leader)! - 1]
  world.rules = undefined
  world.kill(former, false)
  const folder = `/data/node-${former.id}/orders/0`
  former.disk.remove(`${folder}/${former.disk.list(folder).findLast((name) => name.endsWith('.log'))}`)
  world.start(former)
  // Drop the messages that would repair the files.
  const { send } = Links.prototype
  const spy = vi.spyOn(Links.prototype, 'send').mockImplementation(function (this: Links, node, message) {
    return message.to === 'copy' && node === former.id ? true : send.call(this, node, message)
  })
  onTestFinished(() => spy.mockRestore())
  await world.until('it is not ready', () => former.node?.obstacle?.includes('files cannot be used') === true)
  await done(world.at(former).drain(former.id))
  await world.pass(2 * UNUSED_MS)
  expect((await placements())[0].copies).not.toContain(former.id)
  expect(storedOn(former)).toEqual([])
  expect(former.node!.obstacle).toBeUndefined()
})

test('a node is ready again once a replica that failed to start has started', async () => {
  const world = await worldOf('-')
  await sceneOf(world, 1)
  const [node] = world.nodes
  const open = vi.spyOn(TopicStore.prototype, 'follow').mockImplementation(() => {
    throw Object.assign(new Error('the disk is full'), { code: 'ENOSPC' })
  })
  onTestFinished(() => open.mockRestore())
  world.kill(node, false)
  world.start(node)
  await world.until('it is not ready', () => node.node?.obstacle?.includes('the disk is full') === true)
  open.mockRestore()
  await world.pass(3000)
  expect(node.node!.obstacle).toBeUndefined()
})

test('a planner whose disk has just failed reports itself as down, gets no leases, and later gets its share', async () => {
  const world = new World(1)
  // A low entry limit also shortens the wait for a node that is down.
  world.ways.entriesMax = 3
  await world.grow(3)
  const { done, counts } = await sceneOf(world, 6)
  const [planner, other] = world.nodes
  planner.disk.rates.set('sync error', 1)
  const written = world.at(other).setBalancing(false)
  await world.pass(4000)
  planner.disk.rates.clear()
  await done(written)
  await setBalancing(world, true)
  expect((await untilBalanced(world)).nodes[0]).toMatchObject({ isDown: true, leases: 0 })
  expect((await done(world.at(planner).status())).nodes[0].state).toBe('up')
  await requireBalanced(world)
  expect(await counts()).toEqual(['6/2', '6/2', '6/2'])
})

test('added partitions are spread evenly, and move to a node that joins', async () => {
  const world = await worldOf('---')
  const { done, topic } = await sceneOf(world, 2)
  await done(topic.alter({ partitions: PARTITIONS }))
  const { underLoad, counts } = await sceneOf(world)
  expect(await counts()).toEqual(['12/4', '12/4', '12/4'])
  await underLoad(async () => {
    await join(world)
    expect(await counts()).toEqual(['9/3', '9/3', '9/3', '9/3'])
  })
})
