import { cpSync } from 'node:fs'
import path from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../support/temporary.js'
import { TextConnection } from '../support/text-connection.js'
import { freePorts, NodeProcesses, until } from './node-processes.js'
import { begin, finish } from './under-load.js'

const REMOVED = /node \d was removed from this cluster; start it with a new id and an empty directory/
const COPIED = /node 2 was started from an older copy of its directory/

function connectionTo(nodes: NodeProcesses, id: number): TextConnection {
  const connection = new TextConnection(nodes.places.get(id)!.clientPort)
  onTestFinished(() => void connection.socket.destroy())
  return connection
}

test('a removed node exits, and refuses to start again', async () => {
  const nodes = new NodeProcesses()
  await nodes.startAll(3)
  await nodes.kill(3)
  await nodes.at(1).remove(3)
  const late = await nodes.spawn(3).ended
  expect(late.code).toBe(1)
  expect(late.stderr).toMatch(REMOVED)

  const removed = nodes.running.get(2)!
  // A node can be asked to remove itself.
  await nodes.at(2).remove(2)
  const { code, stderr } = await removed.ended
  expect(code).toBe(1)
  expect(stderr).toMatch(REMOVED)
  // Kill the other node, to show that the removed node remembers its removal without asking.
  await nodes.kill(1)
  const again = await nodes.spawn(2).ended
  expect(again.code).toBe(2)
  expect(again.stderr).toMatch(REMOVED)
})

test('no acknowledged entry is lost when a node is removed under load', async () => {
  const underLoad = await begin()
  const { nodes, topic } = underLoad
  await nodes.start(4, { join: 1 })
  const removed = nodes.running.get(3)!
  await nodes.at(1).remove(3)
  expect((await removed.ended).stderr).toMatch(REMOVED)
  nodes.running.delete(3)
  await until('node 4 has a replica', async () => {
    const { topics } = await nodes.status(1)
    return topics.find(({ name }) => name === topic)!.partitions[0]!.copies.includes(4)
  })
  await finish(underLoad)
})

test('if two processes run on copies of one directory, the second one exits', async () => {
  const nodes = new NodeProcesses()
  await nodes.startAll(2)
  const connection = connectionTo(nodes, 2)
  expect(await connection.ask('REGISTER trips', 'PUT trips first')).toEqual(['OK', 'OK'])
  const copyDir = temporaryDirectory()
  cpSync(nodes.folderOf(2), path.join(copyDir, 'node-2'), { recursive: true })

  const original = nodes.running.get(2)!
  onTestFinished(() => void original.child.kill('SIGKILL'))
  const { code, stderr } = await nodes.spawn(2, { dataDir: copyDir, ports: await freePorts() }).ended
  expect(code).toBe(2)
  expect(stderr).toMatch(COPIED)
  expect(await connection.ask('PUT trips second', 'GET trips')).toEqual(['OK', 'OK first'])
})
