import fs from 'node:fs'
import path from 'node:path'
import { inspect } from 'node:util'
import { expect, test } from 'vitest'
import { Cluster, ingest, type NodeLogLine, Walrus } from 'walrus-log'
import { caKeyOf, makeSecret } from '#cluster/security/secret.js'
import { makeToken } from '#cluster/security/token.js'
import { appendNumbers, numbers, valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { startWalrus } from '../../packages/command/test/support/walrus-command.js'
import { programUrl, type SecuredHost, uses } from './hosts.js'

const forbidden = (flags: string) => ({ code: 'FORBIDDEN', message: expect.stringContaining(flags) })

/** Tests that need real threads, files or TLS. The other denials are simulated in applications/denials.test.ts. */
export function securedTests(host: SecuredHost): void {
  test('connect fails without a token, and does not trust a cluster that did not issue its token', async () => {
    const addresses = await host.addresses()
    const timeoutMs = 3_600_000
    await expect(Cluster.connect(addresses, { timeoutMs })).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
    const token = makeToken('stranger', caKeyOf(makeSecret()))
    await expect(Cluster.connect(addresses, { token, timeoutMs })).rejects.toMatchObject({ code: 'UNTRUSTED_NODE' })
  })

  test("a client's objects, errors and statistics do not expose its token", async () => {
    const token = await host.token(uses('shown'))
    await using walrus = await Cluster.connect(await host.addresses(), { token })
    const topic = await walrus.topic('shown')
    const error = await topic.trim({ before: 0 }).catch((thrown) => thrown)
    expect(error).toMatchObject(forbidden('--admin shown'))
    const shown = [walrus, topic, topic.producer(), error, walrus.handle(), walrus.stats(), await walrus.inspect()]
    expect(inspect(shown, { depth: 20, showHidden: true })).not.toContain(token.slice(-20))
  })

  test("a scan and an actor in another thread receive the node's FORBIDDEN error", async () => {
    const walrus = await host.walrus({ produce: ['unread', 'journal.mute'] })
    await appendNumbers(await walrus.topic('unread', { codec: 'json' }), 0, 3)
    for (const topic of ['unread', 'unseen']) {
      const scan = walrus.scan(topic, programUrl('values'), { reduce: () => 0, threads: 1 })
      await expect(scan).rejects.toMatchObject(forbidden(`--consume ${topic}`))
    }
    const spawned = walrus.spawn(programUrl('account'), { name: 'nobody', placement: 'shared' })
    await expect(spawned).rejects.toMatchObject({ cause: forbidden('journal.nobody') })
  })

  test('an embedded node with a secret rejects clients without credentials, and does not expose the secret', async () => {
    const secret = makeSecret()
    const lines: NodeLogLine[] = []
    const onLog = (line: NodeLogLine): void => void lines.push(line)
    await using node = await Cluster.join({ dataDir: temporaryDirectory(), raftPort: 0, clientPort: 0, secret, onLog })
    await appendNumbers(await node.topic('trips', { codec: 'json' }), 0, 3)
    await expect(Cluster.connect([node.addresses.client])).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
    await using other = await Cluster.connect([node.addresses.client], { secret })
    expect(await valuesOf(await other.topic('trips'))).toEqual(numbers(0, 3))
    expect(inspect([node, lines, await node.inspect()], { depth: 20 })).not.toContain(secret.slice(-20))
  })

  test('clusterState needs the monitor right, and pausing a group needs the right to that group', async () => {
    const walrus = await host.walrus(uses('guarded', 'g'))
    await (await walrus.topic('guarded')).consumer('g', { follow: false }).each(() => {})
    await expect(walrus.clusterState()).rejects.toMatchObject(forbidden('--monitor'))
    const other = await (await host.walrus(uses('guarded', 'h'))).topic('guarded')
    await expect(other.pauseGroup('g')).rejects.toMatchObject(forbidden('--group g'))
    expect(await (await walrus.topic('guarded')).describeGroup('g')).not.toHaveProperty('isPaused')
  })

  test('a token that may monitor but not read sees the lag of a group in records, but not in seconds', async () => {
    const topic = await (await host.walrus(uses('watched', 'g'))).topic<number>('watched', { codec: 'json' })
    await topic.consumer('g', { follow: false }).each(() => {})
    await appendNumbers(topic, 0, 2)
    const [group] = await (await (await host.walrus({ produce: ['watched'], monitor: true })).topic('watched')).groups()
    expect([group.lag, 'lagSeconds' in group]).toEqual([2, false])
  })
}

/** Credentials in ingests, backups and migrations. */
export function securedOperationTests(host: SecuredHost): void {
  test('ingest needs produce and consume rights on its target topic and its progress topic', async () => {
    const file = path.join(temporaryDirectory(), 'loaded.ndjson')
    fs.writeFileSync(file, '1\n2\n3\n')
    const run = async (produce: string[], consume = ['loaded', 'walrus-ingest']) => {
      const token = await host.token({ produce, consume })
      const summary = await ingest({ files: [file], cluster: await host.addresses(), token, producers: 1 })
      expect(inspect(summary, { depth: 20 })).not.toContain(token.slice(-20))
      return summary
    }
    expect(await run(['loaded', 'walrus-ingest'])).toMatchObject({ records: 3, verified: true })
    await expect(run(['walrus-ingest'])).rejects.toMatchObject(forbidden('--produce loaded'))
    expect(await run(['loaded', 'walrus-ingest'], ['walrus-ingest'])).toMatchObject({
      records: 3,
      verified: false,
      verifyProblems: [expect.stringMatching(/are stored.*--consume loaded/)],
    })
  })

  test("a backup uses the client's credentials, and a backup of a node's directory reads the secret from the environment", async () => {
    const nodes = await host.nodes()
    const walrus = await host.walrus({ produce: ['saved'], consume: ['*'], operate: true })
    await appendNumbers(await walrus.topic('saved', { codec: 'json' }), 0, 3)
    const target = temporaryDirectory()
    await walrus.backup(target)
    {
      await using copy = await Walrus.open(target, { readOnly: true })
      expect(await valuesOf(await copy.topic('saved'))).toEqual(numbers(0, 3))
    }
    const words = ['backup', target, '--dir', path.dirname(nodes.folderOf(1)), '--namespace', 'node-1']
    expect((await startWalrus(words).ended).stderr).toMatch(/^UNAUTHENTICATED.*WALRUS_SECRET_FILE/)
    const env = { WALRUS_SECRET_FILE: nodes.secretFile }
    expect(await startWalrus(words, { env }).ended).toMatchObject({ code: 0 })
  })

  test('an embedded node with allowPlain can join a node that has no secret yet', async () => {
    const ports = { raftPort: 0, clientPort: 0, onLog() {} }
    await using old = await Cluster.join({ ...ports, dataDir: temporaryDirectory() })
    await appendNumbers(await old.topic('trips', { codec: 'json' }), 0, 3)
    const migrating = { nodeId: 2, join: [old.addresses.raft], secret: makeSecret(), allowPlain: true }
    await using node = await Cluster.join({ ...ports, ...migrating, dataDir: temporaryDirectory() })
    expect(await valuesOf(await node.topic('trips'))).toEqual(numbers(0, 3))
  })
}
