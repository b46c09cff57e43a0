import { test } from 'vitest'
import { freePorts } from './node-processes.js'
import { settle, sharedNodes } from './under-load.js'

const begin = sharedNodes()

test('no acknowledged entry is lost when the partition leader is killed', async () => {
  const underLoad = await begin()
  const { nodes, topic, load } = underLoad
  const leader = await nodes.holderOf(topic)
  await nodes.kill(leader)
  await load.more(50)
  await nodes.start(leader)
  await settle(underLoad)
})

test('no acknowledged entry is lost when the Raft leader is killed', async () => {
  const underLoad = await begin()
  const { nodes, load } = underLoad
  const leader = (await nodes.status(1)).nodes.find(({ isLeader }) => isLeader)!.id
  await nodes.kill(leader)
  await load.more(50)
  await nodes.start(leader)
  await settle(underLoad)
})

test('no acknowledged entry is lost when two nodes are killed at once', async () => {
  const underLoad = await begin()
  const { nodes, load } = underLoad
  await nodes.kill(1, 2)
  await nodes.start(2)
  await load.more(50)
  await nodes.start(1)
  await settle(underLoad)
})

test('no acknowledged entry is lost when all nodes are killed, and restart in another order at new addresses', async () => {
  const underLoad = await begin()
  const { nodes } = underLoad
  await nodes.kill(1, 2, 3)
  // Every address has changed, so the later nodes are given the address of the first.
  const commands = []
  for (const id of [3, 1, 2])
    commands.push(nodes.spawn(id, { join: id === 3 ? undefined : 3, ports: await freePorts() }))
  for (const [index, id] of [3, 1, 2].entries()) await nodes.ready(id, commands[index]!)
  await settle(underLoad)
})
