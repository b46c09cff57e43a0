import { execFile, spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { Cluster, partitionOfKey } from 'walrus-log'
import { walrus } from '../../packages/command/test/support/walrus-command.js'
import { copied } from '../support/copied.js'

const hasPython = spawnSync('python3', ['-c', 'import msgpack, xxhash']).status === 0

test.skipIf(!hasPython)("Python and Node read each other's records", async () => {
  const copy = copied(import.meta.url)
  await using node = await Cluster.join({ dataDir: join(copy, 'data'), raftPort: 0, clientPort: 0 })
  const greetings = await node.topic('greetings', { codec: 'utf8' })
  // Offset 0 is taken by the record that registers the producerId.
  await greetings.producer({ producerId: 'greeter' }).appendBatch(['grüß', 'dich'], { headers: { from: 'node' } })
  const main = [join(copy, 'main.py'), node.addresses.client, 'greetings', 'hello', 'world']
  const { stdout } = await promisify(execFile)('python3', main)
  const records = [
    { offset: 1, key: null, headers: { from: 'node' }, value: 'grüß' },
    { offset: 2, key: null, headers: { from: 'node' }, value: 'dich' },
    { offset: 3, key: 'h', headers: { from: 'python' }, value: 'hello' },
    { offset: 4, key: 'w', headers: { from: 'python' }, value: 'world' },
  ]
  expect(
    stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line)),
  ).toEqual(records.map((record) => ({ partition: 0, ...record })))
  const read = []
  for await (const batch of greetings.read())
    for (const { offset, key, headers, value } of batch)
      read.push({ offset, key: key && Buffer.from(key).toString(), headers, value })
  expect(read).toEqual(records)
})

test.skipIf(!hasPython)('Python maps keys to the same partitions as Node, and decodes dates in headers', async () => {
  const copy = copied(import.meta.url)
  await using node = await Cluster.join({ dataDir: join(copy, 'data'), raftPort: 0, clientPort: 0 })
  const keyed = await node.topic('keyed', { codec: 'utf8', partitions: 3 })
  await keyed.append('z', { key: 'z', headers: { at: new Date(0), trace: undefined } })
  const python = async (...words: string[]) => (await promisify(execFile)('python3', words, { cwd: copy })).stdout
  const lines = (await python('main.py', node.addresses.client, 'keyed', ...'abcdefgh')).trim().split('\n')
  const records = lines.map((line) => JSON.parse(line))
  expect(records).toHaveLength(9)
  for (const { key, partition } of records) expect(partition).toBe(partitionOfKey(Buffer.from(key), 3))
  expect(records.find(({ key }) => key === 'z').headers).toEqual({ at: '1970-01-01 00:00:00+00:00', trace: null })

  const keys = ['', 'ab', 'abc', 'abcd', 'grüß dich', 'x'.repeat(103)]
  const hash = 'import sys, walrus_client as w; print([w.partition_of_key(k.encode(), 2**31) for k in sys.argv[1:]])'
  expect(JSON.parse(await python('-c', hash, ...keys))).toEqual(
    keys.map((key) => partitionOfKey(Buffer.from(key), 2 ** 31)),
  )
})

test.skipIf(!hasPython)(
  'given two clusters, the Python client keeps using the one that two addresses confirm',
  async () => {
    const copy = copied(import.meta.url)
    await using own = await Cluster.join({ dataDir: join(copy, 'own'), raftPort: 0, clientPort: 0 })
    await using other = await Cluster.join({ dataDir: join(copy, 'other'), raftPort: 0, clientPort: 0 })
    const program = 'import sys, walrus_client as w; c = w.Cluster(sys.argv[1:]); c.topic("a"); c.topic("b")'
    const addresses = [
      other.addresses.client,
      own.addresses.client,
      own.addresses.client.replace('127.0.0.1', 'localhost'),
    ]
    await promisify(execFile)('python3', ['-c', program, ...addresses], { cwd: copy })
    expect((await own.topics()).map(({ name }) => name)).toEqual(['a', 'b'])
    expect(await other.topics()).toEqual([])
  },
)

test.skipIf(!hasPython)('Python connects to a secured cluster, and does not retry if it is refused', async () => {
  const copy = copied(import.meta.url)
  const secretFile = join(copy, 'secret')
  for (const name of ['secret', 'other']) {
    await walrus(['secret', 'create', join(copy, name)])
    writeFileSync(join(copy, `${name}.pem`), (await walrus(['secret', 'ca', join(copy, name)])).stdout)
  }
  await using node = await Cluster.join({ dataDir: join(copy, 'data'), raftPort: 0, clientPort: 0, secretFile })
  const token = (words: string) =>
    walrus(['token', ...words.split(' '), '--secret-file', secretFile, '--cluster', node.addresses.client])
  writeFileSync(join(copy, 'token'), (await token('create python --produce greetings --consume greetings')).stdout)
  const python = (topic: string, variables: NodeJS.ProcessEnv = {}) => {
    const env = { ...process.env, WALRUS_TOKEN_FILE: 'token', WALRUS_CA_FILE: 'secret.pem', ...variables }
    return promisify(execFile)('python3', ['main.py', node.addresses.client, topic, 'hello'], { cwd: copy, env })
  }
  expect(JSON.parse((await python('greetings')).stdout)).toMatchObject({ offset: 0, value: 'hello' })
  await expect(python('payroll')).rejects.toThrow(/WalrusError: FORBIDDEN.*walrus token grant python/)
  await expect(python('greetings', { WALRUS_CA_FILE: 'other.pem' })).rejects.toThrow(/WalrusError: .*no certificate of/)
  await expect(python('greetings', { WALRUS_TOKEN_FILE: '', WALRUS_CA_FILE: '' })).rejects.toThrow(
    /WalrusError: .*token/,
  )
  await token('revoke python')
  await expect(python('greetings')).rejects.toThrow(/WalrusError: .*token/)
})
