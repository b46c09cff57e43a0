// Mutation rules for scheduled records.

import { foundIn } from './world-rule.mjs'

const story = foundIn('@actors/schedule/scheduler', 'scheduling: ')
const loss = foundIn('@actors/schedule/lost-tail', 'scheduling: ')
const jobs = foundIn('@actors/schedule/jobs', 'scheduling: jobs: ')
const gap = foundIn('@actors/schedule/progress', 'scheduling: gaps: ')
const alarm = foundIn('@actors/due-index', 'scheduling: ')
const cluster = foundIn('applications/scheduling', 'scheduling: ')
const SEEDS = 'appends each record once'
const LOSSES = 'despite lost tails'
const MODEL = 'follow the model'
const JOB_LOSSES = 'after lost tails'
const REPAIRED = 'a damaged batch that is repaired'
const CALENDAR = 'runtime/calendar'
const PLAN = 'log/schedule/request-plan'
const STATE = 'log/schedule/schedule-state'
const OCCURRENCES = 'log/schedule/occurrences'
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
  loss('a lost step has given', 'a sequence number reused after a lost step resolves no intent', [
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
  loss('a lost step has given', 'jobs: an open intent is compared with the occurrence', [
    RECONCILE,
    'if («!isOfItem || !isOccurrence(record, item, occurrence)»)',
    'false',
  ]),
  gap(REPAIRED, "a gap's sequences are compared with the topic", [DELIVERY, 'if («unchecked !== undefined»)', 'false']),
  gap('only its last record', "a name's earlier item is removed", [STATE, 'if («isAfterGap»)', 'false']),
  gap('a damaged checkpoint loses', 'a trimmed checkpoint replaces a damaged one', [
    STORE,
    '«gaps === undefined» ? first',
    'true',
  ]),
  gap('not mistaken for identical', 'only lost sequences are matched by content', [
    DELIVERY,
    '«record.occurrence?.isManual !== false»',
    'false',
  ]),
  jobs(MODEL, 'a request with ids waits for the step', [
    PLAN,
    '«items.some(({ name }) => name !== undefined)»',
    'false',
  ]),
  jobs(MODEL, "a replacement resolves its item's intent first", [
    PLAN,
    '...«items.map(({ name }) => name)», run,',
    '[]',
  ]),
  jobs(MODEL, 'an id is found earlier in its request', [PLAN, '«this.#indexes.get(name)»', 'undefined']),
  jobs(MODEL, 'a replaced item is removed', [PLAN, '«this.#jobs.replaced.push(id)»', 'undefined']),
  jobs(MODEL, "a removed item's bytes are subtracted", [PLAN, 'this.#removedBytes += «itemBytes(item)»', '0']),
  jobs(MODEL, 'the same schedule keeps its times', [PLAN, '«isSameSchedule(before, repeat)»', 'false']),
  jobs(MODEL, 'an overdue occurrence survives a new schedule', [PLAN, 'added.dueMs = «isOverdue»', 'false']),
  jobs(MODEL, 'a replacement keeps the last occurrence', [PLAN, '«old?.lastMs ?? NEVER_MS»', 'NEVER_MS']),
  jobs(MODEL, 'each missed occurrence runs', [CALENDAR, "«recurrence.missed === 'each'»", 'false']),
  jobs('declared in 1970', 'catching up has a bound', [CALENDAR, '&& «mayCatchUp(recurrence, dueMs, nowMs)»', 'true']),
  jobs(MODEL, 'a checkpoint includes the ids', [STATE, '«pending.names.load(viewOf(part.slots))»', 'undefined']),
  jobs(JOB_LOSSES, 'a lost occurrence is found in its topic', [
    RECONCILE,
    '«this.#recurring(occurrence, timestampMs)»',
    'undefined',
  ]),
  jobs('a manual run that', 'a manual run is not an occurrence', [RECONCILE, 'if («occurrence.isManual»)', 'false']),
  jobs('was run early', 'an early run is found in its topic', [
    RECONCILE,
    '«this.#runEarly(occurrence, digest)»',
    'undefined',
  ]),
  jobs('epoch has been merged', 'a generated id keeps its epoch', [OCCURRENCES, '«item?.repeat?.epoch»', 'undefined']),
  jobs('stays in its partition', 'the id chooses the partition', [DELIVERY, '«item.repeat && item.name»', 'false']),
  jobs('during a checkpoint', 'a checkpoint has no retry times', [
    STATE,
    '«pending.dueItems()»',
    'pending.due.items()',
  ]),
  jobs('a number names', 'a number is not a generated id', [PLAN, '«name !== String(id)»', 'true']),
  jobs('agrees with a map', 'a slot counts only while its item is pending', [
    'log/schedule/name-index',
    '«this.#due.get(this.#slots[at + 2] - 1) !== undefined»',
    'true',
  ]),
  cluster('each scheduled record in a backup', 'a backup includes the pending records', [
    'backup/cluster-cut',
    '«readOwnTopic(cluster, SCHEDULE_TOPIC, SCHEDULE_TOPIC_REQUEST)»',
    'Promise.resolve()',
  ]),
]
