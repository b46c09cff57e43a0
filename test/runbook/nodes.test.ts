import { expect } from 'vitest'
import { Nodes, onClusters, serveLine } from './cluster.js'
import { row, section } from './pages.js'

const replace = section('nodes.md', 'Replace a node')

onClusters((procedure) => {
  procedure([row('Nodes are down')], 'killed nodes start in any order, and lose nothing', async (nodes) => {
    await (await nodes.application()).work()
    await nodes.kill(1, 2, 3)
    await nodes.start(3, 2)
    await nodes.start(1)
    await nodes.expectIntact()
  })

  procedure(
    [row('After a power failure'), row('A log or node does not start')],
    "a node replays its write-ahead log, waits for a topic's disk, and refetches a topic that is lost",
    async (nodes) => {
      const { site } = nodes
      await nodes.work()
      let id: number | undefined
      for (let attempt = 0; id === undefined; attempt++) {
        expect(attempt, 'attempts to share the write-ahead log').toBeLessThan(20)
        if (attempt > 0) await nodes.start(1, 2, 3)
        const value = `power ${site.tripsEnd}`
        await (await nodes.application()).call('appendTogether', value)
        await nodes.kill(1, 2, 3)
        id = [1, 2, 3].find((each) => site.loseUnsynced(nodes.folderOf(each), `${value} last`))
      }
      const verified = await site.run(`walrus verify --dir disk${id} --namespace node-${id}`, 1)
      expect(verified.stdout).toContain('only in the write-ahead log')

      const folder = nodes.folderOf(id)
      site.shell(`mv ${folder}/trips unmounted; mkdir ${folder}/trips`)
      expect(await site.expectUnchanged([folder], () => nodes.expectRefused(id))).toContain('is missing or empty')
      site.shell(`rmdir ${folder}/trips; mv unmounted ${folder}/trips`)
      await nodes.start(1, 2, 3)
      await nodes.expectIntact()
      expect(site.files(folder, /\.damaged-/)).toEqual([])

      await nodes.stop(id)
      site.shell(`rm -r ${folder}/trips/* ${folder}/.partitions/trips*`)
      await nodes.start(id)
      await nodes.expectIntact()
      await nodes.expectReplica(id)
    },
  )

  procedure([row("Every node's address")], 'nodes reconnect after all their addresses have changed', async (nodes) => {
    await nodes.work()
    await nodes.stopApplication()
    await nodes.stop(1, 2, 3)
    nodes.changeAddresses()
    nodes.lines.set(3, serveLine(3).replace('--join', '--initial-peer'))
    await nodes.start(1, 2, 3)
    await nodes.expectIntact()
  })

  procedure([row('One of several replicas')], 'a damaged and a missing replica are fetched again', async (nodes) => {
    const { site } = nodes
    await nodes.work()
    await nodes.stop(3)
    site.damage(site.files('disk3/node-3/trips/0', /\.log$/).at(-1)!, 'trip 1')
    site.shell('rm -r disk3/node-3/orders/1')
    await nodes.start(3)
    await nodes.expectIntact()
    await nodes.expectReplica(3)
    expect(site.files('disk3/node-3/trips', /\.damaged-/)).not.toEqual([])

    // A node reads a sealed segment only for a client or another replica, so it takes `walrus verify` to find this damage.
    await nodes.stop(3)
    site.damage(site.files('disk3/node-3/trips/0', /\.log$/).at(-3)!, 'trip 2')
    await site.run('walrus verify --dir disk3 --namespace node-3', 1)
    site.shell('mv disk3/node-3/trips/0 damaged')
    await nodes.start(3)
    await nodes.expectIntact()
    await nodes.expectReplica(3)
  })

  procedure(
    [row('A node ends with `mount'), row('A node ends with `was started from an older copy`')],
    'a node refuses to start without its disk, or from an older copy whether or not the original runs',
    async (nodes) => {
      const { site, variant } = nodes
      await nodes.work()
      await nodes.stop(1)
      site.shell('cp -a disk1 older1; mv disk1 unmounted1; mkdir disk1')
      const { code, stdout, stderr } = await (await nodes.spawn(1)).ended
      expect([code, stdout, stderr]).toEqual([2, '', expect.stringContaining('mount that disk')])
      site.shell('rm -r disk1; mv unmounted1 disk1')
      await nodes.start(1)
      await nodes.work()

      const fromCopy = serveLine(1).replace('disk1', 'older1')
      expect(await new Nodes(site, variant).expectRefused(1, fromCopy)).toContain('was started from an older copy')
      await nodes.kill(1)
      expect(await nodes.expectRefused(1, fromCopy)).toContain('was started from an older copy')
      await nodes.start(1)
      await nodes.expectIntact()
    },
  )

  procedure(
    [row("A node's directory is lost"), replace],
    'a node that lost its directory cannot rejoin under its id, and is replaced',
    async (nodes) => {
      const { site } = nodes
      site.isSpent = true
      await nodes.work()
      await nodes.kill(3)
      site.shell('cp -a disk3 found3; rm -r disk3/node-3/raft')
      expect(await nodes.expectRefused(3)).toContain('walrus cluster remove 3')
      site.shell('rm -r disk3')
      expect(await nodes.expectRefused(3, serveLine(3))).toContain('mount that disk')

      // An attempt to remove the wrong node is refused.
      await nodes.run('walrus cluster remove 2', 2)
      await nodes.serve(4, replace.command('walrus serve'))
      await nodes.run(replace.command('walrus cluster remove 3'))
      await nodes.run(replace.command('walrus cluster remove 3'))
      await nodes.run(replace.command('walrus cluster wait'))
      await nodes.expectReplica(4)
      // The old disk reappears.
      expect(await nodes.expectRefused(3, serveLine(3).replace('disk3', 'found3'))).toContain('removed')
      await nodes.expectIntact()
    },
  )
})
