import { expect } from 'vitest'
import { until } from '../../packages/cluster/test/nodes/node-processes.js'
import { advice } from './advice.js'
import { Nodes, onClusters, serveLine } from './cluster.js'
import { row, section } from './pages.js'
import { adopt, backUp } from './restoring.js'

const rescue = section('runbook.md', 'A partition has lost two of three replicas')
const twoLost = section('runbook.md', 'Two of three nodes are lost')
const replace = section('nodes.md', 'Replace a node')

const PREVIEW = rescue.command('walrus cluster rescue')

/** Runs steps 2 and 4. Returns the preview's output, the command that it printed, and that command's output. */
async function rescuePartition(nodes: Nodes, topic: string, partition: number): Promise<string[]> {
  const preview = PREVIEW.replace('trips', topic).replace(/--partition \d+/, `--partition ${partition}`)
  const { stdout } = await nodes.run(preview, 2)
  const printed = advice('command/cluster/cluster-rescue.ts', 'cluster rescue', stdout)
  return [stdout, printed, (await nodes.run(printed)).stdout]
}

onClusters((procedure) => {
  procedure(
    [row('`status` shows `no answer`'), rescue, replace],
    'a rescue loses exactly what the remaining replica lacks',
    async (nodes) => {
      const { site } = nodes
      site.isSpent = true
      // All replicas stay on the first three nodes, so that every partition needs a rescue.
      await nodes.run('walrus cluster rebalance --off')
      await nodes.start(4, 5)
      await nodes.work()
      await nodes.expectIntact()
      let application = await nodes.application()
      const end = site.tripsEnd
      await application.call('consume', 'trips', 'reports', end - site.ledger.cursors.reports[0])
      await nodes.stopApplication()
      await nodes.wait()
      const remaining = structuredClone(site.ledger)

      // Node 1 is down while the last trips are appended and a group handles them.
      await nodes.kill(1)
      application = await nodes.application()
      await application.call('appendTrips', 30)
      await application.call('consume', 'trips', 'reports', 30)
      await application.call('follow')
      await nodes.kill(2, 3)
      await nodes.start(1)
      const stuck = await until('status shows the lost nodes', async () => {
        const { nodes: members, topics, hasMajority } = await nodes.status()
        const isKnown = hasMajority && members.filter(({ state }) => state === 'gone').length === 2
        return isKnown && topics
      })
      expect((await nodes.run('walrus cluster status', 1)).stdout).toContain('no answer')

      expect((await nodes.run(PREVIEW, 2)).stderr).toMatch(/__cursors.*rescue that first/)
      await rescuePartition(nodes, '__cursors', 0)
      const tooHigh = await nodes.run(`${PREVIEW} --lose-from ${end + 30}`, 2)
      expect(tooHigh.stderr).toContain(`now ends at ${end}`)
      const [preview, printed, outcome] = await rescuePartition(nodes, 'trips', 0)
      expect(preview).toContain(`ends at offset ${end}`)
      // Until the new leader serves, the refusal is to check again.
      await expect.poll(async () => (await nodes.run(printed, 2)).stderr).toContain('needs no rescue')
      for (const { name, partitions } of stuck.filter(({ name }) => !['__cursors', 'trips'].includes(name)))
        for (const { partition } of partitions) await rescuePartition(nodes, name, partition)

      site.revertTo(remaining)
      // The operator delays step 6.
      await application.expectIntact()
      await nodes.stopApplication()
      expect((await nodes.run(rescue.command('walrus group list'))).stdout).toContain('reports')
      expect((await nodes.run(rescue.command('walrus scheduled list').replace('TOPIC', 'mails'))).stdout).toContain(
        'later',
      )
      site.ledger.cursors.reports = [end - 10]
      await nodes.run(`${rescue.command('walrus group reset')} trips reports --to ${end - 10}`)

      // One lost node returns with the discarded records. The other one is replaced.
      await nodes.start(2)
      await nodes.serve(6, serveLine(6))
      await nodes.run(replace.command('walrus cluster remove 3'))
      await nodes.run(advice('command/cluster/cluster-rescue.ts', 'cluster wait', outcome))
      await nodes.expectIntact()
    },
  )

  procedure(
    [row('Two of three nodes are lost'), twoLost, row('**Your latest backup**'), row("**The survivor's files**")],
    "after two of three nodes are lost, the survivor's files or the latest backup start a new cluster",
    async (nodes) => {
      const { site, variant } = nodes
      site.isSpent = true
      const backedUp = await nodes.work()
      await backUp(nodes, 'latest')
      await nodes.work()
      await nodes.expectIntact()
      await nodes.stopApplication()
      await nodes.wait()
      await nodes.kill(1, 3)
      site.shell('rm -r disk1 disk3')

      const copySurvivor = twoLost.command('walrus backup copy --dir disk2')
      const env = variant.hasSecret ? { WALRUS_SECRET_FILE: 'secret' } : {}
      // The operator forgets step 1.
      expect((await site.run(copySurvivor, 2, env)).stderr).toContain('not form a consistent cut')
      await nodes.stop(2)
      await site.expectUnchanged(['disk2'], async () => {
        await site.run(copySurvivor, null, { WALRUS_TEST_KILL_AT: 'copy/.*/0+20000\\.log' })
        await site.run(copySurvivor)
      })
      const lastAcknowledged = structuredClone(site.ledger)
      const fromSurvivor = new Nodes(site, variant, 's3://bucket/from-survivor')
      await adopt(fromSurvivor, { flags: '--namespace node-2' })
      await fromSurvivor.expectIntact()
      await fromSurvivor.destroy()

      site.ledger = lastAcknowledged
      site.revertTo(backedUp)
      site.shell('rm -r copy; mv latest copy')
      const fromBackup = new Nodes(site, variant, 's3://bucket/from-backup')
      await adopt(fromBackup, { count: 1 })
      await fromBackup.expectIntact()
    },
  )
})
