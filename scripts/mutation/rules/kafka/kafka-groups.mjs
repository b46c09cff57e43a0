// Mutation rules for the Kafka listener's group protocols.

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
  inSimulation('one owner', 'a response waits until the group is stored', [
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
  inSimulation('one owner', 'a commit from a stale generation is refused', [
    CLASSIC,
    '«sender.generation !== this.generation»',
    'false',
  ]),
  inConsumer('moves only after', 'a commit with an epoch from before a revocation is refused', [
    CONSUMER,
    '«epoch >= member.firstEpoch»',
    'true',
  ]),
  inSimulation('one owner', 'adding partitions to a topic triggers a new assignment', [
    CONSUMER,
    '«(topic?.partitions ?? 0) <= (known?.partitions ?? 0)»',
    'true',
  ]),
  inClassic('commits are accepted during', 'commits are refused until a new generation has its assignments', [
    CLASSIC,
    "errorCode || («this.state === 'CompletingRebalance'»",
    'false',
  ]),
  inClassic('static member restarts without', 'a static member fences its predecessor', [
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
  inConsumer('missed several responses', 'a lost response does not fence a member', [
    CONSUMER,
    '«epoch === known.reportedEpoch»',
    'false',
  ]),
  inConsumer('does not revoke in time', 'a revocation has a deadline', [
    CONSUMER,
    '«Math.min(expiresMs, revokeByMs)»',
    'expiresMs',
  ]),
  inConsumer('a pattern subscription tracks', 'a pattern matches only topics that its member may read', [
    '@kafka/groups/consumer-handlers',
    '«matched.filter(mayRead)»',
    'matched',
  ]),
  inConsumer('switch protocols only when empty', 'a group with members keeps its protocol', [
    '@kafka/groups/consumer-handlers',
    '«group !== present && present?.memberCount»',
    'false',
  ]),
]
