// The rules of reminders and deleted entities.

import { foundIn } from './world-rule.mjs'

const scripted = foundIn('@actors/entities/reminders', 'reminders: ')
const onDisk = foundIn('@actors/entities/reminders-on-disk', 'reminders: ')
const repairs = foundIn('@actors/entities/repairs', 'reminders: ')
const simulated = foundIn('@actors/journal/simulation/reminders', 'reminders: ')

const OWN = 'entities/entity-reminders'

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const REMINDER_RULES = [
  scripted('activates its passivated entity', 'an opening indexes the states', [
    'entities/storage/state-index',
    'if («this.#dueStates !== undefined»)',
    'false',
  ]),
  scripted('is on time after a crash', 'an opening indexes the replayed events', [
    'entities/storage/partition-store',
    '«earliestOf(headers.reminders)»',
    'Infinity',
  ]),
  simulated('on one host', "changes travel with their command's events", [
    'entities/entity',
    'if («changes?.length»)',
    'false',
  ]),
  scripted('waits in the mailbox', 'a cancelled reminder does not run', [
    OWN,
    '«this.#decided(firing.name) !== firing.reminder»',
    'false',
  ]),
  scripted('is dropped if its command fails', 'a failed command leaves none', [OWN, 'if («hasFailed»)', 'false']),
  scripted('a later one has cancelled it', 'the last call wins', [OWN, '«!written.has(held.change[0])»', 'true']),
  scripted('missed periods become one', 'missed periods become one', [
    'entities/storage/reminder-set',
    '«Math.floor((nowMs - atMs) / everyMs)»',
    '0',
  ]),
  scripted('is retried with a backoff', 'a failure backs off', [
    'entities/storage/reminder-set',
    ': «retryPauseMs(failures)»)',
    '1000',
  ]),
  scripted('while the clock was ahead runs again', 'an opening looks at states that are dated ahead', [
    'entities/storage/due-states',
    'if («isDue»)',
    'false',
  ]),
  scripted('that ends its process', 'a crash counts against the suspect that ran alone', [
    'entities/crash-guard',
    '«token === marks.alone»',
    'false',
  ]),
  scripted('precede it after an await', 'events after an await wait for their reminders', [
    'entities/entity',
    'if («decision.isAtOnce»)',
    'true',
  ]),
  onDisk('keeps earlier releases out', 'a checkpoint keeps earlier releases out', [
    'entities/storage/states',
    '«rest.hasControl» ?',
    'false',
  ]),
  onDisk('are rebuilt from the events', 'a replay skips the answers that a deletion forgot', [
    'entities/storage/deleted',
    '«answer.offset < below»',
    'false',
  ]),
  scripted('comes after earlier messages', 'later messages wait for a deletion', [
    'entities/shard',
    '«this.#deletions.maybeHold(message)»',
    'false',
  ]),
  scripted("does not let a subscription's records", "a deletion keeps the subscriptions' offsets", [
    'entities/storage/states',
    'if («done === undefined»)',
    'true',
  ]),
  repairs('later calls are on time', 'an early run is not taken for a clock that was ahead', [
    'entities/storage/reminder-set',
    'if («dueMsOf(reminder) < atMs && nowMs < atMs»)',
    'false',
  ]),
  repairs('goes to the next shard', 'a repeated request to run changes nothing', [
    'entities/deletions',
    'else if («isRepeat»)',
    'false',
  ]),
  repairs('also after a restart', 'an opening loads the states with failing reminders', [
    'entities/storage/states',
    '«memory.reminders?.failing» ?',
    'false',
  ]),
]
