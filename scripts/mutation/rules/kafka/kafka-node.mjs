// Mutation rules for the Kafka listener on a cluster node.

import { foundIn } from '../world-rule.mjs'

const partitions = foundIn('kafka/partitions', 'Kafka on a node: ')
const stories = foundIn('kafka/simulation/stories', 'Kafka on a node: ')
const security = foundIn('kafka/security', 'Kafka on a node: ')

/** @type {import('../world-rule.mjs').WorldRule[]} */
export const KAFKA_NODE_RULES = [
  partitions('checks Kafka sequences and epochs', "a batch is refused if the producer's first batch is missing", [
    'replication/partition-leader',
    'if («answer === UNKNOWN_PRODUCER»)',
    'false',
  ]),
  partitions('retry of a split', 'a split batch whose parts are not contiguous reports no base offset', [
    'node/kafka/ordered-appends',
    '«offset === offsets[index - 1] + recordCounts[index - 1]»',
    'true',
  ]),
  stories('hears no follower', 'an append that timed out is not reported as refused', [
    'node/kafka/ordered-appends',
    "new BackendError(«'unknown-outcome'»",
    "'not-leader'",
  ]),
  partitions('a full lease is not rotated', 'leases with Kafka writes do not rotate', [
    'replication/partition-leader',
    '«!this.#hasKafkaWrites» &&',
    'true',
  ]),
  partitions('moves to another thread', 'a refused append is retried in order', [
    'node/kafka/ordered-appends',
    "if («code === 'RECORD_TOO_LARGE'»)",
    'true',
  ]),
  partitions(
    'balancing does not move a leader',
    'a move does not replace a leader pinned by non-idempotent producers',
    ['replication/handover', 'const stays = «this.isPinned» &&', 'false'],
  ),
  partitions('balancing does not move a leader', 'adding a replica does not replace a pinned leader', [
    'replication/handover',
    'if («this.isPinned» && complete',
    'false',
  ]),
  partitions('balancing does not move a leader', 'the balancer does not wait for a pinned leader', [
    'node/balancer',
    'if («status?.isPinned»)',
    'false',
  ]),
  partitions('moves to another zone', 'zone placement takes priority over a pinned leader', [
    'replication/handover',
    '|| «!isForZones»)',
    'true',
  ]),
  partitions(
    'a stale leader does not report',
    'a leader confirms its lease before it reports an offset as out of range',
    ['node/kafka/led-partition', 'await «topics.refresh(majority.signal)»', 'Promise.resolve()'],
  ),
  security('log in with either', 'revoking a token closes its connections', [
    'node/kafka/access',
    '«authenticator.watch(caller, end)»',
    '() => {}',
  ]),
  security('each right permits', "requests are checked against the caller's rights", [
    'node/kafka/access',
    '|| «permits(caller.rights, operation, resource)»',
    'true',
  ]),
  security('tokens are rejected without TLS', 'SASL needs TLS', [
    'node/kafka/access',
    '|| «peer === undefined»)',
    'false',
  ]),
]
