// Which features a node supports, according to its greeting or its entry. Pure.

import { FEATURES, FEATURES_OF_0_4, FEATURES_OF_0_5, type Feature, KNOWN_FEATURES } from '@walrus-log/core'
import type { Catalog, NodeEntry } from './catalog.js'

/** The fields by which releases before 0.6.0 announce a feature, and look for it in other nodes' entries. A new feature needs none. */
const FLAGS: Partial<Record<Feature, keyof NodeEntry>> = {
  'added-partitions': 'canAddPartitions',
  'deleted-groups': 'canDeleteGroups',
  kafka: 'canServeKafka',
  scheduling: 'canSchedule',
  jobs: 'canScheduleJobs',
  'paused-groups': 'canPauseGroups',
  transactions: 'canTransact',
}

/** The fields of this node's entry that announce its features. */
export const OWN_FEATURES: Partial<NodeEntry> = {
  features: KNOWN_FEATURES,
  ...Object.fromEntries(Object.values(FLAGS).map((flag) => [flag, true])),
}

/** Releases before 0.6.0 list no features, and are recognized by the fields that they added to the greeting. */
export function featuresOfGreeting(hello: {
  features?: readonly string[]
  canPrune?: boolean
  wantsRoutes?: boolean
}): readonly string[] {
  if (Array.isArray(hello.features)) return hello.features
  return hello.canPrune ? FEATURES_OF_0_5 : hello.wantsRoutes ? FEATURES_OF_0_4 : []
}

/**
 * Explains why the cluster cannot begin to use the feature, if it cannot. Once a feature is in use, the entries no longer matter, because
 * nodes that lack it are refused.
 */
export function featureRefusal({ nodes, features }: Catalog, feature: Feature): string | undefined {
  if (features.has(feature)) return undefined
  const flag = FLAGS[feature]
  const older = [...nodes].filter(([, entry]) => !(flag ? entry[flag] : entry.features?.includes(feature)))
  if (older.length === 0) return undefined
  return `${needsRelease(feature)}; upgrade or remove node ${older.map(([id]) => id).join(' and ')}`
}

export const needsRelease = (feature: Feature): string =>
  `${FEATURES[feature].what} need all nodes to run walrus ${FEATURES[feature].since} or later`
