/**
 * Intentional differences from Kafka's responses, by story. Each pattern is tested against `label: API.path = Kafka's value | ours`, and
 * must match at least once. Differences that users can notice are also listed in docs/reference/kafka.md.
 */
export const KNOWN_DIFFERENCES: Record<string, [pattern: RegExp, reason: string][]> = {
  metadata: [
    [/^created: Metadata.topics\[automatic\]/, 'an auto-created topic is already included in the same response'],
  ],
  'creating, growing and deleting topics': [
    [/^append time: .* \| (INVALID_CONFIG|-1)$/, "records keep the producer's timestamp"],
    [
      /^name '(.hidden|EXISTING)': .* \| (INVALID_TOPIC_EXCEPTION|-1)$/,
      'a topic name must be a valid folder name on every platform',
    ],
  ],
  settings: [
    [/^defaults.(retention.ms|segment.ms|segment.bytes) /, 'our defaults apply'],
    [/^defaults.flush.(ms|messages) .* \| [01]$/, 'records are synced before they are acknowledged'],
    [/^defaults.message.timestamp.after.max.ms /, 'future timestamps are accepted'],
    [
      /^defaults.(errors.deadletterqueue.group.enable|remote.copy.lag.(ms|bytes)|max.decompressed.message.bytes) .* \| absent$/,
      'the listener does not have these settings of Kafka 4.4',
    ],
    [/^defaults.walrus.\w+ = absent/, 'Walrus-specific settings'],
  ],
  'batches that are refused': [
    [/logStartOffset = -1 \| 0$/, 'Kafka omits it from some error responses'],
    [/^unknown compression: .* = UNKNOWN_SERVER_ERROR \| UNSUPPORTED_COMPRESSION_TYPE$/, 'a more specific error code'],
    [/^not gzip: .* = UNKNOWN_SERVER_ERROR \| INVALID_RECORD$/, 'a more specific error code'],
    [/^next year: /, 'future timestamps are accepted'],
  ],
  'an idempotent producer': [
    [
      /^first again: .*logAppendTimeMs = \d+ \| -1$/,
      'Kafka returns an append time for a duplicate, even though the topic uses CreateTime',
    ],
    [
      /^unknown, not from 0: .* \| (UNKNOWN_PRODUCER_ID|-1)$/,
      "accepting it would lose a new producer's first batch if that arrives late",
    ],
  ],
  'the limits of a partition': [[/abortedTransactions = null \| \[\]$/, 'both mean none in an error response']],
  'committed offsets': [
    [/committedLeaderEpoch = 0 \| -1$/, 'a cursor has no leader epoch'],
    [
      /^unknown group: OffsetCommit.* = GROUP_ID_NOT_FOUND \| UNKNOWN_MEMBER_ID$/,
      'the member rejoins instead of failing',
    ],
  ],
  'a group of KIP-848': [
    [/^unknown group: .* = GROUP_ID_NOT_FOUND \| UNKNOWN_MEMBER_ID$/, 'the member rejoins instead of failing'],
    [/Epoch = 2 \| 1$/, 'groups start at a different epoch'],
    [/heartbeatIntervalMs = 5000 \| 3000$/, 'faster rebalances'],
    [/^not classic: DescribeGroups/, 'older tools can describe these groups too'],
  ],
}
