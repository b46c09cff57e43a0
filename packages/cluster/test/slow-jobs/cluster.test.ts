import { expect, test } from 'vitest'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { onCluster } from './stages.js'
import { FAULTS, type Fault, Story } from './story.js'

// A killed worker of a cluster is no coordinator, and so has no successor.
const faults = (Object.keys(FAULTS) as Fault[]).filter((fault) => !fault.includes('successor'))

test.each(faults)('slow jobs on a cluster get through %s', async (fault) => {
  // Only a pause affects the nodes, and three take longer to simulate.
  const size = fault.includes('pause') ? 3 : 1
  const { failed } = await runSeeds({ from: 1, seeds: 1, only: 'slow-jobs/cluster' }, (seed, _counts, trace) =>
    onCluster(seed, size, (stage) => new Story(stage, trace).tell(fault)),
  )
  expect(failed).toEqual([])
})

test('a job that was marked beside a crashing record runs alone, although it has never started', () =>
  onCluster(931442438, 1, (stage) => new Story(stage).tell('a record that crashes its worker')))
