// The rules of the Kafka listener's part of a node.

import { foundIn } from '../world-rule.mjs'

const listener = foundIn('kafka/listener', 'Kafka on a node: ')
const partitions = foundIn('kafka/partitions', 'Kafka on a node: ')
const security = foundIn('kafka/security', 'Kafka on a node: ')

/** @type {import('../world-rule.mjs').WorldRule[]} */
export const KAFKA_NODE_RULES = [
  listener('of an earlier version', 'nothing is served until all nodes are upgraded', [
    'node/kafka/listener',
    '.every(({ canServeKafka }) => «canServeKafka»)',
    'true',
  ]),
  partitions("applies Kafka's rule", "a producer's missing first batch is refused", [
    'replication/partition-leader',
    'if («answer === UNKNOWN_PRODUCER»)',
    'false',
  ]),
  partitions('a split batch', 'parts with other records between them have no first offset', [
    'node/kafka/ordered-appends',
    '«offset === offsets[index - 1] + recordCounts[index - 1]»',
    'true',
  ]),
  partitions('a full lease stays', 'leases with Kafka writes do not rotate', [
    'replication/partition-leader',
    '«!this.#hasKafkaWrites» &&',
    'true',
  ]),
  partitions('moves to another thread', 'a refused append is repeated in order', [
    'node/kafka/ordered-appends',
    "if («code === 'RECORD_TOO_LARGE'»)",
    'true',
  ]),
  partitions('balancing leaves a leader', 'a move keeps a leader with producers without idempotence', [
    'replication/handover',
    'const stays = «this.isPinned» &&',
    'false',
  ]),
  partitions('balancing leaves a leader', 'a new replica does not change such a leader', [
    'replication/handover',
    'if («this.isPinned» && complete',
    'false',
  ]),
  partitions('balancing leaves a leader', 'the balancer does not wait for such a leader', [
    'node/balancer',
    'if («status?.isPinned»)',
    'false',
  ]),
  partitions('goes to another zone', 'zones come before such a leader', [
    'replication/handover',
    '|| «!isForZones»)',
    'true',
  ]),
  partitions('replaced without knowing it', 'a leader confirms its lease before an offset is out of range', [
    'node/kafka/led-partition',
    'await «parts.topics.refresh(majority.signal)»',
    'Promise.resolve()',
  ]),
  security('both tokens of a name', 'a revocation ends open connections', [
    'node/kafka/access',
    '«authenticator.watch(caller, end)»',
    '() => {}',
  ]),
  security('each right permits', 'requests are judged by the rights', [
    'node/kafka/access',
    '|| «permits(caller.rights, operation, resource)»',
    'true',
  ]),
  security('no token is taken without TLS', 'SASL needs TLS', [
    'node/kafka/access',
    '|| «peer === undefined»)',
    'false',
  ]),
]
