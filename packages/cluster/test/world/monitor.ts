import { pause } from '#cluster/machine.js'
import { oneOf } from './events.js'
import type { Rules } from './rules.js'
import type { World } from './world.js'

/** A record that was committed so long ago is not on its way any more. */
const SETTLED_MS = 1500

/** Asks any node for the status, until nothing fails any more. Rejects where a node is called `up` that lacks what was committed long ago. */
export async function monitor(world: World, rules: Rules): Promise<void> {
  const program = world.program()
  while (!world.isCalm) {
    const { ends } = rules
    const sinceMs = world.clock.nowMs()
    await pause(program.machine, SETTLED_MS)
    const asked = oneOf(world.random, world.serving)
    const status = await (asked && world.at(asked, program).status())?.catch(() => undefined)
    // A holder that has stood still answers before it has looked at its copies.
    if (status === undefined || world.wentOnMs >= sinceMs) continue
    const up = status.nodes.filter(({ state }) => state === 'up')
    for (const { name, partitions } of status.topics) {
      for (const { partition, copies, first, next } of partitions) {
        const key = `${name}/${partition}`
        const last = Math.min(ends.get(key) ?? 0, next ?? 0) - 1
        if (last < (first ?? 0)) continue
        const lacking = up.find(({ id }) => copies.includes(id) && !rules.hasHad(id, key, last))
        if (lacking)
          throw new Error(`node ${asked.id} says that node ${lacking.id} is up, which lacks record ${last} of ${key}`)
      }
    }
  }
}
