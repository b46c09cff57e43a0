import { closeSync, openSync, readdirSync, renameSync, rmSync, writeSync } from 'node:fs'
import path from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { startWalrus } from '../../../command/test/support/walrus-command.js'
import { temporaryDirectory } from '../support/temporary.js'
import { TextConnection } from '../support/text-connection.js'
import { NodeProcesses, until } from './node-processes.js'
import { settle, sharedNodes } from './under-load.js'

const begin = sharedNodes()

test('a node whose records were corrupted while it was down fetches them again, and keeps the corrupt file', async () => {
  const underLoad = await begin()
  const { nodes, topic } = underLoad
  await nodes.kill(3)
  const folder = path.join(nodes.folderOf(3), topic, '0')
  const segment = readdirSync(folder).findLast((name) => name.endsWith('.log'))!
  const file = openSync(path.join(folder, segment), 'r+')
  writeSync(file, 'these are no records', 200)
  closeSync(file)
  await nodes.start(3)
  const { output } = nodes.running.get(3)!
  await settle(underLoad)
  expect(output.stderr).toMatch(new RegExp(`${segment} .*; leave the files as they are: `))
  expect(output.stderr).not.toContain('recovery:')
  expect(readdirSync(folder).filter((name) => name.startsWith(`${segment}.damaged-`))).toHaveLength(1)
})

test('a node refuses to start without its raft folder, and starts once the folder is back', async () => {
  const underLoad = await begin()
  const { nodes } = underLoad
  await nodes.kill(1)
  const folder = path.join(nodes.folderOf(1), 'raft')
  renameSync(folder, `${folder}-away`)
  // This node founded the cluster, and must not found a second one.
  const { code, stderr } = await nodes.spawn(1).ended
  expect(code).toBe(2)
  expect(stderr).toMatch(/the folder raft of node 1 is lost .*new id.*--join.*'walrus cluster remove 1'/)
  rmSync(folder, { recursive: true })
  renameSync(`${folder}-away`, folder)
  await nodes.start(1)
  await settle(underLoad)
})

test('a node whose log was trimmed while it was down still serves the trimmed records, by reading them from other replicas', async () => {
  const nodes = new NodeProcesses()
  await nodes.startAll(2)
  const ask = async (...requests: string[]): Promise<string[]> => {
    const connection = new TextConnection(nodes.places.get(2)!.clientPort)
    onTestFinished(() => void connection.socket.destroy())
    return connection.ask(...requests)
  }
  expect(await ask('REGISTER trips', 'PUT trips one', 'PUT trips two')).toEqual(['OK', 'OK', 'OK'])
  await nodes.stop(2)
  const flags = ['--dir', nodes.places.get(2)!.dataDir, '--namespace', 'node-2']
  expect(await startWalrus(['trim', 'trips', '--before', 'end', ...flags]).ended).toMatchObject({ code: 0 })
  await nodes.start(2)
  expect(await ask('FETCH trips 1 0', 'GET trips', 'GET trips')).toEqual(['OK 1 one', 'OK one', 'OK two'])
})

test('a node refuses to use its backup as a data directory, because the records have no leases', async () => {
  const nodes = new NodeProcesses()
  const { clientPort, dataDir } = await nodes.start(1)
  const client = new TextConnection(clientPort)
  onTestFinished(() => void client.socket.destroy())
  expect(await client.ask('REGISTER trips', 'PUT trips one')).toEqual(['OK', 'OK'])
  const copy = temporaryDirectory()
  expect(await startWalrus(['backup', copy, '--dir', dataDir, '--namespace', 'node-1']).ended).toMatchObject({
    code: 0,
  })
  await nodes.stop(1)
  const { code, stderr } = await nodes.spawn(1, { dataDir: copy }).ended
  expect(code).toBe(2)
  expect(stderr).toMatch(/node-1 has topics that do not belong to a node.*empty directory/)
})

test("a cluster's backup is refused as a data directory until it is adopted", async () => {
  const nodes = new NodeProcesses()
  const { clientPort } = await nodes.start(1)
  const cluster = ['--cluster', `127.0.0.1:${clientPort}`]
  const copy = temporaryDirectory()
  expect(await startWalrus(['register', 'trips', ...cluster]).ended).toMatchObject({ code: 0 })
  expect(await startWalrus(['backup', copy, ...cluster]).ended).toMatchObject({ code: 0 })
  await nodes.stop(1)
  const { code, stderr } = await nodes.spawn(1, { dataDir: copy }).ended
  expect(code).toBe(2)
  expect(stderr).toMatch(/is a backup of a cluster.*walrus cluster adopt/)
  expect(await startWalrus(['cluster', 'adopt', '--dir', copy]).ended).toMatchObject({ code: 0 })
  await nodes.start(1, { dataDir: copy })
})

test('a node whose directory was deleted is refused, and a new node replaces it', async () => {
  const underLoad = await begin()
  const { nodes, topic } = underLoad
  await nodes.kill(3)
  rmSync(nodes.folderOf(3), { recursive: true })
  const refused = await nodes.spawn(3, { join: 1 }).ended
  expect(refused.code).not.toBe(0)
  expect(refused.stderr).toMatch(/node 3 .*new id/)
  nodes.running.delete(3)
  await nodes.start(4, { join: 1 })
  await nodes.at(1).remove(3)
  await until('node 4 has a replica', async () => {
    const { topics } = await nodes.status(1)
    return topics.find(({ name }) => name === topic)!.partitions[0]!.copies.includes(4)
  })
  await settle(underLoad)
})
