// Mutation rules for scheduled records.

import { foundIn } from './world-rule.mjs'

const story = foundIn('@actors/schedule/scheduler', 'scheduling: ')
const loss = foundIn('@actors/schedule/lost-tail', 'scheduling: ')
const alarm = foundIn('@actors/due-index', 'scheduling: ')
const cluster = foundIn('applications/scheduling', 'scheduling: ')
const SEEDS = 'appends each record once'
const LOSSES = 'despite lost tails'
const RECONCILE = 'log/schedule/reconcile'
const DELIVERY = 'log/schedule/delivery'
const STORE = 'log/schedule/schedule-store'

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const SCHEDULING_RULES = [
  alarm('the clock is set back', 'the alarm checks the wall clock', [
    'runtime/due-alarm',
    'if («nowMs < this.#dueMs»)',
    'false',
  ]),
  story('less than a second late', 'a clock jump is detected', [
    'runtime/due-alarm',
    '«this.#clock.recheckMs ?? RECHECK_MS»',
    'Infinity',
  ]),
  story(SEEDS, 'only due records are appended', [DELIVERY, 'firstDue(«nowMs»', '1e15']),
  story(SEEDS, 'an open intent is resolved by its sequence numbers', [
    DELIVERY,
    '«writers[index].sequenceNext - sequence»',
    '0',
  ]),
  story(SEEDS, 'resolving an intent fences the earlier attempt', [
    DELIVERY,
    '«this.#writers.discard(writer)»',
    'this.#writers.keep(writer)',
  ]),
  story(SEEDS, "a cancellation resolves its item's intent first", [DELIVERY, '«distinct.has(id)»', 'false']),
  story(SEEDS, 'a repeated request is stored once', [
    'log/schedule/scheduler',
    '«store.state.receipts.get(key)?.request ?? -1»',
    '-1',
  ]),
  story(SEEDS, 'a repeated request waits for its original', [
    'log/schedule/scheduler',
    '(«this.#running.get(client) ?? Promise.resolve()»)',
    'Promise.resolve()',
  ]),
  story('its first item was lost', 'an entry after a lost record is ignored', [
    'log/schedule/schedule-format',
    '«entry.at === offset»',
    'true',
  ]),
  story(SEEDS, 'a checkpoint includes the open intent', [
    'log/schedule/schedule-state',
    'pending.intent = «part.intent»',
    '[]',
  ]),
  story('log past a record', 'pending items are copied before a trim', [
    STORE,
    '«candidate.offsetOf(id) === offset»',
    'false',
  ]),
  story('reads only a checkpoint', 'a long tail triggers a checkpoint', [
    STORE,
    '«this.#tailBytes > Math.max(2 * checkpointBytes, this.#slackBytes)»',
    'false',
  ]),
  story('in its original partition', 'a retried item keeps its partition', [
    DELIVERY,
    '«pending.retries.get(id)»',
    'undefined',
  ]),
  story('keeps few writers', 'a step stays within the writer limit', [DELIVERY, '«shares.size === room»', 'false']),
  story('frees a deleted', "a deleted topic's items are dropped", [
    DELIVERY,
    'if («(this.#pending ?? this.#progress) !== undefined»)',
    'false',
  ]),
  loss(LOSSES, 'a sequence number reused after a lost step resolves no intent', [
    DELIVERY,
    '«intent === this.#inherited»',
    'false',
  ]),
  loss(LOSSES, 'a checkpoint includes the sequence numbers', [
    'log/schedule/schedule-state',
    '«new Map(sequences)»',
    'new Map()',
  ]),
  loss('several identical records exactly', 'a record matches only one item', [
    RECONCILE,
    'item.isTaken = «true»',
    'false',
  ]),
  loss('missing from the history', 'a producer that is ahead reveals a loss', [
    DELIVERY,
    'if («this.#isBehind»)',
    'false',
  ]),
  cluster('each scheduled record in a backup', 'a backup includes the pending records', [
    'backup/cluster-cut',
    '«readOwnTopic(cluster, SCHEDULE_TOPIC, SCHEDULE_TOPIC_REQUEST)»',
    'Promise.resolve()',
  ]),
]
