import { expect } from 'vitest'
import { until } from '../../packages/cluster/test/nodes/node-processes.js'
import { type Nodes, onClusters, serveLine } from './cluster.js'
import { row, section } from './pages.js'
import { TRIMMED } from './workload.js'

const full = section('full-disk.md', 'Free space in a cluster')

const TRIM_CLUSTER = full.command('walrus trim trips --before 20000 --cluster')

/** Fills a node's disk, and appends until the node reports ENOSPC. */
async function fill(nodes: Nodes, id: number): Promise<void> {
  await until(`node ${id} finds its disk full`, async () => {
    // Offloading a segment frees the disk, and may do so before any write has failed.
    nodes.fill(id)
    await (await nodes.application()).call('appendTrips', 250)
    return nodes.running.get(id)!.output.stderr.includes('ENOSPC')
  })
}

onClusters((procedure, variant) => {
  procedure([row('`DISK_FULL`'), full], 'a node with a full disk moves to a larger one', async (nodes) => {
    const { site } = nodes
    site.isSpent = true
    await nodes.work()
    await fill(nodes, 3)
    await nodes.kill(3)
    // The first copy is interrupted.
    site.shell('mkdir -p larger3/node-3; cp -a disk3/node-3/raft larger3/node-3')
    site.shell(full.command('cp -a disk3'))
    await nodes.serve(3, serveLine(3).replace('disk3', 'larger3'))
    await nodes.expectIntact()
    await nodes.expectReplica(3)

    // The operator restarts the node with the old --data-dir by mistake.
    await nodes.stop(3)
    site.shell('rm disk3.full')
    expect(await nodes.expectRefused(3, serveLine(3))).toContain('older copy')
    await nodes.start(3)
    if (variant.hasStore) await nodes.expectUploads()
    await nodes.expectIntact()
  })

  procedure([row('`DISK_FULL`'), full, row('Remove records')], "a trim frees a node's full disk", async (nodes) => {
    const { site } = nodes
    site.isSpent = true
    await nodes.work()
    await fill(nodes, 2)
    await nodes.run(TRIM_CLUSTER)
    await nodes.run(TRIM_CLUSTER)
    const refused = await nodes.run(TRIM_CLUSTER.replace('trips', 'accounts').replace('20000', '1'), 2)
    expect(refused.stderr).toContain('keepEvents')
    site.forgetTrips(0, TRIMMED)
    await nodes.expectIntact()
    await nodes.expectReplica(2)
  })

  procedure([row('`DISK_FULL`'), full], 'offline trims free the full disks of a majority', async (nodes) => {
    const { site } = nodes
    site.isSpent = true
    await nodes.work()
    await fill(nodes, 1)
    nodes.fill(2)
    const trimOf = (id: number): string =>
      full.command('walrus trim trips --before 20000 --dir').replace(/(disk|node-)1/g, `$1${id}`)
    expect((await site.run(trimOf(1), 1)).stderr).toContain('LOCKED')

    await nodes.kill(1)
    await site.run(trimOf(1))
    await site.run(trimOf(1))
    await nodes.start(1)
    await nodes.kill(2)
    await site.run(trimOf(2))
    await nodes.start(2)
    await nodes.wait()
    expect([1, 2].map((id) => nodes.firstTripOn(id))).toEqual([TRIMMED, TRIMMED])
    // Until step 2 of the procedure has been run, clients can still read the trimmed records.
    await (await nodes.application()).expectLedger()

    await nodes.run(TRIM_CLUSTER)
    site.forgetTrips(0, TRIMMED)
    await nodes.expectIntact()
    await nodes.expectReplica(1)
  })
})
