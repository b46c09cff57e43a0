// The commands that a cluster's errors and warnings advise. These clusters have no workload, and one node where that is enough.

import fs from 'node:fs'
import { describe, expect } from 'vitest'
import { until } from '../../packages/cluster/test/nodes/node-processes.js'
import { advice } from './advice.js'
import { Nodes, PLAIN, SECURED, serveLine } from './cluster.js'
import { row, section } from './pages.js'
import { chain, type Site } from './site.js'
import { append, expectTrips, logged, numbers, SEGMENT, startCluster, TIER, TRIPS } from './small-cluster.js'

const full = section('full-disk.md', 'Free space in a cluster')

describe('one node', () => {
  const procedure = chain((site) => startCluster(site, PLAIN))

  procedure([], 'a node that is started on a backup is refused, and the advice adopts a copy', async (nodes) => {
    const { site } = nodes
    await nodes.run('walrus backup copy')
    const other = new Nodes(site, PLAIN)
    const refusal = await other.expectRefused(1, 'walrus serve --data-dir copy')
    site.shell('cp -a copy adopted')
    const adopt = advice('cluster/node/membership/adoption.ts', 'cluster adopt', refusal, { COPY: 'adopted' })
    await other.serve(1, advice('command/cluster/cluster-adopt.ts', 'serve', (await site.run(adopt)).stdout))
    await expectTrips(other, 0, TRIPS)
    await other.destroy()
  })

  procedure([], 'nodes that wait to join each other advise creating the cluster', async ({ site }) => {
    const other = new Nodes(site, PLAIN)
    for (const id of [1, 2]) await other.spawn(id, serveLine(id).replace(/--data-dir \S+/, `--data-dir waiting${id}`))
    const create = advice('cluster/node/membership/joining.ts', 'cluster create', await logged(other, 'never run'))
    await other.kill(1)
    await site.run(`${create} --data-dir waiting1`)
    await other.start(1)
    await until('both nodes are members', async () => (await other.status()).nodes.length === 2)
    await other.destroy()
  })

  procedure([], "a backup in a node's place is restored or adopted", async (nodes) => {
    const { site } = nodes
    await nodes.run('walrus backup copy')
    site.shell('mkdir misplaced; cp -a copy/default misplaced/node-1')
    const other = new Nodes(site, PLAIN)
    const refusal = await other.expectRefused(1, 'walrus serve --data-dir misplaced')
    await other.serve(1, 'walrus serve --data-dir empty')
    await other.run(
      advice('cluster/node/membership/identity.ts', 'restore', refusal, { TOPIC: 'trips', BACKUP: 'copy' }),
    )
    await expectTrips(other, 0, TRIPS)
    await other.stop(1)

    site.shell('mv misplaced/node-1 misplaced/old')
    await site.run(
      advice('cluster/node/membership/identity.ts', 'cluster adopt', refusal, { DIR: 'misplaced', NAME: 'old' }),
    )
    await other.serve(1, 'walrus serve --data-dir misplaced')
    await expectTrips(other, 0, TRIPS)
    await other.destroy()
  })

  procedure([], 'a node that was started beside a log adopts it', async ({ site }) => {
    fs.writeFileSync(site.path('trips.txt'), numbers(0, 5))
    await site.run('walrus ingest trips.txt --partitions 1 --dir beside')
    const other = new Nodes(site, PLAIN)
    await other.serve(1, 'walrus serve --data-dir beside')
    const adopt = advice('cluster/node/run-node.ts', 'cluster adopt', await logged(other, 'starts empty'))
    await other.stop(1)
    site.shell('mv beside/node-1 started-empty')
    await site.run(adopt)
    await other.start(1)
    await expectTrips(other, 0, 5)
    await other.destroy()
  })

  procedure([], "the advice for a node's folder and for a queue's restore brings all back", async (nodes) => {
    const { site } = nodes
    site.isSpent = true
    const cluster = `--cluster ${nodes.addresses()[0]}`
    const application = await nodes.application()
    await application.call('addJob', 'mails')
    await nodes.stopApplication()
    const adopting = await site.run('walrus cluster adopt --dir disk1 --namespace node-1 --node-id 2', 2)
    await site.run(advice('cluster/node/membership/adoption.ts', 'backup', adopting.stderr, { TARGET: 'whole' }))
    const restoring = await site.run(`walrus restore mails --dir whole --namespace node-1 ${cluster}`, 2)
    site.shell('cp -a whole new1')
    await site.run(
      `${advice('cluster/backup/restore-topic.ts', 'cluster adopt', restoring.stderr, { COPY: 'new1' })} --node-id 2`,
    )
    const other = new Nodes(site, PLAIN)
    await other.serve(2, 'walrus serve --node-id 2 --data-dir new1')
    await expectTrips(other, 0, TRIPS)
    expect((await other.run('walrus queue jobs mails waiting')).stdout).toContain('hello')
  })

  procedure([], 'a cluster is secured, and opened again, as advised', async (nodes) => {
    const { site } = nodes
    site.isSpent = true
    await nodes.stop(1)
    const unsecret = await nodes.expectRefused(1, `${serveLine(1)} --allow-plain`)
    const created = await site.run(
      advice('cluster/node/security/node-secret.ts', 'secret create', unsecret, { PATH: 'secret' }),
    )
    site.shell('touch empty')
    const empty = await nodes.expectRefused(1, `${serveLine(1)} --secret-file empty`)
    await site.run(advice('cluster/security/secret.ts', 'secret create', empty, { PATH: 'spare' }))
    expect(advice('command/cluster/secret.ts', 'serve', created.stdout)).toBe('walrus serve')
    const migrating = `${serveLine(1)} --secret-file secret --allow-plain`
    await nodes.serve(1, migrating)
    const place = `--cluster ${nodes.addresses()[0]} --secret-file secret`
    const secure = advice('cluster/node/security/node-security.ts', 'cluster secure', nodes.log())
    const status = await site.run(`walrus cluster status ${place}`)
    expect(advice('command/cluster/security-text.ts', 'cluster secure', status.stdout)).toBe(secure)
    await (await nodes.application()).call('read', 'trips')
    const secured = await site.run(`${secure} ${place}`)
    await nodes.stopApplication('kill')
    await nodes.run('walrus read trips', 4)
    await site.run(advice('command/cluster/cluster-secure.ts', 'cluster secure', secured.stderr))
    await expectTrips(nodes, 0, TRIPS)

    await site.run(`${secure} ${place}`)
    await nodes.stop(1)
    const undo = advice(
      'cluster/node/membership/identity.ts',
      'cluster secure',
      await nodes.expectRefused(1, serveLine(1)),
    )
    await nodes.start(1)
    await site.run(`${undo} ${place}`)
    await nodes.stop(1)
    await nodes.serve(1, serveLine(1))
    await expectTrips(nodes, 0, TRIPS + 1)
  })

  procedure([], 'a gap that a repair has left in an only replica is trimmed away', async (nodes) => {
    const { site } = nodes
    site.isSpent = true
    await nodes.stop(1)
    site.damage(site.files('disk1/node-1/trips/0', /\.log$/)[0], 'trip-1')
    await site.run('walrus verify --repair skip --dir disk1 --namespace node-1', 1)
    await nodes.start(1)
    const { stderr } = await nodes.run('walrus read trips', 1)
    await site.run(advice('cluster/replication/storage/replica-reader.ts', 'trim', stderr))
    await expectTrips(nodes, SEGMENT, TRIPS)
  })

  procedure([], 'a node serves Kafka when it is started as advised', async (nodes) => {
    const { stderr } = await nodes.run('walrus kafka', 2)
    const serve = advice('command/command-line.ts', 'serve', stderr, { ID: '1', PORT: '8089' })
    await nodes.stop(1)
    await nodes.serve(1, `${serve} --data-dir disk1`)
    expect(nodes.running.get(1)!.output.stdout + nodes.log()).toMatch(/kafka/i)
    await expectTrips(nodes, 0, TRIPS)
  })
})

describe('one node with a secret', () => {
  const procedure = chain((site) => startCluster(site, SECURED))
  const reading = (nodes: Nodes, flags = '') =>
    `walrus read trips --limit 1 --cluster ${nodes.addresses()[0]} ${flags}`.trim()
  /** A client does not know where the operator keeps the secret. */
  const BLANKS = { PATH: 'secret', PATTERN: 'trips' }

  procedure([], 'a client gets a token, its rights and its replacement', async (nodes) => {
    const { site } = nodes
    const refusalOf = async (flags?: string) => (await site.run(reading(nodes, flags), 4)).stderr
    const token = '--token-file app.token'
    const create = advice('cluster/security/authenticator.ts', 'token create', await refusalOf(), {
      ...BLANKS,
      NAME: 'app',
    })
    const created = await site.run(`${create} > app.token`)
    await site.run(advice('command/cluster/token.ts', 'token grant', created.stderr, BLANKS))
    await site.run(reading(nodes, token))
    const writing = `walrus put trips late --cluster ${nodes.addresses()[0]} ${token}`
    await site.run(advice('cluster/security/rights.ts', 'token grant', (await site.run(writing, 4)).stderr, BLANKS))
    await site.run(writing)

    await nodes.run('walrus token revoke app')
    const revoked = await until(
      'the token is refused',
      async () => (await site.attempt(reading(nodes, token))).stderr || false,
    )
    await site.run(`${advice('cluster/security/authenticator.ts', 'token create', revoked, BLANKS)} > app.token`)
    await nodes.run('walrus token grant app --consume trips')
    await site.run(reading(nodes, token))
  })

  procedure([], 'refused changes of tokens succeed as advised', async (nodes) => {
    const { site } = nodes
    const refusalOf = async (line: string, code = 2) => (await nodes.run(line, code)).stderr
    const unknown = await refusalOf('walrus token create shop --again')
    expect((await site.run(advice('cluster/security/token-entries.ts', 'token list', unknown))).stdout).not.toContain(
      'shop',
    )
    await site.run(`${advice('cluster/security/token-entries.ts', 'token create', unknown)} > shop.token`)
    await site.run(
      advice('cluster/security/token-entries.ts', 'token grant', await refusalOf('walrus token create shop'), BLANKS),
    )
    await site.run(reading(nodes, '--token-file shop.token'))
    for (let count = 1; count < 4; count++) await nodes.run('walrus token create shop --again')
    await site.run(
      advice(
        'cluster/security/token-entries.ts',
        'token revoke',
        await refusalOf('walrus token create shop --again', 1),
      ),
    )
    await nodes.run('walrus token create shop --again > shop.token')
    await site.run(reading(nodes, '--token-file shop.token'))
    await site.run(
      advice(
        'cluster/security/token-entries.ts',
        'token grant',
        await refusalOf('walrus token create anonymous'),
        BLANKS,
      ),
    )
    await site.run(reading(nodes))
  })

  procedure([], 'a token that could not be printed is replaced', async (nodes) => {
    const create = 'walrus token create unseen --consume trips'
    const { child, ended } = nodes.site.start(nodes.complete(create))
    child.stdout!.destroy()
    const revoke = advice('command/cluster/token.ts', 'token revoke', (await ended).stderr)
    await nodes.run(`${create} --again > seen.token`)
    await nodes.site.run(revoke)
    await nodes.site.run(reading(nodes, '--token-file seen.token'))
  })

  procedure([], 'the secret is changed as its commands advise', async (nodes) => {
    const { site } = nodes
    site.isSpent = true
    await nodes.run('walrus token create web --consume trips > web.token')
    const exists = await site.run('walrus secret create secret', 2)
    const { stdout } = await site.run(advice('cluster/security/secret-file.ts', 'secret add', exists.stderr))
    const [, key] = /added key (\S+)/.exec(stdout)!
    site.shell('cp secret secret1')
    const status = advice('command/cluster/secret.ts', 'cluster status', stdout)
    await until('the node has the key', async () => (await nodes.run(status)).stdout.includes(key))
    await nodes.run(`${advice('command/cluster/secret.ts', 'token create', stdout, { NAME: 'web' })} > new.token`)
    expect((await site.run(advice('command/cluster/secret.ts', 'secret ca', stdout))).stdout).toContain('CERTIFICATE')
    site.shell('head -n 1 secret > shorter; cat shorter > secret; cp secret secret1')
    await site.run(reading(nodes, '--token-file new.token'))

    await until('the node has one key', async () => (await nodes.status()).nodes[0].security?.keyIds.length === 1)
    const outdated = (await site.run(reading(nodes, '--token-file web.token'), 4)).stderr
    await site.run(
      `${advice('cluster/net/proofs.ts', 'token create', outdated, { ...BLANKS, NAME: 'web' })} > web.token`,
    )
    await site.run(reading(nodes, '--token-file web.token'))
  })
})

describe('one node with a store', () => {
  const procedure = chain(async (site) => {
    const nodes = await startCluster(site, TIER)
    await nodes.untilUploaded(SEGMENT - 1)
    return nodes
  })
  const objectsWith = ({ bucket }: Site, value: string): string[] =>
    bucket.keys('').filter((key) => bucket.objects.get(key)!.includes(value))

  procedure([], "the advised backup of a node's folder has the store's records", async (nodes) => {
    const { site } = nodes
    const folder = '--dir disk1 --namespace node-1'
    const { stderr } = await site.run(`walrus topics ${folder}`)
    const refused = await site.run(`walrus restore trips ${folder} --cluster ${nodes.addresses()[0]}`, 2)
    const backUp = advice('command/log/tiered-node.ts', 'backup', stderr, { TARGET: 'copy' })
    expect(advice('command/log/tiered-node.ts', 'backup', refused.stderr, { TARGET: 'copy' })).toBe(backUp)
    await site.run(backUp)
    expect((await site.run('walrus read trips --values --dir copy --namespace node-1')).stdout).toBe(numbers(0, TRIPS))
  })

  procedure(
    [row('Move to a larger disk')],
    'a node that has moved takes its store over, and accepts a lost object',
    async (nodes) => {
      const { site } = nodes
      site.isSpent = true
      await nodes.stop(1)
      site.shell(full.command('cp -a disk3').replaceAll('3', '1'))
      for (const key of objectsWith(site, 'trip-1')) site.bucket.objects.delete(key)
      await nodes.serve(1, serveLine(1).replace('disk1', 'larger1'))
      const takeover = advice(
        'cluster/node/tier/ownership.ts',
        'cluster takeover',
        await logged(nodes, 'neither uploads'),
      )
      expect(takeover).toBe(full.command('walrus cluster takeover'))
      const { stdout } = await nodes.run(takeover, 1)
      await site.run(advice('command/cluster/cluster-takeover.ts', 'cluster takeover', stdout))
      await expectTrips(nodes, Number(/offsets 0 to (\d+)/.exec(stdout)![1]) + 1, TRIPS)
      await append(nodes, TRIPS + 1, TRIPS + 2 * SEGMENT)
      await nodes.untilUploaded(TRIPS - 1)
    },
  )

  procedure([], 'the records of a missing object are trimmed away', async (nodes) => {
    const { site } = nodes
    site.isSpent = true
    await nodes.stop(1)
    for (const key of objectsWith(site, 'trip-1')) site.bucket.objects.delete(key)
    await nodes.start(1)
    const { stderr } = await nodes.run('walrus read trips', 1)
    await site.run(
      advice('store/tier/object-format.ts', 'trim', stderr, { TOPIC: 'trips', OFFSET: String(TRIPS) }).replace(
        ' N ',
        ' 0 ',
      ),
    )
    await expectTrips(nodes, TRIPS, TRIPS)
  })
})

describe('three nodes', () => {
  const procedure = chain((site) => startCluster(site, PLAIN, [1, 2, 3]))

  procedure([], 'refused changes point to commands that show the cluster', async (nodes) => {
    const { site } = nodes
    const unknown = await nodes.run('walrus cluster rescue trips --partition 7', 2)
    const healthy = await nodes.run('walrus cluster rescue trips', 2)
    expect((await site.run(advice('cluster/node/api/rescue.ts', 'cluster status', unknown.stderr))).stdout).toContain(
      'trips',
    )
    await site.run(advice('cluster/node/api/rescue.ts', 'cluster wait', healthy.stderr))
    const off = await nodes.run('walrus cluster rebalance --off')
    await site.run(advice('command/cluster/cluster-rebalance.ts', 'cluster rebalance', off.stdout))
    expect((await nodes.run('walrus cluster rebalance')).stdout).not.toContain('is off')
  })

  procedure([full], 'a replica that was trimmed by hand is refilled, or its records are discarded', async (nodes) => {
    const { site } = nodes
    site.isSpent = true
    const trimByHand = (id: number) =>
      site.run(`walrus trim trips --before ${SEGMENT} --dir disk${id} --namespace node-${id}`)
    await nodes.stop(1)
    await trimByHand(1)
    await nodes.start(1)
    await nodes.wait()
    await nodes.stop(1)
    site.shell('rm -r disk1/node-1/trips/0')
    await nodes.start(1)
    await nodes.wait()
    expect((await site.run('walrus read trips --values --dir disk1 --namespace node-1')).stdout).toBe(numbers(0, TRIPS))

    await nodes.stop(1, 2, 3)
    await Promise.all([trimByHand(1), trimByHand(2)])
    await nodes.start(1, 2)
    await nodes.run(advice('cluster/replication/partition-leader.ts', 'trim', await logged(nodes, 'trimmed by hand')))
    await expectTrips(nodes, SEGMENT, TRIPS)
  })

  procedure(
    [],
    'an only replica is backed up through the cluster, and drained before its node is removed',
    async (nodes) => {
      const { site } = nodes
      site.isSpent = true
      await nodes.run('walrus topic alter trips --replicas 1')
      const [id] = await until('trips has one replica', async () => {
        const { replicas } = (await nodes.status()).topics.find(({ name }) => name === 'trips')!.partitions[0]
        return replicas.length === 1 && replicas
      })
      const folder = `--dir disk${(id % 3) + 1} --namespace node-${(id % 3) + 1}`
      const lacking = await until('another node has no replica', async () => {
        return (await site.attempt(`walrus backup refused ${folder}`)).stderr.match(/.*has no replica.*/)?.[0]
      })
      await site.run(`walrus backup partial ${folder} --partial`)
      const partial = await site.run(`walrus cluster adopt ${folder.replace(/disk\d/, 'partial')} --node-id 4`, 2)
      const backUp = advice('core/backup/node-backup.ts', 'backup', lacking, { TARGET: 'whole' })
      expect(advice('core/backup/whole-backup.ts', 'backup', partial.stderr, { TARGET: 'whole' })).toBe(backUp)
      await nodes.run(backUp)
      expect((await site.run('walrus read trips --values --dir whole')).stdout).toBe(numbers(0, TRIPS))

      await nodes.stop(id)
      const remove = `walrus cluster remove ${id}`
      const { stderr } = await nodes.run(remove, 2)
      const timedOut = await site.run(`walrus read trips --timeout 1 --cluster ${nodes.addresses()[0]}`, 1)
      expect(
        (await site.attempt(advice('core/cluster-timeout.ts', 'cluster status', timedOut.stderr))).stdout,
      ).toContain('no answer')
      await nodes.start(id)
      const status = advice('cluster/node/api/cluster-admin.ts', 'cluster status', stderr)
      await until('the node is up', async () => (await site.attempt(status)).code === 0)
      await site.run(advice('cluster/node/api/cluster-admin.ts', 'cluster drain', stderr))
      await until('the node can be removed', async () => (await site.attempt(nodes.complete(remove))).code === 0)
      await until('the node has ended', async () => !nodes.running.has(id))
      await expectTrips(nodes, 0, TRIPS)
    },
  )

  procedure([], 'a node that has lost its files is removed as its error advises', async (nodes) => {
    const { site } = nodes
    site.isSpent = true
    await nodes.stop(3)
    site.shell('cp -a disk3 older3')
    await nodes.start(3)
    await nodes.wait()
    await nodes.stop(3)
    const older = await nodes.expectRefused(3, serveLine(3).replace('disk3', 'older3'))
    site.shell('rm -r disk3/node-3/raft')
    const remove = advice('cluster/node/membership/local-peer.ts', 'cluster remove', await nodes.expectRefused(3))
    site.shell('rm -r disk3')
    expect(advice('cluster/node/membership/joining.ts', 'cluster remove', await nodes.expectRefused(3))).toBe(remove)
    expect(advice('cluster/node/membership/node-admission.ts', 'cluster remove', older)).toBe(remove)
    await nodes.start(4)
    await nodes.run(remove)
    await nodes.wait()
    await expectTrips(nodes, 0, TRIPS)
  })
})
