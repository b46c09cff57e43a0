import fs from 'node:fs'
import path from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster } from '#cluster/index.js'
import { NodeProcesses, until } from './node-processes.js'

/** Appends numbers, each after the previous one is acknowledged. */
async function counting(nodes: NodeProcesses, name: string, options: { token?: string } = {}) {
  const walrus = await Cluster.connect(nodes.addresses(), options)
  onTestFinished(() => walrus.close().catch(() => {}))
  const producer = (await walrus.topic<string>(name, { codec: 'utf8' })).producer()
  const acknowledged: string[] = []
  let isStopping = false
  const run = async (): Promise<void> => {
    while (!isStopping) {
      const value = String(acknowledged.length)
      await producer.append(value)
      acknowledged.push(value)
      await new Promise((resolve) => setTimeout(resolve, 10))
    }
  }
  const running = run()
  return {
    async more(): Promise<void> {
      const wanted = acknowledged.length + 5
      await Promise.race([running, until(`${name} accepts records`, async () => acknowledged.length >= wanted)])
    },
    async stop(): Promise<string[]> {
      isStopping = true
      await running
      await walrus.close()
      return acknowledged
    },
  }
}

const filesBelow = (directory: string): string[] =>
  fs
    .readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .map((name) => path.join(directory, name))
    .filter((file) => fs.statSync(file).isFile())

test('securing a cluster one node at a time under load loses no records, and afterwards no node starts without its secret', async () => {
  const nodes = new NodeProcesses()
  await nodes.startAll(3)
  const plain = await counting(nodes, 'before')
  const output: string[] = []
  for (const id of [1, 2, 3]) {
    if (id === 3) await expect(nodes.at(1).secure(true)).rejects.toThrow(/INVALID_ARGUMENT.*no secret on node 3/)
    await nodes.stop(id)
    await nodes.start(id, { security: 'allow-plain' })
    await plain.more()
  }
  const token = await nodes.token('counter', { produce: ['after'] })
  const secured = await counting(nodes, 'after', { token })
  const migrating = await nodes.status(1)
  expect(migrating.security).toBe('migrating')
  expect(migrating.nodes.flatMap(({ security }) => Object.keys(security?.plainClients ?? {}))).toContain('127.0.0.1')
  const before = await plain.stop()

  output.push((await nodes.stop(3))[0].stderr)
  expect(await nodes.at(1).secure(true)).toEqual({ unconfirmed: [3] })
  for (const id of [1, 2]) await expect(nodes.at(id, {}).nodes()).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  await nodes.start(3)
  await expect(nodes.at(3, {}).nodes()).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  await secured.more()
  const after = await secured.stop()
  for (const id of [1, 2, 3]) {
    await until(`node ${id} has all records`, async () => (await nodes.valuesAt(id, 'after')).length >= after.length)
    expect(await nodes.valuesAt(id, 'before')).toEqual(before)
    expect(await nodes.valuesAt(id, 'after')).toEqual(after)
  }
  // Node 3 may have caught up with the leader before it can ask the other node. It reports the security only of nodes that answer.
  const status = await until('all nodes answer node 3', async () => {
    const found = await nodes.status(3)
    return found.nodes.every(({ state, security }) => state !== 'gone' && security !== undefined) && found
  })
  expect(status).toMatchObject({ security: 'secure', nodes: Array(3).fill({ security: { mode: 'tls-only' } }) })

  for (const { stdout, stderr } of await nodes.stop(1, 2, 3)) output.push(stdout, stderr)
  const contents = (): string[] => filesBelow(nodes.folderOf(3)).map((file) => fs.readFileSync(file, 'latin1'))
  const stored = contents()
  const refused = await nodes.spawn(3, { security: 'none' }).ended
  expect(refused.code).not.toBe(0)
  expect(refused.stderr).toMatch(/belongs to a secure cluster; start the node with its secret/)
  expect(contents()).toEqual(stored)
  const everything = [...output, ...stored, JSON.stringify(status)].join()
  for (const credential of [fs.readFileSync(nodes.secretFile, 'utf8').trim(), token])
    expect(everything.includes(credential.slice(-40))).toBe(false)
})
