import fs from 'node:fs'
import path from 'node:path'
import { expect, test } from 'vitest'
import { Cluster } from '#cluster/index.js'
import { temporaryDirectory } from '../support/temporary.js'

test("a node refuses to start if a topic's disk is not mounted, and finds the records once it is", async () => {
  const dataDir = temporaryDirectory()
  const join = () => Cluster.join({ dataDir, raftPort: 0, clientPort: 0, threads: 1, onLog() {} })
  {
    await using node = await join()
    for (const name of ['trips', 'deleted']) await (await node.topic(name, { codec: 'utf8' })).producer().append('a')
    await node.deleteTopic('deleted')
  }
  const [mountPoint, away] = [path.join(dataDir, 'node-1', 'trips'), path.join(dataDir, 'away')]
  fs.renameSync(mountPoint, away)
  fs.mkdirSync(mountPoint)
  await expect(join()).rejects.toMatchObject({ code: 'SEGMENT_CORRUPT', file: path.join(mountPoint, '0') })
  fs.rmdirSync(mountPoint)
  fs.renameSync(away, mountPoint)

  await using node = await join()
  const values: unknown[] = []
  for await (const batch of (await node.topic('trips')).read()) for (const { value } of batch) values.push(value)
  expect(values).toEqual(['a'])
})
