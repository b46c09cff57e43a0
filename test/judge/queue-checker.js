// Checks a history of sends, transactions and polls against the final contents of the partitions. It imports nothing of the product. The
// anomalies follow those of Jepsen's Kafka workload, and a key is a partition.
//
// Two documented behaviours are allowed: a plain append may land between a transaction's records, and the offsets that Kafka's transactional
// producers are told are only lower bounds.

import { KEYS, TICK_MS, TOPICS } from './history.js'

/** @typedef {import('./history.js').Entry} Entry */
/** @typedef {import('./history.js').QueueHistory} QueueHistory */
/**
 * @typedef {'inconsistent-offsets' | 'duplicate' | 'unexpected' | 'aborted-read' | 'dirty-read' | 'lost' | 'fractured' | 'fenced-commit'
 *   | 'reordered' | 'provisional-offset' | 'real-time' | 'nonmonotonic-poll' | 'poll-skip' | 'stale-poll' | 'G0' | 'G1c' | 'stage' | 'job'} Anomaly
 */
/**
 * @typedef {object} Lookups
 * @property {Map<string, import('./history.js').Writer>} writerOf by value
 * @property {Map<string, number>} offsetOf the final offset of each value
 * @property {(anomaly: Anomaly, text: string) => void} report
 * @typedef {QueueHistory & Lookups} Context
 */

/** Returns a description of each occurrence, by anomaly. @param {QueueHistory} history */
export function checkQueue(history) {
  /** @type {Partial<Record<Anomaly, string[]>>} */
  const found = {}
  /** @type {Context} */
  const context = {
    ...history,
    writerOf: new Map(history.writers.flatMap((writer) => writer.writes.map(([, value]) => [value, writer]))),
    offsetOf: new Map(KEYS.flatMap((key) => history.final[key].map(([offset, value]) => [value, offset]))),
    report(anomaly, text) {
      found[anomaly] ??= []
      found[anomaly].push(text)
    },
  }
  for (const check of [checkSightings, checkWriters, checkPolls, checkRealTime, checkCycles, checkStage, checkJob])
    check(context)
  return found
}

/** Every record that any client saw has one place, keeps it, and was committed. @param {Context} context */
function checkSightings({ writers, polls, final, writerOf, offsetOf, report }) {
  /** @type {Map<string, string>} */
  const valueAt = new Map()
  /** @type {Map<string, string>} */
  const placeOf = new Map()
  /** @param {string} key @param {Entry} entry */
  const see = (key, [offset, value], seenUs = Infinity) => {
    const place = `${key}@${offset}`
    if ((valueAt.get(place) ?? value) !== value)
      report('inconsistent-offsets', `${place} is ${valueAt.get(place)} and ${value}`)
    if ((placeOf.get(value) ?? place) !== place)
      report('duplicate', `${value} is at ${placeOf.get(value)} and ${place}`)
    valueAt.set(place, value)
    placeOf.set(value, place)
    const writer = writerOf.get(value)
    if (!writer?.writes.some((write) => write[0] === key && write[1] === value))
      report('unexpected', `no call sent ${value} to ${key}`)
    else if (writer.outcome === 'fail')
      report('aborted-read', `${value} of call ${writer.id} (${writer.error}) is at ${place}`)
    else if (writer.kind !== 'send' && (writer.committingUs ?? Infinity) >= seenUs)
      report('dirty-read', `${value} was read before call ${writer.id} began to commit`)
  }
  for (const key of KEYS) for (const entry of final[key]) see(key, entry)
  for (const { key, records, endUs } of polls) for (const entry of records) see(key, entry, endUs)
  for (const { writes, offset } of writers) if (offset !== undefined) see(writes[0][0], [offset, writes[0][1]])
  for (const [value, place] of placeOf)
    if (!offsetOf.has(value)) report('lost', `${value} was seen at ${place}, and is gone`)
}

/** A call's records are stored completely and in order, or not at all. @param {Context} context */
function checkWriters({ writers, offsetOf, report }) {
  for (const { id, outcome, writes, provisional = [], isFenced } of writers) {
    const stored = writes.filter(([, value]) => offsetOf.has(value))
    if (stored.length < writes.length) {
      const text = `call ${id} (${outcome}) has ${stored.length} of its ${writes.length} records`
      if (outcome === 'ok') report('lost', text)
      if (stored.length > 0) report('fractured', text)
    }
    if (isFenced) report('fenced-commit', `call ${id} committed after its successor had started`)
    for (const key of KEYS) {
      const offsets = stored.filter(([each]) => each === key).map(([, value]) => Number(offsetOf.get(value)))
      if (offsets.some((offset, at) => offset < offsets[at - 1]))
        report('reordered', `call ${id} has the offsets ${offsets} in ${key}`)
    }
    for (const [at, least] of provisional.entries()) {
      const [, value] = writes[at]
      if ((offsetOf.get(value) ?? least) < least) report('provisional-offset', `${value} was promised ${least} or more`)
    }
  }
}

/** The index of the first entry at or after the offset. @param {Entry[]} log @param {number} offset */
function indexFrom(log, offset) {
  let [low, high] = [0, log.length]
  while (low < high) {
    const middle = (low + high) >> 1
    if (log[middle][0] < offset) low = middle + 1
    else high = middle
  }
  return low
}

/** @param {import('./history.js').Poll} poll @param {number} count the offset that follows this many of the poll's records */
const offsetAfter = ({ from, records }, count) => (count === 0 ? from : records[count - 1][0] + 1)

/** A poll returns a run of the final log, without gaps, that begins where it asked. @param {Context} context */
function checkPolls({ polls, final, report }) {
  for (const poll of polls) {
    const { id, key, records } = poll
    for (const [at, [offset]] of records.entries()) {
      const next = offsetAfter(poll, at)
      if (offset < next) report('nonmonotonic-poll', `poll ${id} went back to ${key}@${offset}`)
      else if (indexFrom(final[key], next) < indexFrom(final[key], offset))
        report('poll-skip', `poll ${id} jumped from ${key}@${next} to ${offset}`)
    }
  }
}

/** An acknowledged record precedes those that are sent later, and later polls find it. @param {Context} context */
function checkRealTime({ polls, final, writerOf, report }) {
  for (const key of KEYS) {
    const log = final[key]
    /** For each index, the earliest acknowledgement of a record from there on. */
    const earliestUs = new Array(log.length + 1).fill(Infinity)
    for (let at = log.length - 1; at >= 0; at--) {
      const writer = writerOf.get(log[at][1])
      earliestUs[at] = Math.min(earliestUs[at + 1], writer?.outcome === 'ok' ? Number(writer.endUs) : Infinity)
      if (writer !== undefined && earliestUs[at + 1] < writer.callUs)
        report('real-time', `${key}@${log[at][0]} precedes a record that was acknowledged before it was sent`)
    }
    for (const poll of polls.filter((poll) => poll.key === key && poll.isWhole)) {
      const next = offsetAfter(poll, poll.records.length)
      if (earliestUs[indexFrom(log, next)] < poll.callUs)
        report('stale-poll', `poll ${poll.id} ended at ${key}@${next}, before an acknowledged record`)
    }
  }
}

/** @typedef {[before: number, after: number]} Edge the ids of two transactions */

/** One order of the transactions explains all partitions (G0), and also what the transactions read (G1c). @param {Context} context */
function checkCycles({ polls, final, writerOf, report }) {
  /** @param {Entry[]} entries */
  const transactionsOf = (entries) =>
    entries.flatMap(([, value]) => {
      const writer = writerOf.get(value)
      return writer === undefined || writer.kind === 'send' ? [] : [writer.id]
    })
  /** @type {Edge[]} */
  const edges = []
  for (const key of KEYS) {
    const ids = transactionsOf(final[key])
    for (let at = 1; at < ids.length; at++) if (ids[at - 1] !== ids[at]) edges.push([ids[at - 1], ids[at]])
  }
  const ofWrites = maybeCycle(edges)
  if (ofWrites !== undefined) return report('G0', `the writes of ${ofWrites} form a cycle`)
  for (const { transaction, records } of polls) {
    if (transaction === undefined) continue
    for (const id of transactionsOf(records)) if (id !== transaction) edges.push([id, transaction])
  }
  const withReads = maybeCycle(edges)
  if (withReads !== undefined) report('G1c', `the writes and reads of ${withReads} form a cycle`)
}

/** Removes nodes without predecessors. If any are left, walks backwards among them until one repeats. @param {Edge[]} edges */
function maybeCycle(edges) {
  /** @type {Map<number, { before: Set<number>, after: Set<number> }>} */
  const nodes = new Map()
  /** @param {number} id */
  const nodeOf = (id) => {
    const node = nodes.get(id) ?? { before: new Set(), after: new Set() }
    nodes.set(id, node)
    return node
  }
  for (const [from, to] of edges) {
    nodeOf(from).after.add(to)
    nodeOf(to).before.add(from)
  }
  const free = [...nodes.keys()].filter((id) => nodeOf(id).before.size === 0)
  for (const id of free) {
    for (const next of nodeOf(id).after) {
      nodeOf(next).before.delete(id)
      if (nodeOf(next).before.size === 0) free.push(next)
    }
    nodes.delete(id)
  }
  if (nodes.size === 0) return undefined
  const walked = new Set()
  let [id] = nodes.keys()
  for (; !walked.has(id); [id] = nodeOf(id).before) walked.add(id)
  const path = [...walked]
  return path.slice(path.indexOf(id)).reverse().join(' > ')
}

/** The stage has handled each record of `left` exactly once, in order. @param {Context} context */
function checkStage({ final, report }) {
  /** @type {Map<string, number>} */
  const audited = new Map()
  for (let partition = 0; partition < TOPICS.audit; partition++)
    for (const [, value] of final[`audit/${partition}`]) audited.set(value, (audited.get(value) ?? 0) + 1)
  for (let partition = 0; partition < TOPICS.left; partition++) {
    const input = final[`left/${partition}`].map(([, value]) => value)
    const wanted = input.map((value, at) => `${at + 1} ${value}`)
    const copied = final[`copy/${partition}`].map(([, value]) => value)
    const at = (wanted.length > copied.length ? wanted : copied).findIndex((_, at) => wanted[at] !== copied[at])
    if (at >= 0) report('stage', `record ${at} of copy/${partition} is "${copied[at]}" instead of "${wanted[at]}"`)
    for (const value of input) {
      if (audited.get(value) !== 1) report('stage', `${value} is in audit ${audited.get(value) ?? 0} times`)
      audited.delete(value)
    }
  }
  for (const value of audited.keys()) report('stage', `${value} is in audit, but not in the input`)
}

/** No occurrence of the recurring record is skipped or repeated. The values are the due times. @param {Context} context */
function checkJob({ final, report }) {
  const duesMs = final['ticks/0'].map(([, due]) => Number(due))
  for (let at = 1; at < duesMs.length; at++)
    if (duesMs[at] - duesMs[at - 1] !== TICK_MS) report('job', `the occurrence ${duesMs[at]} follows ${duesMs[at - 1]}`)
}
