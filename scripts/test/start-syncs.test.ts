// Budgets for the syncs with which the tutorial's service starts. See scripts/bench/start-syncs.mjs.

import { expect, it } from 'vitest'
import { recordStarts } from '../bench/start-syncs.mjs'

/** Every topic that the tutorial opens has a history, except the cursor log. */
const HISTORIES_MAX = 8
/** How many partitions the first order writes to. A kill may leave an unsynced record in each. */
const WRITTEN_PARTITIONS = 8

it.runIf(process.platform === 'linux')('a restart of the tutorial syncs no partition that is unchanged', async () => {
  const starts = await recordStarts()
  // Appends and producers are left out, because timing decides how many of them share a sync.
  const count = (start: string, caller: string): number =>
    starts[start].syncs.filter(({ callers }) => callers.includes(caller)).length

  // Partitions are created with their topic's stage, except that of the cursor log, whose settings a queue has created before.
  const created = starts['first start'].syncs.filter(({ callers }) => callers.includes('recoverPartition'))
  expect(created.map(({ file }) => file)).toEqual(['./data/default', './data/default/__cursors'])
  // A slow first start also trims the topic of staged transactions, which changes that partition.
  const recovered = starts['after a close'].syncs.filter(({ callers }) => callers.includes('recoverPartition'))
  expect(recovered.filter(({ file }) => !file.includes('__walrus_staged'))).toEqual([])
  expect(recovered.length).toBeLessThanOrEqual(3)
  expect(count('after a kill', 'recoverPartition')).toBeLessThanOrEqual(2 * WRITTEN_PARTITIONS)
  for (const restart of ['after a close', 'after a kill']) {
    expect(count(restart, 'saveHistory')).toBeLessThanOrEqual(2 * HISTORIES_MAX)
    expect(count(restart, 'openKnownPartitions')).toBe(1)
  }
})
