import { pause } from '#cluster/machine.js'
import { partitionOf } from '#cluster/metadata/catalog.js'
import { oneOf } from './events.js'
import type { Rules } from './rules.js'
import type { World } from './world.js'

/** A record that was committed this long ago is no longer in flight. */
const SETTLED_MS = 1500

/** Polls the status of random nodes until the faults end. Rejects if a node is reported as `up` but lacks a record committed long ago. */
export async function monitor(world: World, rules: Rules): Promise<void> {
  const program = world.program()
  while (!world.isCalm) {
    const { ends } = rules
    const sinceMs = world.clock.nowMs()
    await pause(program.machine, SETTLED_MS)
    const asked = oneOf(world.random, world.serving)
    const status = await (asked && world.at(asked, program).status())?.catch(() => undefined)
    // Ignore the status if a node was frozen recently, because a leader that has just resumed may answer before it has checked its
    // followers.
    if (status === undefined || world.unpausedMs >= sinceMs) continue
    const up = status.nodes.filter(({ state }) => state === 'up')
    // The status does not say which of several successive topics with one name it describes.
    const recreated = [...rules.ends.keys()].map(partitionOf).filter(({ deletions }) => deletions > 0)
    for (const { name, partitions } of status.topics) {
      if (recreated.some(({ topic }) => topic === name)) continue
      for (const { partition, copies, first, next } of partitions) {
        const key = `${name}/${partition}`
        const last = Math.min(ends.get(key) ?? 0, next ?? 0) - 1
        if (last < (first ?? 0)) continue
        const lacking = up.find(({ id }) => copies.includes(id) && !rules.hasHad(id, key, last))
        if (lacking)
          throw new Error(
            `node ${asked.id} reports node ${lacking.id} as up, although it lacks record ${last} of ${key}`,
          )
      }
    }
  }
}
