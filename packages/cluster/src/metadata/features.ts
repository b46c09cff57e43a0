// Which features a node supports, according to its greeting or its entry. Pure.

import { FEATURES, type Feature, KNOWN_FEATURES } from '@walrus-log/core'
import type { Catalog, NodeEntry } from './catalog.js'

/** The fields of this node's entry that announce its features. */
export const OWN_FEATURES = {
  features: KNOWN_FEATURES,
  canRaiseEpochs: true,
  // Only 0.9.0 reads the rest. Without them, it would refuse these features, and neither balance nor prune.
  canAddPartitions: true,
  canDeleteGroups: true,
  canServeKafka: true,
  canSchedule: true,
  canScheduleJobs: true,
  canPauseGroups: true,
  canTransact: true,
  canBalance: true,
  canPruneSinceMs: 0,
}

/** Whether a node's greeting or entry is from before 0.9.0. The protocol's version cannot tell, because 0.9.0 did not raise it. */
export const isTooOld = ({ features }: Pick<NodeEntry, 'features'>): boolean =>
  !Array.isArray(features) || !features.includes('buffers')

/**
 * Explains why the cluster cannot begin to use the feature, if it cannot. Once a feature is in use, the entries no longer matter, because
 * nodes that lack it are refused. Nor does an entry that `isTooOld`, because its node can return only with a later release.
 */
export function featureRefusal({ nodes, features }: Catalog, feature: Feature): string | undefined {
  if (features.has(feature)) return undefined
  const older = [...nodes].filter(([, entry]) => !isTooOld(entry) && !entry.features!.includes(feature))
  if (older.length === 0) return undefined
  const { what, since } = FEATURES[feature]
  return `${what} need all nodes to run walrus ${since} or later; upgrade or remove node ${older.map(([id]) => id).join(' and ')}`
}
