// Scripted stories of the shared log's simulation. Each has the workload and the rules of the seeds.

import { test } from 'vitest'
import { newCounts } from '../../../../core/test/simulation/run-seeds.js'
import { type Script, tellSharedStory } from '../shared-story.js'

const tell = (seed: number, script: Script): Promise<void> => tellSharedStory(seed, newCounts(), undefined, script)

test('no survivor skips a record after a standby has had the log', { tags: 'deep' }, async () => {
  for (const seed of [1, 2, 3])
    await tell(seed, { setup: 'mirror', faults: ['let the standby have the log while the survivors are frozen'] })
})

test("a dead process's jobs return at once, and the survivors keep theirs", { tags: 'deep' }, async () => {
  for (const seed of [1, 2, 3])
    await tell(seed, { setup: 'plain', faults: ['kill another', 'kill the owner', 'kill another', 'kill the owner'] })
})
