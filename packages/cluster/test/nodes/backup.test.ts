import path from 'node:path'
import { defineJournaledActor, Walrus } from '@walrus-log/actors'
import { lockDirectory, NodeFileSystem, SCHEDULE_TOPIC, TopicStore } from '@walrus-log/core'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster } from '#cluster/index.js'
import { startWalrus } from '../../../command/test/support/walrus-command.js'
import { temporaryDirectory } from '../support/temporary.js'
import { NodeProcesses, until } from './node-processes.js'

const counter = defineJournaledActor<{ add(): number }, number, 'added'>({
  initial: 0,
  apply: (count) => count + 1,
  commands: (_context, { persist }) => ({ add: () => persist('added', (count) => count) }),
})

const run = (...words: string[]) => startWalrus(words).ended

async function connect(nodes: NodeProcesses): Promise<Walrus> {
  const walrus = await Cluster.connect(nodes.addresses())
  onTestFinished(() => walrus.close())
  return walrus
}

/** Increments an entity and a journaled actor, and appends with a named producer. Resolves to the three counts. */
async function step(walrus: Walrus): Promise<number[]> {
  const stock = await walrus.entities(counter, { topic: 'stock', partitions: 2 })
  const ledger = await walrus.spawn(counter, { name: 'ledger' })
  const till = (await walrus.topic('orders', { codec: 'utf8', segmentEntries: 2 })).producer({ producerId: 'till' })
  await till.append('order')
  const counts = [await stock.get('sku').ask.add(), await ledger.ask.add(), till.lastSequence + 1]
  await Promise.all([till.close(), stock.close(), walrus.stop(ledger)])
  return counts
}

test("a cluster's backup can be opened as an embedded log or adopted as a new cluster, and a node's folder is backed up through its cluster", async () => {
  const nodes = new NodeProcesses()
  await nodes.startAll(3)
  const walrus = await connect(nodes)
  const [byCall, byCommand, ofNode] = [temporaryDirectory(), temporaryDirectory(), temporaryDirectory()]
  for (const count of [1, 2, 3]) expect(await step(walrus)).toEqual([count, count, count])
  await (await walrus.topic('orders')).trim({ before: 5 })
  await walrus.backup(byCall)
  await step(walrus)
  await walrus.backup(byCall)
  const cluster = ['--cluster', nodes.addresses().join()]
  expect(await run('backup', byCommand, ...cluster)).toMatchObject({ code: 0 })
  const folder = ['--dir', nodes.places.get(2)!.dataDir, '--namespace', 'node-2']
  expect(await run('backup', ofNode, ...folder)).toMatchObject({ code: 0 })

  for (const topic of ['stock', 'stock.states', 'journal.ledger']) {
    const refused = await run('restore', topic, '--dir', byCommand, ...cluster)
    expect(refused).toMatchObject({ code: 2, stderr: expect.stringContaining('walrus cluster adopt') })
  }
  await walrus.topic('lonely', { partitions: 3, replicas: 1 })
  await until('the node has its partition of the topic', async () => {
    const { code, stderr } = await run('backup', temporaryDirectory(), ...folder)
    return code === 2 && /has no replica of partitions lonely.*--cluster/.test(stderr)
  })
  await walrus.close()
  await nodes.kill(1, 2, 3)

  for (const [directory, namespace] of [
    [byCall, 'default'],
    [ofNode, 'node-2'],
  ]) {
    const log = await Walrus.open(directory, { namespace })
    onTestFinished(() => log.close())
    expect(await step(log)).toEqual([5, 5, 5])
    await log.close()
  }
  expect(await run('cluster', 'adopt', '--dir', byCall)).toMatchObject({ code: 0 })
  const adopted = new NodeProcesses()
  await adopted.start(1, { dataDir: byCall })
  expect(await step(await connect(adopted))).toEqual([6, 6, 6])
})

test("backing up a node's files fails if the node has no replicas or cannot reach its cluster, and warns if the node is stopped", async () => {
  const nodes = new NodeProcesses()
  await nodes.startAll(2)
  const { dataDir } = nodes.places.get(1)!
  const copy = temporaryDirectory()
  const backUp = (...flags: string[]) => run('backup', copy, '--dir', dataDir, '--namespace', 'node-1', ...flags)
  expect(await backUp()).toMatchObject({ code: 2, stderr: expect.stringMatching(/has no replicas.*--cluster/) })
  const walrus = await connect(nodes)
  await (await walrus.topic('orders', { codec: 'utf8' })).producer().append('order')
  await walrus.close()
  expect(await backUp('--partial')).toMatchObject({ code: 0 })
  const verified = await run('verify', '--dir', copy, '--namespace', 'node-1')
  expect(verified).toMatchObject({ code: 1, stdout: expect.stringContaining('PARTIAL') })
  const adopt = ['cluster', 'adopt', '--dir', copy, '--namespace', 'node-1', '--node-id', '2']
  expect(await run(...adopt)).toMatchObject({ code: 2, stderr: expect.stringContaining('is not one consistent cut') })

  await nodes.kill(1, 2)
  // Hold the lock, like a node that is running but unresponsive.
  const lock = lockDirectory(path.join(dataDir, 'node-1'))
  const refused = await backUp().finally(() => lock.release())
  expect(refused).toMatchObject({ code: 2, stderr: expect.stringMatching(/not form a consistent cut.*--cluster/) })
  const warned = { code: 0, stderr: expect.stringContaining("a copy of a stopped node's files") }
  expect(await backUp()).toMatchObject(warned)
  expect(await run(...adopt)).toMatchObject(warned)
})

test("a cluster's backup records the features in use", async () => {
  const nodes = new NodeProcesses()
  await nodes.startAll(1)
  const walrus = await connect(nodes)
  await (await walrus.topic('mails', { codec: 'utf8' })).schedule('digest', { id: 'digest', afterMs: 3_600_000 })
  const backup = temporaryDirectory()
  await walrus.backup(backup)
  const store = new TopicStore(new NodeFileSystem(), path.join(backup, 'default'))
  expect(store.get(SCHEDULE_TOPIC).features).toContain('jobs')
})
