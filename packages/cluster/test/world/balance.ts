import type { BalanceStatus } from '#cluster/balancing/status.js'
import { PIN_MS } from '#cluster/replication/handover.js'
import type { World } from './world.js'

const ZONES = ['', '', 'ab', 'abc', 'aab']

/** Returns a node's zone for the given seed. Draws no random number, so that the rest of the story is unaffected. */
export const zoneOf = (seed: number, node: number): string | undefined => {
  const zones = ZONES[seed % ZONES.length]
  return zones[node % zones.length]
}

const hasNodeDown = ({ nodes }: BalanceStatus): boolean => nodes.some(({ isDown }) => isDown)

/** Advances time until the cluster reports that it is balanced. */
export async function untilBalanced(world: World, withinMs?: number, withAllUp = false): Promise<BalanceStatus> {
  let status: BalanceStatus | undefined
  const isBalanced = async (): Promise<boolean> => {
    const asked = world.serving[0] && world.at(world.serving[0]).balance(false)
    status =
      asked &&
      (await world.settled(
        'the plan',
        asked.catch(() => undefined),
      ))
    if (status?.isBalanced && !(withAllUp && hasNodeDown(status))) return true
    world.say(`  not balanced: ${JSON.stringify(status)}`)
    await world.pass(500)
    return false
  }
  await world.until('the cluster is balanced', isBalanced, withinMs)
  return status!
}

export async function setBalancing(world: World, isEnabled: boolean): Promise<void> {
  await world.settled('balancing is switched', world.at(world.serving[0]).setBalancing(isEnabled))
}

/** Asserts that balancing finishes with each partition in as many zones as possible or, without zones, with even replica counts. */
export async function requireBalanced(world: World, withinMs?: number): Promise<void> {
  // Writes by a non-idempotent Kafka producer pin the leader for a while, and the balancer then has to retry.
  const limitMs = withinMs !== undefined && world.flags.kafkaPort !== undefined ? withinMs + 2 * PIN_MS : withinMs
  const balance = await untilBalanced(world, limitMs)
  const status = await world.settled('the status', world.at(world.serving[0]).status())
  if (status.nodes.some(({ state }) => state === 'draining' || state === 'gone')) return
  // The balancer treats a node as down for a few seconds after a disk failure, although its status is up. Wait until that period ends.
  if (hasNodeDown(balance)) {
    await untilBalanced(world, limitMs, true)
    return requireBalanced(world, withinMs)
  }
  const { nodes } = balance
  const zonesOf = (ids: readonly number[]): number =>
    new Set(ids.map((id) => world.nodes[id - 1].flags.zone ?? id)).size
  const zones = zonesOf(nodes.map(({ id }) => id))
  for (const { name, partitions } of status.topics) {
    for (const { partition, copies } of partitions)
      if (zonesOf(copies) < Math.min(copies.length, zones))
        throw new Error(`${name}/${partition} stays on nodes ${copies}, which are in too few zones`)
  }
  const replicas = nodes.map((node) => node.replicas)
  if (zones !== nodes.length || Math.max(...replicas) - Math.min(...replicas) <= 1) return
  throw new Error(`the cluster reports that it is balanced, but its nodes have ${replicas} replicas`)
}
