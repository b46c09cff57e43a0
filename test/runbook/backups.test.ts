import path from 'node:path'
import { expect } from 'vitest'
import { until } from '../../packages/cluster/test/nodes/node-processes.js'
import { Nodes, onClusters, serveLine } from './cluster.js'
import { row, section } from './pages.js'
import { adopt, BACK_UP_CLUSTER, backUp } from './restoring.js'

const restoring = section('backup.md', 'Restore a cluster')
const oneTopic = section('backup.md', 'Restore one topic')
const cold = section('backup.md', 'Cold backup of all nodes')
const notUploading = row('A node logs `this cluster neither uploads')

const NOT_UPLOADING = 'this cluster neither uploads to nor deletes from'
const RESTORE = oneTopic.command('walrus restore trips')

onClusters((procedure, variant) => {
  procedure(
    [section('backup.md', 'Take a backup'), restoring, section('backup.md', 'Restore a whole cluster')],
    'a backup that was interrupted and resumed starts a new cluster, and the original is unaffected',
    async (nodes) => {
      const { site } = nodes
      const earlier = await nodes.work()
      await backUp(nodes)
      const later = await nodes.work()

      // An interrupted backup leaves the previous backup intact, so that backup can still be opened as an embedded log.
      await nodes.run(BACK_UP_CLUSTER, null, { WALRUS_TEST_KILL_AT: 'incoming/\\.plan' })
      site.shell('cp -a copy previous')
      site.revertTo(earlier)
      const onHost = await site.application({ dir: 'previous', options: {} })
      await onHost.expectIntact()
      await onHost.stop()

      site.ledger = structuredClone(later)
      await backUp(nodes)
      await backUp(nodes)
      const restored = new Nodes(site, variant, 's3://bucket/restored')
      await site.expectUnchanged(['copy'], async () => {
        const message = await restored.expectRefused(1, 'walrus serve --node-id 1 --data-dir copy')
        expect(message).toContain('walrus cluster adopt')
      })
      await adopt(restored)
      await restored.expectIntact()

      // Two operator mistakes: backing up the new cluster over the old cluster's backup, and pointing a new node's --join at the old
      // cluster.
      await site.expectUnchanged(['copy'], async () => {
        expect((await restored.run(BACK_UP_CLUSTER, 2)).stderr).toContain('another cluster')
      })
      await restored.stopApplication()
      await restored.stop(3)
      const astray = serveLine(3).replace('disk', 'new').replace('127.0.0.1:6001', nodes.raftAddress(1))
      await restored.serve(3, astray)
      await restored.wait()
      await restored.destroy()

      site.ledger = later
      await nodes.expectIntact()
    },
  )

  procedure(
    [cold, notUploading],
    'a cold backup cannot start while the original runs, is safe in a trial, and restores the cluster',
    async (nodes) => {
      const { site } = nodes
      const backedUp = await nodes.work()
      await nodes.stopApplication()
      await nodes.stop(1, 2, 3)
      site.shell(`${cold.command('mkdir cold')}; ${cold.command('cp -a disk1')}`)
      await nodes.start(1, 2, 3)
      const later = await nodes.work()

      const trial = new Nodes(site, variant)
      const ofTrial = (id: number): string => serveLine(id).replace('disk', 'trial')
      site.shell('for id in 1 2 3; do cp -a cold/disk$id trial$id; done')
      expect(await trial.expectRefused(1, ofTrial(1))).toContain('older copy')
      await nodes.stopApplication()
      await nodes.stop(1, 2, 3)
      if (variant.hasStore) {
        const objects = site.bucket.keys('')
        await Promise.all([1, 2, 3].map((id) => trial.serve(id, ofTrial(id))))
        site.revertTo(backedUp)
        await trial.expectIntact()
        await until('the trial says that it does not upload', async () => trial.log().includes(NOT_UPLOADING))
        await trial.destroy()
        expect(site.bucket.keys('')).toEqual(objects)
        site.ledger = later
      }

      site.shell(`${cold.command('mkdir replaced')}; ${cold.command('mv disk1')}; ${cold.command('cp -a cold/')}`)
      site.revertTo(backedUp)
      await nodes.start(1, 2, 3)
      if (variant.hasStore) {
        await nodes.run(cold.command('walrus cluster takeover'))
        await nodes.run(notUploading.command('walrus cluster takeover'))
        await nodes.expectUploads()
      }
      await nodes.expectIntact()
    },
  )

  procedure(
    [row("`SEGMENT_CORRUPT` in a topic's only replica"), restoring, oneTopic],
    'a topic whose only replica is corrupt is restored without duplicates, and only from its own backup',
    async (nodes) => {
      const { site } = nodes
      site.isSpent = true
      await nodes.work()
      await nodes.run('walrus cluster rebalance --off')
      await nodes.run('walrus topic alter trips --replicas 1')
      await backUp(nodes)
      const [owner] = await until('trips has one replica', async () => {
        const { replicas } = (await nodes.status()).topics.find(({ name }) => name === 'trips')!.partitions[0]
        return replicas.length === 1 && replicas
      })
      await nodes.stopApplication()
      const sealed = site.files(`disk${owner}/node-${owner}/trips/0`, /\.log$/).at(-2)!
      site.damage(sealed, 'trip ')
      const read = `walrus read trips --values --from ${Number(path.basename(sealed, '.log'))}`
      expect((await nodes.run(read, 1)).stderr).toContain('SEGMENT_CORRUPT')

      expect((await site.run(oneTopic.command('walrus topics'))).stdout).toContain('trips')
      await nodes.run(oneTopic.command('walrus delete trips'))
      await nodes.run(RESTORE, null, { WALRUS_TEST_KILL_AT: 'trips/0/0*15000\\.log' })
      await nodes.run(RESTORE)
      expect((await nodes.run(RESTORE)).stdout).toMatch(/^0 records/)
      expect((await nodes.run(RESTORE.replace('trips', 'accounts'), 2)).stderr).toContain('walrus cluster adopt')

      site.shell('seq 10 > numbers')
      await site.run('walrus topic create trips --codec utf8 --dir other')
      await site.run('walrus ingest numbers --topic trips --partitions 1 --format lines --dir other')
      expect((await nodes.run(RESTORE.replace('copy', 'other'), 2)).stderr).toContain('TOPIC_MISMATCH')

      // Deleting the topic also deleted its groups' cursors, so the groups handle the restored records again.
      const application = await nodes.application()
      await application.expectRecords('trips')
      site.ledger.cursors.reports = [0]
      site.ledger.lost = { position: site.ledger.position!.text, offset: 0, pending: [] }
      site.ledger.position = null
      await application.call('consume', 'trips', 'reports', 10)
      await nodes.expectIntact()
    },
  )
})
