// Compares the keys in docs/reference/command-output.md with what the commands print with `--json`, in both directions.

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster, defineJournaledActor, type JoinOptions, listenConsole, Walrus } from 'walrus-log'
import { Bucket } from '../../../test/runbook/bucket.js'
import { OperatorCertificate } from '../../cluster/test/security/operator-ca.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import {
  DAY_MS,
  openLog,
  PATIENT,
  runPipeline,
  startIncident,
  startQueue,
  startStuckGroup,
  UNLUCKY,
} from '../../console/test/support/logs.js'
import { DocumentedKeys } from './support/documented-keys.js'
import { startWalrus, walrus, walrusIn } from './support/walrus-command.js'

/** The documented keys that this test does not cause, by the reason. */
const NOT_CAUSED = {
  'a thread must be blocked for seconds': ['Member: blockedMs', 'Queue: workers.blockedSeconds'],
  'a batch handler must be in an outage': ['Queue: workers.outage'],
  'a job must find a buffer full': ['Queue: workers.shortage'],
  'a job must run for a minute': ['Queue: oldestRunning.isOverlong'],
  'a handler must crash its process repeatedly': ['group in-flight: records.isAlone'],
  'a third node must join and stop, which takes seconds': ['cluster rebalance: nodes.isDown'],
  'a node must run an older release': ['cluster status: nodes.missingFeatures'],
}

const FIRST_SEGMENT = `${'0'.repeat(20)}.log`
const CRON = { cron: '0 2 1 1 *', timeZone: 'Europe/Berlin' }
/** Runs at once, and so has a last run. */
const DAILY = { everyMs: DAY_MS, afterMs: 0 }

/** Runs each line with `--json` and the flags, compares its output with the page, and resolves to the last object. */
const commands =
  (keys: DocumentedKeys, cwd: string, flags: string[] = [], env: NodeJS.ProcessEnv = {}) =>
  async (...lines: string[]) => {
    let printed = []
    for (const line of lines) {
      const { stdout, stderr } = await walrusIn(cwd, env, [...line.split(' '), ...flags, '--json'])
      expect(stdout, `${line}: ${stderr}`).not.toBe('')
      printed = stdout.match(/.+/g)!.map((text) => JSON.parse(text))
      for (const object of printed) keys.add(line, object)
    }
    return printed.at(-1)
  }

async function besideApplication(keys: DocumentedKeys): Promise<void> {
  const { walrus: log, dir } = await openLog()
  const { orders } = await startIncident(log)
  await startStuckGroup(log)
  await runPipeline(log, ['raw', 'clean'])
  await startQueue(log)
  await log.queue('limited', {
    concurrency: 1,
    ratePerSecond: 1,
    keepMs: DAY_MS,
    keepFailedMs: DAY_MS,
    keepFailedMax: 9,
  })
  await orders.schedule({ order: 2 }, { id: 'yearly', ...CRON })
  await (await log.topic('ticks', { codec: 'json' })).schedule(0, { id: 'daily', ...DAILY })
  const clock = defineJournaledActor<{ ring(): void; wind(): void }, number, number>({
    initial: 0,
    apply: (state) => state,
    commands: (_context, { remind }) => ({
      ring() {},
      wind() {
        remind('yearly', CRON).ring()
        remind('daily', DAILY).ring()
      },
    }),
  })
  await (await log.entities(clock, { topic: 'clocks' })).get('hall').ask.wind()
  const lossy = await log.topic('lossy', { codec: 'json', bufferBytes: 2 ** 26 })
  for (const value of [1, 2, 3]) await lossy.append(value, { headers: { origin: 'test' } })
  await using _console = await listenConsole(log)
  const run = commands(keys, dir, ['--dir', dir])

  await run('read lossy')
  // The trim drops records that the group has not handled since its reset.
  await lossy.consumer('late', { follow: false }).each(() => {})
  await lossy.resetGroup('late', { to: 0 })
  await run('trim lossy --before 2', 'group describe lossy late')
  await lossy.consumer('late', { follow: false }).each(() => {})
  await expect.poll(async () => (await run('scheduled list ticks')).records[0].lastAt).toBeDefined()
  await expect.poll(async () => JSON.stringify(await run('reminder list clocks'))).toContain('lastAt')
  await run('topics', 'topic list', 'stats', 'stats --watch --limit 1', `find ${UNLUCKY}`, 'topic describe orders')
  await run('topic create spare', 'topic alter spare --segment-entries 9', 'trim spare --before 2026-01-01')
  await run('topic delete spare', 'topic create spare', 'delete spare')
  await run('group list', 'group describe orders invoicing', 'group in-flight mails mailer')
  await run('group retry mails mailer --partition 0 --offset 1', 'group fail mails mailer --partition 0 --offset 0')
  await run(
    'group pause lossy late',
    'group resume lossy late',
    'group reset lossy late --to 2026-01-01',
    'group reset lossy late --to start --dry-run',
  )
  await run('group delete lossy late', 'dead-letters orders.dead')
  await run('redrive orders.dead --dry-run', 'discard orders.dead --all --dry-run')
  const prices = await log.topic('prices', { codec: 'json', cleanup: 'compact' })
  for (const cents of [1, 2]) await prices.append(cents, { key: 'tea' })
  await prices
    .consumer('shop', { follow: false })
    .each(() => Promise.reject(new Error('no shelf')), { retryMs: [], deadLetters: 'prices.dead' })
  await run('redrive prices.dead --dry-run')
  await run('entity list customers', `entity get customers ${UNLUCKY}`, 'reminder list customers')
  await run(`reminder run customers ${PATIENT} payment`, `entity delete customers ${PATIENT}`)
  await run('scheduled pause orders yearly', 'scheduled list', 'scheduled resume orders yearly')
  await run('scheduled run ticks daily', 'scheduled cancel orders yearly')
  await run('queue list', 'queue describe reports', 'queue failures reports --tenant acme', 'queue get reports done')
  await run('queue pause reports', 'queue jobs reports failed --tenant acme', 'queue jobs reports failed --group none')
  await run('queue retry reports failed', 'queue jobs reports waiting --limit 1', 'queue run reports delayed')
  await run('queue retry reports --group none', 'queue retry reports --error none --tenant acme')
  await run('queue cancel reports waiting', 'queue remove reports done', 'queue clear reports cancelled')
  await run('queue resume reports')

  const server = startWalrus(['console', '--dir', dir, '--json'])
  await expect.poll(() => server.output.stdout).toContain('\n')
  keys.add('console', JSON.parse(server.output.stdout))
}

async function onFiles(keys: DocumentedKeys): Promise<void> {
  const cwd = temporaryDirectory()
  const file = (name: string): string => path.join(cwd, name)
  const run = commands(keys, cwd)
  writeFileSync(file('trips.ndjson'), '{"trip":1}\nrejected\n')
  await run('ingest trips.ndjson')
  const log = await Walrus.open(file('data'), { writers: 'inline' })
  const plain = await log.topic('plain', { codec: 'utf8', segmentEntries: 3 })
  const packed = await log.topic('packed', { codec: 'utf8', segmentEntries: 2, cleanup: 'compact', compression: 'lz4' })
  for (const [n, key] of [...'abacdefg'].entries())
    for (const topic of [plain, packed]) await topic.append(`value ${n}`.padEnd(5000), { key })
  const segment = (topic: string): string => `data/default/${topic}/0/${FIRST_SEGMENT}`
  const isRewritten = async () =>
    /"generation".*"compression"/.test((await walrus(['dump', file(segment('packed')), '--json'])).stdout)
  await expect.poll(isRewritten).toBe(true)
  await log.close()
  await run(`dump ${segment('packed')}`, `dump ${segment('plain').replace(/log$/, 'index')}`, 'backup copy')
  writeFileSync(file('copy/default/.incomplete'), '')
  await run('verify --dir copy', 'backup second --dir copy --partial')

  const bytes = readFileSync(file(segment('plain')))
  bytes[bytes.indexOf('value 1')] ^= 1
  writeFileSync(file(segment('plain')), bytes)
  await run(`dump ${segment('plain')}`, 'verify --repair skip', 'verify', 'read plain')
}

async function withStoreAndCluster(keys: DocumentedKeys): Promise<void> {
  const cwd = temporaryDirectory()
  const file = (name: string): string => path.join(cwd, name)
  const bucket = await new Bucket().listen(onTestFinished)
  const { AWS_ENDPOINT_URL: endpoint, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY } = bucket.env
  const credentials = { accessKeyId: AWS_ACCESS_KEY_ID!, secretAccessKey: AWS_SECRET_ACCESS_KEY! }
  const storeAt = (prefix: string) => ({ url: `s3://bucket/${prefix}`, endpoint, credentials })
  const local = commands(keys, cwd, [], bucket.env)
  await using log = await Walrus.open(file('data'), { store: storeAt('log') })
  await (await log.topic('trips', { codec: 'json' })).append(1)
  await expect.poll(async () => (await local('stats')).store).not.toBeNull()
  await local('stats --watch --limit 1', 'store check s3://bucket/check', 'backup copy')

  const secretFile = file('secret')
  await walrus(['secret', 'create', secretFile])
  const { cert, key } = new OperatorCertificate('root').issue('node', { hosts: ['node.test'] })
  writeFileSync(file('node.pem'), cert + key)
  const join = async (options: JoinOptions) => {
    const common = { dataDir: file('nodes'), raftPort: 0, clientPort: 0, threads: 1, store: storeAt('tier') }
    const node = await Cluster.join({ ...common, secretFile, onLog() {}, ...options })
    onTestFinished(() => node.close())
    return node
  }
  const one = await join({ zone: 'east', tlsCert: file('node.pem'), tlsKey: file('node.pem') })
  const flags = ['--cluster', one.addresses.client, '--secret-file', secretFile]
  const run = commands(keys, cwd, flags)
  await run('restore trips --dir copy', 'get trips', 'cluster rebalance --off', 'cluster status')
  await run('topic create spread --partitions 4 --replicas 1', 'topic alter spread --segment-entries 9')

  // A token that may not read causes the lists' failures.
  await one.queue('reports')
  writeFileSync(file('token'), (await walrus(['token', 'create', 'writer', '--produce', '*', ...flags])).stdout)
  const asWriter = commands(keys, cwd, ['--cluster', one.addresses.client, '--token-file', 'token'])
  await asWriter('queue list', 'scheduled list', 'find nobody')
  await run('token list', 'topic describe spread')

  const tiered = await one.topic('tiered', { codec: 'json', segmentEntries: 1, localRetention: { bytes: 0 } })
  for (const value of [1, 2, 3, 4]) await tiered.append(value)
  await expect.poll(() => existsSync(file(`nodes/node-1/tiered/0/${FIRST_SEGMENT}`))).toBe(false)
  for (const name of bucket.keys('tier/topics/tiered')) bucket.objects.delete(name)
  await run('cluster takeover')
  await join({ nodeId: 2, join: [one.addresses.raft] })
  await expect.poll(async () => (await run('cluster rebalance')).moves).not.toEqual([])
}

test('the commands print exactly the JSON keys that their page lists', async () => {
  const keys = new DocumentedKeys()
  await besideApplication(keys)
  await onFiles(keys)
  await withStoreAndCluster(keys)
  expect.soft([...keys.differences]).toEqual([])
  // A stalled machine can cause the keys of `NOT_CAUSED`, so they may be printed.
  const excused = Object.values(NOT_CAUSED).flat()
  expect([...keys.unseen].filter((key) => !excused.includes(key))).toEqual([])
  expect([...new DocumentedKeys().unseen]).toEqual(expect.arrayContaining(excused))
})

test('the page lists every command that has --json', async () => {
  const lines: string[] = []
  let parent = ''
  const { stdout } = await walrus(['--help'])
  for (const [, indent, name] of stdout.matchAll(/^ {2}( {2})?([a-z][a-z-]*) {2}/gm)) {
    if (indent === undefined) parent = name
    const line = indent === undefined ? name : `${parent} ${name}`
    if (/^ {2}--json /m.test((await walrus([...line.split(' '), '--help'])).stdout)) lines.push(line)
  }
  expect([...lines, 'stats --watch'].sort()).toEqual(new DocumentedKeys().commands.sort())
})
