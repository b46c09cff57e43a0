// Mutation rules for the Kafka listener's committed offsets.

import { foundIn } from '../world-rule.mjs'

const inCore = foundIn('@core/cursor/kafka-groups', 'Kafka cursors: ')
const inCluster = foundIn('kafka/cursors', 'Kafka cursors: ')
const GROUPS = 'cursor/kafka-groups'

/** @type {import('../world-rule.mjs').WorldRule[]} */
export const KAFKA_CURSORS_RULES = [
  inCore('fences the late commit', 'a commit increments the generation', [
    GROUPS,
    'table.generationOf(key) + «1»',
    '0',
  ]),
  inCore('waits for the commit in flight', 'a native join in progress blocks a claim', [
    GROUPS,
    '«this.#entering.add(name)»',
    '0',
  ]),
  inCore('outlives its coordinator', 'a claim is stored', [
    GROUPS,
    '«claimText(earlier) === claimText(claim)»',
    'true',
  ]),
  inCore('outlives its coordinator', 'former members are forgotten', [
    GROUPS,
    'if («this.#hasFormerMembers(group)»)',
    'false',
  ]),
  inCore('entities and GET', 'cursors of entities are reserved', [GROUPS, '«reserved.has(name.topic)»', 'false']),
  inCluster('has not reconnected yet', 'a new coordinator waits for native members', [
    'groups/coordinator',
    'return «mayReturn» ?',
    'false',
  ]),
  inCluster('cut off', 'a fetch confirms the lease', [
    'node/api/groups',
    'const isDead = «await this.#deadKeys()»',
    '(() => false)',
  ]),
  inCluster('trigger compaction of the cursor log', 'Kafka commits trigger compaction of the cursor log', [
    'groups/coordinator-cursors',
    'if («this.#isLong»)',
    'false',
  ]),
  inCluster('under random faults', 'a node checks native members against Kafka claims', [
    'groups/coordinator',
    '«this.#options.kafka?.enter(key, action)» ??',
    'undefined',
  ]),
]
