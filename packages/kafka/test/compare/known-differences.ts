/**
 * Answers that differ from Kafka's on purpose, by story. A pattern matches `label: API.path = Kafka's value | ours`, and has to match at
 * least once. What a user can notice is also in docs/reference/kafka.md.
 */
export const KNOWN_DIFFERENCES: Record<string, [pattern: RegExp, reason: string][]> = {
  metadata: [[/^created: Metadata.topics\[automatic\]/, 'a topic that Metadata creates is in its answer already']],
  'creating, growing and deleting topics': [
    [/^append time: .* \| (INVALID_CONFIG|-1)$/, "records keep their producer's time"],
    [/^name '(.hidden|EXISTING)': .* \| (INVALID_TOPIC_EXCEPTION|-1)$/, "a topic's name is a folder's on any system"],
  ],
  settings: [
    [/^defaults.(retention.ms|segment.ms|segment.bytes) /, 'our defaults apply'],
    [/^defaults.flush.(ms|messages) .* \| [01]$/, 'records are synced before they are acknowledged'],
    [/^defaults.message.timestamp.after.max.ms /, 'future times are accepted'],
    [/^defaults.walrus.\w+ = absent/, 'settings of our own'],
  ],
  'batches that are refused': [
    [/logStartOffset = -1 \| 0$/, 'Kafka leaves it out of some refusals'],
    [/^unknown compression: .* = UNKNOWN_SERVER_ERROR \| UNSUPPORTED_COMPRESSION_TYPE$/, 'a more exact code'],
    [/^not gzip: .* = UNKNOWN_SERVER_ERROR \| INVALID_RECORD$/, 'a more exact code'],
    [/^next year: /, 'future times are accepted'],
  ],
  'an idempotent producer': [
    [
      /^first again: .*logAppendTimeMs = \d+ \| -1$/,
      "Kafka gives a repeat its own time, though the topic's are CreateTime",
    ],
    [
      /^unknown, not from 0: .* \| (UNKNOWN_PRODUCER_ID|-1)$/,
      "admitting it would lose a new producer's overtaken first batch",
    ],
  ],
  'the limits of a partition': [[/abortedTransactions = null \| \[\]$/, 'both mean none, beside an error']],
  'committed offsets': [
    [/committedLeaderEpoch = 0 \| -1$/, 'a cursor has no leader epoch'],
    [
      /^unknown group: OffsetCommit.* = GROUP_ID_NOT_FOUND \| UNKNOWN_MEMBER_ID$/,
      'the member joins again, and does not fail',
    ],
  ],
  'a group of KIP-848': [
    [/^unknown group: .* = GROUP_ID_NOT_FOUND \| UNKNOWN_MEMBER_ID$/, 'the member joins again, and does not fail'],
    [/Epoch = 2 \| 1$/, "a group's first epoch"],
    [/heartbeatIntervalMs = 5000 \| 3000$/, 'faster rebalances'],
    [/^not classic: DescribeGroups/, 'older tools can describe these groups too'],
  ],
}
