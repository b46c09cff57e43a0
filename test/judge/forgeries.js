// A checker that finds nothing may be blind. Each forgery plants one anomaly in a copy of a clean history, and the checker must report it.

import { CONCURRENCY } from './history.js'
import { checkJobs } from './jobs-checker.js'
import { checkQueue } from './queue-checker.js'

/** @typedef {import('./history.js').CellCall} CellCall */
/** @typedef {import('./history.js').Entry} Entry */
/** @typedef {import('./history.js').JobHistory} JobHistory */
/** @typedef {import('./history.js').QueueHistory} QueueHistory */
/** @typedef {import('./history.js').Write} Write */
/** @typedef {import('./history.js').Writer} Writer */

/** Most forgeries change these partitions, which the stage does not read. */
const [ONE, OTHER] = ['right/0', 'right/1']

/** @template Item @param {Item[]} items @param {number} at negative to count from the end */
function pick(items, at = items.length >> 1) {
  const item = items.at(at)
  if (item === undefined) throw new Error('the history has no call that suits the forgery')
  return item
}

/** @param {Writer} writer @param {string} key */
const writesTo = ({ writes }, key) => writes.filter(([each]) => each === key)
/** The acknowledged transactions that wrote to all of the keys. @param {QueueHistory} history @param {string[]} keys */
const committed = ({ writers }, ...keys) =>
  writers.filter(
    (writer) =>
      writer.kind !== 'send' && writer.outcome === 'ok' && keys.every((key) => writesTo(writer, key).length > 0),
  )
/** @param {QueueHistory} history */
const longPoll = ({ polls }) => pick(polls.filter(({ records }) => records.length >= 3))
/** @param {QueueHistory} history @param {Write} write */
const entryOf = ({ final }, [key, value]) => pick(final[key].filter(([, each]) => each === value))

/** The transactions with the lowest and the highest offset in `ONE`, each with its entry. @param {QueueHistory} history */
function firstAndLast(history) {
  const sorted = committed(history, ONE)
    .map((writer) => ({ writer, entry: entryOf(history, writesTo(writer, ONE)[0]) }))
    .sort((left, right) => left.entry[0] - right.entry[0])
  return { first: pick(sorted, 0), last: pick(sorted, -1) }
}

/** @param {QueueHistory} history @param {Write} write */
function append({ final }, [key, value]) {
  final[key].push([pick(final[key], -1)[0] + 1, value])
}

/** @param {QueueHistory} history @param {Write} write */
function remove({ final }, [key, value]) {
  final[key] = final[key].filter(([, each]) => each !== value)
}

/** @param {Entry[]} entries */
function swapValues([one, other]) {
  ;[one[1], other[1]] = [other[1], one[1]]
}

/** @type {Record<import('./queue-checker.js').Anomaly, (history: QueueHistory) => void>} */
export const QUEUE_FORGERIES = {
  lost(history) {
    for (const write of pick(committed(history)).writes) remove(history, write)
  },
  fractured: (history) => remove(history, pick(committed(history)).writes[0]),
  duplicate: (history) => append(history, [ONE, pick(history.final[ONE])[1]]),
  unexpected: (history) => append(history, [ONE, 'never sent']),
  'aborted-read': (history) =>
    append(history, pick(history.writers.filter(({ outcome }) => outcome === 'fail')).writes[0]),
  'dirty-read'(history) {
    const { writer, entry } = firstAndLast(history).last
    const endUs = writer.callUs
    history.polls.push({ ...longPoll(history), key: ONE, from: entry[0], records: [entry], isWhole: false, endUs })
  },
  'fenced-commit'(history) {
    pick(committed(history).filter(({ kind }) => kind === 'kafka')).isFenced = true
  },
  'provisional-offset'(history) {
    const writer = pick(committed(history).filter(({ kind }) => kind === 'kafka'))
    writer.provisional = writer.writes.map((write) => entryOf(history, write)[0] + 1)
  },
  reordered(history) {
    const hasRepeatedKey = (/** @type {Writer} */ { writes }) => new Map(writes).size < writes.length
    pick(committed(history).filter(hasRepeatedKey)).writes.reverse()
  },
  'real-time'(history) {
    const { first, last } = firstAndLast(history)
    swapValues([first.entry, last.entry])
  },
  'inconsistent-offsets': (history) => swapValues(longPoll(history).records),
  'poll-skip': (history) => longPoll(history).records.splice(1, 1),
  'nonmonotonic-poll': (history) => longPoll(history).records.reverse(),
  'stale-poll'({ polls }) {
    for (const poll of polls) poll.records = []
  },
  // Two transactions change places in one of their two common partitions.
  G0(history) {
    const both = committed(history, ONE, OTHER)
    swapValues([pick(both, 0), pick(both, 1)].map((writer) => entryOf(history, writesTo(writer, ONE)[0])))
  },
  // A transaction reads a record of one that wrote after it.
  G1c(history) {
    const { first, last } = firstAndLast(history)
    const read = { key: ONE, from: last.entry[0], records: [last.entry], transaction: first.writer.id }
    history.polls.push({ ...longPoll(history), ...read, isWhole: false, endUs: Infinity })
  },
  stage: (history) => append(history, ['audit/0', pick(history.final['audit/0'])[1]]),
  job: ({ final }) => final['ticks/0'].splice(1, 1),
}

/** The first run that has given a result. The faults begin later. @param {JobHistory} history */
const firstRun = ({ runs, finalJobs }) =>
  pick(
    runs.filter(({ id, key }) => finalJobs[key].end === id).sort((left, right) => left.callUs - right.callUs),
    0,
  )
/** @param {JobHistory} history */
const duplicateAdd = ({ jobCalls }) => pick(jobCalls.filter(({ kind, out }) => kind === 'add' && out === false))

/** @type {Record<import('./jobs-checker.js').JobAnomaly, (history: JobHistory) => void>} */
export const JOB_FORGERIES = {
  'lost-job': (history) => delete history.finalJobs[firstRun(history).key],
  'new-twice'({ jobCalls }) {
    jobCalls.push({ ...pick(jobCalls.filter(({ kind, out }) => kind === 'add' && out === true)), id: -1 })
  },
  'wrong-input'(history) {
    const { id, key } = duplicateAdd(history)
    history.finalJobs[key].input = id
  },
  'unexplained-end'(history) {
    firstRun(history).outcome = 'unknown'
  },
  'changed-result'({ jobCalls }) {
    pick(jobCalls.filter(({ out }) => typeof out === 'number')).out = -1
  },
  'repeated-run': (history) => history.runs.push({ ...firstRun(history), id: -1 }),
  concurrency: (history) => history.runs.push(...Array(CONCURRENCY).fill(firstRun(history))),
}

/**
 * Returns the names of the forgeries that a checker misses.
 *
 * @template History
 * @param {History} history
 * @param {Record<string, (history: History) => void>} forgeries
 * @param {(history: History) => object} check
 */
function unnoticed(history, forgeries, check) {
  return Object.entries(forgeries).flatMap(([anomaly, forge]) => {
    const copy = structuredClone(history)
    forge(copy)
    return anomaly in check(copy) ? [] : [anomaly]
  })
}

/** @param {QueueHistory} history */
export const unnoticedInQueue = ({ writers, polls, final }) =>
  unnoticed({ writers, polls, final }, QUEUE_FORGERIES, checkQueue)
/** @param {JobHistory} history */
export const unnoticedInJobs = ({ jobCalls, runs, finalJobs, disturbances }) =>
  unnoticed({ jobCalls, runs, finalJobs, disturbances }, JOB_FORGERIES, checkJobs)

/** @param {CellCall[]} calls @param {CellCall['f']} f */
const answered = (calls, f) => calls.filter((call) => call.f === f && call.outcome === 'ok')
/** @param {CellCall[]} calls */
const finalRead = (calls) => pick(calls.filter(({ isFinal }) => isFinal))

/** The calls of the busy counter with the fewest unanswered calls, since those could explain a forged sum. @param {CellCall[]} cells */
function clearestCounter(cells) {
  /** @param {CellCall[]} calls */
  const unknownOf = (calls) => calls.filter(({ outcome }) => outcome === 'unknown').length
  const counters = [...new Set(cells.map(({ key }) => key))]
    .map((key) => cells.filter((call) => call.key === key))
    .filter((calls) => answered(calls, 'add').length >= 3)
    .sort((left, right) => unknownOf(left) - unknownOf(right))
  return pick(counters, 0)
}

/** Each returns the forged calls of one cell. @type {Record<string, (cells: CellCall[]) => CellCall[]>} */
export const CELL_FORGERIES = {
  'stale read'(cells) {
    const calls = clearestCounter(cells)
    finalRead(calls).out = Math.min(...answered(calls, 'add').map(({ out }) => out))
    return calls
  },
  'addition applied twice'(cells) {
    const calls = clearestCounter(cells)
    const { out, arg } = pick(answered(calls, 'add').sort((left, right) => left.out - right.out))
    for (const call of calls) if (call.out > out || call.isFinal) call.out += arg
    return calls
  },
  'lost write'(cells) {
    const writes = answered(cells, 'write')
    const overwritten = writes.find(({ key, endUs }) =>
      writes.some((later) => later.key === key && later.callUs > Number(endUs)),
    )
    const calls = cells.filter(({ key }) => key === overwritten?.key)
    finalRead(calls).out = Number(overwritten?.arg)
    return calls
  },
}
