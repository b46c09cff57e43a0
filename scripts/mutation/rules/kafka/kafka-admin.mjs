// Mutation rules for topic administration through the Kafka listener, and rules checked by simulated Kafka clients.

import { foundIn, rule } from '../world-rule.mjs'

const PREFIX = 'Kafka admin: '
const inCreation = foundIn('@kafka/admin/auto-creation', PREFIX)
const inConfigs = foundIn('@kafka/admin/configs', PREFIX)
const inTopics = foundIn('@kafka/admin/topics', PREFIX)
const inSequences = foundIn('@core/log/kafka-producers', 'Kafka clients: ')
const inHandlers = foundIn('@kafka/records/handlers', 'Kafka clients: ')
const inCluster = foundIn('kafka/admin', PREFIX)

/** @param {string} name @param {import('../world-rule.mjs').Place} place @returns {import('../world-rule.mjs').WorldRule} */
const seeded = (name, place) => ({ ...rule(`Kafka clients: ${name}`, place), story: 'kafka' })

const TOPICS = '@kafka/admin/topics'
const SETTINGS = '@kafka/admin/topic-settings'

/** @type {import('../world-rule.mjs').WorldRule[]} */
export const KAFKA_ADMIN_RULES = [
  inCreation('during a deletion', 'a topic that is being deleted is not created', [
    TOPICS,
    '«this.#deleting.has(name)»',
    'false',
  ]),
  inTopics('describe permission does not allow', 'Metadata creates a topic only with create permission', [
    '@kafka/admin/metadata',
    "«!context.may('create', 'topic', name)»",
    'false',
  ]),
  inConfigs('only while cleanup.policy', 'retention applies only if cleanup.policy includes delete', [
    SETTINGS,
    "const retention = «policy.includes('delete')»",
    'true',
  ]),
  inConfigs('several connections', 'changes to a topic are serialized', [
    TOPICS,
    '«this.#turns.set(name, changed)»',
    '0',
  ]),
  inCluster('cannot exceed a majority', 'an unsupported setting is refused', [
    SETTINGS,
    'if («reason !== undefined»)',
    'false',
  ]),
  inCluster('a lagging node', 'a change is applied to the latest settings', [
    TOPICS,
    'await «this.backend.refresh()»;\n            const { config }',
    '0',
  ]),
  foundIn('kafka/simulation/stories', 'Kafka clients: ')(
    'overtakes it',
    'an overtaken first batch does not make the producer bump its epoch',
    ['@kafka/records/produce', '«errorCode === ErrorCode.UNKNOWN_PRODUCER_ID» &&', 'false'],
  ),
  inSequences('gets the original offset', 'a batch is not stored after a sequence gap', [
    'log/producers/idempotence',
    'if («entry.sequenceNext === sequenceFirst»)\n        return ADMIT;\n    const { recent }',
    'entry.sequenceNext <= sequenceFirst',
  ]),
  inHandlers('still enforces byte limits', 'a failed fetch returns the code of its error', [
    '@kafka/records/fetch',
    'progress.errorCode = «codeOf(error)»',
    'ErrorCode.LEADER_NOT_AVAILABLE',
  ]),
  seeded('an epoch ends where the next lease begins', [
    'node/kafka/led-partition',
    '«starts.leaderEpochOf(this.#key, number) > leaderEpoch»',
    'starts.leaderEpochOf(this.#key, number) >= leaderEpoch',
  ]),
  seeded('a group resumes at its committed offset', [
    '@kafka/offsets/fetch',
    '«cursors.get(name)?.get(partitionIndex)»',
    'undefined',
  ]),
  seeded('a partition is reassigned only after its previous owner releases it', [
    '@kafka/groups/consumer-group',
    'if («holds(other, key)»)',
    'false',
  ]),
]
