// The features whose data an earlier release would mishandle. See "Adding a feature" in CONTRIBUTING.md.
//
// A log records a feature before its first use, in the settings of the internal topic that holds the feature's data. Those settings travel
// with backups, buckets and adoptions, and in a cluster they are part of the metadata.

interface FeatureRow {
  /** The first release that supports the feature. */
  since: string
  /** The feature's name in messages, in the plural. */
  what: string
  /** The internal topic that records the first use. Omitted if a cluster's metadata shows the use in another way. */
  topic?: string
}

/** The keys are part of the wire and disk formats. */
export const FEATURES = {
  'added-partitions': { since: '0.4.0', what: 'added partitions' },
  buffers: { since: '0.9.0', what: 'topics with bufferBytes', topic: '__cursors' },
  'deleted-groups': { since: '0.4.0', what: 'deleted groups', topic: '__cursors' },
  kafka: { since: '0.4.0', what: "Kafka's clients", topic: '__cursors' },
  scheduling: { since: '0.4.0', what: 'scheduled records', topic: '__walrus_scheduled' },
  'evicted-producers': { since: '0.6.0', what: 'evicted producerIds', topic: '__cursors' },
  'copied-transactions': { since: '0.6.0', what: 'copies of stuck transactions', topic: '__walrus_staged' },
  jobs: { since: '0.5.0', what: 'ids and recurring records', topic: '__walrus_scheduled' },
  'paused-groups': { since: '0.5.0', what: 'paused groups', topic: '__cursors' },
  pruning: { since: '0.5.0', what: 'pruned leases' },
  queues: { since: '0.7.0', what: 'queues', topic: '__cursors' },
  'revised-jobs': { since: '0.8.0', what: 'replace, remove, overlap, keepFailedMax and save', topic: '__cursors' },
  transactions: { since: '0.5.0', what: 'transactions', topic: '__walrus_staged' },
} as const satisfies Record<string, FeatureRow>

export type Feature = keyof typeof FEATURES

/** The features that are recorded in a topic's settings. */
export type RecordedFeature = {
  [Name in Feature]: (typeof FEATURES)[Name] extends { topic: string } ? Name : never
}[Feature]

/** The features of this release. */
export const KNOWN_FEATURES = Object.keys(FEATURES) as readonly Feature[]

/** Returns the features of `used` that are not `supported`. */
export const missingFeatures = (used: Iterable<string>, supported: readonly string[] = KNOWN_FEATURES): string[] =>
  [...used].filter((name) => !supported.includes(name))
