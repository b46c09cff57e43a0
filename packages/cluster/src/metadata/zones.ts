export type Zones = ReadonlyMap<number, { zone?: string | undefined }>

/** Counts how many of `others` are in the node's zone, excluding the node itself and `except`. Returns 0 if the node has no zone. */
export function zoneMates(zones: Zones, node: number, others: readonly number[], except?: number): number {
  const zone = zones.get(node)?.zone
  if (zone === undefined) return 0
  let count = 0
  for (const other of others) if (other !== node && other !== except && zones.get(other)?.zone === zone) count++
  return count
}
