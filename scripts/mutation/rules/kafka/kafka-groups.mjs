// The rules of the Kafka listener's group protocols.

import { foundIn } from '../world-rule.mjs'

const PREFIX = 'Kafka groups: '
const inClassic = foundIn('@kafka/groups/classic', PREFIX)
const inConsumer = foundIn('@kafka/groups/consumer', PREFIX)
const inSimulation = foundIn('@kafka/groups/simulation', PREFIX)

const CLASSIC = '@kafka/groups/classic-group'
const CONSUMER = '@kafka/groups/consumer-group'
const DURABLE = '@kafka/groups/durable-group'

/** @type {import('../world-rule.mjs').WorldRule[]} */
export const KAFKA_GROUPS_RULES = [
  inSimulation('one owner', 'an answer waits for the write', [
    DURABLE,
    'await «this.call(this.term.save(this.#id, record))»',
    'void this.term.save(this.#id, record).catch(() => {})',
  ]),
  inSimulation('one owner', 'a partition is assigned only when no other member holds it', [
    CONSUMER,
    '«assigned.has(key) || revoking.has(key)»',
    'assigned.has(key)',
  ]),
  inSimulation('one owner', 'a revocation ends only when the member reports it', [
    CONSUMER,
    '«[...member.revoking].some((key) => owned.has(key))»',
    'false',
  ]),
  inSimulation('one owner', 'a stale generation does not commit', [
    CLASSIC,
    '«sender.generation !== this.generation»',
    'false',
  ]),
  inSimulation('one owner', 'an epoch from before a revocation does not commit', [
    CONSUMER,
    '«epoch >= member.firstEpoch»',
    'true',
  ]),
  inSimulation('one owner', 'a topic that grows is assigned again', [
    CONSUMER,
    '«(topic?.partitions ?? 0) <= (known?.partitions ?? 0)»',
    'true',
  ]),
  inClassic('commits pass', 'no commit comes between a generation and its assignments', [
    CLASSIC,
    "errorCode || («this.state === 'CompletingRebalance'»",
    'false',
  ]),
  inClassic('predecessor is fenced', 'a static member fences its predecessor', [
    CLASSIC,
    '«member.id !== sender.memberId»',
    'false',
  ]),
  inClassic('does not rejoin in time', 'a rebalance has a deadline', [CLASSIC, '«isOverdue && isLate»', 'false']),
  inClassic('native consumers', 'a loaded group claims its topics again', [
    DURABLE,
    'const refusal = «await this.#claim([], 0)»',
    'null',
  ]),
  inClassic('could not be stored', 'a failed group releases its claim', [
    DURABLE,
    '«!this.#isDropped && this.#mayHaveClaim»',
    'false',
  ]),
  inConsumer('lost several answers', 'a lost answer fences no member', [
    CONSUMER,
    '«epoch === known.reportedEpoch»',
    'false',
  ]),
  inConsumer('does not revoke in time', 'a revocation has a deadline', [
    CONSUMER,
    '«Math.min(expiresMs, revokeByMs)»',
    'expiresMs',
  ]),
  inConsumer('within the rights', 'a pattern matches only topics that its member may read', [
    '@kafka/groups/consumer-handlers',
    '«matched.filter(mayRead)»',
    'matched',
  ]),
  inConsumer('changes its protocol', 'a group with members keeps its protocol', [
    '@kafka/groups/consumer-handlers',
    '«group !== present && present?.memberCount»',
    'false',
  ]),
]
