// The rules of a queue on a cluster.

import { foundIn, rule } from './world-rule.mjs'

const PREFIX = 'cluster queues: '
/** @param {string} name @param {...import('./world-rule.mjs').Place} places @returns {import('./world-rule.mjs').WorldRule} */
const inSeeds = (name, ...places) => ({ ...rule(PREFIX + name, ...places), story: 'queues' })
const inStory = foundIn('applications/queues/stories', PREFIX)
const inStorage = foundIn('applications/queues/storage', PREFIX)
const inRights = foundIn('applications/queues/rights', PREFIX)
const inCalls = foundIn('programs/queue-calls', PREFIX)

const API = 'node/api/queues'
const CALLS = 'client/queue-calls'

export const CLUSTER_QUEUE_RULES = [
  inSeeds('a new leader waits for the workers of its predecessor', [API, 'isGone: () => «false»', 'true']),
  inStory('deposed leader', 'a leader confirms its lease before it answers', [
    API,
    '«queue.committed <= submitted»',
    'false',
  ]),
  inStory('no longer learns', 'a leader without fresh metadata stops serving', [
    API,
    '«this.#unconfirmedBeats <= UNCONFIRMED_BEATS»',
    'true',
  ]),
  inStory('connection has ended', "a closed connection ends its worker's polls", [
    API,
    '«source»?.onClosed.add(endPolls)',
    'undefined',
  ]),
  inStory('closed during an outage', 'the polls of a worker that has left are not repeated', [
    CALLS,
    '«sender === id»',
    'false',
  ]),
  inCalls('take turns', 'waits for results leave room for other calls', [
    CALLS,
    '«this.#results < RESULTS_MAX»',
    'true',
  ]),
  inStorage('foreign tail', 'entries are not a foreign tail', [
    'replication/foreign-tail',
    '«batchProducerId(region, at) === QUEUE_PRODUCER_ID»',
    'false',
  ]),
  inStorage('missed the copies', 'a lagging replica keeps its jobs until it has their copies', [
    'replication/copied-forward',
    "«owner === 'queue'»",
    'false',
  ]),
  inStorage('small entries', 'an entry copies a limited number of bytes', [
    'log/queue/service/queue-cleaner',
    '«this.copies.size > 0»',
    'false',
  ]),
  inRights('no client can append', 'only the service appends entries', [
    'replication/checked-batches',
    '«isEntry || isBatchOfNamed(region, at)»',
    'true',
  ]),
]
