import { describe, expect, it } from 'vitest'
import { Raft, restore } from '#cluster/raft/raft.js'
import { runSeeds } from '../../../../core/test/simulation/run-seeds.js'
import { randomOf } from '../../../../core/test/support/random.js'
import { SimulatedCluster } from './simulated-cluster.js'

describe('Raft peers, while messages are lost, disks hang, and nodes crash, join and leave', () => {
  it('preserve all safety properties, and recover on their own', async () => {
    const { failed } = await runSeeds({ from: 1, seeds: 40, only: 'raft' }, (seed, counts, trace) => {
      const cluster = new SimulatedCluster({ Raft, restore }, randomOf(seed), trace)
      try {
        cluster.run()
      } finally {
        counts.actions += cluster.checks.acknowledged
        for (const [what, count] of cluster.counts) counts.faults.set(what, (counts.faults.get(what) ?? 0) + count)
      }
    })
    expect(failed).toEqual([])
  })
})
