// Mutation rules for reminders and deleted entities.

import { foundIn } from './world-rule.mjs'

const scripted = foundIn('@actors/entities/reminders', 'reminders: ')
const onDisk = foundIn('@actors/entities/reminders-on-disk', 'reminders: ')
const repairs = foundIn('@actors/entities/repairs', 'reminders: ')
const calendars = foundIn('@actors/entities/reminder-calendars', 'reminders: ')
const simulated = foundIn('@actors/journal/simulation/reminders', 'reminders: ')

const OWN = 'entities/entity-reminders'
const SET = 'entities/storage/reminder-set'

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const REMINDER_RULES = [
  scripted('activates its passivated entity', 'opening a partition indexes the stored states', [
    'entities/storage/state-index',
    'if («this.#dueStates !== undefined»)',
    'false',
  ]),
  scripted('on time after a crash', 'opening a partition indexes the replayed events', [
    'entities/storage/partition-store',
    '«earliestOf(headers.reminders)»',
    'Infinity',
  ]),
  scripted('on time after a crash', "changes are stored with their command's events", [
    'entities/entity',
    'if («changes?.length»)',
    'false',
  ]),
  scripted('waits in the mailbox', 'a cancelled reminder does not run', [
    OWN,
    '«this.#decided(firing.name) !== firing.reminder»',
    'false',
  ]),
  scripted('is dropped if its command fails', 'a failed command sets no reminder', [OWN, 'if («hasFailed»)', 'false']),
  scripted('set by a slow', 'the last call wins', [OWN, '«!written.has(held.change[0])»', 'true']),
  scripted('order of due time', 'missed periods are merged into one run', [
    'entities/storage/reminder-set',
    '«Math.floor((nowMs - atMs) / everyMs)»',
    '0',
  ]),
  scripted('again within its period', 'opening a partition checks states with future timestamps', [
    'entities/storage/due-states',
    'if («isDue»)',
    'false',
  ]),
  scripted('postponed for an hour', 'a crash counts against the suspect that ran alone', [
    'entities/crash-guard',
    '«token === marks.alone»',
    'false',
  ]),
  scripted('set after an await', 'events after an await wait for their reminders', [
    'entities/entity',
    'if («decision.isAtOnce»)',
    'true',
  ]),
  onDisk('stay readable by earlier', 'a checkpoint locks out earlier releases', [
    'entities/storage/states',
    '«rest.hasControl» ?',
    'false',
  ]),
  onDisk('are rebuilt from the events', 'a replay skips the replies that a deletion discarded', [
    'entities/storage/deleted',
    '«answer.offset < below»',
    'false',
  ]),
  scripted('takes effect after earlier messages', 'later messages wait for a deletion', [
    'entities/shard',
    '«this.#deletions.maybeHold(message)»',
    'false',
  ]),
  scripted('does not cause redelivered', "a deletion keeps the subscriptions' offsets", [
    'entities/storage/states',
    'if («done === undefined»)',
    'true',
  ]),
  repairs('reminder that is run', 'an early run is not mistaken for a clock that was ahead', [
    'entities/storage/reminder-set',
    'if («dueMsOf(reminder) < atMs && nowMs < atMs»)',
    'false',
  ]),
  repairs('resent to the next shard', 'a repeated request to run a reminder has no effect', [
    'entities/deletions',
    'else if («isRepeat»)',
    'false',
  ]),
  repairs('also after a restart', 'opening a partition loads the states with failing reminders', [
    'entities/storage/states',
    '«memory.reminders?.failing» ?',
    'false',
  ]),
  simulated('on one host', 'a replacement moves past the occurrence that was running', [
    OWN,
    '«calendarOf(latest) === undefined»',
    'latest !== reminder',
  ]),
  simulated('on one host', 'the same calendar keeps its times', [SET, 'if («hasSameTimes(old, fresh)»)', 'false']),
  simulated('on one host', 'each missed occurrence runs if the reminder asks for that', [
    SET,
    "«calendar.missed === 'each'»",
    'false',
  ]),
  calendars('restarts while the handler', 'a handler that a restart has abandoned persists nothing', [
    'journal/incarnation',
    'if («cause.isAbandoned»)',
    'false',
  ]),
  calendars('keeps an overdue occurrence', 'another calendar keeps an overdue occurrence', [
    SET,
    '«atMs <= nowMs» ? Math.min',
    'false',
  ]),
  calendars('repeats no nominal time', 'another calendar starts after the last run', [
    SET,
    '«doneMs < fresh[1]»',
    'true',
  ]),
  calendars('keeps its backoff', 'a replacement keeps the backoff', [SET, 'if («!isFailing(known)» ||', 'true']),
  calendars('is not held up', 'an unchanged calendar is not set again', [OWN, '«this.#held.every(isSame)»', 'false']),
  calendars('gets an extra run', 'an extra run keeps the next occurrence', [SET, '«!isFailing(reminder)»', 'false']),
  calendars('does not know its time zone', 'an unknown time zone fails only its reminder', [
    'entities/entity',
    '«calendarError(message.reminder)»',
    'undefined',
  ]),
]
