// The commands that a cluster advises during outages and after damage, and the runbook's remedies for a full disk and a lone survivor.

import { execFile } from 'node:child_process'
import fs from 'node:fs'
import { promisify } from 'node:util'
import { describe, expect } from 'vitest'
import { Cluster, defineJournaledActor, listenKafka } from 'walrus-log'
import { until } from '../../packages/cluster/test/nodes/node-processes.js'
import { reservePort } from '../../packages/cluster/test/support/ports.js'
import { PartitionClient } from '../../packages/kafka/test/embedded/fixture.js'
import { advice } from './advice.js'
import { Nodes, PLAIN, SECURED, serveLine } from './cluster.js'
import { malformFirstBatch } from './malformed.js'
import { row, section } from './pages.js'
import { chain } from './site.js'
import { append, expectTrips, logged, SEGMENT, startCluster, TIER, TRIPS } from './small-cluster.js'
import { PATIENCE_MS } from './workload.js'

const twoLost = section('runbook.md', 'Two of three nodes are lost')

describe('one node', () => {
  const procedure = chain((site) => startCluster(site, PLAIN))

  procedure([], 'a malformed batch is trimmed away', async (nodes) => {
    const { site } = nodes
    site.isSpent = true
    await nodes.stop(1)
    malformFirstBatch(site.path(site.files('disk1/node-1/trips/0', /\.log$/)[0]))
    await nodes.start(1)
    const { stderr } = await nodes.run('walrus get trips', 1)
    expect(stderr).toContain('malformed batch')
    await site.run(advice('cluster/replication/values.ts', 'trim', stderr))
    await expectTrips(nodes, 1, TRIPS)
  })

  procedure(
    [],
    "a cluster serves Kafka as listenKafka advises, and shows the rights that Kafka's tools cannot",
    async (nodes) => {
      const { site } = nodes
      site.isSpent = true
      const cluster = await Cluster.connect(nodes.addresses())
      const refusal = await listenKafka(cluster, { port: 0 }).catch(String)
      await cluster.close()
      const port = await reservePort()
      const serve = advice('kafka/embedded/listener.worker.ts', 'serve', refusal, { ID: '1', PORT: String(port) })
      await nodes.stop(1)
      await site.run('walrus secret create secret')
      await nodes.serve(1, `${serve} --data-dir disk1 --secret-file secret --allow-plain`)
      const place = `--cluster ${nodes.addresses()[0]} --secret-file secret`
      await site.run(`walrus token create billing --consume trips ${place}`)
      const { errorMessage } = await new PartitionClient({ port }, 'trips').client.send('DescribeAcls', {})
      const list = advice('kafka/admin/index.ts', 'token list', errorMessage)
      expect((await site.run(`${list} ${place}`)).stdout).toContain('billing')
    },
  )
})

describe('one node with a store', () => {
  const procedure = chain(async (site) => {
    const nodes = await startCluster(site, TIER)
    await nodes.untilUploaded(SEGMENT - 1)
    return nodes
  })
  const FOLDER = '--dir disk1 --namespace node-1'
  const END = TRIPS + 3 * SEGMENT

  /** Leaves the node stopped, with trips that the store lacks. */
  async function appendDuringOutage(nodes: Nodes): Promise<void> {
    nodes.site.isSpent = true
    nodes.site.bucket.isDown = true
    await append(nodes, TRIPS, END)
    await nodes.kill(1)
    nodes.site.bucket.isDown = false
  }

  procedure([], "a program that backs up a node's folder is told to use the node's AWS_ variables", async (nodes) => {
    const { site } = nodes
    site.isSpent = true
    await nodes.stop(1)
    const program = `
      const { Walrus } = await import(process.argv[1])
      const log = await Walrus.open('disk1', { namespace: 'node-1', readOnly: true })
      console.log(await log.backup('copy').catch(String))
      await log.close()`
    const words = ['--input-type=module', '--eval', program, new URL('../../dist/index.js', import.meta.url).href]
    const backUp = async (env: NodeJS.ProcessEnv) =>
      (await promisify(execFile)(process.execPath, words, { cwd: site.directory, env })).stdout
    expect(await backUp(process.env)).toMatch(/STORE_UNAVAILABLE.*run the backup with the node's AWS_ variables/)
    expect(await backUp({ ...process.env, ...site.env })).not.toContain('Error')
    expect((await site.run('walrus read trips --values --dir copy --namespace node-1')).stdout).toContain('trip-0')
  })

  procedure([], 'uploads resume after the advised trim of records that no replica has', async (nodes) => {
    const { site } = nodes
    await appendDuringOutage(nodes)
    await site.run(`walrus trim trips --before ${TRIPS + SEGMENT} ${FOLDER}`)
    await nodes.start(1)
    await nodes.run(advice('cluster/node/tier/tier.ts', 'trim', await logged(nodes, 'no replica has offsets')))
    await expectTrips(nodes, TRIPS + SEGMENT, END)
    await nodes.untilUploaded(TRIPS + SEGMENT)
  })

  procedure([], 'uploads resume after the advised trim of a gap that a repair has left', async (nodes) => {
    const { site } = nodes
    await appendDuringOutage(nodes)
    const value = `trip-${TRIPS + 1}`
    const segments = site.files('disk1/node-1/trips/0', /\.log$/)
    site.damage(segments.find((file) => fs.readFileSync(site.path(file)).includes(value))!, value)
    await site.run(`walrus verify --repair skip ${FOLDER}`, 1)
    await nodes.start(1)
    await nodes.run(advice('store/tier/local-tail.ts', 'trim', await logged(nodes, 'lacks offsets')))
    await expectTrips(nodes, TRIPS + SEGMENT, END)
    await nodes.untilUploaded(TRIPS + SEGMENT)
  })
})

describe('three nodes with a secret', () => {
  const procedure = chain((site) => startCluster(site, SECURED, [1, 2, 3]))

  const placeOf = (nodes: Nodes): string => `--cluster ${nodes.addresses()[0]} --secret-file secret`

  procedure([], 'a token whose creation was not confirmed is created as advised', async (nodes) => {
    const { site } = nodes
    const signal = (name: NodeJS.Signals): void => {
      for (const id of [2, 3]) nodes.running.get(id)!.child.kill(name)
    }
    let attempts = 0
    // A node that has already noticed the frozen ones refuses at once.
    const unconfirmed = await until('the outcome is unknown', async () => {
      await nodes.wait()
      signal('SIGSTOP')
      const create = `walrus token create web${++attempts} --consume trips --timeout 1 ${placeOf(nodes)}`
      const { stderr } = await site.attempt(create).finally(() => signal('SIGCONT'))
      return stderr.includes('UNKNOWN_OUTCOME') && stderr
    })
    await nodes.wait()
    const { stdout } = await site.run(advice('command/cluster/token.ts', 'token list', unconfirmed))
    const again = stdout.includes(`web${attempts}`) ? ' --again' : ''
    await nodes.run(`walrus token create web${attempts} --consume trips${again} > web.token`)
    await nodes.run('walrus read trips --limit 1 --token-file web.token')
  })

  procedure([], 'the advised status shows what has become of a drain without a majority', async (nodes) => {
    const { site } = nodes
    site.isSpent = true
    await nodes.kill(2, 3)
    const { stderr } = await site.run(`walrus cluster drain 3 ${placeOf(nodes)}`, 1)
    const status = advice('command/text-protocol/ask.ts', 'cluster status', stderr)
    expect((await site.run(status, 1)).stdout).toContain('no majority')
    await nodes.start(2, 3)
    const check = advice('cluster/net/calls/ask-cluster.ts', 'cluster status', stderr)
    await until('the cluster has a majority', async () => !(await site.attempt(check)).stdout.includes('no majority'))
    await nodes.run('walrus cluster drain 3')
    expect((await site.attempt(check)).stdout).toContain('drain')
    await expectTrips(nodes, 0, TRIPS)
  })
})

describe('three nodes with a store', () => {
  const procedure = chain((site) => startCluster(site, TIER, [1, 2, 3]))

  procedure([], 'a journal is trimmed after the advised wait for a replica', async (nodes) => {
    const cluster = await Cluster.connect(nodes.addresses(), { timeoutMs: PATIENCE_MS })
    nodes.site.atEnd(() => cluster.close())
    const counter = defineJournaledActor<{ add(): void }, number, number>({
      initial: 0,
      keepEvents: true,
      snapshotEvery: 2,
      apply: (count) => count + 1,
      commands: (_context, { persist }) => ({ add: () => persist(1) }),
    })
    const { ask } = await cluster.spawn(counter, { name: 'counter' })
    await nodes.wait()
    await nodes.stop(3)
    for (let count = 0; count < 5; count++) await ask.add()
    const trim = 'walrus trim journal.counter --before 1'
    const { stderr } = await nodes.run(trim, 2)
    await nodes.start(3)
    await nodes.site.run(advice('cluster/node/api/topic-admin.ts', 'cluster wait', stderr))
    await nodes.run(trim)
    await ask.add()
  })
})

describe('three nodes', () => {
  const procedure = chain((site) => startCluster(site, PLAIN, [1, 2, 3]))
  const BULK = 'x'.repeat(20_000)

  for (const [topic, remedy] of [
    ['deleted', 'walrus topic delete deleted'],
    ['shortened', 'walrus topic alter shortened --retention-records 1'],
  ])
    procedure([row('Remove records')], `a full disk has room once a topic is ${topic}`, async (nodes) => {
      const { site } = nodes
      await nodes.run(`walrus topic create ${topic} --codec utf8 --segment-entries 1 --replicas 3`)
      // A replica keeps its last segments, and those that it could not seal.
      for (let count = 0; count < 10; count++) await nodes.run(`walrus put ${topic} ${BULK}`)
      await nodes.wait()
      const { output } = nodes.running.get(2)!
      const before = output.stderr.length
      nodes.fill(2)
      await nodes.run(`walrus put ${topic} ${BULK}`)
      await until('node 2 finds its disk full', async () => output.stderr.includes('ENOSPC', before))

      await nodes.run(remedy)
      await until('the disk has room', async () => !fs.existsSync(site.path('disk2.full')))
      await nodes.run(`walrus put trips ${BULK}`)
      await nodes.wait()
    })

  procedure([twoLost], 'a survivor that has lost power, and lacks partitions, starts a new cluster', async (nodes) => {
    const { site } = nodes
    site.isSpent = true
    await nodes.run('walrus topic create single --codec utf8 --partitions 3 --replicas 1')
    await nodes.run('walrus topic create orders --codec utf8 --partitions 2 --replicas 3')
    await nodes.wait()
    let survivor: number | undefined
    let value = ''
    for (let attempt = 0; survivor === undefined; attempt++) {
      expect(attempt, 'attempts to share the write-ahead log').toBeLessThan(20)
      if (attempt > 0) await nodes.start(1, 2, 3)
      value = `power ${attempt}`
      await (await nodes.application()).call('appendTogether', value)
      await nodes.kill(1, 2, 3)
      survivor = [1, 2, 3].find((id) => site.loseUnsynced(nodes.folderOf(id), `${value} last`))
    }
    await nodes.stopApplication('kill')

    const ofSurvivor = (line: string): string => line.replace(/(disk|node-)2/g, `$1${survivor}`)
    const copy = ofSurvivor(twoLost.command('walrus backup copy --dir disk2'))
    expect((await site.run(`${copy} --partial`, 1)).stderr).toContain('only in the write-ahead log')
    await site.attempt(ofSurvivor(`${twoLost.command('walrus verify --repair skip')} --dir disk2 --namespace node-2`))
    expect((await site.run(copy, 2)).stderr).toContain('--partial')
    await site.run(`${copy} --partial`)
    const adopt = ofSurvivor(`${twoLost.command('walrus cluster adopt')} --dir copy --namespace node-2`)
    expect((await site.run(`${adopt} --node-id ${survivor}`, 2)).stderr).toContain('needs another id')
    expect((await site.run(`${adopt} --node-id 4`, 2)).stderr).toContain('--partial')
    await site.run(`${adopt} --node-id 4 --partial`)

    const adopted = new Nodes(site, PLAIN)
    await adopted.serve(1, serveLine(1).replace('disk1', 'copy').replace('--node-id 1', '--node-id 4'))
    await adopted.run('walrus put trips new')
    expect((await adopted.run('walrus read trips --values')).stdout).toMatch(
      new RegExp(`^trip-0\n.*${value} last\n.*new\n$`, 's'),
    )
  })
})
