// Writes the files of a folder in test/released with the current build. `npm run release` keeps them. Otherwise they go to a
// temporary folder, so that the deep tier notices when this program no longer runs.

import { execFileSync, fork } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import path from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster, type OpenOptions, Walrus } from 'walrus-log'
import { openStore } from '#store/s3/s3-store.js'
import { storeSettings } from '#store/settings.js'
import { NodeProcesses } from '../../packages/cluster/test/nodes/node-processes.js'
import { kill } from '../../packages/cluster/test/shared/sharers.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { TextConnection } from '../../packages/cluster/test/support/text-connection.js'
import { commandFile, walrus as runWalrus } from '../../packages/command/test/support/walrus-command.js'
import { testStore } from '../../packages/store/test/support/s3-server.js'
import { contentOf } from '../released/content.js'
import { faceOf } from '../released/face.js'
import { range } from './common.js'
import { writeLog } from './log.js'
import { writeProgram } from './program.js'
import { writeClusterBackup, writeGap, writeIngested, writeStubs, writeTombstones } from './rare-files.js'
import { writeService } from './service.js'

const TARGET = process.env['WALRUS_RELEASE_FOLDER']

/** A reserve is megabytes of noise that nothing reads. This keeps its size, but lets it compress. */
function zeroReserves(folder: string): void {
  for (const name of fs.readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
    if (path.basename(name) !== '.reserve') continue
    const file = path.join(folder, name)
    fs.writeFileSync(file, Buffer.alloc(fs.statSync(file).size))
  }
}

/** Returns functions that write to a scratch folder, and to the folder of the release. */
function folders() {
  const scratch = temporaryDirectory()
  const target = TARGET ?? temporaryDirectory()
  const jsonWriter = (folder: string) => (name: string, value: unknown) =>
    fs.writeFileSync(path.join(folder, name), `${JSON.stringify(value, null, 1)}\n`)
  return {
    inside: (name: string) => path.join(scratch, name),
    writeInside: jsonWriter(scratch),
    store: jsonWriter(target),
    storeArchive(name: string, ...members: string[]) {
      zeroReserves(scratch)
      // Write-ahead logs are sparse. A shared log's socket is left out.
      const flags = ['--sparse', '--warning=no-file-ignored', '--numeric-owner']
      execFileSync('tar', ['-czf', path.join(target, name), ...flags, '-C', scratch, ...members])
    },
  }
}

function startVictim(directory: string, options: OpenOptions = {}) {
  const child = fork(new URL('./victim.js', import.meta.url), [directory, JSON.stringify(options)], { execArgv: [] })
  onTestFinished(() => void child.kill('SIGKILL'))
  const ended = once(child, 'exit')
  return {
    async run(step: string, argument?: string): Promise<unknown> {
      child.send([step, argument])
      const [reply] = await Promise.race([once(child, 'message'), ended])
      expect(reply, `the reply to '${step}'`).toBeTypeOf('object')
      return reply.result
    },
    kill: () => kill(child),
  }
}

test('the public names are listed', async () => {
  const names = [...(await faceOf())].filter((name) => !/(: |\.constructor)$/.test(name)).sort()
  expect(names).toContain('object walrus.queue')
  folders().store('face.json', names)
})

test('a host writes every codec and setting', async () => {
  const { inside, store, storeArchive } = folders()
  {
    await using walrus = await Walrus.open(inside('data'))
    await writeLog(walrus)
  }
  {
    await using reopened = await Walrus.open(inside('data'))
    const topics = await contentOf(reopened)
    expect(topics['all-json'].groups).toHaveLength(3)
    store('content.json', { topics })
  }
  storeArchive('data.tar.gz', 'data')
})

test('three nodes store the entries of the text protocol', async () => {
  const { inside, store, storeArchive } = folders()
  const nodes = new NodeProcesses()
  await nodes.startAll(3, { dataDir: inside('data'), env: { WALRUS_MAX_SEGMENT_ENTRIES: '20' } })
  const clients = [...nodes.places.values()].map(({ clientPort }) => new TextConnection(clientPort))
  const topics: Record<string, string[]> = {}
  for (const [topic, count] of Object.entries({ logs: 130, rolled: 90, 'with.dots-and_more': 5 })) {
    topics[topic] = range(count).map((n) => `entry ${n} ${'æøå🦭 '.repeat(n % 5)}end`)
    expect(await clients[0].ask(`REGISTER ${topic}`)).toEqual(['OK'])
    for (const [n, entry] of topics[topic].entries())
      expect(await clients[n % 3].ask(`PUT ${topic} ${entry}`)).toEqual(['OK'])
  }
  const given = 42
  for (const n of range(given)) expect(await clients[n % 3].ask('GET rolled')).toEqual([`OK ${topics['rolled'][n]}`])
  for (const { socket } of clients) socket.destroy()
  await nodes.stop(1, 2, 3)
  store('nodes.json', { topics, given })
  storeArchive('nodes.tar.gz', 'data')
})

test('a program writes on a host and in a cluster', async () => {
  const { inside, store, storeArchive } = folders()
  async function write(opening: Promise<Walrus>) {
    await using walrus = await opening
    await writeProgram(walrus)
    // Entities write to their topics whenever they start, so the test asks them instead.
    const { orders, mails, 'mails.dead': dead } = await contentOf(walrus)
    expect(dead.partitions).toMatchObject([{ records: 1 }])
    return { orders, mails, 'mails.dead': dead }
  }
  const host = await write(Walrus.open(inside('host')))
  const nodes = new NodeProcesses()
  await nodes.startAll(3, { dataDir: inside('nodes') })
  const cluster = await write(Cluster.connect(nodes.addresses(), { timeoutMs: 120_000 }))
  await nodes.stop(1, 2, 3)
  store('programs.json', { host, cluster })
  storeArchive('programs.tar.gz', 'host', 'nodes')
})

/** Call once the log has stopped. Returns what the test of the stored data needs. */
function stoppedInTime(written: unknown): object {
  const { soonAt, ...saved } = written as { soonAt: number }
  if (TARGET !== undefined) expect(Date.now(), 'too slow: what should be pending has fallen due').toBeLessThan(soonAt)
  return saved
}

async function writeKilledHost(directory: string): Promise<unknown> {
  const host = startVictim(directory)
  await host.run('kafka')
  const saved = await host.run('service')
  await host.kill()
  return stoppedInTime(saved)
}

async function writeKilledNodes(dataDir: string, secretFile: string): Promise<unknown> {
  const nodes = new NodeProcesses().secured()
  const env = { WALRUS_MAX_SEGMENT_ENTRIES: undefined }
  for (const id of [1, 2, 3])
    await nodes.start(id, { dataDir, env, flags: ['--zone', `z${id}`], ...(id > 1 && { join: 1 }) })
  async function command(words: string): Promise<string> {
    const flags = ['--cluster', nodes.addresses()[0], '--secret-file', nodes.secretFile]
    const { code, stdout, stderr } = await runWalrus([...words.split(' '), ...flags])
    expect(code, stderr).toBe(0)
    return stdout.trim()
  }
  await command('cluster wait')
  const tokens = {
    all: await command('token create all --admin * --produce * --consume * --group * --entities seats'),
    reader: await command('token create reader --consume sensor-*'),
    revoked: await command('token create revoked --consume *'),
  }
  await command('token revoke revoked')
  const walrus = await Cluster.connect(nodes.addresses(), { token: tokens.all, timeoutMs: 120_000 })
  const saved = await writeService(walrus).finally(() => walrus.close())
  await nodes.kill(1, 2, 3)
  fs.copyFileSync(nodes.secretFile, secretFile)
  return { ...stoppedInTime(saved), tokens }
}

/** Returns the objects as Base64, by their keys below a prefix `shop`. */
async function writeBucket(directory: string): Promise<{ saved: unknown; objects: Record<string, string> }> {
  const { options: store } = await testStore()
  const walrus = await Walrus.open(directory, { store })
  onTestFinished(() => walrus.close())
  const cold = await walrus.topic('cold', { codec: 'json', segmentEntries: 5, localRetention: { bytes: 1 } })
  for (const n of range(40)) await cold.append(n)
  const saved = stoppedInTime(await writeService(walrus).finally(() => walrus.close()))

  const bucket = openStore(storeSettings(store, {}))
  onTestFinished(() => bucket.close())
  const listing = await bucket.list('')
  expect(listing.next, 'the listing has one page').toBeUndefined()
  const objects: Record<string, string> = {}
  for (const { key } of listing.objects)
    objects[`shop/${key}`] = Buffer.from((await bucket.get(key, { bytesMax: 2 ** 26 }))!).toString('base64')
  return { saved, objects }
}

test('a service writes on a host, in a secured cluster and to a bucket', async () => {
  const { inside, writeInside, storeArchive } = folders()
  writeInside('host.json', await writeKilledHost(inside('host')))
  writeInside('nodes.json', await writeKilledNodes(inside('nodes'), inside('made-up-secret')))
  const { saved, objects } = await writeBucket(inside('mirrored'))
  writeInside('bucket.json', saved)
  writeInside('objects.json', objects)
  const members = ['host', 'host.json', 'nodes', 'nodes.json', 'made-up-secret', 'bucket.json', 'objects.json']
  storeArchive('services.tar.gz', ...members)
})

test('two processes write to a shared log, and are killed', async () => {
  const { inside, storeArchive } = folders()
  const owner = startVictim(inside('data'), { shared: true })
  await owner.run('round', 'a')
  const other = startVictim(inside('data'), { shared: true })
  await other.run('stage')
  await owner.run('letters')
  await owner.run('compacted')
  await other.run('queues')
  for (const _ of range(2)) {
    const crashing = startVictim(inside('data'), { shared: true })
    await crashing.run('hang')
    await crashing.kill()
  }
  await owner.run('suspect')
  await other.run('round', 'b')
  await Promise.all([owner.kill(), other.kill()])
  storeArchive('shared.tar.gz', 'data')
})

test('the kinds of file that the other archives lack are written', async () => {
  const { inside, storeArchive } = folders()
  const build = { Walrus, Cluster, commandFile }
  await writeIngested(build, inside('ingested'))
  await writeStubs(build, inside('stubs'))
  await writeGap(build, inside('gap'))
  await writeTombstones(build, inside('tombstones'))
  await writeClusterBackup(build, inside('backup'))
  storeArchive('rare-files.tar.gz', 'ingested', 'stubs', 'gap', 'tombstones', 'backup')
})
