import { expect, onTestFinished, test, vi } from 'vitest'
import { Metadata } from '#cluster/controller/metadata.js'
import { pause } from '#cluster/machine.js'
import { RaftVoters } from '#cluster/node/membership/raft-voters.js'
import { isClusterHealthy } from './checks.js'
import { Client, newLedger, Traffic } from './clients.js'
import { joinedCluster } from './quiet-cluster.js'
import { World, type WorldNode } from './world.js'

/** Starts a cluster with active readers and writers. */
async function clusterOf(count: number, seed = 1): Promise<{ world: World }> {
  const world = new World(seed)
  while (world.nodes.length < count) world.add()
  await world.until('all nodes serve', () => world.nodes.every(({ node }) => node !== undefined))
  const traffic = new Traffic(world, newLedger('trips'))
  traffic.write(100)
  for (let reader = 0; reader < 3; reader++) traffic.read(100)
  await world.pass(2000)
  return { world }
}

test('a removed node exits at once, even while it waits for a commit', async () => {
  const { world } = await clusterOf(3)
  const { topics } = await world.settled('the status', world.at(world.nodes[0]).status())
  const { holder } = topics.find(({ name }) => name === '__cursors')!.partitions[0]
  const node = world.nodes[holder - 1]
  node.isHanging = true
  await world.pass(300)
  await world.settled('it is removed', world.at(world.nodes[holder % 3]).remove(holder))
  await world.pass(1000)
  expect(node).toMatchObject({ isExcluded: true, program: undefined })
})

const quietClusterOf = (count: number, entriesMax = 1000) => joinedCluster(count, { entriesMax })

test("a connection's entries stay in order even if the node learns of the topic between two of them", async () => {
  const { world, ask } = await quietClusterOf(3)
  const [first, , late] = world.nodes
  late.isHanging = true
  await ask(first, 'REGISTER orders')
  // The node is still syncing the new topic's metadata, and its query to the Raft leader gets no reply.
  world.net.cut.add(`${late.host}>${first.host}`)
  const client = new Client(world, late)
  const one = client.ask('PUT orders one')
  await world.pass(50)
  late.isHanging = false
  await world.pass(300)
  const two = client.ask('PUT orders two')
  await world.pass(50)
  world.net.cut.clear()
  expect(await world.settled('both are stored', Promise.all([one, two]))).toEqual(['OK', 'OK'])
  expect(await ask(first, 'GET orders', 'GET orders')).toEqual(['OK one', 'OK two'])
})

test('concurrent removals of two nodes leave no topic without replicas', async () => {
  // Create no other topic, because the removals would have to consult that topic's leader too.
  const world = new World(1)
  const [leader, holder, copy, last] = [1, 2, 3, 4].map(() => world.add())
  const ask = (node: WorldNode, request: string) => world.settled(request, new Client(world, node).ask(request))
  await world.until('all nodes serve', () => world.serving.length === 4)
  await world.pass(2000)
  await ask(holder, 'REGISTER orders')
  await ask(holder, 'PUT orders one')
  await world.pass(500)
  // One removal has already checked the replicas, but its request reaches the Raft leader late.
  const { remove } = RaftVoters.prototype
  const asking = vi.spyOn(RaftVoters.prototype, 'remove').mockImplementationOnce(async function (
    this: RaftVoters,
    ...given
  ) {
    await pause(last.program!.machine, 500)
    return remove.apply(this, given)
  })
  onTestFinished(() => asking.mockRestore())
  const late = world.at(last).remove(holder.id)
  await world.pass(100)
  // Hang the partition leader's disk, so that it does not learn of the other removal and continues with the same replicas.
  holder.isHanging = true
  const early = world.at(leader).remove(copy.id)
  await world.pass(1500)
  holder.isHanging = false
  await world.settled('both are removed', Promise.all([early, late]))
  expect(await ask(last, 'PUT orders two')).toBe('OK')
})

test('a node that cannot write the metadata loses its leases, even on idle partitions', async () => {
  const { world, ask, holderOf } = await quietClusterOf(3)
  await world.pass(2000)
  const coordinator = await holderOf('__cursors')
  const other = world.nodes[coordinator.id % 3]
  await ask(other, 'REGISTER orders', 'PUT orders one')
  coordinator.isHanging = true
  await ask(other, 'REGISTER prices')
  expect(await ask(other, 'GET orders')).toEqual(['OK one'])
})

test('a node that was first started without --join can join later, even if the member that it contacts is unresponsive at first', async () => {
  const { world } = await quietClusterOf(1)
  const [member] = world.nodes
  const astray = world.add(true)
  await world.until('the node serves alone', () => astray.node !== undefined)
  world.pause(member)
  world.kill(astray, false)
  world.start(astray)
  await world.pass(3000)
  world.unpause(member)
  await world.until('the node has started over and joined', () => world.serving.length === 2)
})

test('an entry that was sent to an isolated node is not stored after its client has disconnected', async () => {
  const { world, requireWell, ask, holderOf } = await quietClusterOf(3)
  const node = await holderOf('trips')
  const others = world.nodes.filter((other) => other !== node)
  const client = new Client(world, node)
  client.timeoutMs = 1000
  for (const { host } of others) world.net.cut.add(`${host}>${node.host}`).add(`${node.host}>${host}`)
  expect(await world.settled('the client gives up', client.ask('PUT trips late'))).toBe(undefined)
  await world.pass(12_000)
  world.net.cut.clear()
  await requireWell()
  // The other nodes may consider this node up before the node itself has detected the majority again.
  await world.until('it knows of the majority', () => node.node!.obstacle === undefined)
  expect(await ask(node, 'PUT trips next', 'GET trips')).toEqual(['OK', 'OK next'])
})

test('nodes reconnect within seconds after a network outage of minutes', async () => {
  const { world } = await quietClusterOf(2)
  const [one, other] = world.nodes
  world.net.cut.add(`${one.host}>${other.host}`).add(`${other.host}>${one.host}`)
  await world.pass(120_000)
  world.net.cut.clear()
  await world.until('the cluster is healthy', () => world.settled('the status', isClusterHealthy(world)), 15_000)
})

test("a leader continues when both followers have lost the topic's files", async () => {
  const { world, requireNew, requireWell, holderOf } = await quietClusterOf(3)
  const holder = await holderOf('trips')
  for (const node of world.nodes.filter((other) => other !== holder)) {
    world.kill(node, false)
    for (const name of ['trips', '.partitions']) node.disk.removeTree(`/data/node-${node.id}/${name}`)
    world.rules!.harmed.add(node.id)
    world.start(node)
  }
  await requireNew(holder)
  await requireWell()
})

test('after a disk is rolled back, the last replica with the acknowledged records keeps them and reports the problem', async () => {
  const { world, lines, ask, holderOf, requireWell } = await quietClusterOf(3)
  // Disable the invariant checks, because rolling a disk back would violate them.
  world.rules = undefined
  const last = await holderOf('trips')
  const [old, absent] = world.nodes.filter((node) => node !== last)
  world.kill(absent, false)
  const backup = old.disk.clone()
  expect(await ask(last, 'PUT trips acknowledged')).toEqual(['OK'])
  await world.pass(100)
  for (const node of [last, old]) world.kill(node, false)
  old.disk = backup
  for (const node of [old, absent]) world.start(node)
  await world.until('the two serve', () => world.serving.length === 2)
  expect(await ask(old, 'PUT trips other')).toEqual(['OK'])
  world.start(last)
  await requireWell()
  expect(lines.join('\n')).toContain('records 1 to 1 were acknowledged, but the other replicas have lost them')
  expect(last.disk.list(`/data/node-${last.id}/trips/0`).join()).toContain('.log.damaged-')
})

test("no entry is delivered twice when the coordinator's commit is very slow", async () => {
  const { world, ask, holderOf } = await quietClusterOf(3)
  // Wait until the new nodes are connected to each other. Until then, they may take over each other's leases.
  await world.pass(2000)
  const coordinator = await holderOf('__cursors')
  const others = world.nodes.filter((node) => node !== coordinator)
  expect(await ask(coordinator, 'PUT trips one', 'PUT trips two', 'PUT trips three', 'GET trips')).toContain('OK one')
  // The cursor is written, but the followers' syncs outlast the coordinator's timeout.
  for (const node of others) node.slowMs = 13_000
  const client = new Client(world, others[0])
  client.insist()
  const first = client.ask('GET trips')
  await world.pass(500)
  world.pause(others[0])
  await world.pass(11_000)
  const second = new Client(world, coordinator).ask('GET trips')
  await world.pass(500)
  for (const node of others) node.slowMs = 0
  await world.settled('one is answered', second)
  // Stop the coordinator. Its successor must find the reply meant for the first client's node in the cursor log.
  await world.settled('the coordinator has stopped', world.stop(coordinator))
  world.unpause(others[0])
  expect((await world.settled('both are answered', Promise.all([first, second]))).sort()).toEqual([
    'OK three',
    'OK two',
  ])
})

test('an entry is not acknowledged prematurely if its node installs a metadata snapshot while the entry is in flight', async () => {
  const { world, ask, holderOf } = await quietClusterOf(3, 2)
  await world.pass(2000)
  const holder = await holderOf('trips')
  const [leader] = world.nodes
  const late = world.nodes.find((node) => node !== holder && node !== leader)!
  expect(await ask(late, 'PUT trips one')).toEqual(['OK'])
  await world.pass(100)
  for (const node of world.nodes) if (node !== holder) node.slowMs = 100_000
  const answer = new Client(world, late).ask('PUT trips two')
  let isAnswered = false
  void answer.then(() => {
    isAnswered = true
  })
  await world.pass(50)
  world.pause(late)
  world.net.reset(late.host, true)
  for (let topic = 0; topic < 8; topic++) await ask(leader, `REGISTER topic-${topic}`)
  world.unpause(late)
  await world.pass(2500)
  expect((await world.settled('its state', late.node!.parts.text.state('topic-7'))).current_segment).toBe(1)
  expect(isAnswered).toBe(false)
})

test('the only node of a cluster accepts new topics even when it is drained', async () => {
  const { world, ask } = await quietClusterOf(1)
  const [node] = world.nodes
  await world.settled('it is drained', world.at(node).drain(node.id))
  expect(await ask(node, 'REGISTER orders', 'PUT orders one')).toEqual(['OK', 'OK'])
})

test('a replica that detects corruption during a read is refilled, even without new writes', async () => {
  const { world, holderOf } = await quietClusterOf(3)
  const node = world.nodes[(await holderOf('trips')).id % 3]
  await world.pass(3000)
  const file = node.disk.open(`/data/node-${node.id}/trips/0/00000000000000000000.log`, 'write')
  file.write(Buffer.from('damage'), 0, 6, 100)
  world.rules!.harmed.add(node.id)
  const read = () => world.settled('it is read', node.node!.parts.reads.methods.read('trips/0', 0))
  await world.until('the replica returns the entry again', async () => (await read()) !== null, 10_000)
  expect(node.disk.list(`/data/node-${node.id}/trips/0`).join()).toContain('.log.damaged-')
})

test('a node with a full disk still finds a peer that has changed its address', async () => {
  const { world, requireWell } = await quietClusterOf(2)
  const [full, moving] = world.nodes
  full.disk.bytesFree = 0
  world.kill(moving, false)
  world.move(moving)
  world.start(moving)
  await world.pass(2000)
  full.disk.bytesFree = Number.POSITIVE_INFINITY
  await world.until('both serve', () => world.serving.length === 2)
  await requireWell()
})

test.each(['restarted', 'drained'])(
  'a node with a slow disk syncs all records before it takes a lease (scenario: %s)',
  async (what) => {
    const { world, ask, holderOf } = await quietClusterOf(3)
    // Avoid the Raft leader, whose restart would outlast the slow sync.
    await ask(world.nodes[1], 'REGISTER orders', 'PUT orders first')
    await world.pass(500)
    const holder = await holderOf('orders')
    const others = world.nodes.filter((node) => node !== holder)
    if (what === 'restarted') {
      world.nodes[holder.id % 3].slowMs = 2500
      await ask(holder, 'PUT orders 1.0:one')
      world.kill(holder, false)
      world.start(holder)
    } else {
      // Drain the other nodes, so that the same node takes the next lease once the current lease is used up.
      for (const { id } of others) await world.settled('it is drained', world.at(holder).drain(id))
      holder.slowMs = 2500
      const client = new Client(world, holder)
      for (let index = 0; index < 50; index++) void client.ask(`PUT orders 1.0:${index}`)
    }
    await world.pass(4000)
    expect(await ask(others[0], 'PUT orders next')).toEqual(['OK'])
  },
)

test('an entry is delivered even if the first read of it fails', async () => {
  const { world, ask } = await quietClusterOf(1)
  const [node] = world.nodes
  await ask(node, 'PUT trips one')
  await world.pass(2000)
  node.disk.coming.set('read error', 0)
  expect(await ask(node, 'GET trips')).toEqual(['OK one'])
  expect(node.disk.counts.get('read error')).toBe(1)
})

test('a late reply to an entry from before a restart does not acknowledge a new entry', async () => {
  const { world, ask, holderOf } = await quietClusterOf(3)
  await world.pass(2000)
  const holder = await holderOf('trips')
  // Avoid the first node, which is the Raft leader: an election may outlast the slow sync.
  const node = world.nodes.findLast((other) => other !== holder)!
  holder.slowMs = 2500
  void new Client(world, node).ask('PUT trips early')
  await world.pass(50)
  world.kill(node, false)
  world.start(node)
  await world.until('the node serves', () => node.node !== undefined, 2000)
  expect(await ask(node, 'PUT trips late')).toEqual(['OK'])
  expect(world.rules!.offsetOf('trips/0', 'late')).toBe(2)
})

test('a GET reports an unknown outcome if its node closes while the cursor is being committed', async () => {
  const { world, ask, holderOf } = await quietClusterOf(3)
  await world.pass(2000)
  const coordinator = await holderOf('__cursors')
  const node = world.nodes[coordinator.id % 3]
  await ask(node, 'PUT trips one')
  coordinator.slowMs = 2500
  const got = node.node!.parts.text.get('trips', new AbortController().signal)
  await world.pass(100)
  node.node!.parts.text.close()
  await expect(world.settled('the request is answered', got)).rejects.toMatchObject({ code: 'UNKNOWN_OUTCOME' })
})

test('a node that missed the reply to a GET receives it from the next coordinator, even after the cursor log was trimmed', async () => {
  const { world, ask, holderOf } = await quietClusterOf(3, 2)
  await world.pass(2000)
  const coordinator = await holderOf('__cursors')
  const node = world.nodes[coordinator.id % 3]
  await ask(node, 'REGISTER orders', ...Array.from({ length: 30 }, (_, index) => `PUT orders ${index}`), 'GET orders')
  coordinator.slowMs = 200
  const client = new Client(world, node)
  client.insist()
  const answer = client.ask('GET orders')
  await world.pass(100)
  world.pause(node)
  world.net.reset(node.host, true)
  coordinator.slowMs = 0
  for (let index = 2; index < 30; index++) expect(await ask(coordinator, 'GET orders')).toEqual([`OK ${index}`])
  await world.settled('the coordinator has stopped', world.stop(coordinator))
  world.start(coordinator)
  await world.until('the node serves', () => coordinator.node !== undefined)
  world.unpause(node)
  expect(await world.settled('the request is answered', answer)).toBe('OK 1')
})

test.each([0, 1])(
  'corruption in the only replica is reported to readers, and appends continue: thread %i',
  async (thread) => {
    const { world, lines, ask } = await joinedCluster(1, { threads: 2 })
    await world.moveAll('trips/0', thread)
    const [node] = world.nodes
    const folder = `/data/node-${node.id}/trips/0`
    const segment = node.disk.list(folder).find((name) => name.endsWith('.log'))
    node.disk.open(`${folder}/${segment}`, 'write').write(Buffer.from('damage'), 0, 6, 100)
    lines.length = 0
    expect(await ask(node, 'FETCH trips 1 0')).toEqual([expect.stringMatching(/^ERR SEGMENT_CORRUPT/)])
    expect(await ask(node, 'PUT trips next')).toEqual(['OK'])
    expect(lines).toEqual([])
  },
)

test('a lease is refused if its proposed leader is removed while the proposal is pending', async () => {
  onTestFinished(() => void vi.restoreAllMocks())
  const { world, requireNew, requireWell, statusAt } = await quietClusterOf(3)
  const [first, , last] = world.nodes
  await world.pass(2000)
  const { lease, next } = (await statusAt(first)).topics.find(({ name }) => name === 'trips')!.partitions[0]
  const { change } = Metadata.prototype
  let decideLate!: () => Promise<boolean>
  vi.spyOn(Metadata.prototype, 'change').mockImplementationOnce(async function (this: Metadata, ...given) {
    decideLate = () => change.apply(this, given)
    return false
  })
  // Propose a lease with a single replica, as a recovery may do.
  const proposal = { number: lease + 1, holder: last.id, generation: 1, first: next!, copies: [last.id] }
  void first.node!.parts.leases.propose('trips/0', proposal)
  await world.settled('it is removed', world.at(first).remove(last.id))
  expect(await world.settled('the proposal is decided', decideLate())).toBe(false)
  await requireWell()
  await requireNew(first)
})
