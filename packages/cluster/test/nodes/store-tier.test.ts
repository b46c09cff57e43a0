import { cpSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { loadState } from '@walrus-log/core'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Cluster, type JoinOptions } from '#cluster/index.js'
import { thisMachine } from '#cluster/machine.js'
import { folderId } from '#cluster/node/tier/open-bucket.js'
import { startWalrus } from '../../../command/test/support/walrus-command.js'
import { EVENTUALLY } from '../../../core/test/support/waiting.js'
import { testStore } from '../../../store/test/support/s3-server.js'
import { appendNumbers, numbers, valuesOf } from '../support/numbers.js'
import { temporaryDirectory } from '../support/temporary.js'
import { NodeProcesses, until } from './node-processes.js'

test('real nodes move segments to a real store, and a node that joins later serves those segments', async () => {
  const { options: store } = await testStore()
  const dataDir = temporaryDirectory()
  const join = async (options: JoinOptions) => {
    const node = await Cluster.join({ dataDir, raftPort: 0, clientPort: 0, threads: 1, store, onLog() {}, ...options })
    onTestFinished(() => node.close())
    return node
  }
  const firstOn = (node: number): number =>
    loadState(thisMachine.fs, path.join(dataDir, `node-${node}/trips/0`)).offsetFirst
  const wrong = { ...store, credentials: { ...store.credentials, secretAccessKey: 'made-up-and-wrong' } }
  await expect(join({ store: wrong })).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' })

  const one = await join({})
  const topic = await one.topic('trips', {
    codec: 'json',
    segmentEntries: 50,
    compression: 'lz4',
    localRetention: { bytes: 0 },
  })
  for (let from = 0; from < 1000; from += 50) await appendNumbers(topic, from, from + 50)
  await vi.waitFor(() => expect(firstOn(1)).toBeGreaterThanOrEqual(850), EVENTUALLY)

  const member = { nodeId: 2, join: [one.addresses.raft] }
  await expect(join({ ...member, store: undefined })).rejects.toThrow('start node 2 with that store')
  const two = await join(member)
  await vi.waitFor(() => expect(firstOn(2)).toBeGreaterThanOrEqual(850), EVENTUALLY)
  expect(await valuesOf(await two.topic('trips'))).toEqual(numbers(0, 1000))
})

test('a folder keeps its id while it is written to, and a copy at the same path has a different id', () => {
  const [folder, copy] = ['node-1', 'copy'].map((name) => path.join(temporaryDirectory(), name))
  mkdirSync(folder)
  // Write until the change time differs from the birth time, because file timestamps have a coarse resolution.
  const touch = (): string => {
    for (let count = 0; folderId(folder).includes(' 0 ') && count < 1000; count++)
      writeFileSync(path.join(folder, `${count}`), '', { flush: true })
    return folderId(folder)
  }
  const id = touch()
  writeFileSync(path.join(folder, 'node.json'), '')
  expect(folderId(folder)).toBe(id)
  cpSync(folder, copy, { recursive: true })
  rmSync(folder, { recursive: true })
  renameSync(copy, folder)
  expect(touch()).not.toBe(id)
})

test("commands on a tiered node's folder mention its store, and a copy of the folder requires a takeover", async () => {
  const { options: store } = await testStore()
  const { accessKeyId, secretAccessKey } = store.credentials
  const keys = { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey, AWS_REGION: store.region }
  const tiered = { env: { ...keys, AWS_ENDPOINT_URL: store.endpoint }, flags: ['--store', store.url] }
  const walrus = (words: string[], env = keys) => startWalrus(words, { env }).ended
  const nodes = new NodeProcesses()
  const connect = async (from = nodes) => {
    const cluster = await Cluster.connect(from.addresses())
    onTestFinished(() => cluster.close())
    return cluster
  }
  const offload = async (from: number, to: number): Promise<void> => {
    const settings = { codec: 'json', segmentEntries: 50, localRetention: { bytes: 0 } } as const
    const topic = await (await connect()).topic('trips', settings)
    for (let at = from; at < to; at += 50) await appendNumbers(topic, at, at + 50)
    const folder = path.join(nodes.folderOf(1), 'trips/0')
    await until('only the tail is on disk', async () => loadState(thisMachine.fs, folder).offsetFirst >= to - 150)
  }
  const { dataDir } = await nodes.start(1, tiered)
  await offload(0, 300)
  const flags = ['--dir', dataDir, '--namespace', 'node-1']
  const backUp = async (target: string, env = keys) => walrus(['backup', target, ...flags, '--json'], env)
  const [ofRunning, ofStopped, moved] = [1, 2, 3].map(() => temporaryDirectory())
  const countIn = async (dir: string): Promise<number> =>
    (await walrus(['read', 'trips', '--dir', dir, '--namespace', 'node-1'])).stdout.trim().split('\n').length
  expect((await backUp(ofRunning)).code).toBe(0)
  expect(await countIn(ofRunning)).toBe(300)
  await nodes.stop(1)

  const refused = await backUp(ofStopped, { ...keys, AWS_SECRET_ACCESS_KEY: 'made-up-and-wrong' })
  expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining(store.url) })
  expect(JSON.parse((await backUp(ofStopped)).stdout)).not.toHaveProperty('warning')
  for (const words of [['read', 'trips'], ['verify']])
    expect(await walrus([...words, ...flags])).toMatchObject({ code: 0, stderr: expect.stringContaining(store.url) })

  const plain = new NodeProcesses()
  await plain.start(1)
  const restore = ['restore', 'trips', '--cluster', plain.addresses()[0]]
  expect(await walrus([...restore, ...flags])).toMatchObject({ code: 2, stderr: expect.stringContaining(store.url) })
  expect((await walrus([...restore, '--dir', ofStopped, '--namespace', 'node-1'])).code).toBe(0)
  expect(await valuesOf(await (await connect(plain)).topic('trips'))).toEqual(numbers(0, 300))

  cpSync(dataDir, moved, { recursive: true })
  await nodes.start(1, { ...tiered, dataDir: moved })
  await until('the node asks for a takeover', async () =>
    nodes.running.get(1)!.output.stderr.includes('cluster takeover'),
  )
  const takeover = await walrus(['cluster', 'takeover', '--cluster', nodes.addresses()[0]])
  expect(takeover).toMatchObject({ code: 0, stdout: expect.stringContaining(`this cluster owns ${store.url}`) })
  await offload(300, 600)
  expect(await valuesOf(await (await connect()).topic('trips'))).toEqual(numbers(0, 600))
})
