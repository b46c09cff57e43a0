// The rules of the Kafka listener's committed offsets.

import { foundIn } from '../world-rule.mjs'

const ofCore = foundIn('@core/cursor/kafka-groups', 'kafka cursors: ')
const ofCluster = foundIn('kafka/cursors', 'kafka cursors: ')
const GROUPS = 'cursor/kafka-groups'

/** @type {import('../world-rule.mjs').WorldRule[]} */
export const KAFKA_CURSORS_RULES = [
  ofCore('fences the late commit', 'a commit has a new generation', [GROUPS, 'table.generationOf(key) + «1»', '0']),
  ofCore('keep out native ones', 'a claim refuses native members', [
    GROUPS,
    'if («this.#isClaimed(name)»)\n                throw',
    'false',
  ]),
  ofCore('native members keep out', "native members refuse Kafka's", [GROUPS, 'if («members.length > 0» ||', 'false']),
  ofCore('being written', 'a join that is under way refuses a claim', [GROUPS, '«this.#entering.add(name)»', '0']),
  ofCore('outlives its coordinator', 'a claim is stored', [
    GROUPS,
    '«claimText(earlier) === claimText(claim)»',
    'true',
  ]),
  ofCore('outlives its coordinator', 'former members are forgotten', [
    GROUPS,
    'if («this.#hasFormerMembers(group)»)',
    'false',
  ]),
  ofCore('entities and GET', "entities' cursors are their own", [GROUPS, '«reserved.has(name.topic)»', 'false']),
  ofCore('shorter log', "a group's record belongs to no topic", [
    'cursor/cursor',
    '«!isGroupData(key)» && isDead',
    'true',
  ]),
  ofCore('just before', 'a deletion sees earlier commits', [
    'cursor/shared-writes',
    'addAfterOthers(decide) {\n        «this.#next = undefined»',
    'undefined',
  ]),
  ofCluster('has not reached it yet', 'a new coordinator waits for native members', [
    'groups/coordinator',
    'return «mayReturn» ?',
    'false',
  ]),
  ofCluster('cut off', 'a fetch confirms the lease', [
    'node/api/groups',
    'const isDead = «await this.#deadKeys()»',
    '(() => false)',
  ]),
  ofCluster('shorten the cursor log', "Kafka's commits shorten the log", [
    'groups/coordinator-cursors',
    'if («this.#isLong»)',
    'false',
  ]),
  ofCluster('whatever fails', "a node's native members pass Kafka's claims", [
    'groups/coordinator',
    '«this.#options.kafka?.enter(key, action)» ??',
    'undefined',
  ]),
]
