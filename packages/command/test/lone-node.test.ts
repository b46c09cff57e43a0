import { Cluster } from '@walrus-log/cluster'
import { expect, test } from 'vitest'
import { reservePort } from '../../cluster/test/support/ports.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { walrus } from './support/walrus-command.js'

test('a node that cluster create has prepared starts despite --join, and is used only if a second address confirms it', async () => {
  const dataDir = temporaryDirectory()
  const silent = `127.0.0.1:${await reservePort()}`
  const create = () => walrus(['cluster', 'create', '--data-dir', dataDir])
  expect(await create()).toMatchObject({ code: 0, stderr: '' })
  {
    await using node = await Cluster.join({
      dataDir,
      raftPort: 0,
      clientPort: 0,
      threads: 1,
      join: [silent],
      onLog() {},
    })
    const { client } = node.addresses
    const alias = client.replace('127.0.0.1', 'localhost')
    for (const words of ['register trips', 'cluster status']) {
      const run = (other: string) => walrus([...words.split(' '), '--cluster', `${client},${other}`])
      expect(await run(silent)).toMatchObject({ code: 2, stderr: expect.stringContaining('is alone in its cluster') })
      expect(await run(alias)).toMatchObject({ code: 0 })
    }
    await using confirmed = await Cluster.connect([client, silent, alias])
    expect(await confirmed.topics()).toMatchObject([{ name: 'trips' }])
  }
  expect(await create()).toMatchObject({ code: 2, stderr: expect.stringContaining('already belongs to a cluster') })
})

test('the last node of a cluster is used, although the addresses of the removed ones are silent', async () => {
  const options = { raftPort: 0, clientPort: 0, threads: 1, onLog() {} }
  await using last = await Cluster.join({ ...options, dataDir: temporaryDirectory() })
  const { client, raft } = last.addresses
  {
    await using _other = await Cluster.join({ ...options, dataDir: temporaryDirectory(), nodeId: 2, join: [raft] })
    expect(await walrus(['cluster', 'remove', '2', '--cluster', client])).toMatchObject({ code: 0 })
  }
  const addresses = [`127.0.0.1:${await reservePort()}`, client]
  expect(await walrus(['register', 'trips', '--cluster', addresses.join()])).toMatchObject({ code: 0, stderr: '' })
  await using connected = await Cluster.connect(addresses)
  expect(await connected.topics()).toMatchObject([{ name: 'trips' }])
})
