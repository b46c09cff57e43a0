// The rules of the Kafka listener's administration of topics, and those that its simulated clients find.

import { foundIn, rule } from '../world-rule.mjs'

const PREFIX = 'Kafka admin: '
const inCreation = foundIn('@kafka/admin/auto-creation', PREFIX)
const inConfigs = foundIn('@kafka/admin/configs', PREFIX)
const inTopics = foundIn('@kafka/admin/topics', PREFIX)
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
  inTopics('may only be described', 'Metadata creates a topic only with the right', [
    '@kafka/admin/metadata',
    "«!context.may('create', 'topic', name)»",
    'false',
  ]),
  inConfigs('only while the policy', 'retention needs the policy delete', [
    SETTINGS,
    "const retention = «policy.includes('delete')»",
    'true',
  ]),
  inConfigs('several connections', "a topic's changes take turns", [TOPICS, '«this.#turns.set(name, changed)»', '0']),
  inCluster('beyond their majority', 'a setting that would not be honoured is refused', [
    SETTINGS,
    'if («reason !== undefined»)',
    'false',
  ]),
  inCluster('that lags', 'a change begins with the latest settings', [
    TOPICS,
    'await «this.backend.refresh()»;\n            const { config }',
    '0',
  ]),
  foundIn('kafka/simulation/stories', 'Kafka clients: ')('overtakes it', 'an overtaken first batch raises no epoch', [
    '@kafka/records/produce',
    '«errorCode === ErrorCode.UNKNOWN_PRODUCER_ID» &&',
    'false',
  ]),
  seeded('a repeated batch is stored once', ['log/producers/idempotence', 'return «recent[at + 2]»;\n    }', 'ADMIT']),
  seeded('no batch is stored after a gap', [
    'log/producers/idempotence',
    'if («entry.sequenceNext === sequenceFirst»)\n        return ADMIT;\n    const { recent }',
    'entry.sequenceNext <= sequenceFirst',
  ]),
  seeded('a former leader answers with a code from which consumers recover', [
    '@kafka/records/fetch',
    'progress.errorCode = «codeOf(error)»',
    'ErrorCode.LEADER_NOT_AVAILABLE',
  ]),
  seeded('an epoch ends where the next lease begins', [
    'node/kafka/led-partition',
    '«starts.leaderEpochOf(this.#key, number) > leaderEpoch»',
    'starts.leaderEpochOf(this.#key, number) >= leaderEpoch',
  ]),
  seeded('a group resumes at its commit', [
    '@kafka/offsets/fetch',
    '«cursors.get(name)?.get(partitionIndex)»',
    'undefined',
  ]),
  seeded('a partition waits for its last owner', ['@kafka/groups/consumer-group', 'if («holds(other, key)»)', 'false']),
]
