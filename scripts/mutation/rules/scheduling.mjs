// The rules of scheduled records.

import { foundIn } from './world-rule.mjs'

const story = foundIn('@actors/schedule/scheduler', 'scheduling: ')
const loss = foundIn('@actors/schedule/lost-tail', 'scheduling: ')
const alarm = foundIn('@actors/due-index', 'scheduling: ')
const cluster = foundIn('applications/scheduling', 'scheduling: ')
const SEEDS = 'appends each record once'
const LOSSES = 'through losses of the end'
const RECONCILE = 'log/schedule/reconcile'
const DELIVERY = 'log/schedule/delivery'
const STORE = 'log/schedule/schedule-store'

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const SCHEDULING_RULES = [
  alarm('waits for a date', 'the alarm checks the date', ['runtime/due-alarm', 'if («nowMs < this.#dueMs»)', 'false']),
  story('less than a second late', 'a clock jump is noticed', [
    'runtime/due-alarm',
    '«this.#clock.recheckMs ?? RECHECK_MS»',
    'Infinity',
  ]),
  story(SEEDS, 'only what is due is appended', [DELIVERY, 'firstDue(«nowMs»', '1e15']),
  story(SEEDS, 'an open intent is settled by its sequences', [
    DELIVERY,
    '«writers[index].sequenceNext - sequence»',
    '0',
  ]),
  story(SEEDS, 'settling fences the earlier attempt', [
    DELIVERY,
    '«this.#writers.discard(writer)»',
    'this.#writers.keep(writer)',
  ]),
  story(SEEDS, 'a cancellation settles its item first', [DELIVERY, '«distinct.has(id)»', 'false']),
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
  story('without its first item', 'an entry after a lost record is void', [
    'log/schedule/schedule-format',
    '«entry.at === offset»',
    'true',
  ]),
  story(SEEDS, 'a checkpoint has the open intent', [
    'log/schedule/schedule-state',
    'pending.intent = «part.intent»',
    '[]',
  ]),
  story('due in a year', 'pending items are copied before a trim', [
    STORE,
    '«candidate.offsetOf(id) === offset»',
    'false',
  ]),
  story('reads only a checkpoint', 'a checkpoint follows a long tail', [
    STORE,
    '«this.#tailBytes > Math.max(2 * checkpointBytes, this.#slackBytes)»',
    'false',
  ]),
  story('retries a record in its partition', 'a retried item keeps its partition', [
    DELIVERY,
    '«pending.retries.get(id)»',
    'undefined',
  ]),
  story('keeps few writers', 'a step takes only the writers that are left', [
    DELIVERY,
    '«shares.size === room»',
    'false',
  ]),
  story('frees a deleted', "a deleted topic's items are dropped", [
    DELIVERY,
    'if («(this.#pending ?? this.#progress) !== undefined»)',
    'false',
  ]),
  loss(LOSSES, 'a sequence that a lost step has reused settles nothing', [
    DELIVERY,
    '«intent === this.#inherited»',
    'false',
  ]),
  loss(LOSSES, 'a checkpoint has the sequences', ['log/schedule/schedule-state', '«new Map(sequences)»', 'new Map()']),
  loss('counts equal records', 'a record stands for one item', [RECONCILE, 'item.isTaken = «true»', 'false']),
  loss('history does not show', 'a producer that is ahead reveals a loss', [
    DELIVERY,
    'if («this.#isBehind»)',
    'false',
  ]),
  cluster('a backup has', 'a backup has the pending records', [
    'backup/cluster-cut',
    '«readOwnTopic(cluster, SCHEDULE_TOPIC, SCHEDULE_TOPIC_REQUEST)»',
    'Promise.resolve()',
  ]),
]
