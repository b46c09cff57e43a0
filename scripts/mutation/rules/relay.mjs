// Mutation rules for the relay of messages to entities.

import { foundIn } from './world-rule.mjs'

const story = foundIn('shared/relay', 'relay: ')
const overtaken = foundIn('@actors/entities/overtaken', 'relay: ')
const unit = foundIn('relay/relays', 'relay: ')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const RELAY_RULES = [
  story('deposed and paused', "the owner ends a shard's session when its producer is reopened", [
    'shared/session',
    '«this.#owner.fenceRelay(key.topic, partition)»',
    '0',
  ]),
  story('standby has taken over', 'with a mirror, only an append proves a read', [
    'entities/storage/entity-topics',
    'canCheck: «!client.memory.hasStore»',
    'true',
  ]),
  story('appended at once', 'a relayed answer is appended too', [
    'entities/routing/relay-inbox',
    'headers, false));\n        «store».appendAnswer(entry, value, headers, done)',
    '({ appendAnswer: () => done(undefined) })',
  ]),
  story('is lost, and nothing follows', 'a sender reads the answers from where the relay saw them end', [
    'entities/routing/answer-follower',
    'Math.min(«from ?? next», next)',
    'next',
  ]),
  story('meets the next shard', 'a sender with logged calls takes no epoch from the relay', [
    'entities/routing/inbox-route',
    'if («this.#logged === 0») {',
    'true',
  ]),
  story('meets the next shard', 'a sender does not use the relay of another epoch', [
    'entities/routing/inbox-route',
    'if («epoch !== this.#epoch» || this.#openBytes',
    'false',
  ]),
  story('is lost amid other asks', 'a gap in the replies ends the session', [
    'entities/routing/relay-session',
    '«received?.[0] === this.#replies++»',
    'received !== null',
  ]),
  story('is lost amid other asks', 'a gap in the requests ends the session', [
    'relay/mailbox',
    '«sequence === this.#requests++»',
    'true',
  ]),
  overtaken('list as confirmed', 'a replay forgets the confirmed calls', [
    'entities/storage/entity-loader',
    '«this.confirmed.size > 0»',
    'false',
  ]),
  overtaken('keep their place', 'an event lists the earlier messages without an event', [
    'entities/storage/entry',
    'if («call === undefined || source !== undefined») return',
    'true',
  ]),
  overtaken('keep their place', 'a stored state has the overtaken messages', [
    'entities/storage/entity-state',
    '«this.overtaken.store(encodePast)»',
    'undefined',
  ]),
  overtaken('a handler that awaits', 'without reentrancy, an event waits for earlier answers', [
    'entities/storage/partition-store',
    '«this.#type.options.reentrant === false»',
    'false',
  ]),
  unit('releases answers in order', 'a proven answer waits behind the held ones', [
    'relay/partition-relay',
    'needsCheck || «this.#held.length > 0»',
    'false',
  ]),
]
