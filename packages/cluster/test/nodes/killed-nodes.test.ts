import { test } from 'vitest'
import { freePorts } from './node-processes.js'
import { settle, sharedNodes } from './under-load.js'

const begin = sharedNodes()

test('the holder is killed', async () => {
  const underLoad = await begin()
  const { nodes, topic, load } = underLoad
  const holder = await nodes.holderOf(topic)
  await nodes.kill(holder)
  await load.more(50)
  await nodes.start(holder)
  await settle(underLoad)
})

test('the leader of the metadata is killed', async () => {
  const underLoad = await begin()
  const { nodes, load } = underLoad
  const leader = (await nodes.status(1)).nodes.find(({ isLeader }) => isLeader)!.id
  await nodes.kill(leader)
  await load.more(50)
  await nodes.start(leader)
  await settle(underLoad)
})

test('two nodes are killed within a moment', async () => {
  const underLoad = await begin()
  const { nodes, load } = underLoad
  await nodes.kill(1, 2)
  await nodes.start(2)
  await load.more(50)
  await nodes.start(1)
  await settle(underLoad)
})

test('all nodes are killed, and start again in another order and at other addresses', async () => {
  const underLoad = await begin()
  const { nodes } = underLoad
  await nodes.kill(1, 2, 3)
  // None is where the others knew it: the later ones are told where the first one is.
  const commands = []
  for (const id of [3, 1, 2])
    commands.push(nodes.spawn(id, { join: id === 3 ? undefined : 3, ports: await freePorts() }))
  for (const [index, id] of [3, 1, 2].entries()) await nodes.ready(id, commands[index]!)
  await settle(underLoad)
})
