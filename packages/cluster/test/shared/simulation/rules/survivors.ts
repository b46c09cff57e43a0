// Rule: a process that has outlived the faults sees the same log as one that has just opened it.

import assert from 'node:assert/strict'
import type { Application } from '../application.js'
import { type Contents, nameOf } from '../ledger.js'
import { COUNTER_KEYS, readContents } from '../topics.js'

export function checkSurvivor(fresh: Contents, application: Application): Promise<void> {
  const who = `process ${application.sharer.pid}`
  return application.run(async ({ walrus, topics, counters }) => {
    const contents = await readContents(walrus, topics)
    assert.deepEqual(contents.ends, fresh.ends, `${who} has other offsets than a new process`)
    assert.deepEqual(contents, fresh, `${who} reads other records than a new process`)
    const followed = application.followed.toSorted((one, other) => one.partition - other.partition)
    assert.deepEqual(
      followed.map(nameOf),
      fresh.records.events.map(nameOf),
      `the follower of ${who} has other records than the log`,
    )
    for (const key of COUNTER_KEYS) {
      const { length } = fresh.counted.filter((event) => event.key === key)
      assert.equal(
        await counters.get(key).ask.count(),
        length,
        `counter ${key} tells ${who} another count than its events`,
      )
    }
  })
}
