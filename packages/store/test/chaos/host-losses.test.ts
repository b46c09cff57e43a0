import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../cluster/test/support/temporary.js'
import { randomOf, SEED } from '../../../core/test/support/random.js'
import { testStore } from '../support/s3-server.js'
import { runHostLosses } from './host-losses.js'

test.for(['store', 'disk'] as const)(
  "the bank workload with durability '%s' keeps its invariants when its host and disk are lost",
  async (durability) => {
    const { options, env } = await testStore()
    const { url, ...access } = options
    const server = { ...access, env }
    const run = { directory: temporaryDirectory(), server, url, durability, random: randomOf(SEED), say: () => {} }
    expect((await runHostLosses(run, 3)).join('\n')).toMatch(/^[1-9]\d* transfers/m)
  },
)
