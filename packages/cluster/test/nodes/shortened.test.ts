import { cpSync, rmSync } from 'node:fs'
import type { Topic } from '@walrus-log/actors'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster } from '#cluster/index.js'
import { errorOf, openLog } from '../../../actors/test/log/fixture.js'
import * as tombstones from '../../../actors/test/log/missed-tombstones.js'
import { startWalrus } from '../../../command/test/support/walrus-command.js'
import { temporaryDirectory } from '../support/temporary.js'
import { NodeProcesses } from './node-processes.js'

const named = (kind: string, count: number) => Array.from({ length: count }, (_, at) => `${kind} ${at}`)
const HOUR = { afterMs: 3_600_000 }

async function readFrom(topic: Topic<string>, position?: string) {
  const values: string[] = []
  for await (const batch of topic.read({ positions: position === undefined ? [] : [position] })) {
    for (const { value } of batch) values.push(value)
    position = batch.position
  }
  return { values, position: position! }
}

async function serve(dataDir: string) {
  const nodes = new NodeProcesses()
  await nodes.start(1, { dataDir })
  const walrus = await Cluster.connect(nodes.addresses())
  onTestFinished(() => walrus.close())
  const orders = await walrus.topic('orders', { codec: 'utf8' })
  const append = (kind: string, count: number) => orders.producer().appendBatch(named(kind, count))
  const stop = async () => {
    await walrus.close()
    await nodes.stop(1)
  }
  return { walrus, orders, append, stop }
}

async function adopt(directory: string): Promise<void> {
  expect((await startWalrus(['cluster', 'adopt', '--dir', directory, '--node-id', '1']).ended).code).toBe(0)
}

test('positions and schedule ids stay valid when a log is adopted by a cluster, and a rollback to a cold or adopted backup is detected', async () => {
  const [directory, cold, backup] = [temporaryDirectory(), temporaryDirectory(), temporaryDirectory()]
  const log = await openLog(directory, { durability: 'disk' })
  const local = await log.topic('orders', { codec: 'utf8' })
  await local.producer().appendBatch(named('host', 5))
  const [ofHost, hostJob] = [await readFrom(local), await local.schedule('host', HOUR)]
  await log.close()
  await adopt(directory)

  let node = await serve(directory)
  await node.append('kept', 5)
  const kept = await readFrom(node.orders, ofHost.position)
  expect(kept.values).toEqual(named('kept', 5))
  await node.stop()
  cpSync(directory, cold, { recursive: true })

  node = await serve(directory)
  await node.append('lost', 20)
  const [lost, lostJob] = [await readFrom(node.orders, kept.position), await node.orders.schedule('lost', HOUR)]
  await node.stop()
  rmSync(directory, { recursive: true })
  cpSync(cold, directory, { recursive: true })

  node = await serve(directory)
  await node.append('new', 30)
  const newJob = await node.orders.schedule('new', HOUR)
  await node.walrus.backup(backup)
  await node.append('later', 5)
  const later = await readFrom(node.orders)
  expect(await errorOf(readFrom(node.orders, lost.position))).toMatchObject({ code: 'LOG_DIVERGED', offset: 10 })
  expect(await node.orders.cancelScheduled(lostJob.id)).toBe(false)
  await node.stop()

  await adopt(backup)
  node = await serve(backup)
  await node.append('last', 10)
  expect(await errorOf(readFrom(node.orders, lost.position))).toMatchObject({ code: 'LOG_DIVERGED', offset: 10 })
  const error = await errorOf(readFrom(node.orders, later.position))
  expect(error).toMatchObject({ code: 'LOG_DIVERGED', offset: 40 })
  expect((await readFrom(node.orders, error.resumeAt)).values).toEqual(named('last', 10))
  expect((await readFrom(node.orders, kept.position)).values).toEqual([...named('new', 30), ...named('last', 10)])
  const cancelled = await Promise.all([lostJob, hostJob, newJob].map(({ id }) => node.orders.cancelScheduled(id)))
  expect(cancelled).toEqual([false, true, true])
})

test('a read from a position before a removed tombstone is refused, also after a backup and its adoption', async () => {
  const backup = temporaryDirectory()
  let node = await serve(temporaryDirectory())
  const position = await tombstones.expectMissedTombstone(node.walrus)
  await node.walrus.backup(backup)
  await node.stop()
  await adopt(backup)
  node = await serve(backup)
  await expect(tombstones.readFrom(await node.walrus.topic('users'), position)).rejects.toThrow(
    /LOG_DIVERGED.*deleteGraceMs/,
  )
})

test('a rebuild continues after a removal of tombstones has overtaken it', async () => {
  await tombstones.expectOvertakenRebuild((await serve(temporaryDirectory())).walrus)
})
