// Clusters with a few trips and no workload, which start quickly.

import { expect } from 'vitest'
import { until } from '../../packages/cluster/test/nodes/node-processes.js'
import { Nodes, type Variant } from './cluster.js'
import type { Site } from './site.js'

export const TIER: Variant = { name: 'a cluster with a store', hasStore: true, hasSecret: false }
export const SEGMENT = 2
export const TRIPS = 3 * SEGMENT
export const numbers = (from: number, to: number): string =>
  Array.from({ length: to - from }, (_, at) => `trip-${from + at}\n`).join('')

export async function append(nodes: Nodes, from: number, to: number): Promise<void> {
  for (let at = from; at < to; at++) await nodes.run(`walrus put trips trip-${at}`)
}

/** Expects the cluster to have these trips, and to take the next one. */
export async function expectTrips(nodes: Nodes, from: number, to: number): Promise<void> {
  await append(nodes, to, to + 1)
  expect((await nodes.run('walrus read trips --values')).stdout).toBe(numbers(from, to + 1))
}

/** Starts nodes with `TRIPS` trips. */
export async function startCluster(site: Site, variant: Variant, ids = [1]): Promise<Nodes> {
  const nodes = new Nodes(site, variant)
  await nodes.prepare()
  await nodes.start(...ids)
  const flags = `--replicas ${ids.length}${variant.hasStore ? ' --local-retention-bytes 0' : ''}`
  await nodes.run(`walrus topic create trips --codec utf8 --segment-entries ${SEGMENT} ${flags}`)
  await append(nodes, 0, TRIPS)
  await nodes.wait()
  return nodes
}

export const logged = (nodes: Nodes, text: string): Promise<string> =>
  until(`a node logs ${text}`, async () => nodes.log().includes(text) && nodes.log())
