import { expect, test } from 'vitest'
import { Client } from './clients.js'
import { quietCluster } from './quiet-cluster.js'

// Scripted races between leases and leaders, which random seeds rarely produce.

test('the GETs of a connection stay in order when the first ones find too few entries', async () => {
  const { world, ask, holderOf } = await quietCluster(3)
  const coordinator = await holderOf('__cursors')
  const node = world.nodes[coordinator.id % 3]
  await ask(node, 'PUT trips one')
  coordinator.slowMs = 2000
  const client = new Client(world, node)
  // Use one write, so that the node requests both entries together. The cursor's commit waits for the slow disk.
  const gets = client.askTogether(['GET trips', 'GET trips'])
  await world.pass(200)
  coordinator.slowMs = 0
  gets.push(client.ask('GET trips'))
  await ask(node, 'PUT trips two')
  expect(await world.settled('all are answered', Promise.all(gets))).toEqual(['OK one', 'OK two', 'EMPTY'])
})

test('a leader that resumes after a freeze cannot commit with a follower that was fenced in the meantime', async () => {
  const { world, ask, holderOf } = await quietCluster(3)
  const rules = world.rules!
  await ask(world.nodes[1], 'REGISTER orders', 'PUT orders one')
  await world.pass(500)
  const leader = await holderOf('orders')
  // The node that is about to be frozen must not be the Raft leader.
  expect(leader).not.toBe(world.nodes[0])
  const client = new Client(world, leader)
  await world.settled('it is connected', client.ask('STATE orders'))
  world.pause(leader)
  const late = client.ask('PUT orders two')
  // Delay the next lease, and hide the recovery from the old leader.
  world.ways.journalSyncMsMax = 2000
  const others = world.nodes.filter((node) => node !== leader)
  const fenced = () => others.filter(({ id }) => rules.fenceOf(id, 'orders/0') > 1)
  await world.pass(10_000, () => fenced().length === 1)
  const [{ host }] = fenced()
  world.net.cut.add(`${host}>${leader.host}`)
  await world.pass(10_000, () => fenced().length === 2)
  world.unpause(leader)
  await world.pass(3000)
  world.ways.journalSyncMsMax = 10
  world.net.cut.clear()
  expect(await world.settled('the request is answered', late)).toBe('OK')
  expect(await ask(others[0], 'GET orders', 'GET orders', 'GET orders')).toEqual(['OK one', 'OK two', 'EMPTY'])
})
